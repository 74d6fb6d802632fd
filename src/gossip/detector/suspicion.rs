//! Decides whether a member that missed a probe has really failed. Until that is decided, the
//! member is a *suspect*.
//!
//! This agent pings the suspect repeatedly. Every ping says "you are suspected", so a live member
//! can object as soon as any ping arrives. Lost datagrams alone do not prove a failure, so the
//! agent also tries TCP. The TCP result determines how long the agent waits before declaring the
//! member failed.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::Instant;

use super::health::LATE;
use crate::gossip::call::Partner;
use crate::gossip::config::Tuning;
use crate::gossip::error::GossipError;
use crate::gossip::identity::Identity;

/// The interval between pings to a member that is suspected of having failed. Ten pings fit into
/// the default suspicion timeout of 2 s. Even at 25% packet loss, the chance that all ten go
/// unanswered is only 1 in 4,000.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(200);

/// How long to wait before declaring a suspect failed, once it has refused a TCP connection. The
/// suspect may be alive with only its TCP port blocked, so the delay leaves time for two more UDP
/// pings.
const REFUSED_GRACE: Duration = Duration::from_millis(400);

/// The result of checking a suspect over TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Check {
    /// The suspect answered.
    Answered,
    /// The port is closed, or another agent is listening on it.
    Gone,
    /// The connection was accepted but no response came, for example because the process is
    /// suspended.
    Silent,
    /// The host could not be reached.
    Unreachable,
}

impl Check {
    /// Decides whether `suspect` is alive. `ended` is the result of trying to exchange member lists
    /// with the suspect over TCP.
    pub(crate) fn of(suspect: &Identity, ended: &Result<Partner, GossipError>) -> Self {
        match ended {
            Ok(Partner::Other(node_id)) if *node_id == suspect.node_id => Self::Answered,
            Err(GossipError::Connect { source, .. }) => match source.kind() {
                ErrorKind::ConnectionRefused => Self::Gone,
                ErrorKind::HostUnreachable
                | ErrorKind::NetworkUnreachable
                | ErrorKind::NetworkDown
                | ErrorKind::TimedOut
                | ErrorKind::ConnectionReset
                | ErrorKind::ConnectionAborted => Self::Unreachable,
                // A local error, such as too many open files, says nothing about the suspect. Treat
                // it as `Silent`, which gives the suspect the most time to respond.
                _ => Self::Silent,
            },
            Err(error) if error.is_unanswered() => Self::Unreachable,
            Err(
                GossipError::LeavingThere { .. }
                | GossipError::Early { .. }
                | GossipError::Stream { .. }
                | GossipError::Timeout { .. },
            ) => Self::Silent,
            Ok(_) | Err(_) => Self::Gone,
        }
    }
}

/// Tracks a member that missed one of this agent's probes, until the member responds or is declared
/// failed.
#[derive(Debug)]
pub(super) struct Suspicion {
    /// The suspected member, with the SWIM incarnation number that it had when it became suspect.
    pub(super) member: foca::Member<Identity>,
    raised: Instant,
    /// If the suspected member fails a TCP check at or after this time, it is declared down.
    deadline: Instant,
    is_refused: bool,
    last_check: Instant,
    /// `None` while a check is running.
    next_check: Option<Instant>,
}

impl Suspicion {
    pub(super) fn new(now: Instant, member: foca::Member<Identity>, timeout: Duration) -> Self {
        Self {
            member,
            raised: now,
            deadline: now + timeout,
            is_refused: false,
            last_check: now,
            next_check: Some(now),
        }
    }

    /// Restarts the suspicion timeout. Called when this agent itself has stalled, because the
    /// suspected member may have sent a response that is still unread in the socket.
    pub(super) fn restart(&mut self, now: Instant, timeout: Duration) {
        (self.deadline, self.is_refused, self.next_check) = (now + timeout, false, Some(now));
    }

    /// Returns whether the suspected member can be declared failed without another check. That is
    /// the case if the member's TCP port is closed and the deadline for a UDP response has passed.
    pub(super) fn is_confirmed(&self, now: Instant) -> bool {
        self.is_refused && now >= self.deadline
    }

    /// Returns whether it is time to check the suspected member over TCP. If so, the caller must
    /// start the check. If a check never reports a result, another check eventually becomes due.
    pub(super) fn take_check(&mut self, now: Instant, tuning: &Tuning) -> bool {
        let is_lost = now > self.last_check + tuning.confirmation.saturating_mul(3);
        let is_due = self.next_check.map_or(is_lost, |at| now >= at);
        if is_due {
            (self.last_check, self.next_check) = (now, None);
        }
        is_due
    }

    /// Records a failed TCP check. Returns whether the suspect should now be declared down.
    pub(super) fn check_failed(&mut self, now: Instant, check: Check, tuning: &Tuning) -> bool {
        if check == Check::Gone {
            (self.is_refused, self.deadline, self.last_check) = (true, now + REFUSED_GRACE, now);
            return false;
        }
        if check == Check::Silent {
            (self.is_refused, self.deadline) = (false, self.raised + tuning.hung);
        }
        let last_chance = self.deadline.checked_sub(tuning.confirmation);
        self.next_check = last_chance.max(Some(now));
        let was_paused = now > self.last_check + tuning.confirmation.saturating_add(LATE);
        now >= self.deadline && !was_paused
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;

    use super::*;
    use crate::gossip::error::Step;
    use crate::gossip::testing::says;
    use crate::types::NodeId;

    fn connect(kind: ErrorKind) -> GossipError {
        GossipError::Connect {
            addr: SocketAddr::from(([127, 0, 0, 1], 1)),
            source: io::Error::from(kind),
        }
    }

    #[test]
    fn only_remote_failures_count_against_suspect() {
        let suspect = Identity::of(&says("s1", 1), 0);
        let addr = suspect.addr;
        let late = |step: Step| Err(step.timed_out(addr));
        let rows = [
            (Ok(Partner::Other(suspect.node_id)), Check::Answered),
            (Ok(Partner::Other(NodeId::new(9))), Check::Gone),
            (Ok(Partner::Own), Check::Gone),
            (Err(connect(ErrorKind::ConnectionRefused)), Check::Gone),
            (Err(connect(ErrorKind::HostUnreachable)), Check::Unreachable),
            (late(Step::Connect), Check::Unreachable),
            (late(Step::Read), Check::Silent),
            (Err(GossipError::LeavingThere { addr }), Check::Silent),
            (Err(GossipError::Early { addr }), Check::Silent),
            // Too many open files here.
            (Err(connect(ErrorKind::Other)), Check::Silent),
        ];
        for (ended, expected) in rows {
            assert_eq!(Check::of(&suspect, &ended), expected, "{ended:?}");
        }
    }
}
