//! Finds other agents and joins them.
//!
//! The state machine [`join::Engine`](quorate_autojoin::join::Engine) decides what to do and when. This module
//! performs the I/O and reports each result back as an event. It also adds backoff jitter and
//! logging.

mod facts;
mod files;
mod log;
pub mod lookup;
mod memory;
mod pause;
mod remember;
mod sources;
mod status;
#[cfg(test)]
mod tests;
mod work;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_autojoin::join::{
    Action, Actions, Engine, Event, Notice, Phase, Policy, SourceId, Token, Window,
};
use quorate_base::datadir::DataDir;
use quorate_base::host::Host;
use quorate_base::log::{error, warn};
use quorate_base::types::{Address, FleetInterval, chain};
use quorate_cluster::End;
use quorate_cluster::membership::cluster_id::Membership;
use quorate_cluster::membership::evidence::Evidence;
use quorate_cluster::peers::ServerReason;
use quorate_cluster::tasks::{Tasks, publish};
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_gossip::{Gossip, Roster};
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::server_admission::ServerAdmission;
use files::Files;
pub use log::failures;
use lookup::announce::Announcement;
use lookup::{Listed, Lookup, Unresolved};
use memory::StoredAddresses;
pub use sources::{SourceError, Sources};
pub use status::{SourceStatus, provider_lacking_self};
use work::JoinOutcome;
pub(crate) use work::enrol_and_join;

/// An agent that has joined repeats a lookup that it warns about, so that the warning ends soon after its
/// cause. The pause doubles up to three times.
const RECHECK_PAUSE: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 1,
};
/// How often a server that has a leader repeats its lookups, so that it notices a lost tag before a new
/// machine needs it. Servers are few.
const SERVER_REFRESH: Duration = Duration::from_mins(1);
/// For how long a client that waits for its enrolment keeps a provider's list at first. Later it keeps one for
/// half of its wait, so that it still finds servers that have replaced those.
const LIST_KEPT_MIN: Duration = Duration::from_secs(30);

/// The dependencies of a [`JoinDriver`].
#[derive(Debug)]
pub struct Inputs {
    pub settings: watch::Receiver<Arc<Config>>,
    pub lookup: Lookup,
    pub gossip: Gossip,
    pub joiner: Option<Arc<Joiner>>,
    pub raft: Option<Raft>,
    /// Set on a server.
    pub admission: Option<Arc<ServerAdmission>>,
    pub raft_view: watch::Receiver<RaftView>,
    pub(crate) server_status: watch::Receiver<ServerReason>,
    pub membership: Arc<Membership>,
    pub dir: DataDir,
    pub host: Arc<dyn Host>,
    pub tasks: Tasks,
}

/// The result of a background task, such as an address lookup. `event` is fed to the join state
/// machine. `detail` is used for the log and the status report.
struct Done {
    event: Event,
    detail: Option<(SourceId, Detail)>,
}

enum Detail {
    Lookup(Result<Listed, Unresolved>),
    Join(JoinOutcome),
    /// A pause has ended because a listed address began to accept connections.
    Answered,
}

/// Joins other agents, and looks for them again whenever needed, until the agent stops.
pub(crate) struct JoinDriver {
    inputs: Inputs,
    engine: Engine,
    sources: Sources,
    /// The settings that `sources` come from.
    config: Arc<Config>,
    /// Answers the mDNS queries of other agents, if a source says so.
    announcing: JoinSet<()>,
    evidence: watch::Sender<Evidence>,
    work: FuturesUnordered<BoxFuture<'static, Done>>,
    files: Files,
    /// See [`ServerAdmission::keeps_out`].
    keeps_out: watch::Receiver<bool>,
    /// By [`SourceId`].
    statuses: Vec<SourceStatus>,
    source_statuses: watch::Sender<Vec<SourceStatus>>,
    /// The address sources, such as `retry_join` entries, that have led to a successful join. Only
    /// each source's first success is logged.
    joined: BTreeSet<SourceId>,
    /// See [`Evidence::tried`].
    tried: BTreeSet<SocketAddr>,
    /// The time since which no leader has been known.
    leaderless: Option<Instant>,
    was_alone: bool,
    servers_before: usize,
    memory: StoredAddresses,
    /// The [`JoinOutcome::retry_after`] of the result that is being handled. It replaces the backoff.
    retry_after: Option<Duration>,
    /// Since when servers answer this client without enrolling it.
    unenrolled_since: Option<Instant>,
    /// When to repeat the lookups that the agent warns about, and how often it has done so.
    recheck_at: Option<Instant>,
    rechecks: u32,
}

