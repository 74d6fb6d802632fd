//! What the leader does about a machine that asks for a name which another one has.
//!
//! Gossip cannot tell a machine that reboots from one that is gone. But a newcomer that has run beside the
//! name's owner is no replacement for a dead machine, so it waits for longer than a reboot takes.

use std::time::Duration;

use quorate_base::log::debug;
use quorate_base::types::NodeId;
use quorate_state::enrolment::{Change, Method, NameConflict, Record};
use tokio::time::timeout;

use super::Admissions;
use crate::Server;
use crate::message::{Caller, Request};

/// How long after both last ran together the newcomer leaves the name to its owner. Chosen: a physical machine
/// may take ten minutes to reboot.
const REBOOT_MS: u64 = 15 * 60_000;
/// How often a conflict that goes on is written again.
const REFRESH_MS: u64 = 60_000;
/// An owner that has died seems alive in gossip for some seconds, so it has to answer within this time.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of newcomers that are remembered for one name.
const NEWCOMERS_MAX: usize = 64;

fn has_met(conflict: &NameConflict, newcomer: NodeId, now_ms: u64) -> bool {
    conflict.newcomers.contains(&newcomer) && now_ms < conflict.at_ms.saturating_add(REBOOT_MS)
}

/// The newcomers to write if the owner answers now. `None` if nothing needs to be written yet.
fn newcomers_after(
    known: Option<&NameConflict>,
    newcomer: NodeId,
    now_ms: u64,
) -> Option<Vec<NodeId>> {
    let known = known.filter(|known| now_ms.abs_diff(known.at_ms) < REBOOT_MS);
    let mut newcomers = known.map_or_default(|known| known.newcomers.clone());
    if !newcomers.contains(&newcomer) && newcomers.len() < NEWCOMERS_MAX {
        newcomers.push(newcomer);
    } else if known.is_some_and(|known| now_ms.abs_diff(known.at_ms) < REFRESH_MS) {
        return None;
    }
    Some(newcomers)
}

impl Admissions {
    pub(super) fn has_met_owner(&self, request: &Request) -> bool {
        let state = self.raft.shared_state();
        let conflict = state.name_conflict(request.name.as_str());
        conflict
            .is_some_and(|conflict| has_met(conflict, request.node_id, self.clock.earliest_ms()))
    }

    /// Follows a refusal for a name that is in use.
    pub(super) async fn note_name_conflict(
        &self,
        server: &impl Server,
        request: &Request,
    ) -> Option<()> {
        let state = self.raft.shared_state();
        let name = request.name.as_str();
        // A pod never returns, and with `auto_encrypt` a record holds no name back.
        let may_return = |owner: &&Record| {
            owner.method != Method::AutoEncrypt && !owner.instance.starts_with("k8s ")
        };
        let owner = state.enrolment().record(name).filter(may_return)?;
        let at_ms = self.clock.now_ms();
        let conflict = NameConflict {
            owner: owner.public_key.clone(),
            newcomers: newcomers_after(state.name_conflict(name), request.node_id, at_ms)?,
            at_ms,
        };
        let answer = timeout(PING_TIMEOUT, self.gossip.answers(state.enrolled_id(name)?));
        if answer.await == Ok(true) {
            self.write_name_conflict(server, name, conflict).await;
        }
        Some(())
    }

    /// A machine that goes on under a new name is not rebooting, so nobody has to wait for its earlier one.
    pub(super) async fn end_name_conflict(
        &self,
        server: &impl Server,
        caller: &Caller,
    ) -> Option<()> {
        let state = self.raft.shared_state();
        let name = caller.former_name.as_ref()?;
        let mut conflict = state.name_conflict(name.as_str())?.clone();
        if !conflict.newcomers.is_empty() && caller.former_key.as_ref() == Some(&conflict.owner) {
            conflict.newcomers.clear();
            self.write_name_conflict(server, name.as_str(), conflict)
                .await;
        }
        Some(())
    }

    async fn write_name_conflict(&self, server: &impl Server, name: &str, conflict: NameConflict) {
        let change = Change::NoteNameConflict(name.to_owned(), conflict);
        if let Err(error) = self.nodes.change(server, change).await {
            debug!(target: "agent.server", %error, "cannot record a name conflict");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflict_counts_for_the_time_of_a_reboot_and_is_written_once_a_minute() {
        let [first, second] = [1, 2].map(NodeId::new);
        let conflict = NameConflict {
            owner: Vec::new(),
            newcomers: newcomers_after(None, first, 0).unwrap(),
            at_ms: 0,
        };
        assert!(has_met(&conflict, first, REBOOT_MS - 1));
        assert!(!has_met(&conflict, first, REBOOT_MS) && !has_met(&conflict, second, 0));
        for (newcomer, now_ms, written) in [
            (first, REFRESH_MS - 1, None),
            (first, REFRESH_MS, Some(vec![first])),
            (second, 1, Some(vec![first, second])),
            (second, REBOOT_MS, Some(vec![second])),
        ] {
            assert_eq!(newcomers_after(Some(&conflict), newcomer, now_ms), written);
        }
    }
}
