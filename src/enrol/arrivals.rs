//! Remembers the clients that the leader has admitted, until gossip knows them. Such a client is no
//! member yet, so it cannot report why it does not join.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::types::{NodeId, NodeName, Warning, WarningCode, short_list};
use tokio::time::Instant;

/// A client joins as soon as it has its keys. This allows for an attempt that times out.
const JOIN_WITHIN: Duration = Duration::from_secs(15);

/// When each client was admitted. They are listed by name, because a repair may change the node id.
#[derive(Debug, Default)]
pub(super) struct Arrivals(BTreeMap<NodeName, (NodeId, Instant)>);

impl Arrivals {
    pub(super) fn note(&mut self, name: NodeName, node_id: NodeId) {
        self.0.insert(name, (node_id, Instant::now()));
    }

    pub(super) fn warning(&mut self, is_member: impl Fn(NodeId) -> bool) -> Option<Warning> {
        let counts_for = WarningCode::EnrolledNotJoined.clear_after();
        self.0
            .retain(|_, (node_id, at)| at.elapsed() < counts_for && !is_member(*node_id));
        let overdue = self
            .0
            .iter()
            .filter(|(_, (_, at))| at.elapsed() >= JOIN_WITHIN);
        let names = short_list(overdue.map(|(name, _)| name));
        (!names.is_empty()).then(|| {
            Warning::new(
                format!("these clients have enrolled, but have not joined: {names}"),
                "They reach port 8300, but not gossip. Allow TCP and UDP from them to port 8301, and \
                 check that their `retry_join` names no other port. If they have stopped, this \
                 warning ends by itself.",
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn client_is_named_once_it_is_overdue_and_until_it_joins_or_is_forgotten() {
        let mut arrivals = Arrivals::default();
        for number in 1..=3 {
            arrivals.note(format!("n{number}").parse().unwrap(), NodeId::new(number));
        }
        assert_eq!(arrivals.warning(|id| id == NodeId::new(1)), None);
        advance(JOIN_WITHIN).await;
        let named = arrivals.warning(|id| id == NodeId::new(2)).unwrap();
        assert!(named.line.ends_with(": n3"), "{named:?}");
        advance(WarningCode::EnrolledNotJoined.clear_after()).await;
        assert_eq!(arrivals.warning(|_| false), None);
    }
}
