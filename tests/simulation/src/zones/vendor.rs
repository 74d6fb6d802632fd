//! A cloud that knows its machines. It announces their end, and at times it lies, lags, throttles
//! or is down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_providers::{
    BoxFuture, Kind, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notice, Place,
    ResolveError,
};
use tokio::time::{sleep, timeout};

use crate::checks::Check;
use crate::coverage::counted;
use crate::store::Store;
use crate::story;

/// How many machines one call may ask about, and the least time between two calls of one server, in
/// milliseconds. Both are the manual's figures.
const BATCH_MAX: usize = 40;
const PAUSE_MS: u64 = 5_000;
/// How long the real providers wait for a metadata service.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

counted! {
    /// How the cloud misbehaves.
    pub enum Trouble {
        Throttles,
        IsDown,
        Hangs,
        /// It lists terminated machines as running.
        Lags,
        /// It knows no machine, as with the credentials of another account.
        ForgetsAll,
        /// It calls every machine terminated.
        TerminatesAll,
        /// It calls every client terminated. No agent can tell that from the truth, so it is short.
        TerminatesClients,
    }
}

/// One machine as the cloud knows it.
#[derive(Debug, Default)]
pub struct Record {
    /// Its zone.
    pub zone: char,
    /// Whether it is a server.
    pub is_server: bool,
    /// Whether it has ended for good.
    pub is_terminated: bool,
    /// The time of the end that is announced, and whether that is final.
    pub notice: Option<(u64, bool)>,
    asked_at: Option<u64>,
}

/// What the cloud knows.
#[derive(Debug, Default)]
pub struct Records {
    /// The machines, by the index of their computers.
    pub machines: BTreeMap<usize, Record>,
    /// The present trouble, and when it ends.
    pub trouble: Option<(Trouble, u64)>,
    /// If set, it lists no terminated machine, and may deny a new one for this long.
    pub forgets_for: Option<Duration>,
    /// The bucket for backups.
    pub store: Store,
}

/// The cloud as the computer with this index sees it. Clones share the records.
#[derive(Debug, Clone, Default)]
pub struct Vendor(Arc<Mutex<Records>>, usize);

impl Vendor {
    /// The records.
    pub fn records(&self) -> MutexGuard<'_, Records> {
        self.0.lock().unwrap()
    }

    /// Adds a machine, and returns its view of the cloud.
    pub fn launch(&self, at: usize, zone: char, is_server: bool) -> Self {
        let record = Record {
            zone,
            is_server,
            ..Record::default()
        };
        self.records().machines.insert(at, record);
        Self(Arc::clone(&self.0), at)
    }

    /// Takes the time of a request, and returns the trouble that affects its answer.
    async fn request(&self) -> Result<Option<Trouble>, ResolveError> {
        sleep(Duration::from_millis(rand::random_range(5..200))).await;
        let trouble = self.records().trouble.filter(|it| story::now() < it.1);
        let error = |kind| Err(ResolveError::new(kind, "simulated", "ask"));
        match trouble.map(|it| it.0) {
            Some(Trouble::Throttles) => error(Kind::Throttled),
            Some(Trouble::IsDown) => error(Kind::Unavailable),
            Some(Trouble::Hangs) => std::future::pending().await,
            other => Ok(other),
        }
    }

    fn count_call(&self, machines: usize) {
        let (now, mut records) = (story::now(), self.records());
        let caller = records.machines.get_mut(&self.1).unwrap();
        let before = caller.asked_at.replace(now);
        let is_paced = before.is_none_or(|at| now >= at + PAUSE_MS);
        Check::CloudBudgetHolds.that(
            caller.is_server && is_paced && machines <= BATCH_MAX,
            || format!("{machines} machines, and the last call was at {before:?} ms"),
        );
    }
}

impl Machines for Vendor {
    fn place<'a>(
        &'a self,
        _: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            self.request().await?;
            place.zone = self.records().machines[&self.1].zone.to_string();
            place.machine.id = self.1.to_string();
            Ok(())
        })
    }

    fn notice_interval(&self) -> Option<Duration> {
        Some(Duration::from_secs(5))
    }

    fn notices<'a>(
        &'a self,
        _: Lookup<'a>,
        _: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let silent = ResolveError::new(Kind::Timeout, "simulated", "read the notices");
            let answer = timeout(METADATA_TIMEOUT, self.request()).await;
            answer.map_err(|_elapsed| silent)??;
            found.extend(
                self.records().machines[&self.1]
                    .notice
                    .map(|(at, is_final)| {
                        Notice::new(
                            "end",
                            Duration::from_millis(at.saturating_sub(story::now())),
                            is_final,
                        )
                    }),
            );
            Ok(())
        })
    }

    fn states<'a>(
        &'a self,
        _: Lookup<'a>,
        _: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>> {
        Box::pin(async move {
            self.count_call(machines.len());
            let trouble = self.request().await?;
            let records = self.records();
            let state = |machine: &MachineId| {
                let at: usize = machine.id.parse().unwrap();
                let (record, absent) = (
                    &records.machines[&at],
                    MachineState::Absent {
                        lag: records.forgets_for.unwrap_or_default(),
                    },
                );
                Ok(match trouble {
                    Some(Trouble::Lags) => MachineState::Exists,
                    Some(Trouble::ForgetsAll) => absent,
                    Some(Trouble::TerminatesAll) => MachineState::Terminated,
                    Some(Trouble::TerminatesClients) if !record.is_server => {
                        MachineState::Terminated
                    }
                    _ if record.is_terminated && records.forgets_for.is_some() => absent,
                    // One cloud lists terminated machines, and the others do not.
                    _ if record.is_terminated => [absent, MachineState::Terminated][at % 2],
                    _ => MachineState::Exists,
                })
            };
            Ok(machines.iter().map(state).collect())
        })
    }
}
