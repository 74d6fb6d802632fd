//! The duties of a leader: keeps raft's configuration and the catalog in line with the member
//! list.
//!
//! [`autopilot`](quorate_autojoin::autopilot) makes the decisions, and this module executes them. The task
//! runs on every server, and sleeps while another server leads.

mod catalog;
mod checks;
mod health;
pub(crate) mod member_nodes;
pub(crate) mod stale_nodes;
mod unreported;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::warnings::Warnings;
use quorate_autojoin::autopilot::{Cause, Duty, Handover, Server, View};
use quorate_base::host::{Host, sleep_to_tick};
use quorate_base::log::{info, warn};
use quorate_base::tls::Tls;
use quorate_base::types::{
    AutopilotConfig, ClusterId, Member, MemberStatus, NodeId, RaftId, WarningCode,
};
use quorate_cluster::Cluster;
use quorate_cluster::startup::Startup;
use quorate_cluster::voters::{ANSWERING, peers, servers, zones};
use quorate_config::Config;
use quorate_formation::server_admission::ServerAdmission;
use quorate_gossip::Gossip;
use quorate_gossip::members::{alive, expected, holder};
use quorate_http::AutopilotReport;
use quorate_raft::view::until;
use quorate_raft::{MembershipError, Peer, Raft, Status};
use quorate_server::protocol::cluster_version::Versions;
use quorate_server::protocol::upgrade;
use quorate_server::serve::limits;
use quorate_server::serve::local::Local;
use quorate_server::serve::session_timers::{self, sessions};
use quorate_server::serve::stopping::draining_servers;
use quorate_state::{Command, SessionsOf};
use tokio::time::{Instant, sleep};

use catalog::Catalog;
use checks::Checks;
use health::Health;
use stale_nodes::StaleNodes;
use unreported::Unreported;

/// How often a leader checks the health of the servers.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter polling interval that the leader uses while there are learners. The leader must poll in
/// order to promote a learner, because it is not notified when the learner has caught up or has
/// been healthy long enough.
const LEARNER_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a leader keeps its role while gossip lists most voters as failed. If gossip is blocked
/// between all servers, the leadership moves at this interval.
const WITHOUT_GOSSIP_MAX: Duration = Duration::from_secs(10);

/// Carries out a leader's duties while this server leads.
#[derive(Debug)]
struct Reconciler {
    cluster: Cluster,
    gossip: Gossip,
    raft: Raft,
    local: Local,
    admission: Arc<ServerAdmission>,
    tls: Tls,
    host: Arc<dyn Host>,
    /// The settings with which a new cluster's autopilot begins.
    initial_config: AutopilotConfig,
    warnings: Warnings,
}

/// Starts the tasks that act while this server leads. Does nothing on a client.
pub(crate) fn start(
    config: &Config,
    startup: &Startup,
    cluster: &Cluster,
    admission: Arc<ServerAdmission>,
    warnings: &Warnings,
) {
    let Some(local) = cluster.local() else { return };
    let reconciler = Reconciler {
        cluster: cluster.clone(),
        gossip: cluster.gossip.clone(),
        raft: local.raft().clone(),
        local: local.clone(),
        admission,
        tls: startup.tls.clone(),
        host: Arc::clone(&startup.host),
        initial_config: config.autopilot.clone(),
        warnings: warnings.clone(),
    };
    let tasks = &cluster.tasks;
    tasks.spawn("reconcile", reconciler.run());
    let timers = Arc::clone(&local.timers);
    tasks.spawn(
        "sessions",
        session_timers::run(local.raft().clone(), cluster.raft_view.clone(), timers),
    );
    tasks.spawn("quota", limits::watch(local.clone(), warnings.clone()));
}

impl Reconciler {
    /// Runs until the agent stops.
    async fn run(self) {
        let mut view = self.cluster.raft_view.clone();
        while until(&mut view, |view| view.is_leader).await {
            info!(target: "agent.server", "cluster leadership acquired");
            self.lead().await;
            self.local.report.send_replace(AutopilotReport::default());
            self.warnings.set(WarningCode::ClientsOnConsul, None);
            info!(target: "agent.server", "cluster leadership lost");
        }
    }

