//! Finds out continuously why the agent does not serve, by the rules of [`why`](crate::why). Logs
//! one line when the reason changes, and makes the reason available to the rest of the agent.
//!
//! This module decides nothing. It adds the time since when the reason has applied, and whether
//! this loop is still running.

mod facts;
mod peers;

#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use crate::agent::common::lock;
use crate::agent::common::raft_view::RaftView;
use crate::agent::join::Sight;
use crate::agent::peers::ServerReason;
use crate::types::{Reason, Stage};
use crate::why::{Listing, Report, Said, decide};
use facts::Gatherer;
pub(crate) use facts::Inputs;
pub(crate) use peers::of_servers;

/// How often the facts that report no event are checked while the agent is not ready. Chosen:
/// health checks and the service manager must learn of a change well within a second.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How often the facts are checked while the agent is ready. Then every change is an event, except
/// that the leader's port has been silent for too long.
const LOOK_EVERY_READY: Duration = Duration::from_secs(1);
/// How long one turn of the loop may take before the agent counts as not live. Chosen: a busy
/// machine delays a turn by one or two seconds, a hang by far more.
const LIVE_WITHIN: Duration = Duration::from_secs(5);

/// Least time between two log lines with the same code and another text. A new code is logged at
/// once.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// What is currently reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Shown {
    said: Said,
    since: Instant,
    since_ms: u64,
    is_formed: bool,
}

/// Answers why the agent does not serve. Clones share the answer.
#[derive(Debug, Clone)]
pub(crate) struct Why {
    shown: watch::Receiver<Shown>,
    sights: watch::Receiver<Vec<Sight>>,
    pulse: watch::Receiver<Instant>,
    /// The steps of a leave or a stop so far, one line each; `None` before it begins.
    leaving: Arc<watch::Sender<Option<Vec<String>>>>,
    /// Set if this server was removed from its cluster.
    removed: Arc<watch::Sender<Option<Said>>>,
}

/// The sending side, for the loop that finds the reason.
#[derive(Debug)]
pub(crate) struct Teller {
    shown: watch::Sender<Shown>,
    pulse: watch::Sender<Instant>,
    /// The last logged reason and its time; `None` before the first line.
    logged: Mutex<Option<(Said, Instant)>>,
}

impl Why {
    /// Starts without a reason. `now_ms` is the host's clock.
    pub(crate) fn new(sights: watch::Receiver<Vec<Sight>>, now_ms: u64) -> (Self, Teller) {
        let (shown, seen) = watch::channel(Shown {
            said: Said::plain(Reason::Starting),
            since: Instant::now(),
            since_ms: now_ms,
            is_formed: false,
        });
        let (pulse, felt) = watch::channel(Instant::now());
        let why = Self {
            shown: seen,
            sights,
            pulse: felt,
            leaving: Arc::new(watch::Sender::new(None)),
            removed: Arc::new(watch::Sender::new(None)),
        };
        let logged = Mutex::new(None);
        let teller = Teller {
            shown,
            pulse,
            logged,
        };
        (why, teller)
    }

    /// Reports that the agent is stopping or leaving.
    pub(crate) fn leave(&self) {
        self.leaving.send_if_modified(|stages| {
            let is_new = stages.is_none();
            stages.get_or_insert_default();
            is_new
        });
    }

    /// Reports that this server was removed from its cluster. Returns once the API shows it, or if
    /// the loop hangs.
    pub(crate) async fn remove(&self, said: Said) {
        self.removed.send_replace(Some(said));
        let mut shown = self.shown.clone();
        let told = shown.wait_for(|shown| shown.said.reason == Reason::Removed);
        let _told_or_hung = timeout(LIVE_WITHIN, told).await;
    }

    /// Adds a step of the leave or stop.
    pub(crate) fn tell(&self, stage: String) {
        self.leaving
            .send_modify(|stages| stages.get_or_insert_default().push(stage));
    }

    /// The steps of the leave or stop so far.
    pub(crate) fn stages(&self) -> Vec<String> {
        self.leaving.borrow().clone().unwrap_or_default()
    }

    /// The reason and the state of each source.
    pub(crate) fn report(&self) -> Report {
        let shown = self.shown.borrow().clone();
        Report {
            held: shown.since.elapsed(),
            since_ms: shown.since_ms,
            is_formed: shown.is_formed,
            is_live: self.is_live(),
            sources: self.sights.borrow().iter().map(Sight::now).collect(),
            said: shown.said,
        }
    }

    /// The last answer of each source.
    pub(crate) fn listings(&self) -> Vec<Option<Listing>> {
        self.sights.borrow().iter().map(Sight::listing).collect()
    }

