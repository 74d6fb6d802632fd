//! Keeps a secondary datacenter's copy of the primary's ACL objects, at the leader (ADR 46).
//!
//! One task fetches and stores, one round after another, so an older offer never overwrites a newer
//! one. A waiting pull only tells it when a round is due. Requests that need the primary hand it a job,
//! and share the next round.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use ecow::EcoString;
use futures_util::future::BoxFuture;
use quorate_api::{NodeError, ROW_BYTES, Replication, ReplicationStatus, Workers};
use quorate_base::acl::{ApiCaller, Pass, Secret};
use quorate_base::host::{lock, sleep_to_tick};
use quorate_base::log::info;
use quorate_base::telemetry::series;
use quorate_base::types::{ClusterId, Warning, WarningCode, short_list};
use quorate_raft::{Freshness, Raft, ServerState};
use quorate_state::acl::{Change, Dispute, Offer, Plan, Pull, Scope};
use quorate_state::{Applied, Command, RestoreStep, State};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::guard::{Guard, is_open};
use super::primary::bytes_of;
use crate::protocol::call::{self, Call};
use crate::protocol::{Request, Response};
use crate::serve::reads::barrier;
use crate::serve::writes::Writes;

/// How many jobs wait for a round, and so how many unknown tokens one pull names.
const JOBS_MAX: usize = 1_024;
/// The pause after a round with jobs. Unknown tokens cost the primary at most 100 pulls a second.
const SPACING: Duration = Duration::from_millis(10);
/// The pause between two whole copies that no request waits for.
const PAUSE: Duration = Duration::from_millis(200);
/// The pause after a failure, and between looks at the role and the replication token.
const RETRY: Duration = Duration::from_secs(1);
/// How long a request waits for its round. Chosen: less than half of `rpc_hold_timeout`.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long a pull waits at the primary for a change.
const WAIT: Duration = Duration::from_secs(30);

/// What replication needs from the rest of the agent.
pub trait Link: std::fmt::Debug + Send + Sync {
    /// The current `acl.tokens.replication`.
    fn token(&self) -> Option<Secret>;

    /// The names of the other datacenters.
    fn linked(&self) -> Vec<String>;

    fn ask(
        &self,
        datacenter: &str,
        caller: ApiCaller,
        request: Request,
    ) -> BoxFuture<'static, Result<Response, NodeError>>;
}

#[derive(Debug)]
pub(super) enum Need {
    /// The token with this secret, if the primary has it.
    Token(Secret),
    Everything,
    /// Everything, even if this new cluster takes something away.
    Accept(ClusterId),
}

/// A request for a round of replication.
#[derive(Debug)]
struct Job {
    need: Need,
    /// Dropped when the round has ended, which wakes the receiver. `None` if nobody waits.
    _done: Option<oneshot::Sender<()>>,
}

/// Why replication is held.
#[derive(Debug)]
pub(super) struct Hold {
    pub(super) cluster: ClusterId,
    pub(super) dispute: Dispute,
}

/// What the last rounds have shown.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) status: ReplicationStatus,
    /// When the rounds began to fail. The first error may differ from the one in `status`.
    pub(super) failing_since: Option<Instant>,
    /// While replication is held, the new cluster and the objects that need consent.
    pub(super) hold: Option<Hold>,
}

/// Replication at one server.
#[derive(Debug)]
pub struct Replica {
    pub(super) guard: Arc<Guard>,
    pub(super) raft: Raft,
    pub(super) workers: Workers,
    writes: Arc<Writes>,
    link: OnceLock<Box<dyn Link>>,
    jobs: mpsc::Sender<Job>,
    inbox: Mutex<Option<mpsc::Receiver<Job>>>,
    pub(super) progress: Mutex<Progress>,
    /// Keeps a restore from coming between a plan and its log entries.
    turn: tokio::sync::Mutex<()>,
}

