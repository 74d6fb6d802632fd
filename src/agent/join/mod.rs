//! Finds other agents and joins them.
//!
//! The state machine [`join::Engine`](quorate_autojoin::join::Engine) decides what to do and when. This module
//! performs the I/O and reports each result back as an event. It also adds backoff jitter and
//! logging.

mod facts;
mod files;
mod log;
pub(crate) mod lookup;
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
use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::join::{
    Action, Actions, Engine, Event, Notice, Phase, Policy, SourceId, Token, Window,
};
use quorate_autojoin::why::{Listing, LookupNotes, Refused};
use quorate_base::datadir::DataDir;
use quorate_base::host::Host;
use quorate_base::log::{error, warn};
use quorate_base::types::{Address, FleetInterval, NodeId, chain};
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_gossip::{Gossip, Roster};
use quorate_raft::Raft;
use quorate_raft::view::RaftView;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::error::End;
use crate::membership::cluster_id::Membership;
use crate::membership::evidence::{Evidence, Instances};
use crate::peers::ServerReason;
use crate::server::admission::ServerAdmission;
use crate::tasks::publish;
use lookup::{HostList, Lookup};

use files::Files;
pub(crate) use log::failures;
pub(crate) use lookup::announce::Announcement;
use memory::StoredAddresses;
pub(crate) use sources::{Entry, Sources};
use status::StatusTracker;
pub(crate) use status::{SourceStatus, provider_lacking_self};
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
/// So many of those pauses last about as long as the interval of the periodic lookups.
const RECHECKS_PER_REFRESH: u32 = 8;

/// The dependencies of a [`JoinDriver`].
#[derive(Debug)]
pub(crate) struct Inputs {
    pub(crate) settings: watch::Receiver<Arc<Config>>,
    pub(crate) lookup: Lookup,
    pub(crate) gossip: Gossip,
    pub(crate) joiner: Option<Arc<Joiner>>,
    pub(crate) raft: Option<Raft>,
    /// Set on a server.
    pub(crate) admission: Option<Arc<ServerAdmission>>,
    pub(crate) raft_view: watch::Receiver<RaftView>,
    pub(crate) server_status: watch::Receiver<ServerReason>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) dir: DataDir,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) end: mpsc::Sender<End>,
}

/// The result of a background task, such as an address lookup. `event` is fed to the join state
/// machine. `detail` is used for the log and the status report.
struct Done {
    event: Event,
    detail: Option<(SourceId, Detail)>,
}

/// An update to a join source's status after a lookup or join. A field that is `None` keeps its
/// previous value.
#[derive(Default)]
struct Detail {
    /// The error message, including its causes.
    error: Option<String>,
    /// Addresses that responded and refused the join.
    refused: Option<Vec<Refused>>,
    /// A successful lookup, summarised for the status report.
    listing: Option<Listing>,
    notes: Option<LookupNotes>,
    /// The hosts and ports that the source listed, before names were resolved.
    hosts: Option<HostList>,
    /// Whether that lookup has read only a part of a provider's list.
    is_partial: bool,
    /// The machines that the source described.
    machines: Option<BTreeSet<Addresses>>,
    /// The machines of that lookup that run, or may run again.
    instances: Instances,
    /// The addresses of a join attempt that has ended.
    tried: Vec<SocketAddr>,
    /// The agents that have answered at those.
    contacted: Vec<NodeId>,
    /// Addresses that accepted no connection.
    silent: Option<Vec<SocketAddr>>,
    /// Addresses that accepted a connection, but did not speak the gossip protocol.
    foreign: Option<Vec<SocketAddr>>,
    /// Addresses that have neither accepted nor refused a connection.
    timed_out: Option<Vec<SocketAddr>>,
    /// Whether a pause ended because a listed address began to accept connections.
    has_answered: bool,
    /// When the leader has asked this client to try its enrolment again.
    retry_after: Option<Duration>,
}

