//! Keeps a secondary datacenter's copy of the primary's ACL objects, at the leader (ADR 46).
//!
//! One task fetches and stores, one round after another, so an older offer never overwrites a newer
//! one. A waiting pull only tells it when a round is due. Requests that need the primary hand it a job,
//! and share the next round.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::info;

use super::guard::{Guard, is_open};
use crate::acl::{ApiCaller, Object, Secret};
use crate::agent::protocol::call::{self, Call};
use crate::agent::protocol::{Request, Response};
use crate::agent::route::handlers::reads::{Rejection, barrier, failed};
use crate::agent::route::handlers::writes::Writes;
use crate::api::{Edit, NodeError, ROW_BYTES, Replication, ReplicationStatus, Workers};
use crate::host::lock;
use crate::raft::{Freshness, Raft, ServerState};
use crate::state::State;
use crate::state::acl::{Offer, Plan, Pull, Scope};
use crate::telemetry::series;
use crate::types::ClusterId;
use crate::why::{Warning, WarningCode};

/// How many jobs wait for a round, and so how many unknown tokens one pull names.
const JOBS_MAX: usize = 1_024;
/// The pause after each round. Unknown tokens cost the primary at most 100 pulls a second.
const SPACING: Duration = Duration::from_millis(10);
/// The pause between two whole copies that no request waits for.
const PAUSE: Duration = Duration::from_millis(200);
/// The pause after a failure, and between looks at the role and the replication token.
const RETRY: Duration = Duration::from_secs(1);
/// How long a request waits for its round. Chosen: less than half of `rpc_hold_timeout`.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long a pull waits at the primary for a change.
const WAIT: Duration = Duration::from_secs(30);
/// How long replication may fail without a warning. Chosen: longer than an election.
const GRACE: Duration = Duration::from_secs(10);

/// What replication needs from the rest of the agent.
pub(crate) trait Link: std::fmt::Debug + Send + Sync {
    /// The current `acl.tokens.replication`.
    fn token(&self) -> Option<Secret>;

    fn ask(
        &self,
        datacenter: &str,
        caller: ApiCaller,
        request: Request,
    ) -> BoxFuture<'static, Result<Response, NodeError>>;
}

#[derive(Debug)]
enum Need {
    /// The token with this secret, if the primary has it.
    Token(Secret),
    Everything,
    /// Everything, even if this new cluster takes something away.
    Accept(ClusterId),
}

/// The sender is dropped when the round has ended.
type Job = (Need, oneshot::Sender<()>);

/// What the last rounds have shown.
#[derive(Debug, Default)]
struct Progress {
    status: ReplicationStatus,
    /// Since when the rounds have had the error in `status`, or another.
    failing_since: Option<Instant>,
}

/// Replication at one server.
#[derive(Debug)]
pub(crate) struct Replica {
    pub(super) guard: Arc<Guard>,
    pub(super) raft: Raft,
    pub(super) workers: Workers,
    writes: Arc<Writes>,
    link: OnceLock<Box<dyn Link>>,
    jobs: mpsc::Sender<Job>,
    inbox: Mutex<Option<mpsc::Receiver<Job>>>,
    progress: Mutex<Progress>,
}