    async fn lead(&self) {
        let report = Arc::clone(&self.local.report);
        let mut health = Health::new(Arc::clone(&self.host), report);
        let mut catalog = Catalog::default();
        let mut unreported = Unreported::new(&self.raft.state());
        let mut checks = Checks::new(self.raft.clone(), self.gossip.clone());
        let mut members = self.gossip.watch_roster();
        let mut view = self.cluster.raft_view.clone();
        let (mut is_start, mut had_gossip) = (true, Instant::now());
        loop {
            members.borrow_and_update();
            self.yield_without_gossip(&mut had_gossip).await;
            checks.collect();
            let cluster = self
                .cluster
                .membership
                .cluster()
                .filter(|_| self.raft.status().is_leader());
            if cluster.is_some() && self.local.acls.maintain(is_start).await {
                is_start = false;
            }
            // A new cluster records its ACL policy before autopilot's settings: see `Guard`.
            let may_go_on = !is_start || self.raft.state().autopilot().entry().is_some();
            if let Some(cluster) = cluster.filter(|_| may_go_on) {
                self.raise_version().await;
                self.reconcile(cluster, &mut health, &mut checks).await;
                self.prune_replaced_servers();
                self.mark_removed_servers_left(&mut checks);
                self.sweep(&mut catalog, &mut unreported, &mut checks).await;
            }
            tokio::select! {
                () = self.next_poll() => {}
                () = checks.next() => {}
                changed = members.changed() => if changed.is_err() { return },
                _ = until(&mut view, |view| !view.is_leader) => return,
            }
        }
    }

    /// Brings the catalog in line with the member list, and with the agents' reports.
    async fn sweep(&self, catalog: &mut Catalog, unreported: &mut Unreported, checks: &mut Checks) {
        let (raft, gossip) = (&self.raft, &self.gossip);
        let is_gone = |node| checks.is_gone(node);
        let (is_admitted, is_proven) = (self.admission.verdict(), self.proven_members());
        let admits = |member: &Member| is_admitted(member) && is_proven(member);
        catalog.sweep(raft, gossip, admits, is_gone).await;
        self.keep_clients_on_consul(&catalog.stale_nodes);
        let writable_at = |node| self.local.writable_at(node);
        unreported.sweep(raft, &gossip.roster(), writable_at).await;
    }

    /// Tells whether a member has shown a certificate, if the servers demand one. The gossip key alone
    /// must not put a name into DNS.
    fn proven_members(&self) -> impl Fn(&Member) -> bool {
        let is_demanded = self.tls.takes_tls_only();
        let (status, state) = (self.raft.status(), self.raft.state());
        move |member| {
            let (id, name) = (member.info.node_id, member.info.name.as_str());
            let is_voter = || status.voters().any(|it| it.peer.node_id == id);
            !is_demanded
                || state.node_id(name) == Some(id)
                || state.enrolled_id(name) == Some(id)
                || is_voter()
                || self.local.newcomers.has(name)
                || self.local.has_reported(id)
        }
    }

    /// Warns of the clients that still run Consul, and renews their sessions. The holder of a lock
    /// there would not learn that its session has ended here.
    fn keep_clients_on_consul(&self, nodes: &StaleNodes) {
        self.warnings
            .set(WarningCode::ClientsOnConsul, nodes.warning());
        if nodes.on_consul.is_empty() {
            return;
        }
        for session in sessions(&self.raft, &SessionsOf::All) {
            if nodes.on_consul.contains(&session.node.to_ascii_lowercase()) {
                self.local.timers.renew(&session);
            }
        }
    }

    /// Returns when the servers are due for another look, one has announced that it stops, or a member
    /// has shown its certificate.
    async fn next_poll(&self) {
        let pause = if self.raft.status().learners().next().is_some() {
            sleep(LEARNER_POLL_INTERVAL)
        } else {
            sleep_to_tick(POLL_INTERVAL)
        };
        tokio::select! {
            () = pause => {}
            () = self.local.stopping_servers.announced() => {}
            () = self.local.newcomers.arrived(), if self.tls.takes_tls_only() => {}
        }
    }

    /// Hands leadership over if gossip has listed most voters as failed for a while, although they
    /// answer over raft. Such a leader notices neither new members nor failed ones.
    async fn yield_without_gossip(&self, had_gossip: &mut Instant) {
        let status = self.raft.status();
        let mut failed = answering_voters(&status, &self.gossip.servers());
        failed.retain(|it| it.status == MemberStatus::Failed);
        if failed.len() * 2 <= status.voters().count() {
            *had_gossip = Instant::now();
        } else if had_gossip.elapsed() >= WITHOUT_GOSSIP_MAX {
            *had_gossip = Instant::now();
            warn!(target: "agent.server",
                "handing leadership over: the other servers answer over raft, but not at their gossip ports");
            let _tried_again_later = self.raft.transfer_leader(None).await;
        }
    }

