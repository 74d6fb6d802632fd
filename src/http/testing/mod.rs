//! A simulated agent for tests. It returns fixed data, and records the requests.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test panics after an unexpected result"
)]

mod alone;
mod autopilot;
mod requests;
mod routes;
mod served;

pub use requests::{Seen, assert_rows, get, send};
pub use routes::{route_of, routes};
pub use served::{Served, serve_fake, serve_fake_with};

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, pending, ready};
use quorate_api::audit::AgentChange;
use quorate_api::backups;
use quorate_api::fleet::FleetOverview;
use quorate_api::node::{
    Abandoned, AutopilotReport, Chunks, Node, NodeError, Own, PeerName, Pending, RaftConfiguration,
    RaftPeer, SnapshotDownload, StreamedKeys,
};
use quorate_api::wan::{Wan, no_path};
use quorate_api::{
    AccessControl, ApiCaller, Consistency, Outcome, Reader, Reading, Select, Workers, enrolment,
    limits,
};
use quorate_autojoin::why::{Readiness, Report, ServerWord};
use quorate_base::types::testing::{member, server};
use quorate_base::types::{
    Announcement, AutopilotConfig, ClusterId, Coordinate, ListedWarning, Member, MemberStatus,
    NodeId, Role, SessionId,
};
use quorate_config::testing::defaults;
use quorate_config::{HttpConfig, TelemetryConfig, UiConfig};
use quorate_gossip::{KeyChange, KeyringReport};
use quorate_services::Services;
use quorate_state::{Answer, Applied, Command, NodeRecord, Query, SessionEntry, SessionsOf, State};
use tokio::sync::{Notify, watch};

/// A fake agent for tests. It acts as server `s1` in a cluster of three servers and one client. The
/// client is named `web1`.
#[derive(Debug)]
pub struct FakeNode {
    /// Every member; the first is this agent.
    pub members: Mutex<Vec<Member>>,
    /// If set, every request that can fail returns this error.
    pub failure: Mutex<Option<NodeError>>,
    /// The leader's address. With `None`, this fake also reports no raft configuration.
    pub leader: Mutex<Option<SocketAddr>>,
    /// The reads that were requested.
    pub reads: Mutex<Vec<Select>>,
    /// A log of the operations requested from this fake agent: write commands, joins, leaves and
    /// force-leaves.
    pub calls: Mutex<Vec<String>>,
    /// Notified when a blocking read starts to wait.
    pub waits: Notify,
    /// If true, `leave` returns only after `may_leave` was notified.
    pub leave_is_held: Mutex<bool>,
    /// Lets `leave` return.
    pub may_leave: Notify,
    /// Notified when `leave` begins and when it ends.
    pub left: Notify,
    /// The readiness report that `why` returns.
    pub report: Mutex<Report>,
    /// The services registered with this agent. The fake neither runs their health checks nor syncs
    /// them to a catalog.
    pub services: Services,
    /// Notified when the report changes.
    pub reports: watch::Sender<()>,
    /// The HTTP API settings.
    pub http: HttpConfig,
    /// The threads, and the memory, for large work.
    pub workers: Workers,
    /// The age of the results of stale reads, in milliseconds.
    pub stale_ms: u64,
    /// If true, blocking reads are refused for lack of room.
    pub is_full: Mutex<bool>,
    /// How long each read takes.
    pub delay: Duration,
    /// A read of this never completes.
    pub silent: Option<Query>,
    /// The fake's state machine, paired with the index of the latest write to it.
    pub state: watch::Sender<(u64, State)>,
}

impl Default for FakeNode {
    fn default() -> Self {
        Self {
            members: Mutex::new(vec![
                server(1, "s1", MemberStatus::Alive),
                server(3, "s3", MemberStatus::Failed),
                member(50, "web1", MemberStatus::Alive, Role::Client),
                server(2, "s2", MemberStatus::Alive),
            ]),
            failure: Mutex::default(),
            leader: Mutex::new(Some(SocketAddr::from(([192, 0, 2, 1], 8300)))),
            reads: Mutex::default(),
            calls: Mutex::default(),
            waits: Notify::default(),
            leave_is_held: Mutex::default(),
            may_leave: Notify::default(),
            left: Notify::default(),
            report: Mutex::new(quorate_autojoin::why::testing::waiting()),
            services: quorate_services::testing::idle("s1"),
            reports: watch::Sender::new(()),
            http: defaults().http,
            workers: Workers::default(),
            stale_ms: 3,
            is_full: Mutex::default(),
            delay: Duration::ZERO,
            silent: None,
            state: watch::Sender::new((10, state())),
        }
    }
}

