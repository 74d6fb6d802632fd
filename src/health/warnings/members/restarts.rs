//! Counts the starts that gossip announces, so that the leader names the agents in a restart loop.
//! Such an agent looks healthy, and may not live long enough to report.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::{NodeName, Warning, short_list};
use tokio::time::Instant;

/// An operator's restarts take longer: five of them in two minutes are a loop.
const WINDOW: Duration = Duration::from_mins(2);
const STARTS_MIN: usize = 5;
/// An agent that has run for this long has left its loop.
const STEADY_AFTER: Duration = Duration::from_secs(30);

/// The restarts within the window, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Restarts(Vec<(Instant, NodeName)>);

impl Restarts {
    pub(super) fn count(&mut self, name: &NodeName) {
        self.0.push((Instant::now(), name.clone()));
    }

    pub(super) fn warning(&mut self) -> Option<Warning> {
        self.0.retain(|(at, _)| at.elapsed() < WINDOW);
        let mut starts = BTreeMap::<_, Vec<Instant>>::new();
        for (at, name) in &self.0 {
            starts.entry(name).or_default().push(*at);
        }
        let is_recent = |at: &Instant| at.elapsed() < STEADY_AFTER;
        starts.retain(|_, times| times.len() >= STARTS_MIN && times.iter().any(is_recent));
        let first = starts.keys().next()?;
        let counts = starts
            .iter()
            .map(|(name, times)| format!("{name} {} times", times.len()));
        Some(Warning::new(
            format!(
                "within two minutes, agents have restarted: {}",
                short_list(counts)
            ),
            format!(
                "The log of {first} shows why it ends (`journalctl -u quorate`). If it ends without \
                 a message, look for the OOM killer (`journalctl -k`), or a failing liveness probe."
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loop_is_named_until_its_agent_keeps_running() {
        let mut restarts = Restarts::default();
        for name in ["a", "b", "a", "a", "a", "a"] {
            assert_eq!(restarts.warning(), None);
            restarts.count(&name.parse().unwrap());
        }
        assert!(restarts.warning().unwrap().line.ends_with(": a 5 times"));
        advance(STEADY_AFTER).await;
        assert_eq!(restarts.warning(), None);
        advance(WINDOW).await;
        restarts.count(&"a".parse().unwrap());
        assert_eq!(restarts.warning(), None);
    }
}
