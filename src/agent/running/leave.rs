//! Graceful leave: how an agent permanently leaves its cluster, and when a server must refuse to
//! leave.
//!
//! While the agent is leaving, `/v1/agent/why` shows the progress. Once the agent has left, the
//! caller of `leave` receives the list of all steps.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Parts, handed_over};
use crate::agent::common::{End, chain};
use crate::agent::protocol::call;
use crate::agent::server::leader::{peers, servers};
use crate::api::Caller;
use crate::autopilot::{Peer, Server, breaks_quorum};
use crate::datadir::DataDir;
use crate::http::NodeError;
use crate::raft::{Raft, Status};
use crate::types::{MemberStatus, RaftId};

/// How often a leaving server asks whether it has been removed from raft.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a leaving server waits to be removed from raft (as in Consul).
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// If a leaving leader fails to transfer leadership, it retries after this delay. The delay is
/// short because retries are cheap, and a stalled voter recovers within seconds or not at all.
const TRY_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The time and cause of the last failed leadership transfer, if any.
type NotHandedOver = Option<(Instant, String)>;

impl Parts {
    /// Leaves the cluster: transfers leadership, notifies all members, and waits to be removed from
    /// raft. Returns one line describing each step.
    ///
    /// # Errors
    /// Unless `force` is set, fails if the remaining voters would have no quorum (nothing is
    /// changed), or if the server has left gossip but is still a voter.
    pub(crate) async fn leave(&self, force: bool) -> Result<Vec<String>, NodeError> {
        if !force {
            self.check_remaining_quorum().await?;
        }
        info!(target: "agent", is_server = self.raft.is_some(), "starting leave");
        self.why.leave();
        let mut failed = None;
        if let Some(raft) = &self.raft {
            self.hand_over(raft, &mut failed).await;
        }
        self.why.note_step("notifying the other members".to_owned());
        self.gossip.leave().await;
        self.why.note_step("left the gossip pool".to_owned());
        let is_out = self.wait_until_removed(failed).await;
        if is_out {
            self.remember_leave().await;
        }
        // If the receiver is gone, the agent is already stopping.
        let _already_ending = self.end.try_send(End::Left);
        if is_out || force {
            return Ok(self.why.stages());
        }
        Err(NodeError::Failed(format!(
            "the server has left, but was not removed as voter within {} s: start it again, or \
             remove it with `quorate operator raft remove-peer` on a server that has a leader",
            REMOVAL_TIMEOUT.as_secs()
        )))
    }

    /// Refuses the leave if the remaining servers would have no live majority.
    async fn check_remaining_quorum(&self) -> Result<(), NodeError> {
        let Some(raft) = &self.raft else {
            return Ok(());
        };
        let servers = servers(&self.gossip.members());
        let servers = self.answering(servers, raft.status().id).await;
        let status = raft.status();
        let breaks = breaks_quorum(status.id, &peers(&status), &servers);
        breaks.map_or(Ok(()), |breaks| {
            warn!(target: "agent.server", error = %breaks, "leave refused");
            Err(NodeError::Failed(breaks.to_string()))
        })
    }

    /// Probes the other live servers, and marks those that do not respond as failed. Their gossip
    /// status is not enough: gossip takes ten seconds to detect a hung process, and never notices a
    /// closed RPC port.
    async fn answering(&self, servers: Vec<Server>, own: RaftId) -> Vec<Server> {
        let now = self.peers.now();
        let asked = servers.into_iter().map(|mut server| async move {
            let is_other = server.status == MemberStatus::Alive && server.raft_id != own;
            if is_other && !self.peers.answers(server.raft_id, server.addr, now).await {
                server.status = MemberStatus::Failed;
            }
            server
        });
        join_all(asked).await
    }

    /// Transfers leadership if this server is the leader. Does nothing shortly after a failed
    /// attempt. A repeated error is logged only once.
    async fn hand_over(&self, raft: &Raft, failed: &mut NotHandedOver) {
        if !raft.status().is_leader() || raft.status().voters().count() < 2 {
            return;
        }
        match failed {
            Some((at, _)) if at.elapsed() < TRY_AGAIN_AFTER => return,
            Some(_) => {}
            None => self.why.note_step("handing leadership over".to_owned()),
        }
        match raft.step_down(self.successor(&raft.status())).await {
            Ok(is_settled) => {
                *failed = None;
                handed_over(is_settled);
                self.why.note_step("leadership handed over".to_owned());
            }
            Err(error) => {
                let why = chain(&error);
                let is_known = failed.as_ref().is_some_and(|(_, known)| *known == why);
                if !is_known {
                    warn!(target: "agent.server", error = %why, "cannot hand leadership over");
                    self.why
                        .note_step(format!("cannot hand leadership over: {why}"));
                }
                *failed = Some((Instant::now(), why));
            }
        }
    }

    /// Picks the voter that should take over leadership. A voter qualifies only if it responds and
    /// is not leaving. Among those, the voter with the longest log is chosen. Returns `None` if no
    /// voter qualifies; leadership may then go to any voter.
    fn successor(&self, status: &Status) -> Option<RaftId> {
        let servers = servers(&self.gossip.members());
        let stays = |peer: &&Peer| {
            let mut alive = servers.iter().filter(|s| s.status == MemberStatus::Alive);
            peer.is_answering && alive.any(|server| server.raft_id == peer.raft_id)
        };
        let peers = peers(status);
        let others = peers
            .iter()
            .filter(|peer| peer.is_voter && peer.raft_id != status.id);
        let successor = others.filter(stays).max_by_key(|peer| peer.matched)?;
        Some(successor.raft_id)
    }

    /// Records in the data directory that this agent left, so that the next start does not rejoin
    /// the old members unless `rejoin_after_leave` is set.
    async fn remember_leave(&self) {
        if let Err(error) = self.dir.work(DataDir::store_left).await {
            warn!(target: "agent", error = %chain(&error), "cannot record the leave; the next start will join the old members again");
        }
    }

    /// Waits briefly for the leader to remove this server from raft, so that this server no longer
    /// counts towards the quorum. Returns `true` if this server was removed or is the last voter.
    ///
    /// Raft does not notify a removed server, so this function polls the leader.
    async fn wait_until_removed(&self, mut failed: NotHandedOver) -> bool {
        let Some(raft) = &self.raft else { return true };
        let own = raft.status().id;
        let is_alone = || raft.status().voters().all(|voter| voter.id == own);
        if is_alone() || raft.status().peer(own).is_none() {
            return true;
        }
        self.why
            .note_step("waiting to be removed as voter".to_owned());
        let gone = async {
            while !is_alone() && self.is_in_configuration(own).await {
                // This server may have become the leader meanwhile, if the previous leader is
                // leaving too.
                self.hand_over(raft, &mut failed).await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let is_out = tokio::time::timeout(REMOVAL_TIMEOUT, gone).await.is_ok();
        if is_out {
            self.why.note_step("removed as voter".to_owned());
        } else {
            warn!(target: "agent.server", "failed to leave raft configuration gracefully, timeout");
            self.why.note_step(format!(
                "not removed as voter within {} s; see `quorate operator raft remove-peer`",
                REMOVAL_TIMEOUT.as_secs()
            ));
        }
        is_out
    }

    async fn is_in_configuration(&self, own: RaftId) -> bool {
        let server = Caller {
            is_server: true,
            ..Caller::default()
        };
        let now = self
            .router
            .ask_for(server, call::raft_configuration(false))
            .await;
        now.map_or(true, |now| now.peers.iter().any(|peer| peer.raft_id == own))
    }
}
