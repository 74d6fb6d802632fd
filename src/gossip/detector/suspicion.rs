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
use crate::call::Partner;
use crate::config::Tuning;
use crate::error::GossipError;
use crate::identity::Identity;
use crate::wire::swim::Member;

/// The interval between pings to a member that is suspected of having failed. Ten pings fit into
/// the default suspicion timeout of 2 s. Even at 25% packet loss, the chance that all ten go
/// unanswered is only 1 in 4,000.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(200);

/// Suspects get more time once `floor(log2(members))` exceeds this, that is, from 128 members on.
/// A refutation takes longer to spread there. With up to 64 members, it took under 0.5 s.
const DOUBLINGS: u32 = 6;

/// How long a suspect gets to show that it is alive, by the result of its TCP check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeouts {
    refused: Duration,
    unreachable: Duration,
    hung: Duration,
    check: Duration,
}

impl Timeouts {
    /// The timeouts in a cluster of this size. All of them grow with `health_score`.
    pub(super) fn new(tuning: &Tuning, members: usize, health_score: u8) -> Self {
        let doublings = members.checked_ilog2().unwrap_or(0).max(DOUBLINGS);
        let unreachable = tuning.suspicion.saturating_mul(doublings) / DOUBLINGS;
        let scaled = |time: Duration| time.saturating_mul(u32::from(health_score) + 1);
        Self {
            // The suspect may be alive with only its TCP port blocked. By default this leaves time
            // for two more UDP pings.
            refused: scaled(unreachable / 5),
            unreachable: scaled(unreachable),
            hung: scaled(tuning.hung.max(unreachable)),
            check: tuning.confirmation,
        }
    }

    /// How long a suspicion must have stood unrefuted before another agent's verdict is believed.
    pub(super) fn refutation(&self) -> Duration {
        self.unreachable / 2
    }
}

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
    /// The check says nothing against the suspect: it failed locally, or the suspect is starting.
    Unknown,
}

impl Check {
    /// Decides whether `suspect` is alive. `ended` is the result of a ping over TCP.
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
                | ErrorKind::ConnectionAborted
                // Linux reports routes of the types `prohibit` and `blackhole` like this.
                | ErrorKind::PermissionDenied
                | ErrorKind::InvalidInput => Self::Unreachable,
                // For example, too many open files.
                _ => Self::Unknown,
            },
            Err(error) if error.is_unanswered() => Self::Unreachable,
            Err(GossipError::Early { .. } | GossipError::Stopped) => Self::Unknown,
            Err(
                GossipError::LeavingThere { .. }
                | GossipError::Stream { .. }
                | GossipError::Timeout { .. },
            ) => Self::Silent,
            Ok(_) | Err(_) => Self::Gone,
        }
    }
}

/// Tracks a member that missed one of this agent's probes, or that another agent has declared
/// failed, until the member responds or is declared failed here.
#[derive(Debug)]
pub(super) struct Suspicion {
    /// The suspected member, with the SWIM incarnation number that it had when it became suspect.
    pub(super) member: Member,
    /// Whether another agent has declared the member failed. Unanswered datagrams then suffice, so
    /// that the verdicts on hundreds of members do not queue for TCP checks.
    pub(super) is_seconded: bool,
    raised: Instant,
    /// When the member's TCP port was first found closed.
    refused: Option<Instant>,
    is_hung: bool,
    last_check: Option<Instant>,
    is_checking: bool,
}

impl Suspicion {
    pub(super) const fn new(now: Instant, member: Member) -> Self {
        Self {
            member,
            is_seconded: false,
            raised: now,
            refused: None,
            is_hung: false,
            last_check: None,
            is_checking: false,
        }
    }

    /// Restarts the suspicion timeout. Called when this agent itself has stalled, because the
    /// suspected member may have sent a response that is still unread in the socket.
    pub(super) fn restart(&mut self, now: Instant) {
        *self = Self::new(now, self.member.clone());
    }

    fn deadline(&self, timeouts: &Timeouts) -> Instant {
        match self.refused {
            Some(at) => at + timeouts.refused,
            None if self.is_hung => self.raised + timeouts.hung,
            None => self.raised + timeouts.unreachable,
        }
    }

    /// Returns whether the suspected member can be declared failed without another check.
    pub(super) fn is_confirmed(&self, now: Instant, timeouts: &Timeouts) -> bool {
        (self.refused.is_some() || self.is_seconded) && now >= self.deadline(timeouts)
    }

    /// Returns whether it is time to check the suspected member over TCP: at first, and so that a
    /// check ends at the deadline. If so, the caller must start the check. If a check never reports
    /// a result, another check eventually becomes due.
    pub(super) fn take_check(&mut self, now: Instant, timeouts: &Timeouts) -> bool {
        let is_due = self.last_check.is_none_or(|last| {
            if self.is_checking {
                return now > last + timeouts.check.saturating_mul(3);
            }
            self.refused.is_none() && now + timeouts.check >= self.deadline(timeouts)
        });
        if is_due {
            (self.last_check, self.is_checking) = (Some(now), true);
        }
        is_due
    }

    /// Records a failed TCP check. Returns whether the suspect should now be declared down.
    pub(super) fn check_failed(&mut self, now: Instant, check: Check, timeouts: &Timeouts) -> bool {
        self.is_checking = false;
        match check {
            Check::Gone => self.refused = self.refused.or(Some(now)),
            Check::Silent | Check::Unknown => self.is_hung = true,
            Check::Answered | Check::Unreachable => {}
        }
        let in_time = |began: Instant| now <= began + timeouts.check.saturating_add(LATE);
        now >= self.deadline(timeouts) && self.last_check.is_some_and(in_time)
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;

    use quorate_base::types::NodeId;

    use super::*;
    use crate::error::CONNECTING;
    use crate::testing::announcement_of;

    fn connect(kind: ErrorKind) -> GossipError {
        GossipError::Connect {
            addr: SocketAddr::from(([127, 0, 0, 1], 1)),
            source: io::Error::from(kind),
        }
    }

    #[test]
    fn suspicion_grows_slowly_with_the_cluster() {
        for (members, millis) in [(1, 2_000), (64, 2_000), (128, 2_333), (1_024, 3_333)] {
            let timeouts = Timeouts::new(&Tuning::default(), members, 0);
            assert_eq!(timeouts.unreachable.as_millis(), millis, "{members}");
        }
    }

    #[test]
    fn only_remote_failures_count_against_suspect() {
        let suspect = Identity::of(&announcement_of("s1", 1), 0);
        let addr = suspect.addr;
        let late = |step| Err(GossipError::Timeout { addr, step });
        let rows = [
            (Ok(Partner::Other(suspect.node_id)), Check::Answered),
            (Ok(Partner::Other(NodeId::new(9))), Check::Gone),
            (Ok(Partner::Own), Check::Gone),
            (Err(connect(ErrorKind::ConnectionRefused)), Check::Gone),
            (Err(connect(ErrorKind::HostUnreachable)), Check::Unreachable),
            (late(CONNECTING), Check::Unreachable),
            (late("reading from"), Check::Silent),
            (Err(GossipError::LeavingThere { addr }), Check::Silent),
            (Err(GossipError::Early { addr }), Check::Unknown),
            // Too many open files here.
            (Err(connect(ErrorKind::Other)), Check::Unknown),
        ];
        for (ended, expected) in rows {
            assert_eq!(Check::of(&suspect, &ended), expected, "{ended:?}");
        }
    }
}