    /// Records a higher cluster version once all servers run it. The same task adds servers, so no
    /// older one can be added in between.
    async fn raise_version(&self) {
        let Some(version) = Versions::observe(&self.raft, &self.gossip).to_record() else {
            return;
        };
        match self.raft.write(Command::RaiseVersion(version)).await {
            Ok(_) => info!(target: "agent.server", %version, "raised the cluster version"),
            Err(error) => warn!(target: "agent.server", error = %error,
                "cannot raise the cluster version, will retry"),
        }
    }

    /// Returns autopilot's settings from the replicated state. If there are none yet, as in a new
    /// cluster, stores and returns this server's initial settings.
    async fn config(&self) -> AutopilotConfig {
        if let Some(entry) = self.raft.state().autopilot().entry() {
            return entry.config.clone();
        }
        let config = self.initial_config.clone();
        let command = Command::SetAutopilot {
            config: config.clone(),
            cas: Some(0),
        };
        if let Err(error) = self.raft.write(command).await {
            warn!(target: "agent.server.autopilot", error = %error,
                "cannot store the initial settings of autopilot, will retry");
        }
        config
    }

    /// Applies every raft configuration change that autopilot currently calls for.
    async fn reconcile(&self, cluster: ClusterId, health: &mut Health, checks: &mut Checks) {
        let _timing = quorate_base::telemetry::series::LEADER_RECONCILE.time();
        let _waiting_servers = self.local.stopping_servers.begin_round();
        let config = self.config().await;
        // Each iteration changes one peer. Two iterations per server or peer (add, then promote) cover all
        // pending changes.
        for _ in 0..=(self.gossip.servers().len() + self.raft.status().peers.len()) * 2 {
            let mut stopping = self.local.stopping_servers.ids(&self.gossip.servers());
            stopping.extend(draining_servers(&self.raft));
            let Some(mut view) = self.view(cluster, &config, health, &stopping) else {
                return;
            };
            let zones = zones(&self.raft, &config.redundancy_zone_tag);
            let handover = view.handover(&stopping, &zones);
            if self.move_vote(handover, "a voter stops or restarts").await {
                continue;
            }
            self.admit_returned(&mut view).await;
            let Some(duty) = zones.duty(&view).or_else(|| self.new_node_id(&view)) else {
                let surplus = zones.surplus(&view).map(Handover::Demote);
                self.move_vote(surplus, "it is a spare").await;
                return;
            };
            if self.absent(&duty).is_some_and(|node| !checks.is_gone(node)) {
                break;
            }
            if let Err(error) = self.perform(&duty).await {
                let id = match &duty {
                    Duty::Add(server) | Duty::Update(server) => server.raft_id,
                    Duty::Promote(raft_id) | Duty::Remove { raft_id, .. } => *raft_id,
                };
                warn!(target: "agent.server.autopilot", %id, name = self.name_of(id), error = %error,
                    "cannot change the raft configuration, will retry");
                return;
            }
        }
    }

    /// Counts the former voters that are back as stable. Each is asked first, because it may have just
    /// given up its vote under the previous leader.
    async fn admit_returned(&self, view: &mut View) {
        for peer in view.returned(|id| self.raft.has_been_voter(id)) {
            if self.cluster.peers.stays(peer.raft_id, peer.addr).await {
                view.stable.push(peer.raft_id);
            }
        }
    }

    /// The update for a server that has kept its raft data under a new node id. Raft's entry would
    /// otherwise go on pointing to the failed member with the old id.
    fn new_node_id(&self, view: &View) -> Option<Duty> {
        let (status, members) = (self.raft.status(), self.gossip.servers());
        status.peers.iter().find_map(|entry| {
            let member = holder(&members, entry.id, Some(&entry.peer.name))?;
            let node_id = member.info.node_id;
            let is_new = member.status == MemberStatus::Alive && node_id != entry.peer.node_id;
            let server = view
                .servers
                .iter()
                .find(|it| is_new && it.node_id == node_id)?;
            Some(Duty::Update(server.clone()))
        })
    }