    /// Returns when the reason, its text or the state of a source differs from now.
    pub(crate) fn news(&self) -> impl Future<Output = ()> + use<> {
        let (mut shown, mut sights) = (self.shown.clone(), self.sights.clone());
        shown.mark_unchanged();
        sights.mark_unchanged();
        async move {
            tokio::select! {
                Ok(()) = shown.changed() => {}
                Ok(()) = sights.changed() => {}
                else => std::future::pending().await,
            }
        }
    }

    /// The reason in words.
    pub(crate) fn said(&self) -> Said {
        self.shown.borrow().said.clone()
    }

    /// Whether the loop has run recently.
    pub(crate) fn is_live(&self) -> bool {
        self.pulse.borrow().elapsed() < LIVE_WITHIN
    }

    /// Marks the current reason as seen.
    pub(crate) fn mark(&mut self) {
        self.shown.mark_unchanged();
    }

    /// Returns when the reason or its text has changed since the last call.
    pub(crate) async fn changed(&mut self) {
        if self.shown.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(inputs: Inputs, teller: Teller) {
    let mut gatherer = Gatherer::new(&inputs);
    let mut events = Events::new(&inputs);
    loop {
        let facts = gatherer.facts(&inputs);
        let said = decide(&facts);
        let pause = if said.reason == Reason::Ready {
            LOOK_EVERY_READY
        } else {
            LOOK_EVERY
        };
        teller.tell(said, facts.cluster.is_some(), inputs.host.now_ms());
        let _event_or_pause = timeout(pause, events.next()).await;
    }
}

impl Teller {
    pub(crate) fn tell(&self, said: Said, is_formed: bool, now_ms: u64) {
        self.pulse.send_replace(Instant::now());
        if self.is_line(&said) {
            log(&said);
        }
        self.shown.send_if_modified(|shown| {
            if shown.said == said && shown.is_formed == is_formed {
                return false;
            }
            if shown.said.reason != said.reason {
                shown.since = Instant::now();
                shown.since_ms = now_ms;
            }
            shown.said = said;
            shown.is_formed = is_formed;
            true
        });
    }

    /// Whether to log this reason now, which also marks it as logged. A new code is logged at once;
    /// a new text for the same code only now and then.
    fn is_line(&self, said: &Said) -> bool {
        let mut logged = lock(&self.logged);
        let is_due = logged.as_ref().is_none_or(|(last, at)| {
            let is_late = at.elapsed() >= LOG_EVERY;
            last.reason != said.reason || (last.line != said.line && is_late)
        });
        if is_due {
            *logged = Some((said.clone(), Instant::now()));
        }
        is_due
    }
}

fn log(said: &Said) {
    let (reason, detail) = (said.reason, &said.line);
    if reason == Reason::Ready {
        info!(target: "agent", %reason, detail, "agent is ready");
    } else if reason.stage() == Stage::Well {
        info!(target: "agent", %reason, detail, "agent is not ready");
    } else {
        warn!(target: "agent", %reason, detail, "agent is not ready");
    }
}

/// Events that may change the reason.
struct Events {
    members: watch::Receiver<Arc<[crate::types::Member]>>,
    sights: watch::Receiver<Vec<Sight>>,
    leaving: watch::Receiver<Option<Vec<String>>>,
    removed: watch::Receiver<Option<Said>>,
    founding: Option<watch::Receiver<Said>>,
    registered: watch::Receiver<bool>,
    raft: watch::Receiver<RaftView>,
    told: watch::Receiver<ServerReason>,
}

impl Events {
    fn new(inputs: &Inputs) -> Self {
        Self {
            members: inputs.gossip.watch(),
            sights: inputs.why.sights.clone(),
            leaving: inputs.why.leaving.subscribe(),
            removed: inputs.why.removed.subscribe(),
            founding: inputs.founding.as_ref().map(|founding| founding.watch()),
            registered: inputs.registered.clone(),
            raft: inputs.raft_view.clone(),
            told: inputs.peers.reason(),
        }
    }

    async fn next(&mut self) {
        let founding = async {
            match &mut self.founding {
                Some(founding) => founding.changed().await,
                None => std::future::pending().await,
            }
        };
        // A closed channel means that the agent is stopping. Then only the timer wakes the loop.
        tokio::select! {
            Ok(()) = self.members.changed() => {}
            Ok(()) = self.sights.changed() => {}
            Ok(()) = self.leaving.changed() => {}
            Ok(()) = self.removed.changed() => {}
            Ok(()) = self.registered.changed() => {}
            Ok(()) = self.raft.changed() => {}
            Ok(()) = self.told.changed() => {}
            Ok(()) = founding => {}
            else => std::future::pending().await,
        }
    }
}
