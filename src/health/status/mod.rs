//! The agent's status as all its tasks see it: whether it is ready, why not, and since when. The loop in
//! `why` publishes it, and each change is logged here.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_api::warnings::{LIVE_WITHIN, Warnings, is_settling, log_readiness};
use quorate_autojoin::why::{Diagnosis, Finding, Problem, Readiness, Report, Source};
use quorate_base::host::lock;
use quorate_base::types::Reason;
use quorate_cluster::tasks::publish;
use quorate_formation::join::SourceStatus;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// Rate limit for logging the readiness status if its message has changed but its reason code has
/// not. A change of the reason code, such as from `ready` to `no-leader`, is logged immediately.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The published readiness status, and the time at which its reason code last changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Published {
    diagnosis: Diagnosis,
    since: Instant,
    since_ms: u64,
    is_formed: bool,
}

/// The last readiness status that was logged, whether it was still settling, and when.
type Logged = (Readiness, bool, Instant);

/// A handle to the agent's readiness status: whether it is ready, and if not, why. Clones share the
/// status.
#[derive(Debug, Clone)]
pub struct Why {
    shown: watch::Sender<Published>,
    source_statuses: watch::Receiver<Vec<SourceStatus>>,
    heartbeat: watch::Sender<Instant>,
    /// The progress messages so far of a graceful leave or shutdown; `None` until the leave or
    /// shutdown begins.
    pub leaving: watch::Sender<Option<Vec<String>>>,
    /// Set if this server was removed from its cluster.
    pub removed: watch::Sender<Option<Readiness>>,
    pub warnings: Warnings,
    /// Lets the crates below this one act on the readiness.
    is_ready: watch::Sender<bool>,
    /// What other servers have just reported about themselves, by name.
    pub reported: watch::Sender<BTreeMap<String, Readiness>>,
    /// `None` if no readiness status has been logged yet.
    logged: Arc<Mutex<Option<Logged>>>,
}

impl Why {
    /// Creates the readiness status, initially `Starting`. `now_ms` is the current wall-clock time.
    pub fn new(
        source_statuses: watch::Receiver<Vec<SourceStatus>>,
        warnings: Warnings,
        is_ready: watch::Sender<bool>,
        now_ms: u64,
    ) -> Self {
        let readiness = Readiness::plain(Reason::Starting);
        let findings = vec![Finding {
            check: "running",
            is_unknown: true,
            problem: Problem::new(readiness.clone()),
        }];
        let shown = watch::Sender::new(Published {
            diagnosis: Diagnosis {
                readiness,
                findings,
            },
            since: Instant::now(),
            since_ms: now_ms,
            is_formed: false,
        });
        Self {
            shown,
            source_statuses,
            heartbeat: watch::Sender::new(Instant::now()),
            leaving: watch::Sender::default(),
            removed: watch::Sender::default(),
            warnings,
            is_ready,
            reported: watch::Sender::default(),
            logged: Arc::default(),
        }
    }

    /// Reports that the agent is stopping or leaving.
    pub fn leave(&self) {
        self.leaving.send_if_modified(|stages| {
            let is_new = stages.is_none();
            stages.get_or_insert_default();
            is_new
        });
    }

    /// Reports that this server was removed from its cluster. Waits until the API shows the
    /// removal, with a timeout in case the readiness loop hangs.
    pub async fn remove(&self, readiness: Readiness) {
        self.removed.send_replace(Some(readiness));
        let mut shown = self.watch();
        let published = shown.wait_for(|shown| shown.diagnosis.readiness.reason == Reason::Removed);
        let _published_or_hung = timeout(LIVE_WITHIN, published).await;
    }

    /// Records a progress message of the leave or shutdown.
    pub fn note_step(&self, stage: String) {
        self.leaving
            .send_modify(|stages| stages.get_or_insert_default().push(stage));
    }

    /// The progress messages of the graceful leave or shutdown so far.
    pub fn stages(&self) -> Vec<String> {
        self.leaving.borrow().clone().unwrap_or_default()
    }

