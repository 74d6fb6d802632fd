//! What a server's tasks for backups share with the handlers of its requests.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::Instant;

use crate::api::backups::{BackupView, Destination, Finding, Report, Verified};
use crate::backup::{Machine, Name};
use crate::config::BackupConfig;
use crate::host::lock;
use crate::raft::Raft;
use crate::types::RaftId;

/// The state of a server's backups.
#[derive(Debug)]
pub(crate) struct BackupStatus {
    /// Whether this server's cluster may have begun as the successor that restores a backup.
    is_successor: AtomicBool,
    /// Whether this server's disk may have outlived its machine, and so its cluster (ADR 58).
    may_be_replaced: AtomicBool,
    /// The old cluster's machines that still existed when the cloud was last asked.
    pub(crate) existing_machines: Mutex<Vec<String>>,
    /// This server's machine, once its cloud has named it.
    pub(crate) machine: Mutex<Option<Machine>>,
    pub(crate) restores: bool,
    pub(crate) finding: Mutex<Finding>,
    /// The verified backup of the first destination.
    verified: Mutex<Option<Name>>,
    interval_seconds: u64,
    destinations: Mutex<Vec<Tracked>>,
}

#[derive(Debug, Clone)]
struct Tracked {
    destination: Destination,
    /// When the age of the verified backup was measured.
    since: Instant,
}

impl BackupStatus {
    pub(crate) fn new(config: &BackupConfig) -> Self {
        let destinations = config.locations().map(|location| Destination {
            url: location.to_string(),
            ..Destination::default()
        });
        Self {
            is_successor: AtomicBool::new(false),
            may_be_replaced: AtomicBool::new(false),
            existing_machines: Mutex::default(),
            machine: Mutex::default(),
            finding: Mutex::default(),
            verified: Mutex::default(),
            restores: config.restores,
            interval_seconds: config.interval.as_secs(),
            destinations: Mutex::new(
                destinations
                    .map(|destination| Tracked {
                        destination,
                        since: Instant::now(),
                    })
                    .collect(),
            ),
        }
    }

    pub(crate) fn first_url(&self) -> Option<String> {
        Some(lock(&self.destinations).first()?.destination.url.clone())
    }

    pub(crate) fn is_successor(&self) -> bool {
        self.is_successor.load(Ordering::Relaxed)
    }

    pub(crate) fn set_successor(&self, is_successor: bool) {
        self.is_successor.store(is_successor, Ordering::Relaxed);
    }

    pub(crate) fn may_be_replaced(&self) -> bool {
        self.may_be_replaced.load(Ordering::Relaxed)
    }

    pub(crate) fn set_may_be_replaced(&self, may_be_replaced: bool) {
        self.may_be_replaced
            .store(may_be_replaced, Ordering::Relaxed);
    }

    /// Whether the state is still the empty one that a backup is about to replace.
    pub(crate) fn awaits_restore(&self, raft: &Raft) -> bool {
        self.is_successor() && raft.shared_state().restore_index() == 0
    }

    /// Notes that the store lists a backup. A backup that was out of reach keeps that status until
    /// it has been read.
    pub(crate) fn note_backup(&self) {
        let mut finding = lock(&self.finding);
        if *finding != Finding::OutOfReach {
            *finding = Finding::Backup;
        }
    }

    /// Notes a verified backup at a destination; `None` when this server stops leading.
    pub(crate) fn set_verified(&self, at: usize, verified: Option<(Name, Verified)>) {
        let (name, verified) = verified.unzip();
        if at == 0 {
            *lock(&self.verified) = name;
        }
        if let Some(Tracked { destination, since }) = lock(&self.destinations).get_mut(at) {
            (destination.verified, *since) = (verified, Instant::now());
        }
    }

    pub(crate) fn set_error(&self, at: usize, error: Option<String>) {
        if let Some(Tracked { destination, .. }) = lock(&self.destinations).get_mut(at) {
            destination.error = error;
        }
    }

    pub(crate) fn view(&self, raft_id: RaftId) -> BackupView {
        BackupView {
            raft_id,
            machine: lock(&self.machine).clone(),
            backup_url: self.first_url(),
            restores: self.restores,
            finding: *lock(&self.finding),
            verified: lock(&self.verified).map(|name| name.to_string()),
        }
    }

    pub(crate) fn report(&self) -> Report {
        let mut all = lock(&self.destinations).clone();
        for Tracked { destination, since } in &mut all {
            if let Some(verified) = &mut destination.verified {
                verified.age_seconds += since.elapsed().as_secs();
            }
        }
        Report {
            interval_seconds: self.interval_seconds,
            destinations: all.into_iter().map(|entry| entry.destination).collect(),
        }
    }
}
