//! Remembers whom the leader refuses to enrol, because nobody logs in to a client to find out.

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;

use quorate_base::types::{NodeId, NodeName, Warning, WarningCode, join_with, short_list};
use tokio::time::Instant;

/// Anybody can ask to enrol, so the list is limited.
const NODES_MAX: usize = 100;
const CAUSES_SHOWN: usize = 3;

const GENERAL_ADVICE: &str = "No specific remedy is known. Run `quorate preflight` with the agent's \
    settings on that client, and see `node not enrolled` in the leader's log.";

/// The last refusal of one node.
#[derive(Debug)]
pub(super) struct RefusedNode {
    pub(super) name: NodeName,
    pub(super) node_id: NodeId,
    /// The address that it advertises, which tells machines behind one NAT apart.
    pub(super) address: IpAddr,
    pub(super) error: String,
    pub(super) remedy: Option<String>,
    pub(super) at: Instant,
}

/// The refused nodes, the most recent last.
#[derive(Debug, Default)]
pub(super) struct Refusals(VecDeque<RefusedNode>);

impl Refusals {
    pub(super) fn note(&mut self, refusal: RefusedNode) {
        self.forget(refusal.node_id, refusal.address);
        if self.0.len() == NODES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(refusal);
    }

    /// A repair may have changed the node's id or its address. Another machine with its name is still refused.
    pub(super) fn forget(&mut self, node_id: NodeId, address: IpAddr) {
        self.0
            .retain(|refusal| refusal.node_id != node_id && refusal.address != address);
    }

    pub(super) fn has(&self, node_id: NodeId) -> bool {
        self.0.iter().any(|refusal| refusal.node_id == node_id)
    }

    /// Names the nodes that still try, with the causes and remedies of the first few by name.
    /// So the text stays the same while they take turns.
    pub(super) fn warning(&mut self) -> Option<Warning> {
        let counts_for = WarningCode::EnrolmentRefused.clear_after();
        self.0.retain(|refusal| refusal.at.elapsed() < counts_for);
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|refusal| (&refusal.name, refusal.address));
        all.first()?;
        let (mut kinds, mut remedies) = (BTreeSet::new(), Vec::new());
        for refusal in all.iter().take(CAUSES_SHOWN) {
            let remedy = refusal.remedy.as_deref().unwrap_or(GENERAL_ADVICE);
            // Remedies that differ only in the node's name are given once.
            if kinds.insert(remedy.replace(refusal.name.as_str(), "")) {
                remedies.push((refusal, remedy));
            }
        }
        let remedy = match remedies.as_slice() {
            [(_, only)] => (*only).to_owned(),
            several => join_with(
                several
                    .iter()
                    .map(|(of, remedy)| format!("For {} at {}: {remedy}", of.name, of.address)),
                " ",
            ),
        };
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

    fn refusal(number: u8) -> RefusedNode {
        RefusedNode {
            name: format!("n{number}").parse().unwrap(),
            node_id: NodeId::new(number.into()),
            address: [192, 0, 2, number].into(),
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
        let warning = refusals.warning().unwrap();
        assert!(warning.line.contains("(n1, n2)"));
        assert_eq!(
            warning.advice,
            "For n1 at 192.0.2.1: remedy 1 For n2 at 192.0.2.2: remedy 2"
        );
        refusals.forget(NodeId::new(9), [192, 0, 2, 2].into());
        assert_eq!(refusals.warning().unwrap().advice, "remedy 1");
        tokio::time::advance(WarningCode::EnrolmentRefused.clear_after()).await;
        assert_eq!(refusals.warning(), None);
    }

    #[test]
    fn strangers_cannot_grow_the_list() {
        let mut refusals = Refusals::default();
        (1..=200).for_each(|number| refusals.note(refusal(number)));
        assert_eq!(refusals.0.len(), NODES_MAX);
    }
}