impl Replica {
    pub(crate) fn new(
        guard: Arc<Guard>,
        writes: Arc<Writes>,
        raft: Raft,
        workers: Workers,
    ) -> Self {
        let (jobs, inbox) = mpsc::channel(JOBS_MAX);
        Self {
            guard,
            raft,
            workers,
            writes,
            link: OnceLock::new(),
            jobs,
            inbox: Mutex::new(Some(inbox)),
            progress: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// The primary datacenter, if it is another one and ACLs are switched on.
    pub fn primary(&self) -> Option<EcoString> {
        self.guard.primary()
    }

    /// The primary, if it decides about global objects. A datacenter that has its own stays
    /// independent until they match the primary's, or an operator gives them up.
    pub(super) fn followed(&self, state: &State) -> Option<EcoString> {
        self.primary()
            .filter(|_| state.acls().is_copy() && self.guard.enforced(state).is_some())
    }

    /// Returns whether the ACL objects are a copy whose primary is named neither in the state nor
    /// in this server's settings.
    pub(super) fn lacks_primary(&self) -> bool {
        self.primary().is_none() && self.raft.shared_state().acls().source().is_some()
    }

    pub(super) fn leads(&self) -> bool {
        self.raft.role() == ServerState::Leader
    }

    /// The tokens of a request that this leader has to ask the primary about.
    fn unknown(&self, caller: &ApiCaller, request: Option<&Request>) -> Vec<Secret> {
        if self.primary().is_none()
            || !self.leads()
            || request.is_some_and(|request| is_open(caller, request))
        {
            return Vec::new();
        }
        let state = self.raft.shared_state();
        let of_query = match request {
            Some(Request::Select(select)) => select.selection.executes(),
            _ => None,
        };
        let of_query = of_query.and_then(|name| state.token_of_query(name));
        let own = caller.token.iter().filter(|_| !Pass::is_shown_by(caller));
        let all = own.chain(&of_query);
        let unknown = all.filter(|token| {
            let secret = token.expose();
            state.acls().by_secret(secret).is_none() && !self.guard.is_server_token(secret)
        });
        let is_asked = self.followed(&state).is_some();
        unknown.filter(|_| is_asked).cloned().collect()
    }

    /// If a request has unknown tokens, or one whose copy is too old, the future that ends when the
    /// copy is up to date for them, or the primary has not answered.
    pub(crate) fn fetch(&self, caller: &ApiCaller, request: &Request) -> Option<BoxFuture<'_, ()>> {
        if self.guard.is_too_old(caller)
            && !is_open(caller, request)
            && self.leads()
            && self.hold().is_none()
        {
            return Some(Box::pin(self.catch_up()));
        }
        let secrets = self.unknown(caller, Some(request));
        if secrets.is_empty() {
            return None;
        }
        Some(Box::pin(async move {
            for secret in secrets {
                self.wait_for(Need::Token(secret)).await;
            }
        }))
    }

    /// Like [`Self::fetch`], for a caller that cannot wait and will come again.
    pub(crate) fn fetch_soon(&self, caller: &ApiCaller) {
        for secret in self.unknown(caller, None) {
            self.ask_for(Need::Token(secret));
        }
    }

    /// Returns when the copy is up to date, or the primary has not answered.
    pub(super) async fn catch_up(&self) {
        self.wait_for(Need::Everything).await;
    }

    /// Starts a round, because the copy may have been replaced.
    pub(super) fn catch_up_soon(&self) {
        self.ask_for(Need::Everything);
    }

    /// Queues a job that nobody waits for, unless the queue is full.
    fn ask_for(&self, need: Need) {
        drop(self.jobs.try_send(Job { need, _done: None }));
    }

    /// Returns whether a round has begun and ended in time, with whatever result.
    pub(super) async fn wait_for(&self, need: Need) -> bool {
        let (sender, ended) = oneshot::channel();
        let job = Job {
            need,
            _done: Some(sender),
        };
        let round = async { self.jobs.send(job).await.is_ok() && ended.await.is_err() };
        timeout(PATIENCE, round).await.unwrap_or(false)
    }

    /// Writes the last step of a restore.
    pub(crate) async fn restore(&self, id: u64, takes_acls: bool) -> Response {
        let _turn = self.turn.lock().await;
        let is_enforced = self.guard.enforced(&self.raft.shared_state()).is_some();
        let step = RestoreStep::Finish {
            takes_acls,
            is_secondary: is_enforced && self.primary().is_some(),
        };
        lock(&self.progress).hold = None;
        self.writes
            .write(&Command::Restore { id, step }, None)
            .await
    }

    pub(super) async fn ask<T>(&self, caller: ApiCaller, call: Call<T>) -> Result<T, NodeError> {
        let (link, primary) = (self.link.get().zip(self.primary())).ok_or(NodeError::NoLeader)?;
        (call.answer)(link.ask(&primary, caller, call.request).await?)
    }

    /// The names of the other datacenters.
    pub fn linked(&self) -> Vec<String> {
        self.link.get().map_or_default(|link| link.linked())
    }

    /// The replication token. With a secret file, its management token is the default.
    fn token(&self) -> Option<Secret> {
        let default = || self.guard.management_token();
        self.link.get()?.token().or_else(default)
    }

    pub(super) fn status(&self) -> ReplicationStatus {
        let progress = lock(&self.progress);
        ReplicationStatus {
            primary: self.primary().map(String::from),
            held: progress
                .hold
                .as_ref()
                .map(|hold| (hold.cluster, hold.dispute.count())),
            ..progress.status.clone()
        }
    }

    /// Answers an operator, or a leader that compares the settings.
    pub(crate) async fn operate(&self, operation: Replication) -> Response {
        if operation == Replication::Setting {
            return Response::AclPrimary(Box::new(self.guard.primary_setting()));
        }
        if self.primary().is_some() && !self.leads() {
            return Response::NotLeader;
        }
        if operation == Replication::Accept {
            let Some((cluster, _)) = self.status().held else {
                return NodeError::Invalid("replication is not held".to_owned()).into();
            };
            self.wait_for(Need::Accept(cluster)).await;
            if self.raft.shared_state().acls().source() != Some(cluster) {
                return NodeError::Failed(format!(
                    "the objects of cluster {cluster} have not been copied yet; see `quorate acl \
                     replication status`"
                ))
                .into();
            }
        }
        Response::Replication(Box::new(self.status()))
    }

    /// The warnings about this server's setting and, in a secondary, about replication.
    pub fn warnings(&self) -> Vec<(WarningCode, Option<Warning>)> {
        let mut all = vec![(WarningCode::ServersDiffer, self.setting_warning())];
        if let Some(primary) = self.primary() {
            let failing = self.failure_warning(&primary).filter(|_| self.leads());
            let held = self.hold_warning(&primary).filter(|_| self.leads());
            all.push((WarningCode::AclReplicationFailing, failing));
            all.push((WarningCode::AclReplicationHeld, held));
        }
        all
    }

    fn setting_warning(&self) -> Option<Warning> {
        let state = self.raft.shared_state();
        let own = self.guard.primary_setting();
        let in_force = match state.acls().primary() {
            _ if !self.guard.config.enabled => return None,
            Some(recorded) if *recorded != own => recorded.describe(&self.guard.datacenter),
            None if self.lacks_primary() => "another datacenter".to_owned(),
            _ => return None,
        };
        Some(Warning::new(
            format!(
                "by this server's settings the primary datacenter is {}, but its cluster uses {in_force}",
                own.describe(&self.guard.datacenter)
            ),
            "Give all servers of this datacenter the same `primary_datacenter`, `acl.down_policy` \
             and `acl.token_ttl`, and restart them. New values take effect once the leader and a \
             majority of the voters have them.",
        ))
    }

    fn failure_warning(&self, primary: &str) -> Option<Warning> {
        lock(&self.progress).failing_since?;
        let linked = self.linked();
        let remedy = if linked.is_empty() || linked.iter().any(|name| name == primary) {
            "If this datacenter shall manage its own ACLs, remove `primary_datacenter` on its servers."
                .to_owned()
        } else {
            let linked = short_list(linked);
            format!("Check `primary_datacenter`: the linked datacenters are {linked}.")
        };
        let error = self.status().last_error;
        Some(Warning::new(
            format!("ACLs are not fully copied from {primary}: {error}"),
            format!(
                "Changes in {primary} may not arrive, and `acl.down_policy` decides about its tokens. \
                 {remedy}"
            ),
        ))
    }

    /// Connects this to the rest of the agent, which is created later.
    pub fn connect(&self, link: Box<dyn Link>) {
        self.link.get_or_init(|| link);
    }

    /// Runs the rounds until the agent stops.
    pub async fn run(self: Arc<Self>) {
        let Some(mut inbox) = lock(&self.inbox).take() else {
            return;
        };
        let mut not_before = Instant::now();
        let mut due = Box::pin(self.due(None, not_before));
        loop {
            let mut jobs = Vec::new();
            tokio::select! {
                biased;
                () = &mut due => {}
                count = inbox.recv_many(&mut jobs, JOBS_MAX) => if count == 0 {
                    return;
                },
            }
            let mut secrets = Vec::new();
            let mut accepted = None;
            for Job { need, .. } in &jobs {
                match need {
                    Need::Token(secret) => secrets.push(secret.clone()),
                    Need::Accept(cluster) => accepted = Some(*cluster),
                    Need::Everything => {}
                }
            }
            let added = if !jobs.is_empty() && secrets.len() == jobs.len() {
                // The next whole round reports a failure.
                Box::pin(self.add(&secrets)).await.unwrap_or(Some(false))
            } else {
                None
            };
            match added {
                Some(false) => {}
                // The waiting pull does not name the new tokens.
                Some(true) => due = Box::pin(self.due(None, not_before)),
                None => {
                    let watch = Box::pin(self.round(&secrets, accepted)).await;
                    not_before = match watch {
                        Some(_) => Instant::now() + PAUSE,
                        None => sleep_to_tick(RETRY).deadline(),
                    };
                    due = Box::pin(self.due(watch, not_before));
                }
            }
            if !jobs.is_empty() {
                drop(jobs);
                sleep(SPACING).await;
            }
        }
    }

    /// Returns when a whole round is due: once the result of `watch` has changed, if there is one.
    async fn due(&self, watch: Option<Pull>, not_before: Instant) {
        sleep_until(not_before).await;
        let Some(watch) = watch else { return };
        let outdated = async {
            while self.leads() && self.token() == watch.token {
                sleep_to_tick(RETRY).await;
            }
        };
        let changed = async {
            let is_same = |offer: Offer| watch.known == Some(offer.fingerprint);
            let mut asked = Instant::now();
            while self.pull(&watch).await.is_ok_and(is_same) {
                if self.hold().is_none() {
                    lock(&self.progress).status.last_success_ms = Some(self.guard.now_ms());
                    self.guard.confirm_copy(asked);
                }
                asked = Instant::now();
            }
        };
        tokio::select! {
            () = outdated => {}
            () = changed => {}
        }
    }

    async fn pull(&self, pull: &Pull) -> Result<Offer, NodeError> {
        let call = call::pull_acls(pull.clone());
        self.ask(ApiCaller::default(), call).await
    }

    /// Gets the primary's objects. Only what differs from the copy travels.
    async fn objects(&self, pull: &Pull) -> Result<Offer, NodeError> {
        let state = self.raft.shared_state();
        let own = pull.clone();
        let bytes = bytes_of(&state, pull.scope, pull);
        let work = move || Ok(state.acls().draft(own));
        let mut draft = self.workers.run(bytes, work).await?;
        loop {
            let call = call::compare_acls(draft.next.clone());
            let piece = self.ask(ApiCaller::default(), call).await?;
            if let Some(offer) = draft.add(piece).map_err(NodeError::Failed)? {
                return Ok(offer);
            }
        }
    }

    /// Copies single tokens. Returns whether it stored any; `None` if that needs a whole round.
    async fn add(&self, secrets: &[Secret]) -> Result<Option<bool>, NodeError> {
        series::ACL_REPLICATION_LOOKUP.count();
        let pull = Pull {
            secrets: secrets.into(),
            ..Pull::default()
        };
        let offer = self.objects(&pull).await?;
        if self
            .status()
            .held
            .is_some_and(|(cluster, _)| cluster == offer.cluster)
        {
            return Ok(Some(false));
        }
        let _turn = self.turn.lock().await;
        let plan = self.plan(offer, false).await?;
        if plan.is_new_source || !plan.lost.is_empty() {
            return Ok(None);
        }
        self.store(plan).await.map(Some)
    }

    /// Brings the whole copy up to date, and notes the result. Returns the pull that waits for the
    /// next change; `None` after a failure.
    async fn round(&self, secrets: &[Secret], accepted: Option<ClusterId>) -> Option<Pull> {
        let is_enforced = self.guard.enforced(&self.raft.shared_state()).is_some();
        if !self.leads() || !is_enforced || self.primary().is_none() {
            *lock(&self.progress) = Progress::default();
            return None;
        }
        let began = Instant::now();
        let token = self.token();
        let scope = match (&token, self.guard.config.replicates_tokens) {
            (None, _) => Scope::Named,
            (Some(_), false) => Scope::Policies,
            (Some(_), true) => Scope::Tokens,
        };
        let mut pull = Pull {
            scope,
            token,
            // The copy is then confirmed well before it is too old.
            wait: self.guard.copy_ttl().map_or(WAIT, |ttl| WAIT.min(ttl / 3)),
            ..Pull::default()
        };
        let copied = self.copy(&mut pull, secrets, accepted).await;
        let error = match &copied {
            Ok(granted) => self.shortfall(scope, *granted),
            Err(error) => Some(error.to_string()),
        };
        let mut progress = lock(&self.progress);
        (progress.status.scope, progress.status.is_running) = (scope, true);
        if let Some(error) = error {
            series::ACL_REPLICATION_FAILED.count();
            progress.failing_since.get_or_insert(began);
            progress.status.last_error = error;
            progress.status.last_error_ms = Some(self.guard.now_ms());
        } else {
            series::ACL_REPLICATION_ROUND.record(began.elapsed());
            progress.failing_since = None;
        }
        copied.ok().map(|_| pull)
    }

    /// Completes `pull`, and gets all objects that its token allows.
    async fn whole_offer(
        &self,
        pull: &mut Pull,
        secrets: &[Secret],
        is_accepted: bool,
    ) -> Result<Offer, NodeError> {
        if pull.scope == Scope::Tokens {
            let offer = self.objects(pull).await?;
            if offer.scope == Scope::Tokens {
                return Ok(offer);
            }
        }
        let state = self.raft.shared_state();
        let mut secrets = secrets.to_vec();
        // An independent datacenter keeps its secrets to itself.
        if state.acls().is_copy() || is_accepted {
            secrets.extend(state.acls().global_secrets());
            // It works here before the first copy, and must not depend on the primary afterwards.
            secrets.extend(self.guard.initial_management());
        }
        drop(state);
        pull.secrets = secrets.into();
        self.objects(pull).await
    }

    /// Completes `pull`, and stores its result unless `hold_back` withholds it. Returns the granted scope.
    async fn copy(
        &self,
        pull: &mut Pull,
        secrets: &[Secret],
        accepted: Option<ClusterId>,
    ) -> Result<Scope, NodeError> {
        loop {
            let asked = Instant::now();
            let offer = self.whole_offer(pull, secrets, accepted.is_some()).await?;
            let cluster = offer.cluster;
            let scope = offer.scope;
            let index = offer.index;
            let known = Some(offer.fingerprint);
            let _turn = self.turn.lock().await;
            let plan = self.plan(offer, true).await?;
            if !plan.needs_consent() || accepted == Some(cluster) {
                self.follow(cluster, index, plan).await?;
                self.guard.confirm_copy(asked);
            } else if !self.hold_back(cluster, plan).await? {
                // The cluster is the source now, and may be asked for more.
                continue;
            }
            pull.known = known;
            return Ok(scope);
        }
    }

    pub(super) async fn follow(
        &self,
        cluster: ClusterId,
        index: u64,
        plan: Plan,
    ) -> Result<(), NodeError> {
        let is_new_source = plan.is_new_source;
        let count = plan.lost.len();
        self.store(plan).await?;
        if is_new_source {
            info!(target: "agent.acl", %cluster, count, "ACLs are now copied from the primary");
        }
        let mut progress = lock(&self.progress);
        progress.hold = None;
        progress.status.index = index;
        progress.status.last_success_ms = Some(self.guard.now_ms());
        Ok(())
    }

    /// What the copy lacks because of the replication token.
    fn shortfall(&self, wanted: Scope, granted: Scope) -> Option<String> {
        if granted < wanted {
            let level = if wanted == Scope::Tokens {
                "write"
            } else {
                "read"
            };
            return Some(format!(
                "acl.tokens.replication does not exist there, or lacks acl = \"{level}\""
            ));
        }
        let is_needed = || {
            let state = self.raft.shared_state();
            self.guard.config.replicates_tokens || state.acls().has_linked_local_token()
        };
        (wanted == Scope::Named && is_needed()).then(|| {
            "acl.tokens.replication is not set, so only the global tokens that are used here and \
             their policies are copied"
                .to_owned()
        })
    }

    async fn plan(&self, offer: Offer, is_whole: bool) -> Result<Plan, NodeError> {
        let fresh = barrier(&self.raft, Freshness::Lease).await;
        fresh.map_err(|_not_leader| NodeError::NoLeader)?;
        let state = self.raft.shared_state();
        let rows = offer.objects.len() + if is_whole { state.acls().len() } else { 0 };
        let work = move || Ok(state.acls().plan(offer, is_whole));
        self.workers.run(ROW_BYTES * rows, work).await
    }

    /// Returns whether there was anything to write.
    pub(super) async fn store(&self, plan: Plan) -> Result<bool, NodeError> {
        let changes = plan.into_changes();
        let has_changes = !changes.is_empty();
        for change in changes {
            self.write(change).await?;
        }
        Ok(has_changes)
    }

    pub(super) async fn write(&self, change: Change) -> Result<(), NodeError> {
        match self.writes.write(&change.into(), None).await {
            Response::Written(Applied::Refused(why)) => Err(NodeError::Failed(why)),
            Response::Written(_) => Ok(()),
            Response::Failed(error) => Err(error),
            _ => Err(NodeError::NoLeader),
        }
    }
}
