//! Resolves `retry_join_wan` for as long as a server runs, and hands the addresses to its table of
//! datacenters, which tries them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::warnings::Warnings;
use quorate_autojoin::join::SourceId;
use quorate_base::host::{lock, sleep_to_tick};
use quorate_base::types::{ExponentialBackoff, Warning, WarningCode, short_list};
use quorate_cluster::peers::datacenters::Datacenters;
use quorate_config::Config;
use tokio::time::sleep;

use super::{Listed, Lookup, Source};
use crate::join::files::Files;
use crate::join::{Sources, work};

/// The first pause while a datacenter is silent. The table needs a second to try new addresses.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// The pause while all datacenters answer.
const REFRESH: Duration = Duration::from_mins(5);

/// Looks for the servers of other datacenters.
pub(crate) struct WanLookup {
    sources: Sources,
    lookup: Lookup,
    datacenters: Arc<Datacenters>,
    /// `ports.serf_wan`, which stands for the server port.
    alias_port: Option<u16>,
    retry_interval: Duration,
    /// Why the last lookup of a source found nothing.
    errors: Mutex<BTreeMap<SourceId, String>>,
}

impl WanLookup {
    /// Shares the rate limits of `lookup`.
    pub(crate) fn new(config: &Config, lookup: &Lookup, datacenters: Arc<Datacenters>) -> Self {
        Self {
            sources: Sources::of_wan(config),
            lookup: Lookup {
                default_port: datacenters.addr().port(),
                ..lookup.clone()
            },
            datacenters,
            alias_port: config.wan.port,
            retry_interval: config.wan.retry_interval,
            errors: Mutex::default(),
        }
    }

    /// Runs until the agent stops, or returns at once if there are no sources.
    pub(crate) async fn run(self, warnings: Warnings) {
        let mut followers = Vec::new();
        for (id, source) in self.sources.numbered() {
            followers.push(self.follow(id, source, &warnings));
        }
        join_all(followers).await;
    }

    /// Repeats the lookup of one source: at once if its file changes, or if a datacenter falls silent or
    /// returns, and with a backoff while one is silent, because that one may have new addresses.
    async fn follow(&self, id: SourceId, source: &Source, warnings: &Warnings) {
        let file = source.of_files().map(|query| (id, query.clone()));
        let mut files = Files::new(&self.lookup, file.into_iter());
        let first_pause = FIRST_PAUSE.min(self.retry_interval);
        let mut backoff = ExponentialBackoff::new(first_pause, self.retry_interval);
        loop {
            let reach @ (has_answer, has_silence) = self.reach();
            // One tag may serve all regions, and then their servers share its quota.
            let listed = self.datacenters.listed();
            let servers: usize = listed.iter().map(|row| row.servers.len()).sum();
            let error = match work::list(&self.lookup, source, servers).await {
                Ok(listed) => {
                    files.note(id, &listed.hosts);
                    self.offer(id, &listed);
                    if listed.addresses.is_empty() {
                        listed.why_empty
                    } else {
                        None
                    }
                }
                Err(unresolved) => Some(unresolved.reason),
            };
            warnings.set_from(
                "wan",
                WarningCode::JoinLookupFailed,
                self.warning(id, error),
            );
            let pause = if has_answer && !has_silence {
                REFRESH.mul_f64(rand::random_range(1.0..1.4))
            } else {
                backoff.next_pause().mul_f64(rand::random_range(0.5..1.0))
            };
            tokio::select! {
                () = sleep(pause) => {}
                Some(_) = files.changed() => backoff.reset(),
                () = self.reach_differs_from(reach) => backoff.reset(),
            }
        }
    }

    /// Whether some datacenter answers, and whether some is silent.
    fn reach(&self) -> (bool, bool) {
        self.datacenters.table(|table| table.reach())
    }

    async fn reach_differs_from(&self, earlier: (bool, bool)) {
        while self.reach() == earlier {
            sleep_to_tick(Duration::from_secs(1)).await;
        }
    }

    /// Gives the table the addresses of a source. An empty answer leaves it the earlier ones.
    fn offer(&self, id: SourceId, listed: &Listed) {
        let own = self.datacenters.addr();
        let others = listed.addresses.iter().filter(|addr| **addr != own);
        let addrs = others.map(|addr| server_port(*addr, self.alias_port, own.port()));
        let addrs: Vec<_> = addrs.collect();
        if !addrs.is_empty() {
            self.datacenters
                .table(|table| table.set_listed(id.0, &addrs));
        }
    }

    /// Notes the result of a source's lookup, and returns the warning about all sources.
    fn warning(&self, id: SourceId, error: Option<String>) -> Option<Warning> {
        let mut errors = lock(&self.errors);
        errors.remove(&id);
        errors.extend(error.map(|error| (id, format!("{}: {error}", self.sources.name(id)))));
        let advice = "Try that entry of `retry_join_wan` with `quorate discover` on this server.";
        (!errors.is_empty()).then(|| Warning::new(short_list(errors.values()), advice))
    }
}

/// Replaces the port of Consul's WAN gossip by the server port.
pub fn server_port(addr: SocketAddr, alias: Option<u16>, port: u16) -> SocketAddr {
    if alias == Some(addr.port()) {
        SocketAddr::new(addr.ip(), port)
    } else {
        addr
    }
}