    /// Returns the agent's readiness and the status of each join source, such as a `retry_join` or
    /// `start_join` entry. The caller adds the bootstrap's progress and the open addresses.
    pub fn report(&self) -> Report {
        let shown = self.shown.borrow().clone();
        Report {
            held: shown.since.elapsed(),
            since_ms: shown.since_ms,
            is_formed: shown.is_formed,
            is_live: self.is_live(),
            sources: self.sources(),
            readiness: shown.diagnosis.readiness,
            findings: shown.diagnosis.findings,
            warnings: self.warnings.now(),
            founding: None,
            node: String::new(),
            open_api: Vec::new(),
            protection: String::new(),
            unregistered: Vec::new(),
        }
    }

    fn sources(&self) -> Vec<Source> {
        let statuses = self.source_statuses.borrow();
        statuses.iter().map(SourceStatus::now).collect()
    }

    /// Waits until the agent's readiness, a warning or the status of a `retry_join` entry changes.
    pub fn next_change(&self) -> impl Future<Output = ()> + use<> {
        let mut shown = self.watch();
        let mut source_statuses = self.source_statuses.clone();
        source_statuses.mark_unchanged();
        let mut warnings = self.warnings.watch();
        async move {
            tokio::select! {
                Ok(()) = warnings.changed() => {}
                Ok(()) = shown.changed() => {}
                Ok(()) = source_statuses.changed() => {}
                else => std::future::pending().await,
            }
        }
    }

    /// The first check that has not passed.
    pub(crate) fn first_finding(&self) -> Option<Finding> {
        self.shown.borrow().diagnosis.findings.first().cloned()
    }

    /// The current reason code and its explanation.
    pub fn readiness(&self) -> Readiness {
        self.shown.borrow().diagnosis.readiness.clone()
    }

    /// Whether the readiness loop has run recently.
    pub fn is_live(&self) -> bool {
        self.heartbeat.borrow().elapsed() < LIVE_WITHIN
    }

    /// Subscribes to changes of the code, the message, the findings, and whether there is a cluster.
    pub fn watch(&self) -> watch::Receiver<Published> {
        self.shown.subscribe()
    }

    /// Only the readiness loop calls this.
    pub fn publish(&self, diagnosis: Diagnosis, is_formed: bool, now_ms: u64) {
        let reason = diagnosis.readiness.reason;
        self.heartbeat.send_replace(Instant::now());
        let held = match &*self.shown.borrow() {
            shown if shown.diagnosis.readiness.reason == reason => shown.since.elapsed(),
            _ => Duration::ZERO,
        };
        let is_settling = is_settling(reason, held);
        if self.should_log(&diagnosis.readiness, is_settling) {
            log_readiness(&diagnosis.readiness, &diagnosis.findings, is_settling);
        }
        self.shown.send_if_modified(|shown| {
            if shown.diagnosis == diagnosis && shown.is_formed == is_formed {
                return false;
            }
            if shown.diagnosis.readiness.reason != reason {
                shown.since = Instant::now();
                shown.since_ms = now_ms;
            }
            shown.diagnosis = diagnosis;
            shown.is_formed = is_formed;
            true
        });
        publish(&self.is_ready, reason == Reason::Ready);
    }

    /// Returns whether the readiness status `readiness` should be logged now, and if so, marks it as
    /// logged. A changed reason code is always logged, and so is one that has lasted too long to be
    /// settling, because it is now a warning with advice. Changes to the message alone are rate limited.
    fn should_log(&self, readiness: &Readiness, is_settling: bool) -> bool {
        let mut logged = lock(&self.logged);
        let is_due = logged.as_ref().is_none_or(|(last, was_settling, at)| {
            let is_late = at.elapsed() >= LOG_EVERY;
            let is_new = last.reason != readiness.reason || *was_settling != is_settling;
            is_new || (last.line != readiness.line && is_late)
        });
        if is_due {
            *logged = Some((readiness.clone(), is_settling, Instant::now()));
        }
        is_due
    }
}
