//! What the leader does about a machine that asks for a name which another one has.
//!
//! Gossip cannot tell a machine that reboots from one that is gone. But a newcomer that has run beside the
//! name's owner is no replacement for a dead machine, so it waits for longer than a reboot takes.

use std::time::Duration;

use quorate_base::log::debug;
use quorate_base::types::NodeId;
use quorate_state::enrolment::{Change, Method, NameConflict, Record};
use tokio::time::timeout;

use crate::message::{Caller, Request};
use crate::{Issuer, Server};

/// How long after their last meeting the newcomer leaves the name to its owner. Chosen: a physical machine
/// may take ten minutes to reboot.
const REBOOT_MS: u64 = 15 * 60_000;
/// How often a meeting that goes on is written again.
const REFRESH_MS: u64 = 60_000;
/// An owner that has died seems alive in gossip for some seconds, so it has to answer within this time.
const PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of newcomers that are remembered for one name.
const NEWCOMERS_MAX: usize = 64;

fn has_met(meeting: &NameConflict, newcomer: NodeId, now_ms: u64) -> bool {
    meeting.newcomers.contains(&newcomer) && now_ms < meeting.at_ms.saturating_add(REBOOT_MS)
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

impl Issuer {
    pub(crate) fn has_met_owner(&self, request: &Request) -> bool {
        let state = self.raft.shared_state();
        let meeting = state.name_conflict(request.name.as_str());
        meeting.is_some_and(|meeting| has_met(meeting, request.node_id, self.clock.earliest_ms()))
    }

    /// Follows a refusal for a name that is in use.
    pub(crate) async fn meet_owner(&self, server: &impl Server, request: &Request) -> Option<()> {
        let (state, name) = (self.raft.shared_state(), request.name.as_str());
        // A pod never returns, and with `auto_encrypt` a record holds no name back.
        let may_return = |owner: &&Record| {
            owner.method != Method::AutoEncrypt && !owner.instance.starts_with("k8s ")
        };
        let owner = state.enrolment().record(name).filter(may_return)?;
        let at_ms = self.clock.now_ms();
        let meeting = NameConflict {
            owner: owner.public_key.clone(),
            newcomers: newcomers_after(state.name_conflict(name), request.node_id, at_ms)?,
            at_ms,
        };
        let answer = timeout(PING_TIMEOUT, self.gossip.answers(state.enrolled_id(name)?));
        if answer.await == Ok(true) {
            self.note_meeting(server, name, meeting).await;
        }
        Some(())
    }

    /// A machine that goes on under a new name is not rebooting, so nobody has to wait for its earlier one.
    pub(crate) async fn end_meeting(&self, server: &impl Server, caller: &Caller) -> Option<()> {
        let (state, name) = (self.raft.shared_state(), caller.former_name.as_ref()?);
        let mut meeting = state.name_conflict(name.as_str())?.clone();
        if !meeting.newcomers.is_empty() && caller.former_key.as_ref() == Some(&meeting.owner) {
            meeting.newcomers.clear();
            self.note_meeting(server, name.as_str(), meeting).await;
        }
        Some(())
    }

    async fn note_meeting(&self, server: &impl Server, name: &str, meeting: NameConflict) {
        let change = Change::NoteNameConflict(name.to_owned(), meeting);
        if let Err(error) = self.change(server, change).await {
            debug!(target: "agent.server", %error, "cannot record a namesake");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meeting_counts_for_the_time_of_a_reboot_and_is_written_once_a_minute() {
        let [first, second] = [1, 2].map(NodeId::new);
        let meeting = NameConflict {
            owner: Vec::new(),
            newcomers: newcomers_after(None, first, 0).unwrap(),
            at_ms: 0,
        };
        assert!(has_met(&meeting, first, REBOOT_MS - 1));
        assert!(!has_met(&meeting, first, REBOOT_MS) && !has_met(&meeting, second, 0));
        for (newcomer, now_ms, written) in [
            (first, REFRESH_MS - 1, None),
            (first, REFRESH_MS, Some(vec![first])),
            (second, 1, Some(vec![first, second])),
            (second, REBOOT_MS, Some(vec![second])),
        ] {
            assert_eq!(newcomers_after(Some(&meeting), newcomer, now_ms), written);
        }
    }
}
