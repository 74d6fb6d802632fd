//! What the leader still has to do once all servers have dropped the old secret file (ADR 78).
//!
//! Each part is noted in the state after it is done, and may be repeated, so any leader can go on.

pub mod rereads;
pub(crate) mod status;

use quorate_api::NodeError;
use quorate_base::log::info;
use quorate_pki::{HasSecret as _, Step};
use quorate_state::enrolment::{Change, Group, Milestone, RotationNote};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Issuer, Server};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Chore {
    /// A thief could read the tokens of the stored groups.
    ReplaceTokens,
    /// The new gossip key goes to every member, also to a revoked one and to a thief's.
    AwaitReview,
    /// Nodes that trust only the stolen CA could not follow once the servers hide its signature.
    AwaitNodes,
    /// The gossip key and the node CA.
    ReplaceKeys,
}

impl Issuer {
    /// `None` if the rotation is complete, or if this server still trusts the old file.
    pub fn next_chore(&self) -> Option<Chore> {
        let secret = self.tls.secret();
        let secret = secret.filter(|file| file.is_rotated() && file.step() == Step::Done)?;
        let is_after_theft = secret.previous_was_stolen;
        let state = self.raft.shared_state();
        Some(match state.rotation_to(&secret.active.digest()) {
            Some(Milestone::Completed) => return None,
            None if is_after_theft => Chore::ReplaceTokens,
            None if state.awaits_review_of_theft() || !self.unenrolled().is_empty() => {
                Chore::AwaitReview
            }
            Some(Milestone::TokensReplaced) => Chore::AwaitReview,
            _ if is_after_theft && !self.nodes_lacking().is_empty() => Chore::AwaitNodes,
            None | Some(Milestone::Reviewed) => Chore::ReplaceKeys,
        })
    }

    /// Gives each stored group one new token in place of all that it has.
    pub async fn replace_group_tokens(&self, server: &impl Server) -> Result<(), NodeError> {
        let _turn = self.group_turn.lock().await;
        let state = self.raft.shared_state();
        for (name, group) in state.groups().iter() {
            if !group.secrets.is_empty() {
                let group = Group {
                    secrets: vec![rand::random()],
                    ..group.clone()
                };
                self.write(server, Change::SetGroup(name.clone(), Some(group)))
                    .await?;
            }
        }
        self.note(server, Milestone::TokensReplaced).await.map(drop)
    }

    /// A review counts only once the thief is shut out, because later arrivals would escape it.
    pub(super) async fn confirm_review(&self, server: &impl Server) -> Result<Value, NodeError> {
        let is_pending = self
            .tls
            .secret()
            .is_some_and(|file| file.step() != Step::Done);
        match self.next_chore() {
            Some(Chore::AwaitReview) => self.note(server, Milestone::Reviewed).await,
            chore if is_pending || chore == Some(Chore::ReplaceTokens) => Err(NodeError::Invalid(
                "the old secret file still works, so a review comes too early; see `quorate secure-join status`"
                    .to_owned(),
            )),
            _ => Ok(false.into()),
        }
    }

    /// Replaces the node CA. The caller has replaced the gossip key.
    pub async fn complete_rotation(&self, server: &impl Server) -> Result<(), NodeError> {
        // The next rotation may follow at once, and the file holds only the last few signatures.
        self.keep_server_chain(server, true).await?;
        self.rotate_ca(server).await?;
        self.note(server, Milestone::Completed).await?;
        info!(target: "agent.server", "completed the rotation of the secret file");
        Ok(())
    }

    async fn note(&self, server: &impl Server, reached: Milestone) -> Result<Value, NodeError> {
        let secret = self.tls.secret().ok_or(NodeError::NoLeader)?;
        let note = RotationNote {
            ca: secret.active.digest(),
            is_after_theft: secret.previous_was_stolen,
            reached,
        };
        self.write(server, Change::NoteRotation(note)).await
    }
}