impl Replica {
    pub(in crate::agent::route) fn new(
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
        }
    }

    /// The primary datacenter, if it is another one and ACLs are switched on.
    pub(crate) fn primary(&self) -> Option<&str> {
        let config = &self.guard.config;
        let primary = config.primary.as_deref();
        primary.filter(|it| config.enabled && *it != self.guard.datacenter)
    }

    /// The primary, if it decides about global objects. A datacenter that has its own stays
    /// independent until they match the primary's, or an operator gives them up.
    pub(super) fn followed(&self, state: &State) -> Option<&str> {
        self.primary()
            .filter(|_| state.acls().is_copy() && self.guard.enforced(state).is_some())
    }

    fn leads(&self) -> bool {
        self.raft.role() == ServerState::Leader
    }

    /// The tokens of a request that this leader has to ask the primary about.
    fn unknown(&self, caller: &ApiCaller, request: Option<&Request>) -> Vec<Secret> {
        if self.primary().is_none()
            || !self.leads()
            || request.is_some_and(|it| is_open(caller, it))
        {
            return Vec::new();
        }
        let state = self.raft.shared_state();
        let of_query = match request {
            Some(Request::Select(it)) => it.selection.executes(),
            _ => None,
        };
        let of_query = of_query.and_then(|name| state.token_of_query(name));
        let all = caller.token.iter().chain(&of_query);
        let of_servers = &self.guard.config.server_tokens;
        let unknown = all.filter(|it| {
            let secret = it.expose();
            state.acls().by_secret(secret).is_none() && of_servers.iter().all(|own| *own != *secret)
        });
        let is_asked = self.followed(&state).is_some();
        unknown.filter(|_| is_asked).cloned().collect()
    }

    /// If a request has unknown tokens, the future that ends when the copy has those that exist, or
    /// the primary has not answered.
    pub(in crate::agent::route) fn fetch(
        &self,
        caller: &ApiCaller,
        request: &Request,
    ) -> Option<BoxFuture<'_, ()>> {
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
    pub(in crate::agent::route) fn fetch_soon(&self, caller: &ApiCaller) {
        for secret in self.unknown(caller, None) {
            drop(
                self.jobs
                    .try_send((Need::Token(secret), oneshot::channel().0)),
            );
        }
    }

    /// Returns when the copy is up to date, or the primary has not answered.
    pub(super) async fn catch_up(&self) {
        self.wait_for(Need::Everything).await;
    }

    /// Starts a round, because the copy may have been replaced.
    pub(super) fn catch_up_soon(&self) {
        drop(self.jobs.try_send((Need::Everything, oneshot::channel().0)));
    }

    async fn wait_for(&self, need: Need) {
        let (sender, ended) = oneshot::channel();
        let round = async {
            if self.jobs.send((need, sender)).await.is_ok() {
                let _dropped_at_its_end = ended.await;
            }
        };
        let _the_state_tells_the_result = timeout(PATIENCE, round).await;
    }

    /// Has the primary perform an edit, and returns when the copy has its result.
    pub(super) async fn edit_at_primary(
        &self,
        caller: &ApiCaller,
        edit: Edit,
    ) -> Result<Option<Object>, Rejection> {
        // Two datacenters that name each other as primary must not pass an edit back and forth.
        let has_copied = || self.raft.shared_state().acls().source().is_some();
        if !has_copied() {
            self.catch_up().await;
        }
        if !has_copied() {
            let why = self.status().last_error;
            return Err(failed(self.failure(&why)));
        }
        let is_deletion = matches!(edit, Edit::Delete(..) | Edit::Logout);
        let object = self.ask(caller.clone(), call::edit_acl(edit)).await;
        let object = object.map_err(|error| match error {
            NodeError::NoLeader | NodeError::NoServers => failed(self.failure(&error.to_string())),
            _ => failed(error),
        })?;
        let token = object.as_ref().and_then(Object::token);
        let token = token.filter(|_| !is_deletion);
        self.wait_for(token.map_or(Need::Everything, |it| Need::Token(it.secret.clone())))
            .await;
        Ok(object)
    }

    fn failure(&self, why: &str) -> NodeError {
        let primary = self.primary().unwrap_or_default();
        NodeError::Failed(format!(
            "policies, roles and global tokens are written in the primary datacenter {primary}, \
             which cannot be used: {why}"
        ))
    }

    async fn ask<T>(&self, caller: ApiCaller, call: Call<T>) -> Result<T, NodeError> {
        let (link, primary) = (self.link.get().zip(self.primary())).ok_or(NodeError::NoLeader)?;
        (call.answer)(link.ask(primary, caller, call.request).await?)
    }

    /// The replication token. With a secret file, its management token is the default.
    fn token(&self) -> Option<Secret> {
        let config = &self.guard.config;
        let has_secret_file = !config.server_tokens.is_empty();
        let default = || {
            config
                .initial_management
                .clone()
                .filter(|_| has_secret_file)
        };
        self.link.get()?.token().or_else(default)
    }

    fn status(&self) -> ReplicationStatus {
        ReplicationStatus {
            primary: self.primary().map(str::to_owned),
            ..lock(&self.progress).status.clone()
        }
    }

    /// Answers an operator.
    pub(in crate::agent::route) async fn operate(&self, operation: Replication) -> Response {
        if self.primary().is_some() && !self.leads() {
            return Response::NotLeader;
        }
        if operation == Replication::Accept {
            let Some((cluster, _)) = self.status().held else {
                return failed(NodeError::Invalid("replication is not held".to_owned()));
            };
            self.wait_for(Need::Accept(cluster)).await;
            if self.raft.shared_state().acls().source() != Some(cluster) {
                return failed(NodeError::Failed(format!(
                    "the objects of cluster {cluster} have not been copied yet; see `quorate acl \
                     replication status`"
                )));
            }
        }
        Response::Replication(Box::new(self.status()))
    }

    /// The warnings about replication. Only the leader has any.
    pub(crate) fn warnings(&self) -> [(WarningCode, Option<Warning>); 2] {
        let (status, since) = (self.status(), lock(&self.progress).failing_since);
        let primary = status.primary.as_ref().filter(|_| self.leads());
        let is_failing = since.is_some_and(|it| it.elapsed() >= GRACE);
        let failing = primary.filter(|_| is_failing).map(|primary| {
            Warning::new(
                format!("ACLs are not fully copied from {primary}: {}", status.last_error),
                format!(
                    "Known tokens keep working, but changes in {primary} may not arrive. If this \
                     datacenter shall manage its own ACLs, remove `primary_datacenter` on its servers."
                ),
            )
        });
        let held = primary.zip(status.held).map(|(primary, (cluster, lost))| {
            Warning::new(
                format!(
                    "{primary} is cluster {cluster}, from which nothing was copied so far; copying \
                     would delete or overwrite {lost} of the policies, roles and global tokens here"
                ),
                format!(
                    "If {primary} has lost its data, restore its snapshot. To give up what is stored \
                     here, run `quorate acl replication accept`."
                ),
            )
        });
        [
            (WarningCode::AclReplicationFailing, failing),
            (WarningCode::AclReplicationHeld, held),
        ]
    }

    /// Runs the rounds until the agent stops.
    pub(crate) async fn run(self: Arc<Self>, link: Box<dyn Link>) {
        let inbox = lock(&self.inbox).take();
        let (Some(mut inbox), Ok(())) = (inbox, self.link.set(link)) else {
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
            let (mut secrets, mut accepted) = (Vec::new(), None);
            for (need, _) in &jobs {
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
                    let watch = Box::pin(self.round(secrets, accepted)).await;
                    not_before = Instant::now() + if watch.is_some() { PAUSE } else { RETRY };
                    due = Box::pin(self.due(watch, not_before));
                }
            }
            drop(jobs);
            sleep(SPACING).await;
        }
    }

    /// Returns when a whole round is due: once the result of `watch` has changed, if there is one.
    async fn due(&self, watch: Option<Pull>, not_before: Instant) {
        sleep_until(not_before).await;
        let Some(watch) = watch else { return };
        let outdated = async {
            while self.leads() && self.token() == watch.token {
                sleep(RETRY).await;
            }
        };
        let changed = async {
            let is_same = |offer: Offer| watch.known == Some(offer.fingerprint);
            while self.pull(&watch).await.is_ok_and(is_same) {
                let mut progress = lock(&self.progress);
                if progress.status.held.is_none() {
                    progress.status.last_success_ms = Some(self.guard.now_ms());
                }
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

    /// Copies single tokens. Returns whether it stored any; `None` if that needs a whole round.
    async fn add(&self, secrets: &[Secret]) -> Result<Option<bool>, NodeError> {
        series::ACL_REPLICATION_LOOKUP.count();
        let pull = Pull {
            secrets: secrets.into(),
            ..Pull::default()
        };
        let offer = self.pull(&pull).await?;
        if self.status().held.is_some_and(|it| it.0 == offer.cluster) {
            return Ok(Some(false));
        }
        let plan = self.plan(offer, false).await?;
        if plan.is_new_source || plan.lost > 0 {
            return Ok(None);
        }
        self.store(plan).await.map(Some)
    }

    /// Brings the whole copy up to date, and notes the result. Returns the pull that waits for the
    /// next change; `None` after a failure.
    async fn round(&self, secrets: Vec<Secret>, accepted: Option<ClusterId>) -> Option<Pull> {
        if !self.leads() || self.guard.enforced(&self.raft.shared_state()).is_none() {
            *lock(&self.progress) = Progress::default();
            return None;
        }
        let (began, token) = (Instant::now(), self.token());
        let scope = match (&token, self.guard.config.replicates_tokens) {
            (None, _) => Scope::Named,
            (Some(_), false) => Scope::Policies,
            (Some(_), true) => Scope::Tokens,
        };
        let mut pull = Pull {
            scope,
            token,
            wait: WAIT,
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

    /// Completes `pull`, and stores its result unless that is held. Returns the granted scope.
    async fn copy(
        &self,
        pull: &mut Pull,
        mut secrets: Vec<Secret>,
        accepted: Option<ClusterId>,
    ) -> Result<Scope, NodeError> {
        let mut offer = None;
        if pull.scope == Scope::Tokens {
            offer = Some(self.pull(pull).await?).filter(|it| it.scope == Scope::Tokens);
        }
        let offer = if let Some(offer) = offer {
            offer
        } else {
            let state = self.raft.shared_state();
            // An independent datacenter keeps its secrets to itself.
            if state.acls().is_copy() || accepted.is_some() {
                secrets.extend(state.acls().global_secrets());
                // It works here before the first copy, and must not depend on the primary afterwards.
                secrets.extend(self.guard.config.initial_management.clone());
            }
            drop(state);
            pull.secrets = secrets.into();
            self.pull(pull).await?
        };
        pull.known = Some(offer.fingerprint);
        let (cluster, scope, index) = (offer.cluster, offer.scope, offer.index);
        let plan = self.plan(offer, true).await?;
        let (is_new_source, count) = (plan.is_new_source, plan.lost);
        let is_held = plan.needs_consent() && accepted != Some(cluster);
        lock(&self.progress).status.held = is_held.then_some((cluster, count));
        if !is_held {
            self.store(plan).await?;
            if is_new_source {
                info!(target: "agent.acl", %cluster, count, "ACLs are now copied from the primary");
            }
            let mut progress = lock(&self.progress);
            progress.status.index = index;
            progress.status.last_success_ms = Some(self.guard.now_ms());
        }
        Ok(scope)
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
    async fn store(&self, plan: Plan) -> Result<bool, NodeError> {
        let changes = plan.into_changes();
        let has_changes = !changes.is_empty();
        for change in changes {
            match self.writes.write(&change.into()).await {
                Response::Written(_) => {}
                Response::Failed(error) => return Err(error),
                _ => return Err(NodeError::NoLeader),
            }
        }
        Ok(has_changes)
    }
}
