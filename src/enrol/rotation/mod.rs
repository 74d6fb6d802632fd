//! What the leader still has to do once all servers have dropped the old secret file (ADR 78).
//!
//! Each part is noted in the state after it is done, and may be repeated, so any leader can go on.

pub mod rereads;
pub(crate) mod status;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorate_api::NodeError;
use quorate_base::log::info;
use quorate_base::tls::Tls;
use quorate_base::types::NodeName;
use quorate_gossip::Gossip;
use quorate_pki::{HasSecret as _, Step};
use quorate_raft::Raft;
use quorate_state::enrolment::{Change, Milestone, RotationNote};
use serde::{Deserialize, Serialize};

use crate::admin::invalid;
use crate::node_ca::NodeCas;
use crate::trust::{lacks_ca, server_cas};
use crate::{Groups, Nodes, Server};
use rereads::Rereads;

/// What a rotation needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PendingStep {
    /// A thief could read the tokens of the stored groups.
    ReplaceTokens,
    /// The new gossip key goes to every member, also to a revoked one and to a thief's.
    AwaitReview,
    /// Nodes that trust only the stolen CA could not follow once the servers hide its signature.
    AwaitNodes,
    /// The gossip key and the node CA.
    ReplaceKeys,
}

/// Reports how far a rotation of the secret file has come, and completes it.
#[derive(Debug)]
pub struct Rotation {
    raft: Raft,
    gossip: Gossip,
    tls: Tls,
    nodes: Arc<Nodes>,
    cas: Arc<NodeCas>,
    groups: Arc<Groups>,
    is_asked_for_stage: AtomicBool,
    pub rereads: Rereads,
}

impl Rotation {
    pub(crate) fn new(
        raft: Raft,
        gossip: Gossip,
        tls: Tls,
        nodes: Arc<Nodes>,
        cas: Arc<NodeCas>,
        groups: Arc<Groups>,
    ) -> Self {
        Self {
            raft,
            gossip,
            tls,
            nodes,
            cas,
            groups,
            is_asked_for_stage: AtomicBool::new(false),
            rereads: Rereads::default(),
        }
    }

    /// `None` if the rotation is complete, or if this server still trusts the old file.
    pub fn pending_step(&self) -> Option<PendingStep> {
        let secret = self.tls.secret();
        let secret = secret.filter(|file| file.is_rotated() && file.step() == Step::Done)?;
        let is_after_theft = secret.previous_was_stolen;
        let state = self.raft.shared_state();
        Some(match state.rotation_to(&secret.active.digest()) {
            Some(Milestone::Completed) => return None,
            None if is_after_theft => PendingStep::ReplaceTokens,
            None if state.awaits_review_of_theft() || !self.nodes.unenrolled().is_empty() => {
                PendingStep::AwaitReview
            }
            Some(Milestone::TokensReplaced) => PendingStep::AwaitReview,
            _ if is_after_theft && !self.nodes_lacking().is_empty() => PendingStep::AwaitNodes,
            None | Some(Milestone::Reviewed) => PendingStep::ReplaceKeys,
        })
    }

    /// Gives each stored group one new token in place of all that it has.
    pub async fn replace_group_tokens(&self, server: &impl Server) -> Result<(), NodeError> {
        self.groups.replace_tokens(server).await?;
        self.note(server, Milestone::TokensReplaced).await
    }

    /// Returns whether a review was awaited. It counts only once the thief is shut out, because later arrivals
    /// would escape it.
    pub(super) async fn confirm_review(&self, server: &impl Server) -> Result<bool, NodeError> {
        let is_pending = self
            .tls
            .secret()
            .is_some_and(|file| file.step() != Step::Done);
        let step = self.pending_step();
        if step == Some(PendingStep::AwaitReview) {
            self.note(server, Milestone::Reviewed).await?;
            return Ok(true);
        }
        if is_pending || step == Some(PendingStep::ReplaceTokens) {
            return Err(invalid(
                "the old secret file still works, so a review comes too early; see `quorate secure-join status`",
            ));
        }
        Ok(false)
    }

    /// Replaces the node CA. The caller has replaced the gossip key.
    pub async fn complete_rotation(&self, server: &impl Server) -> Result<(), NodeError> {
        // The next rotation may follow at once, and the file holds only the last few signatures.
        self.keep_server_chain(server, true).await?;
        self.cas.rotate(server).await?;
        self.note(server, Milestone::Completed).await?;
        info!(target: "agent.server", "completed the rotation of the secret file");
        Ok(())
    }

    /// Lets the cluster remember the rotations of the secret file, and shows them all to joiners.
    pub(super) async fn keep_server_chain(
        &self,
        server: &impl Server,
        is_leader: bool,
    ) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let shown = self.tls.set_server_chain(state.server_chain());
        shown.map_err(|error| NodeError::Failed(error.to_string()))?;
        if !is_leader {
            return Ok(());
        }
        let secret = self.tls.secret();
        let secret = secret.filter(|file| file.step() == Step::Done && !file.previous_was_stolen);
        let own: Vec<_> = secret.iter().flat_map(|secret| secret.chain()).collect();
        let is_recorded = own.iter().all(|link| state.server_chain().contains(link));
        if !is_recorded {
            self.nodes
                .change(server, Change::ExtendServerChain(own))
                .await?;
            info!(target: "agent.server", "recorded a rotation of the secret file");
        }
        Ok(())
    }

    /// The running nodes that were not given all of this server's CAs.
    pub fn nodes_lacking(&self) -> Vec<NodeName> {
        let state = self.raft.shared_state();
        let cas = server_cas(&self.tls);
        let lacking = self
            .nodes
            .running(&state, |record| lacks_ca(&state, record, &cas));
        lacking.iter().map(|record| record.name.clone()).collect()
    }

    async fn note(&self, server: &impl Server, reached: Milestone) -> Result<(), NodeError> {
        let secret = self.tls.secret().ok_or(NodeError::NoLeader)?;
        let note = RotationNote {
            ca: secret.active.digest(),
            is_after_theft: secret.previous_was_stolen,
            reached,
        };
        self.nodes.write(server, Change::NoteRotation(note)).await
    }
}