/// Chooses the retry intervals and limits that this agent uses for joining.
fn policy(config: &Config, is_server: bool, has_no_cluster: bool) -> Policy {
    let retry_max = config.retry_max.and_then(NonZeroU32::new);
    let policy = if is_server && !has_no_cluster {
        Policy::of_member(config.retry_interval, retry_max)
    } else {
        let founds = is_server && (config.bootstrap_expect.is_some() || config.bootstrap);
        Policy::configured(config.retry_interval, retry_max).founding(has_no_cluster && founds)
    };
    let refresh = if is_server {
        SERVER_REFRESH
    } else {
        policy.refresh
    };
    Policy { refresh, ..policy }
}

/// A program that embeds the agent can set the interval only by changing its value.
fn is_interval_unset(config: &Config) -> bool {
    !config.has_retry_interval && config.retry_interval == Policy::default().interval
}

fn engine(inputs: &Inputs, sources: &Sources) -> Engine {
    let config = inputs.settings.borrow();
    let is_server = inputs.raft.is_some();
    let has_no_cluster = inputs.membership.cluster().is_none();
    let engine = Engine::new(policy(&config, is_server, has_no_cluster), sources.costs())
        .polling(has_no_cluster && is_interval_unset(&config));
    if is_server {
        return engine;
    }
    engine.of_client(!has_no_cluster && sources.is_stored(SourceId(0)))
}

impl JoinDriver {
    pub(crate) fn new(
        inputs: Inputs,
        sources: Sources,
        evidence: watch::Sender<Evidence>,
        source_statuses: watch::Sender<Vec<SourceStatus>>,
    ) -> Self {
        let config = Arc::clone(&inputs.settings.borrow());
        let keeps_out = inputs.admission.as_deref().map(ServerAdmission::keeps_out);
        Self {
            engine: engine(&inputs, &sources),
            config,
            announcing: JoinSet::new(),
            memory: StoredAddresses::default(),
            keeps_out: keeps_out.unwrap_or_else(|| watch::channel(false).1),
            files: Files::new(&inputs.lookup, sources.of_files()),
            statuses: sources.initial_status(),
            sources,
            evidence,
            work: FuturesUnordered::new(),
            source_statuses,
            joined: BTreeSet::new(),
            tried: BTreeSet::new(),
            leaderless: Some(Instant::now()),
            was_alone: true,
            servers_before: 0,
            retry_after: None,
            unenrolled_since: None,
            recheck_at: None,
            rechecks: 0,
            inputs,
        }
    }