    /// Returns whether it has changed the configuration.
    async fn move_vote(&self, step: Option<Handover>, reason: &str) -> bool {
        let (id, action, done) = match step {
            Some(Handover::Promote(id)) => (id, "promoting", self.raft.promote(id).await),
            Some(Handover::Demote(id)) => (id, "demoting", self.raft.demote(id).await),
            None => return false,
        };
        let name = self.name_of(id);
        match &done {
            Ok(()) => info!(target: "agent.server.autopilot", %id, name, reason, "{action} server"),
            Err(error) => warn!(target: "agent.server.autopilot", %id, name, error = %error,
                "cannot change the raft configuration, will retry"),
        }
        done.is_ok()
    }

    /// The node whose absence from gossip is the reason for `duty`, if any.
    fn absent(&self, duty: &Duty) -> Option<NodeId> {
        let Duty::Remove { raft_id, cause } = duty else {
            return None;
        };
        let members = self.gossip.servers();
        let listed = holder(&members, *raft_id, self.name_of(*raft_id).as_deref());
        let node = match listed {
            Some(member) => member.info.node_id,
            None => self.raft.status().peer(*raft_id)?.peer.node_id,
        };
        // A node that is back with another raft id would pass the check for its lost disk.
        let status = self.gossip.roster().get(node).map(|member| member.status);
        (*cause != Cause::Removed && status != Some(MemberStatus::Alive)).then_some(node)
    }

    /// Removes a server from the member lists once a live member has its name, and raft no longer
    /// needs its entry.
    fn prune_replaced_servers(&self) {
        let status = self.raft.status();
        for old in servers(&self.gossip.servers()) {
            if matches!(old.status, MemberStatus::Failed | MemberStatus::Left)
                && (status.peer(old.raft_id)).is_none_or(|it| it.peer.node_id != old.node_id)
                && alive(&self.gossip.named(old.name.as_str()))
                    .next()
                    .is_some()
            {
                self.gossip.prune(old.node_id);
            }
        }
    }

    /// Marks the failed servers that are not in the raft configuration as left, whoever has removed
    /// them. A restore would otherwise wait for them. They may still rejoin.
    fn mark_removed_servers_left(&self, checks: &mut Checks) {
        // After a revert of all disks, such servers may be the ones with the newer data.
        if self.local.backups.may_be_replaced() {
            return;
        }
        let status = self.raft.status();
        for server in servers(&self.gossip.servers()) {
            if server.status == MemberStatus::Failed
                && status.peer(server.raft_id).is_none()
                && checks.is_gone(server.node_id)
            {
                self.gossip.mark_left(server.node_id);
            }
        }
    }

    fn view(
        &self,
        cluster: ClusterId,
        config: &AutopilotConfig,
        health: &mut Health,
        stopping: &BTreeSet<RaftId>,
    ) -> Option<View> {
        let status = self.raft.status();
        if !status.is_leader() {
            return None;
        }
        let members = self.eligible_servers(&status);
        let mut view = View {
            own: status.id,
            cluster,
            servers: servers(&members),
            expected: expected(&members),
            peers: peers(&status),
            last_index: status.last_log.map_or(0, |(index, _term)| index),
            stable: Vec::new(),
            removed: self.raft.state().removals().ids().collect(),
            config: config.clone(),
            heartbeat: self.raft.heartbeat(),
        };
        // A stalled server is not healthy, however few entries it lacks.
        let stalled = self.cluster.peers.table(|table, _| table.stalled());
        for peer in &mut view.peers {
            if peer.raft_id != status.id && stalled.contains(&peer.raft_id) {
                peer.matched = 0;
            }
        }
        view.stable = health.observe(&view);
        health.publish(&view, &status, &members, stopping);
        view.disregard(stopping);
        Some(view)
    }

    /// The servers that autopilot may consider. A server that is too old for the cluster, fails the TLS
    /// handshake or is not admitted, is left out unless it is already a raft peer. A peer that was pruned from the
    /// member list counts as one that has left.
    fn eligible_servers(&self, status: &Status) -> Vec<Member> {
        let required = Versions::observe(&self.raft, &self.gossip).required();
        let admits = self.admission.verdict();
        let is_eligible = |member: &&Member| {
            let Some(role) = member.info.server() else {
                return false;
            };
            // A new server would serve, and the others would take that as proof that they may.
            if self.local.backups.may_be_replaced() && status.peer(role.raft_id).is_none() {
                return false;
            }
            let fails_tls = self.tls.dials_tls() && self.fails_tls(role.raft_id);
            status.peer(role.raft_id).is_some()
                || (upgrade::announced(&member.info) >= required && !fails_tls && admits(member))
        };
        let (listed, peers) = (self.gossip.servers(), status.peers.iter());
        let pruned = peers.filter_map(|entry| self.gossip.pruned(entry.peer.node_id));
        listed
            .iter()
            .filter(is_eligible)
            .cloned()
            .chain(pruned)
            .collect()
    }

