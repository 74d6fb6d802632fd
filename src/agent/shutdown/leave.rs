//! Graceful leave: how an agent permanently leaves its cluster, and when a server must refuse to
//! leave.
//!
//! While the agent is leaving, `/v1/agent/why` shows the progress. Once the agent has left, the
//! caller of `leave` receives the list of all steps.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use quorate_api::ApiCaller;
use quorate_autojoin::autopilot::{Outlook, Server, breaks_quorum};
use quorate_base::datadir::DataDir;
use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::{MemberStatus, RaftId, Reason, chain, short_list};
use quorate_cluster::End;
use quorate_cluster::voters::{peers, servers};
use quorate_http::NodeError;
use quorate_raft::Raft;
use quorate_server::protocol::call;
use tokio::time::{Instant, sleep, timeout};

use super::Departure;

/// How often a leaving server asks whether it has been removed from raft.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a leaving server waits for one answer. It allows for a busy leader, and leaves time to ask
/// again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a leaving server waits to be removed from raft. Voters that exit before their removal
/// can take the quorum with them, so the wait gets most of the 15 s that a leave has after a signal.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(12);

/// If a leaving leader fails to transfer leadership, it retries after this delay. The delay is
/// short because retries are cheap, and a stalled voter recovers within seconds or not at all.
const TRY_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// How long the only voter waits for another server to catch up.
const RELIEF_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the last voter stays after it has removed the others, so that they learn of that.
const LAST_VOTER_STAYS: Duration = Duration::from_millis(500);

/// The time and cause of the last failed leadership transfer, if any.
type NotHandedOver = Option<(Instant, String)>;

impl Departure {
    /// Leaves the cluster: transfers leadership, notifies all members, and waits to be removed from
    /// raft. Returns one line describing each step.
    ///
    /// # Errors
    /// Unless `force` is set, fails if the remaining voters would have no quorum or no live
    /// server can take over from the only voter (nothing is changed), or if the server has left gossip but is still a voter.
    pub(crate) async fn leave(&self, force: bool) -> Result<Vec<String>, NodeError> {
        let mut silent = BTreeSet::new();
        if let Some(raft) = self.cluster.raft().filter(|_| !force) {
            silent = self.check_remaining_quorum(raft).await?;
            self.find_relief(raft, &silent).await?;
        }
        info!(target: "agent", is_server = self.cluster.is_server(), "starting leave");
        self.why.leave();
        let mut failed = None;
        if let Some(raft) = self.cluster.raft() {
            self.hand_over(raft, Outlook::Stops, &mut failed).await;
        }
        self.why.note_step("notifying the other members".to_owned());
        self.cluster.gossip.leave().await;
        self.why.note_step("left the gossip pool".to_owned());
        let is_out = self.wait_until_removed(failed, &silent).await;
        if is_out {
            self.remember_leave().await;
        }
        // If the receiver is gone, the agent is already stopping.
        self.cluster.tasks.end_agent(End::Left);
        if is_out || force {
            return Ok(self.why.stages());
        }
        Err(NodeError::Failed(format!(
            "the server has left, but was not removed as voter within {} s: start it again, or \
             remove it with `quorate operator raft remove-peer` on a server that has a leader",
            REMOVAL_TIMEOUT.as_secs()
        )))
    }

    /// Refuses the leave if the remaining servers would have no live majority. Returns the servers
    /// that do not answer.
    async fn check_remaining_quorum(&self, raft: &Raft) -> Result<BTreeSet<RaftId>, NodeError> {
        let alive = self.others(raft, &BTreeSet::new());
        let servers = servers(&self.cluster.gossip.servers());
        let servers = self.answering(servers, raft.status().id).await;
        let status = raft.status();
        if let Some(breaks) = breaks_quorum(status.id, &peers(&status), &servers) {
            return Err(refused(breaks.to_string()));
        }
        let silent = alive.iter().filter(|server| !servers.contains(server));
        Ok(silent.map(|server| server.raft_id).collect())
    }