/// Joins other agents, and looks for them again whenever needed, until the agent stops.
pub(crate) struct JoinDriver {
    inputs: Inputs,
    engine: Engine,
    sources: Sources,
    evidence: watch::Sender<Evidence>,
    work: FuturesUnordered<BoxFuture<'static, Done>>,
    files: Files,
    /// See [`ServerAdmission::keeps_out`].
    keeps_out: watch::Receiver<bool>,
    tracker: StatusTracker,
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
    /// The [`Detail::retry_after`] of the result that is being handled. It replaces the backoff.
    retry_after: Option<Duration>,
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

impl JoinDriver {
    pub(crate) fn new(
        inputs: Inputs,
        sources: Sources,
        evidence: watch::Sender<Evidence>,
        source_statuses: watch::Sender<Vec<SourceStatus>>,
    ) -> Self {
        let has_no_cluster = inputs.membership.cluster().is_none();
        let policy = policy(
            &inputs.settings.borrow(),
            inputs.raft.is_some(),
            has_no_cluster,
        );
        let is_default = is_interval_unset(&inputs.settings.borrow());
        let mut engine = Engine::new(policy, sources.costs()).polling(has_no_cluster && is_default);
        if inputs.raft.is_none() {
            engine = engine.of_client(!has_no_cluster && sources.is_stored(SourceId(0)));
        }
        Self {
            engine,
            memory: StoredAddresses::default(),
            keeps_out: (inputs.admission.as_ref())
                .map_or_else(|| watch::channel(false).1, |it| it.keeps_out()),
            files: Files::new(&inputs.lookup, sources.of_files()),
            sources,
            evidence,
            work: FuturesUnordered::new(),
            tracker: StatusTracker::default(),
            source_statuses,
            joined: BTreeSet::new(),
            tried: BTreeSet::new(),
            leaderless: Some(Instant::now()),
            was_alone: true,
            servers_before: 0,
            retry_after: None,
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
        log::start(&self.sources);
        self.handle(Event::Started);
        loop {
            let due = self
                .leader_due()
                .into_iter()
                .chain(self.memory.due_at())
                .chain(self.recheck_at)
                .min();
            tokio::select! {
                Some(done) = self.work.next() => {
                    self.note(done.detail);
                    self.tracker.note_lookup(&done.event);
                    self.handle(done.event);
                    self.check_fleet(&self.inputs.gossip.roster());
                }
                Some(source) = self.files.changed() => self.handle(Event::Changed(source)),
                // After a configuration reload, query the join sources again, so that the operator
                // sees the effect at once.
                Ok(()) = self.inputs.settings.changed() => {
                    self.inputs.lookup.directory().forget_refusals();
                    self.handle(Event::Asked);
                }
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

    fn note(&mut self, detail: Option<(SourceId, Detail)>) {
        if let Some((source, mut detail)) = detail {
            if let Some(hosts) = detail.hosts.take() {
                self.files.note(source, hosts);
            }
            self.retry_after = detail.retry_after;
            self.tried.extend(&detail.tried);
            // Any member may be among the stored addresses, so those vouch for nobody.
            if let Some(admission) = &self.inputs.admission
                && !self.sources.is_stored(source)
            {
                admission.admit(&detail.contacted);
            }
            // All waiting clients see a server return at the same moment, and know its address.
            if detail.has_answered
                && self.inputs.raft.is_none()
                && let Some(Entry::Retry(entry)) = self.sources.entry(source)
            {
                self.inputs.lookup.reuse(entry);
            }
            self.tracker.note(source, detail);
        }
    }

    fn handle(&mut self, event: Event) {
        if matches!(event, Event::LeaderKnown) {
            self.inputs.lookup.directory().forget_throttling();
        }
        let (engine, actions) = self.engine.clone().handle(event);
        self.engine = engine;
        self.perform(actions);
    }

    fn perform(&mut self, actions: Actions) {
        let found = self.sources.evidence(&self.engine);
        self.tried.retain(|addr| found.listed.contains(addr));
        self.inputs
            .gossip
            .trust()
            .list(found.listed.iter().map(SocketAddr::ip));
        let evidence = Evidence {
            machines: self.tracker.machines(),
            partial_sources: self.tracker.partial_sources(&self.sources),
            awaited: self.tracker.awaited(),
            tried: self.tried.clone(),
            ..found
        };
        publish(&self.evidence, evidence);
        for action in actions {
            match action {
                Action::Resolve { source, token } => {
                    self.tracker.note_start(source);
                    let entry = self.without_left_members(self.sources.entry(source).cloned());
                    let agents = self.sharing_quota();
                    let lookup = self.inputs.lookup.clone();
                    let resolve = work::resolve(entry, lookup, agents, self.own(), token);
                    self.work.push(Box::pin(resolve));
                }
                Action::Join {
                    source,
                    token,
                    addresses,
                    spare_members,
                } => self.join(source, token, addresses, spare_members),
                Action::Sleep { token, window } => {
                    let asked = self.retry_after.take().map(|from| Window {
                        from,
                        to: from.mul_f64(1.2),
                    });
                    let pause = work::random_delay(asked.unwrap_or(window));
                    self.tracker.note_backoff(token.source(), pause);
                    // In a large fleet, gossip tells of a server's return.
                    let probed = token.source().filter(|_| !self.engine.shares_lookups());
                    let silent = self.tracker.silent(probed);
                    let sleep = pause::sleep(token, pause, silent, Arc::clone(&self.inputs.host));
                    self.work.push(Box::pin(sleep));
                }
                Action::Notice(notice) => self.report(notice),
                Action::GiveUp => self.give_up(),
            }
        }
        let statuses = self
            .tracker
            .source_statuses(&self.sources, &self.engine, &self.own());
        publish(&self.source_statuses, statuses);
        self.plan_recheck();
    }

    /// The sources to look up again. While a machine is kept out, any of them may have begun to list it.
    fn warned_about(&self) -> Vec<SourceId> {
        if *self.keeps_out.borrow() {
            return self.sources.configured_ids();
        }
        status::warned_about(&self.source_statuses.borrow(), self.inputs.raft.is_some())
    }

    fn plan_recheck(&mut self) {
        if self.warned_about().is_empty() {
            self.recheck_at = None;
            self.rechecks = 0;
        } else if self.recheck_at.is_none() && matches!(self.engine.phase(), Phase::Resting { .. })
        {
            let pause = RECHECK_PAUSE.at(self.sharing_quota()) * 2_u32.pow(self.rechecks.min(3));
            self.recheck_at = Some(Instant::now() + pause.mul_f64(rand::random_range(1.0..1.5)));
        }
    }

    fn recheck_if_due(&mut self) {
        if self
            .recheck_at
            .take_if(|at| *at <= Instant::now())
            .is_some()
        {
            self.rechecks = self.rechecks.saturating_add(1);
            let actions = self.engine.recheck(
                &self.warned_about(),
                self.rechecks.is_multiple_of(RECHECKS_PER_REFRESH),
            );
            self.perform(actions);
        }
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
        let _already_ending = self.inputs.end.try_send(End::Failed(why));
    }

    /// Persists the members' addresses for the next start, if a write is due.
    async fn remember(&mut self, members: &Roster) {
        let own = self.inputs.gossip.own().node_id;
        let Some(list) = self.memory.due_in(members, own) else {
            return;
        };
        match self
            .inputs
            .dir
            .work(move |dir| dir.store_peers(&list))
            .await
        {
            Ok(()) => self.memory.mark_stored(),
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
        self.tracker.notice(notice);
        if is_news {
            log::notice(&self.sources, &self.tracker, notice);
        }
    }
}