impl FakeNode {
    /// The real read path over this agent.
    pub fn reader(self: &Arc<Self>) -> Reader {
        Reader::new(Arc::<Self>::clone(self))
    }

    /// The real HTTP API over this agent.
    pub fn api(self: &Arc<Self>) -> crate::Api {
        crate::Api::new(Arc::<Self>::clone(self), self.reader())
    }

    /// Writes a key, as a client's PUT does.
    pub fn set(&self, key: &str, value: &[u8]) {
        self.change(&Command::KvSet {
            key: key.to_owned(),
            value: value.to_vec().into(),
            flags: 7,
            cas: None,
        });
    }

    /// Changes the state that reads return.
    pub fn change(&self, command: &Command) -> Applied {
        let mut applied = Applied::Done;
        self.state.send_modify(|(index, state)| {
            *index += 1;
            applied = state.apply(*index, command);
        });
        applied
    }

    /// Makes every fallible request return `error`.
    pub fn fail(&self, error: NodeError) {
        *self.failure.lock().unwrap() = Some(error);
    }

    /// The recorded requests except reads.
    pub fn calls(&self) -> Vec<String> {
        self.calls.lock().unwrap().clone()
    }

    fn call<T>(&self, call: String, done: T) -> Result<T, NodeError> {
        self.calls.lock().unwrap().push(call);
        self.check().map(|()| done)
    }

    fn check(&self) -> Result<(), NodeError> {
        self.failure.lock().unwrap().clone().map_or(Ok(()), Err)
    }

    fn peers_now(&self) -> Vec<RaftPeer> {
        let leader = *self.leader.lock().unwrap();
        let members = self.members.lock().unwrap();
        let peer = |(back, member): (u64, &Member)| {
            let server = member.info.server()?;
            Some(RaftPeer {
                raft_id: server.raft_id,
                name: member.info.name.to_string(),
                address: server.rpc_addr,
                is_leader: Some(server.rpc_addr) == leader,
                is_voter: member.status == MemberStatus::Alive,
                last_index: 142 - back,
            })
        };
        (0..).zip(members.iter()).filter_map(peer).collect()
    }
}

/// The result of a request that only tests with a real agent make.
fn lacking<'a, T: Send + 'a>(what: &str) -> Pending<'a, T> {
    ready(Err(NodeError::Failed(format!("this agent has no {what}")))).boxed()
}

/// Builds the fake agent's initial state, which holds one node and the autopilot settings.
fn state() -> State {
    let node = |meta: &[(&str, &str)]| {
        let meta = meta.iter();
        Command::RegisterNode(NodeRecord {
            id: NodeId::new(1),
            name: "s1".parse().unwrap(),
            address: [192, 0, 2, 1].into(),
            datacenter: "dc1".to_owned(),
            meta: meta
                .map(|(a, b)| ((*a).to_owned(), (*b).to_owned()))
                .collect(),
        })
    };
    let autopilot = || Command::SetAutopilot {
        config: AutopilotConfig::default(),
        cas: None,
    };
    let commands = [
        (4, node(&[])),
        (5, node(&[("rack", "a")])),
        (6, autopilot()),
        (8, autopilot()),
    ];
    let mut state = State::default();
    for (index, command) in commands {
        state.apply(index, &command);
    }
    state
}

impl backups::Recovery for FakeNode {
    fn cancel_stored_plan(&self) -> Pending<'_, bool> {
        ready(Ok(false)).boxed()
    }

    fn stored_backups(&self) -> Pending<'_, Vec<backups::StoredBackup>> {
        ready(Err(NodeError::NoLeader)).boxed()
    }

    fn read_backup(&self, _url: String) -> Pending<'_, Chunks> {
        ready(Err(NodeError::NoLeader)).boxed()
    }

    fn recover(
        &self,
        _choice: backups::Choice,
        _digest: Option<String>,
    ) -> Pending<'_, backups::RecoveryReport> {
        ready(Err(NodeError::Invalid(
            "this agent is not a server".to_owned(),
        )))
        .boxed()
    }
}

impl quorate_api::node::Health for FakeNode {
    fn why(&self) -> Report {
        self.report.lock().unwrap().clone()
    }

    fn why_changed(&self) -> BoxFuture<'static, ()> {
        let mut reports = self.reports.subscribe();
        self.waits.notify_one();
        async move {
            // `changed` fails only if the sender is dropped. The fake agent owns the sender and
            // outlives every request.
            drop(reports.changed().await);
        }
        .boxed()
    }
}

impl Node for FakeNode {
    fn recovery(&self) -> &dyn backups::Recovery {
        self
    }