    /// The other servers that are alive in gossip, except those in `without`.
    fn others(&self, raft: &Raft, without: &BTreeSet<RaftId>) -> Vec<Server> {
        let (own, mut servers) = (raft.status().id, servers(&self.cluster.gossip.servers()));
        servers.retain(|it| {
            it.status == MemberStatus::Alive && it.raft_id != own && !without.contains(&it.raft_id)
        });
        servers
    }

    /// Promotes another server if this one is the only voter. The others could not elect a leader
    /// until it returned, so the leave is refused if none catches up.
    async fn find_relief(&self, raft: &Raft, silent: &BTreeSet<RaftId>) -> Result<(), NodeError> {
        let began = Instant::now();
        loop {
            let (status, others) = (raft.status(), self.others(raft, silent));
            if others.is_empty() || !status.voters().map(|it| it.id).eq([status.id]) {
                return Ok(());
            }
            if began.elapsed() >= RELIEF_TIMEOUT {
                return Err(refused(format!(
                    "this server is the only voter, and no other has caught up: {}; try again \
                     later, or leave anyway with `quorate leave -force`",
                    short_list(others.iter().map(|server| &server.name))
                )));
            }
            for server in others {
                // This fails for a server that is not added yet, or lags.
                if raft.promote(server.raft_id).await.is_ok() {
                    info!(target: "agent.server.autopilot", id = %server.raft_id,
                        name = %server.name, "promoting server");
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Probes the other live servers, and marks those that do not respond as failed. Their gossip
    /// status is not enough: gossip takes ten seconds to detect a hung process, and never notices a
    /// closed RPC port.
    async fn answering(&self, servers: Vec<Server>, own: RaftId) -> Vec<Server> {
        let now = self.cluster.peers.now();
        let asked = servers.into_iter().map(|mut server| async move {
            let is_other = server.status == MemberStatus::Alive && server.raft_id != own;
            if is_other
                && !self
                    .cluster
                    .peers
                    .answers(server.raft_id, server.addr, now)
                    .await
            {
                server.status = MemberStatus::Failed;
            }
            server
        });
        join_all(asked).await
    }

    /// Transfers leadership if this server is the leader. Does nothing shortly after a failed
    /// attempt. A repeated error is logged only once.
    ///
    /// If all other voters are leaving too, this server stays the leader and removes them.
    async fn hand_over(&self, raft: &Raft, own: Outlook, failed: &mut NotHandedOver) {
        let (status, others) = (raft.status(), self.others(raft, &BTreeSet::new()));
        let votes = |server: &Server| status.voters().any(|it| it.id == server.raft_id);
        if !status.is_leader() || !others.iter().any(votes) {
            return;
        }
        match failed {
            Some((at, _)) if at.elapsed() < TRY_AGAIN_AFTER => return,
            Some(_) => {}
            None => self.why.note_step("handing leadership over".to_owned()),
        }
        match self.pass_leadership(raft, own).await {
            Ok(()) => {
                *failed = None;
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

    /// Records in the data directory that this agent left, so that the next start does not rejoin
    /// the old members unless `rejoin_after_leave` is set.
    async fn remember_leave(&self) {
        if let Err(error) = self.dir.work(DataDir::store_left).await {
            warn!(target: "agent", error = %chain(&error), "cannot record the leave; the next start will join the old members again");
        }
    }

    /// Waits for the leader to remove this server from raft, so that this server no longer
    /// counts towards the quorum. Returns `true` if the removal is committed, or no server stays.
    async fn wait_until_removed(
        &self,
        mut failed: NotHandedOver,
        silent: &BTreeSet<RaftId>,
    ) -> bool {
        let Some(raft) = self.cluster.raft() else {
            return true;
        };
        let own = raft.status().id;
        let leaving = Mutex::new(BTreeSet::new());
        let is_last = || {
            let stays = |it: &Server| !lock(&leaving).contains(&it.raft_id);
            raft.status().voters().all(|voter| voter.id == own)
                && !self.others(raft, silent).iter().any(stays)
        };
        let is_removed = || {
            let status = raft.status();
            status.peer(own).is_none() && status.is_membership_settled
        };
        if is_removed() {
            return true;
        }
        if is_last() {
            self.stay_for_removed(own).await;
            return true;
        }
        self.why
            .note_step("waiting to be removed as voter".to_owned());
        let gone = async {
            while !is_last() && !is_removed() {
                // This server may have become the leader meanwhile, if the previous leader is
                // leaving too.
                self.hand_over(raft, Outlook::Gone, &mut failed).await;
                sleep(POLL_INTERVAL).await;
            }
        };
        let is_out = tokio::select! {
            biased;
            gone = timeout(REMOVAL_TIMEOUT, gone) => gone.is_ok(),
            Some(()) = self.confirm_removal(raft) => true,
            () = self.find_leavers(raft, &leaving) => false,
        };
        if is_last() || !is_out && self.do_all_leave(raft, &lock(&leaving)) {
            self.why.note_step("no other server stays".to_owned());
            self.stay_for_removed(own).await;
            return true;
        }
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

    /// Gives servers that have left time to ask whether they were removed.
    async fn stay_for_removed(&self, own: RaftId) {
        let servers = servers(&self.cluster.gossip.servers());
        if servers.iter().any(|server| server.raft_id != own) {
            sleep(LAST_VOTER_STAYS).await;
        }
    }

    /// Asks the other servers whether they are leaving too, because gossip tells an agent nothing
    /// once it has left. Never returns.
    #[expect(
        clippy::infinite_loop,
        reason = "it ends with the wait for the removal"
    )]
    async fn find_leavers(&self, raft: &Raft, leaving: &Mutex<BTreeSet<RaftId>>) {
        loop {
            let others = self.others(raft, &lock(leaving));
            let asked = others.iter().map(|server| async move {
                let reason = self
                    .cluster
                    .peers
                    .ask_reason(server.raft_id, server.addr)
                    .await;
                if reason == Some(Reason::Leaving) {
                    lock(leaving).insert(server.raft_id);
                }
            });
            join_all(asked).await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether every other voter and live server is known to leave. No quorum is needed then.
    fn do_all_leave(&self, raft: &Raft, leaving: &BTreeSet<RaftId>) -> bool {
        let (status, servers) = (raft.status(), servers(&self.cluster.gossip.servers()));
        let leaves = |id: RaftId| {
            let mut known = servers.iter().filter(|server| server.raft_id == id);
            let is_leaving = |server: &Server| {
                matches!(server.status, MemberStatus::Leaving | MemberStatus::Left)
            };
            id == status.id || leaving.contains(&id) || known.any(is_leaving)
        };
        self.others(raft, leaving).is_empty() && status.voters().all(|voter| leaves(voter.id))
    }

    /// Waits until a leader confirms this server's removal. Asks all other servers, because raft may
    /// tell a removed server neither of its removal nor of the next leader. `None` if there is no other.
    async fn confirm_removal(&self, raft: &Raft) -> Option<()> {
        let status = raft.status();
        let own = status.id;
        let in_raft = status.peers.iter().filter(|entry| entry.id != own);
        let mut addresses: BTreeSet<_> = in_raft.map(|entry| entry.peer.rpc_addr).collect();
        let in_gossip = self.others(raft, &BTreeSet::new());
        addresses.extend(in_gossip.iter().map(|server| server.addr));
        let ask = |addr| async move {
            while !self.leads_without(addr, own).await {
                sleep(POLL_INTERVAL).await;
            }
        };
        let mut asked: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        asked.next().await
    }

    /// Whether the server at `addr` leads a configuration without `own`. A leader shows another server
    /// its configuration only once that is committed.
    async fn leads_without(&self, addr: SocketAddr, own: RaftId) -> bool {
        let (caller, pool) = (ApiCaller::server(), self.cluster.router.pool());
        let asked = call::raft_configuration(false).send_for(&caller, pool, addr, ANSWER_TIMEOUT);
        asked.await.is_ok_and(|found| {
            // A leader that has lost its quorum names none, and its configuration may be outdated.
            found.peers.iter().any(|peer| peer.is_leader)
                && found.peers.iter().all(|peer| peer.raft_id != own)
        })
    }
}

fn refused(why: String) -> NodeError {
    warn!(target: "agent.server", error = %why, "leave refused");
    NodeError::Failed(why)
}
