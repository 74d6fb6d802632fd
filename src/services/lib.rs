//! The services and checks of this agent, and how the catalog is kept up to date with them.
//!
//! ```text
//!  API, files --> table --> synchronisation --> catalog (the agent decides what its node has)
//!                  ^  |
//!        results   |  +---> runs: HTTP, TCP, programs, ...      files of the data directory
//! ```
//!
//! The table is the in-memory list of services and checks. It does no I/O, and only decides which
//! changes the catalog lacks, when a TTL check has expired, and when to deregister a service. The
//! agent implements [`Catalogue`] and [`FileStore`] for access to the servers and the data directory.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod alias;
mod batch;
mod capacity;
mod counting;
mod deadlines;
mod denied;
mod difference;
mod explanation;
mod failures;
mod files;
mod granted;
mod on_drop;
mod permission;
mod registering;
mod rejected;
mod restore;
mod retry;
mod run;
mod sync;
mod table;
pub mod testing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use rand::RngExt as _;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

pub use files::{FileChange, FileStore};
use quorate_base::acl::{AgentTokens, ApiCaller};
use quorate_base::host::lock;
use quorate_base::tls;
use quorate_base::types::{Health, Service};
use quorate_definitions::Probe;
use quorate_state::{CheckEntry, NodeInfo};
pub use registering::ServicesError;
pub use run::{HandlerError, run_handler, shell};
pub use sync::Catalogue;

use sync::Progress;
use table::{Moment, Table};
pub use table::{Origin, Rules};

/// The services and checks of this agent. Clones share the same data.
#[derive(Clone)]
pub struct Services(Arc<Shared>, ApiCaller);

/// Returns the catalog as it acts for one caller.
pub type CatalogFor = Arc<dyn Fn(ApiCaller) -> Arc<dyn Catalogue> + Send + Sync>;

struct Shared {
    table: Mutex<Table>,
    file_store: Arc<dyn FileStore>,
    connector: ArcSwap<run::Connector>,
    /// Held during each registration or deregistration, so that these changes reach the disk and
    /// `table` in the same order.
    persist_lock: tokio::sync::Mutex<()>,
    /// Notified of every change.
    changes: watch::Sender<()>,
    /// Notified when the set of checks to run has changed.
    checks_changed: watch::Sender<()>,
    /// Wakes the timer task when the next deadline, such as a TTL expiry, moves to an earlier time.
    deadline_changed: Notify,
    /// Counts requests to write local changes to the catalog. [`Services::synced`] increments the
    /// count to wake the background task that does the writing.
    sync_requests: watch::Sender<u64>,
    /// Notified to make the sync task compare all local services and checks with the catalog.
    compare_requests: watch::Sender<()>,
    progress: watch::Sender<Progress>,
    /// Whether this node is in the catalog.
    is_listed: watch::Sender<bool>,
    runs: watch::Sender<files::Runs>,
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.counts();
        f.debug_struct("Services")
            .field("services", &counts.services)
            .field("checks", &counts.checks)
            .finish_non_exhaustive()
    }
}

/// Numbers of services and checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of services.
    pub services: usize,
    /// The number of checks of all types.
    pub checks: usize,
    /// The number of TTL checks.
    pub ttls: usize,
    /// The number of checks that run programs.
    pub scripts: usize,
}

impl Services {
    /// Creates an empty registry of local services and checks for `node`.
    pub fn new(rules: Rules, node: NodeInfo, file_store: Arc<dyn FileStore>) -> Self {
        Self(
            Arc::new(Shared {
                table: Mutex::new(Table::new(rules, node)),
                file_store,
                connector: ArcSwap::default(),
                persist_lock: tokio::sync::Mutex::default(),
                changes: watch::Sender::default(),
                checks_changed: watch::Sender::default(),
                deadline_changed: Notify::new(),
                sync_requests: watch::Sender::default(),
                compare_requests: watch::Sender::default(),
                progress: watch::Sender::new(Progress::IDLE),
                is_listed: watch::Sender::default(),
                runs: watch::Sender::default(),
            }),
            ApiCaller::default(),
        )
    }

    /// Derives the room for registrations from the memory of the agent's host.
    pub fn limit_to(&self, memory: usize) {
        lock(&self.0.table).capacity.max = capacity::share_of(memory);
    }

    /// The same registry for another caller. What it registers is synced with that caller's token.
    pub fn for_caller(&self, caller: ApiCaller) -> Self {
        Self(Arc::clone(&self.0), caller)
    }

    /// Sets the agent's tokens. New ones start a sync, because they may succeed where others failed.
    pub fn set_tokens(&self, tokens: AgentTokens) {
        let mut table = lock(&self.0.table);
        if table.tokens != tokens {
            table.tokens = tokens;
            self.look_again();
        }
    }

    /// Replaces the settings that all checks share, including their TLS client settings. The new
    /// settings take effect at each check's next run.
    pub fn configure(&self, rules: Rules, tls: tls::Caller) {
        lock(&self.0.table).rules = rules;
        self.0.connector.store(Arc::new(run::Connector::new(tls)));
    }

    /// Runs the checks and keeps the catalog up to date. Dropping the future stops both.
    pub async fn run(&self, catalog: CatalogFor) {
        let synchronising = Box::pin(self.synchronise(&catalog));
        let running = Box::pin(run::supervise(self.clone(), Arc::clone(&catalog)));
        let watching = Box::pin(self.run_timers());
        let storing = Box::pin(self.store_runs());
        tokio::join!(storing, synchronising, running, watching);
    }