    fn fails_tls(&self, server: RaftId) -> bool {
        self.cluster
            .peers
            .table(|table, now| table.fails_tls(server, now))
    }

    /// Probes a new server before it is added to raft. Returns `false` if the TLS handshake fails,
    /// because raft could not replicate to that server. Other failures, such as a timeout, are
    /// ignored.
    ///
    /// A server with a bad certificate can still be a gossip member, because gossip checks only the
    /// gossip encryption key.
    async fn may_add(&self, server: &Server) -> bool {
        if !self.tls.dials_tls() {
            return true;
        }
        let peers = &self.cluster.peers;
        peers.ask_reason(server.raft_id, server.addr).await;
        !self.fails_tls(server.raft_id)
    }

    async fn perform(&self, duty: &Duty) -> Result<(), MembershipError> {
        match duty {
            Duty::Add(server) => {
                if !self.may_add(server).await {
                    return Ok(());
                }
                info!(target: "agent.server.autopilot", id = %server.raft_id, address = %server.addr,
                    name = %server.name, "adding server to the raft configuration");
                self.raft.add_learner(server.raft_id, as_peer(server)).await
            }
            Duty::Promote(raft_id) => {
                info!(target: "agent.server.autopilot", id = %raft_id,
                    name = self.name_of(*raft_id), "promoting server");
                self.raft.promote(*raft_id).await
            }
            Duty::Update(server) => {
                info!(target: "agent.server.autopilot", id = %server.raft_id, address = %server.addr,
                    name = %server.name, "server has a new address, name or node id");
                self.raft.update_peer(server.raft_id, as_peer(server)).await
            }
            Duty::Remove { raft_id, cause } => {
                info!(target: "agent.server.autopilot", id = %raft_id,
                    name = self.name_of(*raft_id), reason = reason(*cause),
                    "removing server from the raft configuration");
                self.raft.remove(*raft_id).await
            }
        }
    }

    /// Looks up a server's node name in the raft configuration. Log messages use names because
    /// operators do not recognise raft ids.
    fn name_of(&self, raft_id: RaftId) -> Option<String> {
        let status = self.raft.status();
        status.peer(raft_id).map(|entry| entry.peer.name.clone())
    }
}

const fn reason(cause: Cause) -> &'static str {
    match cause {
        Cause::Left => "left",
        Cause::Replaced => "replaced",
        Cause::Dead => "dead",
        Cause::Removed => "operator",
    }
}

fn as_peer(server: &Server) -> Peer {
    Peer {
        node_id: server.node_id,
        name: server.name.to_string(),
        rpc_addr: server.addr,
    }
}

/// The member list's entries of the other voters that answer over raft.
fn answering_voters(status: &Status, servers: &[Member]) -> Vec<Member> {
    let answers = |member: &&Member| {
        let role = member.info.server();
        let peer = role.and_then(|it| status.peer(it.raft_id));
        peer.is_some_and(|it| {
            it.is_voter
                && it.id != status.id
                && it.peer.node_id == member.info.node_id
                && it.last_answer.is_some_and(|ago| ago <= ANSWERING)
        })
    };
    servers.iter().filter(answers).cloned().collect()
}

#[cfg(test)]
mod tests {

    use quorate_base::types::Role;
    use quorate_base::types::testing::{member, server};

    use super::*;

    #[test]
    fn expected_servers_is_maximum_among_the_live() {
        let expecting = |n: u8, expect: Option<u32>| {
            let mut member = server(n, &format!("s{n}"), MemberStatus::Alive);
            if let Role::Server(role) = &mut Arc::make_mut(&mut member.info).role {
                role.expect = expect;
            }
            member
        };
        let client = member(50, "web1", MemberStatus::Alive, Role::Client);
        assert_eq!(expected(&[client.clone(), expecting(1, None)]), None);
        let mut all = [
            expecting(1, Some(3)),
            expecting(2, Some(5)),
            expecting(3, None),
            client,
        ];
        assert_eq!(expected(&all), Some(5));
        for status in [MemberStatus::Failed, MemberStatus::Left] {
            all[1].status = status;
            assert_eq!(expected(&all), Some(3));
        }
    }
}