    /// Runs until the agent stops.
    #[expect(
        clippy::cognitive_complexity,
        reason = "`select!` expands to many branches"
    )]
    pub(crate) async fn run(mut self) {
        let mut members = self.inputs.gossip.watch_roster();
        let mut cluster = self.inputs.membership.watch();
        self.start();
        loop {
            let due = self
                .leader_due()
                .into_iter()
                .chain(self.memory.due_at())
                .chain(self.recheck_at)
                .min();
            tokio::select! {
                Some(done) = self.work.next() => {
                    if let Some((source, detail)) = done.detail {
                        self.note(source, detail);
                    }
                    self.handle(done.event);
                    self.check_fleet(&self.inputs.gossip.roster());
                }
                Some(source) = self.files.changed() => self.handle(Event::Changed(source)),
                Ok(()) = self.inputs.settings.changed() => self.reload(),
                changed = members.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let list = members.borrow_and_update().clone();
                    self.check_members(&list);
                    self.remember(&list).await;
                }
                Ok(()) = self.inputs.raft_view.changed() => self.check_leader(),
                Ok(()) = self.inputs.server_status.changed() => self.check_leader(),
                Ok(()) = cluster.changed() => self.check_leader(),
                Ok(()) = self.keeps_out.changed() => self.plan_recheck(),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.check_leader();
                    self.recheck_if_due();
                    if self.memory.is_overdue() {
                        let list = members.borrow().clone();
                        self.remember(&list).await;
                    }
                }
            }
        }
    }

    fn start(&mut self) {
        let own = self.inputs.gossip.own();
        self.announcing = JoinSet::new();
        if let Some(mdns) = Announcement::new(self.sources.queries(), own.node_id, own.gossip_addr)
        {
            self.announcing.spawn(mdns.run());
        }
        log::start(&self.sources);
        self.handle(Event::Started);
    }

    /// Queries the join sources again, so that the operator sees the effect of a reload at once. If
    /// they have changed, the search begins anew.
    fn reload(&mut self) {
        self.inputs.lookup.directory().forget_refusals();
        let now = Arc::clone(&self.inputs.settings.borrow());
        let before = std::mem::replace(&mut self.config, now);
        let Some(sources) = self.sources.reloaded(&before, &self.config) else {
            return self.handle(Event::Asked);
        };
        // Pending results carry the ids of the earlier sources.
        self.work.clear();
        self.joined.clear();
        self.engine = engine(&self.inputs, &sources).succeeding(&self.engine);
        self.files = Files::new(&self.inputs.lookup, sources.of_files());
        self.statuses = sources.initial_status();
        self.sources = sources;
        self.check_fleet(&self.inputs.gossip.roster());
        self.start();
    }

    fn note(&mut self, source: SourceId, detail: Detail) {
        let Some(status) = self.statuses.get_mut(usize::from(source.0)) else {
            return;
        };
        self.retry_after = None;
        match detail {
            Detail::Lookup(Ok(listed)) => {
                self.files.note(source, &listed.hosts);
                status.note_listed(listed);
            }
            Detail::Lookup(Err(unresolved)) => status.note_unresolved(unresolved),
            Detail::Join(outcome) => {
                self.retry_after = outcome.retry_after;
                self.tried.extend(&outcome.tried);
                // Any member may be among the stored addresses, so those vouch for nobody.
                if let Some(admission) = &self.inputs.admission
                    && !self.sources.is_stored(source)
                {
                    admission.admit(&outcome.contacted);
                }
                // The servers are found, so another list would rarely help. The whole fleet may be waiting.
                if outcome.awaits_enrolment
                    && let Some(entry) = self.sources.entry(source)
                {
                    let waited = self
                        .unenrolled_since
                        .get_or_insert_with(Instant::now)
                        .elapsed();
                    self.inputs
                        .lookup
                        .reuse(entry, LIST_KEPT_MIN.max(waited / 2));
                }
                status.note_join(outcome);
            }
            // All waiting clients see a server return at the same moment, and know its address.
            Detail::Answered => {
                if let (None, Some(entry)) = (&self.inputs.raft, self.sources.entry(source)) {
                    self.inputs.lookup.reuse(entry, Duration::MAX);
                }
            }
        }
    }

    fn status(&mut self, source: SourceId) -> Option<&mut SourceStatus> {
        self.statuses.get_mut(usize::from(source.0))
    }

    fn handle(&mut self, event: Event) {
        let (engine, actions) = self.engine.clone().handle(event);
        self.engine = engine;
        self.perform(actions);
    }

    fn perform(&mut self, actions: Actions) {
        let mut evidence = self.sources.evidence(&self.engine);
        self.tried.retain(|addr| evidence.listed.contains(addr));
        self.inputs
            .gossip
            .trust()
            .list(evidence.listed.iter().map(SocketAddr::ip));
        evidence.tried.clone_from(&self.tried);
        for status in &self.statuses {
            status.add_to(&mut evidence);
        }
        publish(&self.evidence, evidence);
        for action in actions {
            match action {
                Action::Resolve { source, token } => self.resolve(source, token),
                Action::Join {
                    source,
                    token,
                    addresses,
                    spare_members,
                } => self.join(source, token, addresses, spare_members),
                Action::Sleep { token, window } => self.sleep(token, window),
                Action::Notice(notice) => self.report(notice),
                Action::GiveUp => self.give_up(),
            }
        }
        let own = self.own();
        for (status, source) in self.statuses.iter_mut().zip(self.engine.sources()) {
            status.follow(source, &own);
        }
        publish(&self.source_statuses, self.statuses.clone());
        self.plan_recheck();
    }

    fn warned_about(&self) -> Vec<SourceId> {
        status::warned_about(&self.statuses, self.inputs.raft.is_some())
    }

    /// While a server keeps a machine out, any source may have begun to list that machine.
    fn plan_recheck(&mut self) {
        if self.warned_about().is_empty() && !*self.keeps_out.borrow() {
            self.recheck_at = None;
            self.rechecks = 0;
        } else if self.recheck_at.is_none() && matches!(self.engine.phase(), Phase::Resting { .. })
        {
            let pause = RECHECK_PAUSE.at(self.sharing_quota()) * 2_u32.pow(self.rechecks.min(3));
            self.recheck_at = Some(Instant::now() + pause.mul_f64(rand::random_range(1.0..1.5)));
        }
    }

    fn recheck_if_due(&mut self) {
        if self.recheck_at.is_some_and(|at| at <= Instant::now()) {
            self.recheck_at = None;
            self.rechecks = self.rechecks.saturating_add(1);
            let actions = self.engine.recheck(&self.warned_about());
            self.perform(actions);
        }
    }

    fn resolve(&mut self, source: SourceId, token: Token) {
        if let Some(status) = self.status(source) {
            status.busy_at = Some(Instant::now());
        }
        if let Some(entry) = self.sources.entry(source) {
            let entry = self.without_left_members(entry.clone());
            let lookup = self.inputs.lookup.clone();
            let agents = self.sharing_quota();
            let resolve = work::resolve(entry, lookup, agents, self.own(), token);
            self.work.push(Box::pin(resolve));
        }
    }

    fn sleep(&mut self, token: Token, window: Window) {
        let asked = self.retry_after.take().map(|from| Window {
            from,
            to: from.mul_f64(1.2),
        });
        let pause = work::random_delay(asked.unwrap_or(window));
        let mut silent = Vec::new();
        if let Some(status) = token.source().and_then(|source| self.status(source)) {
            status.next_at = Some(Instant::now() + pause);
            silent.clone_from(&status.last_join.silent);
        }
        // In a large fleet, gossip tells of a server's return.
        if self.engine.shares_lookups() {
            silent.clear();
        }
        let sleep = pause::sleep(token, pause, silent, Arc::clone(&self.inputs.host));
        self.work.push(Box::pin(sleep));
    }

    fn join(&self, source: SourceId, token: Token, addresses: Vec<Address>, spare_members: bool) {
        // One member tells a restarted client of all others. A server contacts all its few stored
        // addresses at once, because the election waits for it.
        let needs_one = self.inputs.raft.is_none() && self.sources.is_stored(source);
        let skipped = if spare_members || needs_one {
            self.alive()
        } else {
            BTreeSet::new()
        };
        let through = (self.inputs.gossip.clone(), self.inputs.joiner.clone());
        let join = work::join(through, source, token, addresses, skipped, needs_one);
        self.work.push(Box::pin(join));
    }

    fn give_up(&self) {
        let why = "agent: max join LAN retry exhausted, exiting".to_owned();
        error!(target: "agent", error = %why, "join failed");
        self.inputs.tasks.end_agent(End::Failed(why));
    }

    /// Persists the members' addresses for the next start, if a write is due.
    async fn remember(&mut self, members: &Roster) {
        let own = self.inputs.gossip.own().node_id;
        let Some(list) = self.memory.due_in(members, own) else {
            return;
        };
        let store = move |dir: &DataDir| dir.store_peers(&list).map(|()| list);
        match self.inputs.dir.work(store).await {
            Ok(list) => self.memory.mark_stored(list),
            Err(error) => {
                warn!(target: "agent", error = %chain(&error),
                    "cannot store the members' addresses for the next start");
            }
        }
    }

    fn report(&mut self, notice: Notice) {
        let is_news = match notice {
            Notice::Joined { source, .. } => self.joined.insert(source),
            _ => true,
        };
        if let Notice::Failed { source, .. } | Notice::Ended { source, .. } = notice
            && let Some(status) = self.status(source)
        {
            status.failed_at = Some(Instant::now());
        }
        if is_news {
            log::notice(&self.statuses, notice);
        }
    }
}