    /// Whether this node is in the catalog.
    pub fn listed(&self) -> watch::Receiver<bool> {
        self.0.is_listed.subscribe()
    }

    /// Returns a receiver that is notified whenever a service or check changes.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.0.changes.subscribe()
    }

    /// All services by id.
    pub fn services(&self) -> BTreeMap<String, Arc<Service>> {
        self.read(|table| {
            let rows = table.services.iter();
            rows.map(|(id, row)| (id.clone(), Arc::clone(&row.service)))
                .collect()
        })
    }

    /// Names a service that the catalog lacks, or else a critical check.
    pub fn first_unavailable(&self) -> Option<String> {
        self.read(|table| {
            if let Some((id, _)) = table.services.iter().find(|(_, row)| !row.is_listed) {
                return Some(format!("the service {id:?} is not in the catalog"));
            }
            let mut checks = table.checks.iter();
            let (id, _) = checks.find(|(_, row)| row.check.status == Health::Critical)?;
            Some(format!("the check {id:?} is critical"))
        })
    }

    /// The ids of the services that the configuration files define, but that are not registered.
    pub fn removed_since_loaded(&self) -> Vec<String> {
        self.read(|table| {
            let loaded = table.loaded_services.iter();
            loaded
                .filter(|id| !table.services.contains_key(*id))
                .cloned()
                .collect()
        })
    }

    /// The services with a passing check that names an IP address or `localhost`, each with that address.
    pub fn passing_by_address(&self) -> Vec<(Arc<Service>, IpAddr)> {
        self.read(|table| {
            let checks = table.checks.values();
            let passing = checks.filter(|row| row.check.status == Health::Passing);
            let probed = passing.filter_map(|row| {
                let ip = run::probed_ip(&row.definition.as_ref()?.probe)?;
                Some((&row.check.service_id, ip))
            });
            let probed: BTreeSet<_> = probed.collect();
            let with_service = |(id, ip)| Some((Arc::clone(&table.services.get(id)?.service), ip));
            probed.into_iter().filter_map(with_service).collect()
        })
    }

    /// The service with this id.
    pub fn service(&self, id: &str) -> Option<Arc<Service>> {
        self.read(|table| Some(Arc::clone(&table.services.get(id)?.service)))
    }

    /// All checks, sorted by id, as catalog entries.
    pub fn checks(&self) -> Vec<CheckEntry> {
        self.read(Table::entries)
    }

    /// The checks of a service and those of the node, sorted by id, as catalog entries.
    pub fn deciding_checks(&self, service: &str) -> Vec<CheckEntry> {
        self.read(|table| {
            let rows = table.deciding_checks(service);
            rows.map(|row| table.entry(row)).collect()
        })
    }

    /// Like [`Self::deciding_checks`], but `None` if there is no such service. A check that has not
    /// run since a restart has no result of its own yet, and keeps its entry in `earlier`.
    pub fn present_checks(&self, service: &str, earlier: &[CheckEntry]) -> Option<Vec<CheckEntry>> {
        self.read(|table| {
            table.services.get(service)?;
            let entries = table.deciding_checks(service).map(|row| {
                let earlier = earlier.iter().find(|entry| entry.check.id == row.check.id);
                let kept = earlier.filter(|_| row.is_restored);
                kept.map_or_else(|| table.entry(row), CheckEntry::clone)
            });
            Some(entries.collect())
        })
    }

    /// The services with this name, sorted by id.
    pub fn services_named(&self, name: &str) -> Vec<Arc<Service>> {
        self.read(|table| {
            let all = table.services.values().map(|row| &row.service);
            all.filter(|service| service.name == name)
                .cloned()
                .collect()
        })
    }

    /// The check with this id, as a catalog entry.
    pub fn check(&self, id: &str) -> Option<CheckEntry> {
        self.read(|table| Some(table.entry(table.checks.get(id)?)))
    }

    /// How many services and checks there are.
    pub fn counts(&self) -> Counts {
        self.read(|table| {
            let probes = |is_one: fn(&Probe) -> bool| {
                let rows = table.checks.values();
                let definitions = rows.filter_map(|row| row.definition.as_ref());
                definitions.filter(|it| is_one(&it.probe)).count()
            };
            Counts {
                services: table.services.len(),
                checks: table.checks.len(),
                ttls: probes(|probe| matches!(probe, Probe::Ttl(_))),
                scripts: probes(|probe| matches!(probe, Probe::Script { .. })),
            }
        })
    }

    fn read<T>(&self, look: impl FnOnce(&Table) -> T) -> T {
        look(&lock(&self.0.table))
    }

    /// Runs `change` on the locked table of services and checks. Then refreshes the alias checks,
    /// once however much has changed, and wakes the tasks that watch the table.
    fn change<T>(&self, change: impl FnOnce(&mut Table, Moment) -> T) -> T {
        let at = Moment {
            now: Instant::now(),
            jitter: rand::rng().random(),
        };
        let (done, is_earlier, is_redefined) = {
            let mut table = lock(&self.0.table);
            let (next_deadline, checks_version) = (table.next_deadline, table.checks_version);
            let done = change(&mut table, at);
            table.refresh_aliases(at);
            let is_earlier = table
                .next_deadline
                .is_some_and(|new| next_deadline.is_none_or(|old| new < old));
            (done, is_earlier, table.checks_version != checks_version)
        };
        if is_earlier {
            self.0.deadline_changed.notify_one();
        }
        if is_redefined {
            self.0.checks_changed.send_replace(());
        }
        self.0.changes.send_replace(());
        done
    }
}
