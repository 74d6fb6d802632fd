//! Remembers whom the leader refuses to enrol, because nobody logs in to a client to find out.

use std::collections::VecDeque;

use tokio::time::Instant;

use super::joiner::FAILURE_KEPT;
use crate::types::{NodeId, NodeName, join_with, short_list};
use crate::why::Warning;

/// Anybody can ask to enrol, so the list is limited.
const NODES_MAX: usize = 100;
const CAUSES_SHOWN: usize = 3;

const GENERAL_ADVICE: &str = "No specific remedy is known. Run `quorate preflight` with the agent's \
    settings on that client, and see `node not enrolled` in the leader's log.";

/// The last refusal of one node.
#[derive(Debug)]
pub(super) struct Refusal {
    pub(super) name: NodeName,
    pub(super) node_id: NodeId,
    /// The name that it was offered instead.
    pub(super) other_name: Option<NodeName>,
    pub(super) error: String,
    pub(super) remedy: Option<String>,
    pub(super) at: Instant,
}

/// The refused nodes, the most recent last.
#[derive(Debug, Default)]
pub(super) struct Refusals(VecDeque<Refusal>);

impl Refusals {
    pub(super) fn note(&mut self, refusal: Refusal) {
        self.forget(&refusal.name, refusal.node_id);
        if self.0.len() == NODES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(refusal);
    }

    /// A repair may have changed the node's name or its id.
    pub(super) fn forget(&mut self, name: &NodeName, node_id: NodeId) {
        self.0.retain(|refusal| {
            refusal.name != *name
                && refusal.other_name.as_ref() != Some(name)
                && refusal.node_id != node_id
        });
    }

    /// Names the nodes that still try, with the causes of the first few by name, and the remedy for
    /// the first. So the text stays the same while they take turns.
    pub(super) fn warning(&mut self) -> Option<Warning> {
        self.0.retain(|refusal| refusal.at.elapsed() < FAILURE_KEPT);
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        let remedy = all.first()?.remedy.as_deref().unwrap_or(GENERAL_ADVICE);
        let who = match all.len() {
            1 => String::new(),
            NODES_MAX => format!("{NODES_MAX} or more nodes; "),
            count => format!(
                "{count} nodes ({}); ",
                short_list(all.iter().map(|refusal| &refusal.name))
            ),
        };
        let causes = all
            .iter()
            .take(CAUSES_SHOWN)
            .map(|refusal| format!("{}: {}", refusal.name, refusal.error));
        Some(Warning::new(
            format!(
                "the leader refuses to enrol {who}{}",
                join_with(causes, "; ")
            ),
            remedy,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(number: u8) -> Refusal {
        Refusal {
            name: format!("n{number}").parse().unwrap(),
            node_id: NodeId::new(number.into()),
            other_name: None,
            error: "no".to_owned(),
            remedy: Some(format!("remedy {number}")),
            at: Instant::now(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn warning_ends_when_each_node_is_admitted_or_has_stopped_trying() {
        let mut refusals = Refusals::default();
        for number in [1, 2, 2] {
            refusals.note(refusal(number));
        }
        assert!(refusals.warning().unwrap().line.contains("(n1, n2)"));
        refusals.forget(&"renamed".parse().unwrap(), NodeId::new(2));
        assert_eq!(refusals.warning().unwrap().advice, "remedy 1");
        tokio::time::advance(FAILURE_KEPT).await;
        assert_eq!(refusals.warning(), None);
    }

    #[test]
    fn strangers_cannot_grow_the_list() {
        let mut refusals = Refusals::default();
        (1..=200).for_each(|number| refusals.note(refusal(number)));
        assert_eq!(refusals.0.len(), NODES_MAX);
    }
}
