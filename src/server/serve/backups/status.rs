//! What a server's tasks for backups share with the handlers of its requests.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use quorate_api::backups::{BackupAvailability, BackupView, Destination, Report, Verified};
use quorate_api::warnings::Warnings;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Fork, Machine, Manifest, Name};
use quorate_base::host::lock;
use quorate_base::types::{RaftId, Warning, WarningCode};
use quorate_config::BackupConfig;
use quorate_raft::Raft;
use quorate_state::State;
use tokio::sync::Notify;
use tokio::time::Instant;

/// What may keep a server from serving its data.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct RestoreState {
    /// Whether this server's cluster may have begun as the successor that restores a backup.
    pub is_successor: bool,
    /// Whether this server's disk may have last served on another machine.
    pub has_moved: bool,
    /// Whether the store has shown that this server's cluster was replaced.
    pub is_fenced: bool,
    /// Whether an operator has just chosen the other side of a split.
    pub is_yielding: bool,
}

impl RestoreState {
    /// Whether this server must neither serve nor store backups.
    pub const fn may_be_replaced(self) -> bool {
        self.has_moved || self.is_fenced || self.is_yielding
    }

    fn awaits_restore(self, raft: &Raft) -> bool {
        self.is_successor && raft.shared_state().restore_index() == 0
    }
}

/// The state of a server's backups.
#[derive(Debug, Default)]
pub struct BackupStatus {
    state: Mutex<RestoreState>,
    /// The manifest as this server has last read it.
    pub manifest: Mutex<Option<Manifest>>,
    /// The errors by destination. That of the manifest has none.
    errors: Mutex<BTreeMap<Option<usize>, Warning>>,
    /// Tells that the store had no manifest, and so may have lost its backups too.
    pub manifest_created: Notify,
    /// Tells that this leader has restored an operator's snapshot.
    pub snapshot_restored: Notify,
    /// What would block a restore, according to the cloud's last answers to this leader.
    pub forecast: Mutex<Option<Warning>>,
    /// This server's machine, once its cloud has named it.
    pub machine: Mutex<Option<Machine>>,
    /// See [`BackupConfig::obeys_store`].
    pub obeys_store: bool,
    pub finding: Mutex<BackupAvailability>,
    /// This leader's verified backups by destination.
    pub saved: Mutex<BTreeMap<usize, Saved>>,
    interval_seconds: u64,
    urls: Vec<String>,
}

/// A backup that was read back.
#[derive(Debug, Clone)]
pub struct Saved {
    pub name: Name,
    pub url: String,
    bytes: u64,
    /// Its age at `read_at`, if the state had changed since it was taken.
    pub age: Option<Duration>,
    read_at: Instant,
}

impl Saved {
    pub fn new(bucket: &Bucket, name: Name, bytes: u64, age: Option<Duration>) -> Self {
        Self {
            name,
            url: bucket.url(name),
            bytes,
            age,
            read_at: Instant::now(),
        }
    }
}

impl BackupStatus {
    pub fn new(config: &BackupConfig) -> Self {
        Self {
            obeys_store: config.obeys_store(),
            interval_seconds: config.interval.as_secs(),
            urls: config.locations().map(ToString::to_string).collect(),
            ..Self::default()
        }
    }

    pub fn first_url(&self) -> Option<String> {
        self.urls.first().cloned()
    }

    pub fn state(&self) -> RestoreState {
        *lock(&self.state)
    }

    pub fn update(&self, change: impl FnOnce(&mut RestoreState)) {
        change(&mut lock(&self.state));
    }

    /// See [`RestoreState::may_be_replaced`].
    pub fn may_be_replaced(&self) -> bool {
        self.state().may_be_replaced()
    }

    /// Whether the state is still the empty one that a backup is about to replace.
    pub fn awaits_restore(&self, raft: &Raft) -> bool {
        self.state().awaits_restore(raft)
    }

    /// Whether requests for data have to wait, because this server's data may not be the cluster's.
    pub(crate) fn withholds_data(&self, raft: &Raft) -> bool {
        let state = self.state();
        state.awaits_restore(raft) || state.may_be_replaced()
    }

    /// Whether this server may store `state`. The empty state of a successor that waits for its restore
    /// must not become the newest.
    pub fn may_back_up(&self, state: &State, predecessors: &Predecessors) -> bool {
        let own = self.state();
        let is_successor = own.is_successor || predecessors.held().is_some();
        !own.may_be_replaced() && (!is_successor || state.restore_index() > 0)
    }

    /// Whether this leader's last attempt at the first destination has failed.
    pub fn has_failed(&self) -> bool {
        let errors = lock(&self.errors);
        errors.contains_key(&None) || errors.contains_key(&Some(0))
    }

    /// The verified backup of the first destination.
    pub fn verified(&self) -> Option<Name> {
        Some(lock(&self.saved).get(&0)?.name)
    }

    /// Whether an operator has ended a fork, which the next backup settles.
    pub fn is_fork_confirmed(&self) -> bool {
        let manifest = lock(&self.manifest);
        manifest.as_ref().and_then(|manifest| manifest.fork) == Some(Fork::Confirmed)
    }

    /// Notes the leader's outcome at a destination, or with `None` that of the manifest.
    pub fn note(
        &self,
        warnings: &Warnings,
        destination: Option<usize>,
        error: Option<&BucketError>,
    ) {
        let mut errors = lock(&self.errors);
        let before = match error {
            Some(error) => errors.insert(destination, failure(error)),
            None => errors.remove(&destination),
        };
        // Followers read the manifest too, and raise the same warning for reasons of their own.
        if destination.is_some() || error.is_some() || before.is_some() {
            let last = errors.values().next_back().cloned();
            warnings.set(WarningCode::BackupFailed, last);
        }
    }

    pub fn view(&self, raft_id: RaftId) -> BackupView {
        BackupView {
            raft_id,
            machine: lock(&self.machine).clone(),
            backup_url: self.first_url(),
            restores: self.obeys_store || self.state().is_successor,
            finding: *lock(&self.finding),
            verified: self.verified().map(|name| name.to_string()),
        }
    }

    pub fn report(&self) -> Report {
        let (saved, errors) = (lock(&self.saved), lock(&self.errors));
        let destination = |(at, url): (usize, &String)| {
            // The manifest is stored at the first destination.
            let of_manifest = errors.get(&None).filter(|_| at == 0);
            let error = errors.get(&Some(at)).or(of_manifest);
            Destination {
                url: url.clone(),
                verified: saved.get(&at).map(|saved| Verified {
                    url: saved.url.clone(),
                    bytes: saved.bytes,
                    age_seconds: (saved.age.unwrap_or_default() + saved.read_at.elapsed())
                        .as_secs(),
                }),
                error: error.map(|warning| warning.line.clone()),
            }
        };
        Report {
            interval_seconds: self.interval_seconds,
            destinations: self.urls.iter().enumerate().map(destination).collect(),
        }
    }
}

fn failure(error: &BucketError) -> Warning {
    let remedy = error.remedy().unwrap_or(
        "The cause is unknown. Check that the bucket or folder exists and has room, and that the \
         servers may list, read, write and delete there.",
    );
    Warning::new(
        error.to_string(),
        format!(
            "{remedy} The leader keeps trying, and hands over if only other servers reach the store."
        ),
    )
}
