//! Limits how often the leader verifies the cloud identities of clients that it has refused before. Each
//! verification may be a call to the platform, and a whole group may have the wrong role.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::NodeName;
use tokio::time::Instant;

use crate::message::{Caller, Proof, Request};
use crate::rules::Denial;

/// All refused clients together are refused anew once in this time.
const INTERVAL: Duration = Duration::from_secs(1);
/// How far they may be ahead of that pace, so that a few of them never wait.
const BURST: Duration = Duration::from_secs(20);
/// Maximum number of clients that are remembered: the largest supported cluster.
const CLIENTS_MAX: usize = 10_000;

/// One run of a client. After a restart it is verified at once.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Run {
    public_key: Vec<u8>,
    name: NodeName,
    generation: Option<u64>,
}

impl Run {
    /// `None` if the request has no cloud identity.
    pub(super) fn of(request: &Request, caller: &Caller) -> Option<Self> {
        matches!(request.proof, Proof::Platform { .. }).then(|| Self {
            public_key: request.public_key.clone(),
            name: request.name.clone(),
            generation: caller.generation,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Repeats {
    refused: BTreeMap<Run, Denial>,
    /// When the repeated verifications so far are paid for.
    paid_at: Option<Instant>,
}

impl Repeats {
    /// Takes a turn for a verification, or else returns the client's last refusal.
    pub(super) fn take_turn(&mut self, run: &Run) -> Result<(), Denial> {
        let Some(last) = self.refused.get(run) else {
            return Ok(());
        };
        let now = Instant::now();
        let paid_at = self.paid_at.map_or(now, |at| at.max(now));
        if paid_at >= now + BURST {
            return Err(last.clone());
        }
        self.paid_at = Some(paid_at + INTERVAL);
        Ok(())
    }

    /// Only a refusal costs a turn, so a repaired fleet gets in at full speed.
    pub(super) fn note(&mut self, run: Run, denial: Option<&Denial>) {
        if let Some(refusal) = denial.filter(|denial| denial.failure.is_refusal()) {
            if self.refused.len() >= CLIENTS_MAX && !self.refused.contains_key(&run) {
                self.refused.pop_first();
            }
            self.refused.insert(run, refusal.clone());
        } else if self.refused.remove(&run).is_some() {
            self.paid_at = self.paid_at.and_then(|at| at.checked_sub(INTERVAL));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::refused;

    /// Lets 1,000 clients ask once, and returns how many of them were verified.
    fn round(repeats: &mut Repeats, outcome: Option<&Denial>) -> usize {
        let mut verified = 0;
        for generation in (0..1_000).map(Some) {
            let run = Run {
                public_key: Vec::new(),
                name: "web".parse().unwrap(),
                generation,
            };
            if repeats.take_turn(&run).is_ok() {
                repeats.note(run, outcome);
                verified += 1;
            }
        }
        verified
    }

    #[tokio::test(start_paused = true)]
    async fn refused_fleet_is_verified_once_a_second_and_at_once_after_a_repair() {
        let (mut repeats, refusal) = (Repeats::default(), refused("wrong role"));
        assert_eq!(round(&mut repeats, Some(&refusal)), 1_000);
        assert_eq!(round(&mut repeats, Some(&refusal)), 20);
        tokio::time::advance(INTERVAL * 15).await;
        assert_eq!(round(&mut repeats, Some(&refusal)), 15);
        tokio::time::advance(INTERVAL).await;
        assert_eq!(round(&mut repeats, None), 1_000);
    }
}