    fn health(&self) -> &dyn quorate_api::node::Health {
        self
    }

    fn own(&self) -> Own {
        Own {
            info: Announcement::clone(&self.members.lock().unwrap()[0].info),
            settings: serde_json::json!({"Encrypt": "hidden"}),
            meta: [("rack".to_owned(), "a".to_owned())].into(),
            stats: [
                ("raft", "num_peers", "2"),
                ("raft", "applied_index", "142"),
                ("agent", "checks", "0"),
            ]
            .into_iter()
            .fold(BTreeMap::new(), |mut stats, (group, name, value)| {
                let group: &mut BTreeMap<_, _> = stats.entry(group.to_owned()).or_default();
                group.insert(name.to_owned(), value.to_owned());
                stats
            }),
        }
    }

    fn members(&self) -> Vec<Member> {
        self.members.lock().unwrap().clone()
    }

    fn leader(&self) -> Pending<'_, Option<SocketAddr>> {
        let leader = *self.leader.lock().unwrap();
        ready(self.check().map(|()| leader)).boxed()
    }

    fn peers(&self) -> Pending<'_, Vec<SocketAddr>> {
        let is_founded = self.leader.lock().unwrap().is_some();
        let peers = self.peers_now().into_iter().filter(|_| is_founded);
        let peers = peers.map(|peer| peer.address).collect();
        ready(self.check().map(|()| peers)).boxed()
    }

    fn join<'a>(&'a self, address: &'a str) -> Pending<'a, usize> {
        ready(self.call(format!("join {address}"), 1)).boxed()
    }

    fn leave(&self, force: bool) -> Pending<'_, Vec<String>> {
        let is_held = *self.leave_is_held.lock().unwrap();
        async move {
            let how = if force { "leave forced" } else { "leave begun" };
            self.call(how.to_owned(), ())?;
            self.left.notify_one();
            if is_held {
                self.may_leave.notified().await;
            }
            self.call("leave ended".to_owned(), ())?;
            self.left.notify_one();
            Ok(vec!["removed as voter".to_owned()])
        }
        .boxed()
    }

    fn force_leave<'a>(&'a self, name: &'a str, prune: bool) -> Pending<'a, ()> {
        ready(self.call(format!("force-leave {name} {prune}"), ())).boxed()
    }

    fn apply(&self, command: Command) -> Pending<'_, Applied> {
        // Check-and-set fails for odd indexes, so that tests can choose the outcome.
        let applied = match &command {
            Command::KvSet { cas: Some(cas), .. }
            | Command::KvDelete { cas: Some(cas), .. }
            | Command::SetAutopilot { cas: Some(cas), .. }
                if cas % 2 == 1 =>
            {
                Applied::Mismatch
            }
            _ => Applied::Done,
        };
        ready(self.call(format!("{command:?}"), applied)).boxed()
    }

    fn select<'a>(&'a self, caller: &'a ApiCaller, select: Select) -> BoxFuture<'a, Outcome> {
        async move {
            self.reads.lock().unwrap().push(select.clone());
            self.check()?;
            if caller.datacenter.is_some() {
                return Err(no_path());
            }
            if !self.delay.is_zero() {
                tokio::time::sleep(self.delay).await;
            }
            if self.silent == Some(select.selection.query()) {
                return pending().await;
            }
            if select.min_index.is_some() && *self.is_full.lock().unwrap() {
                return Err(quorate_api::overloaded(
                    "too many blocking queries are waiting",
                ));
            }
            let mut state = self.state.subscribe();
            if let Some(min) = select.min_index {
                self.waits.notify_one();
                let changed = state.wait_for(|(index, _)| *index > min);
                // Ignore a timeout: the blocking read then returns no data.
                drop(tokio::time::timeout(select.wait, changed).await.map(drop));
            }
            let (index, state) = self.state.borrow().clone();
            let is_new = select.min_index.is_none_or(|min| index > min);
            let is_stale = select.consistency == Consistency::Stale;
            Ok(Reading {
                data: is_new
                    .then(|| select.selection.run(&state, None))
                    .transpose()?,
                index,
                known_leader: true,
                last_contact_ms: if is_stale { self.stale_ms } else { 3 },
            })
        }
        .boxed()
    }

    fn is_local(&self, _consistency: Consistency) -> bool {
        false
    }

    fn renew_session(&self, id: SessionId) -> Pending<'_, Option<SessionEntry>> {
        let query = Query::Sessions(SessionsOf::Id(id));
        let entry = match self.state.borrow().1.query(&query) {
            (_, Answer::Sessions(mut found)) => found.pop(),
            _ => None,
        };
        ready(self.call(format!("renew {id}"), entry)).boxed()
    }

    fn raft_configuration(&self, stale: bool) -> Pending<'_, RaftConfiguration> {
        let configuration = RaftConfiguration {
            peers: self.peers_now(),
            index: 9,
        };
        ready(self.call(format!("raft_configuration {stale}"), configuration)).boxed()
    }

    fn autopilot(&self) -> Pending<'_, AutopilotReport> {
        let leader = *self.leader.lock().unwrap();
        let servers = self.peers_now().into_iter().filter(|_| leader.is_some());
        let report = AutopilotReport {
            servers: servers.map(autopilot::server).collect(),
            failure_tolerance: 1,
        };
        ready(self.call("autopilot".to_owned(), report)).boxed()
    }

    fn remove_peer(&self, peer: PeerName) -> Pending<'_, ()> {
        ready(self.call(format!("remove {peer:?}"), ())).boxed()
    }

    fn transfer_leader(&self, to: Option<String>) -> Pending<'_, ()> {
        ready(self.call(format!("transfer {to:?}"), ())).boxed()
    }

    fn reload(&self) -> Pending<'_, ()> {
        ready(self.call("reload".to_owned(), ())).boxed()
    }

    fn services(&self) -> &Services {
        &self.services
    }

    fn for_caller(self: Arc<Self>, _caller: ApiCaller) -> Arc<dyn Node> {
        self
    }

    fn access(&self) -> &dyn AccessControl {
        self
    }

    fn wan(&self) -> &dyn Wan {
        self
    }

    fn workers(&self) -> &Workers {
        &self.workers
    }

    fn save_snapshot(&self, _consistency: Consistency) -> Pending<'_, SnapshotDownload> {
        lacking("snapshots")
    }

    fn stream_keys(&self, _: String, _: Consistency) -> Pending<'_, Option<StreamedKeys<Chunks>>> {
        ready(Ok(None)).boxed()
    }

    fn state_counts(&self) -> Vec<(&'static str, usize)> {
        Vec::new()
    }

    fn telemetry(&self) -> TelemetryConfig {
        defaults().telemetry
    }

    fn keyring(&self, _change: Option<KeyChange>) -> BoxFuture<'_, KeyringReport> {
        ready(KeyringReport::default()).boxed()
    }

    fn enrolment(&self, _operation: enrolment::Operation) -> Pending<'_, serde_json::Value> {
        lacking("secure join")
    }

    fn limits(&self) -> Pending<'_, limits::Report> {
        lacking("limits")
    }

    fn leader_warnings(&self) -> Pending<'_, Vec<ListedWarning>> {
        ready(Ok(Vec::new())).boxed()
    }

    fn fleet(&self, _only: Option<String>) -> Pending<'_, FleetOverview> {
        lacking("warnings of other agents")
    }

    fn audit(&self, _caller: ApiCaller, _change: AgentChange) -> Pending<'_, ()> {
        ready(Ok(())).boxed()
    }

    fn backups(&self) -> Pending<'_, backups::Report> {
        ready(Ok(backups::Report::default())).boxed()
    }

    fn save_backup(&self) -> Pending<'_, String> {
        ready(Err(NodeError::NoLeader)).boxed()
    }

    fn coordinate(&self) -> Option<Coordinate> {
        Some(Coordinate::initial())
    }

    fn servers_why(&self) -> BoxFuture<'_, Vec<ServerWord>> {
        let word = |(name, readiness): (&str, Result<Readiness, String>)| ServerWord {
            name: name.to_owned(),
            node_id: NodeId::new(1),
            address: ([192, 0, 2, 1], 8300).into(),
            readiness,
        };
        let words = [
            ("s1", Ok(self.report.lock().unwrap().readiness.clone())),
            ("s2", Err("connection refused".to_owned())),
        ];
        ready(words.map(word).into()).boxed()
    }

    fn ui(&self) -> UiConfig {
        UiConfig {
            enabled: true,
            content_path: "/ui/".to_owned(),
            label: None,
        }
    }

    fn http(&self) -> HttpConfig {
        self.http.clone()
    }

    fn now_ms(&self) -> u64 {
        1_735_787_058_000
    }

    fn abandon_founding(&self) -> Pending<'_, Abandoned> {
        let abandoned = Abandoned {
            cluster: ClusterId::new(0xd).to_string(),
            others: vec!["s2".to_owned(), "s3".to_owned()],
            wipes_raft: true,
        };
        ready(self.call("abandon".to_owned(), abandoned)).boxed()
    }
}
