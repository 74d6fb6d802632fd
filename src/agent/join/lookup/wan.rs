//! Resolves `retry_join_wan` for as long as a server runs, and hands the addresses to its table of
//! datacenters, which tries them.
//!
//! A second [`Engine`] sets the pace. It has joined while another datacenter answers, and has lost
//! its leader while one is silent, so that new addresses of that one are looked for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::warnings::Warnings;
use quorate_autojoin::join::{Action, Engine, Event, Policy, SourceId, Token};
use quorate_base::host::every;
use quorate_base::types::{Address, Warning, WarningCode, short_list};
use quorate_config::Config;
use tokio::time::sleep;

use super::Lookup;
use crate::join::files::Files;
use crate::join::sources::socket_addr;
use crate::join::{Detail, Done, Sources, work};
use crate::peers::datacenters::Datacenters;

/// How long the table gets to try new addresses: until its next round, and a second more.
const TRIAL: Duration = Duration::from_secs(2);

/// Looks for the servers of other datacenters.
pub(crate) struct WanLookup {
    engine: Engine,
    sources: Sources,
    lookup: Lookup,
    files: Files,
    datacenters: Arc<Datacenters>,
    /// `ports.serf_wan`, which stands for the server port.
    alias_port: Option<u16>,
    work: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Why the last lookup of a source found nothing.
    errors: BTreeMap<SourceId, String>,
}

impl WanLookup {
    /// Shares the rate limits of `lookup`.
    pub(crate) fn new(config: &Config, lookup: &Lookup, datacenters: Arc<Datacenters>) -> Self {
        let sources = Sources::of_wan(config);
        let lookup = Lookup {
            default_port: datacenters.addr().port(),
            ..lookup.clone()
        };
        let policy = Policy::configured(config.wan.retry_interval, None);
        Self {
            engine: Engine::new(policy, sources.costs()),
            files: Files::new(&lookup, sources.of_files()),
            sources,
            lookup,
            datacenters,
            alias_port: config.wan.port,
            work: FuturesUnordered::new(),
            errors: BTreeMap::new(),
        }
    }

    /// Runs until the agent stops.
    pub(crate) async fn run(mut self, warnings: Warnings) {
        if self.engine.sources().is_empty() {
            return;
        }
        let mut ticks = every(Duration::from_secs(1));
        self.handle(Event::LeaderKnown);
        self.handle(Event::Started);
        let mut before = (false, false);
        loop {
            tokio::select! {
                Some(done) = self.work.next() => {
                    self.finish(done);
                    warnings.set(WarningCode::JoinLookupFailed, self.warning());
                }
                Some(source) = self.files.changed() => self.handle(Event::Changed(source)),
                _ = ticks.tick() => self.follow_table(&mut before),
            }
        }
    }

    /// Tells the engine when the first datacenter answers or the last falls silent, and the reverse.
    fn follow_table(&mut self, (last_answer, last_silence): &mut (bool, bool)) {
        let (has_answer, has_silence) = self.datacenters.table(|table| table.reach());
        if std::mem::replace(last_silence, has_silence) != has_silence {
            self.handle(if has_silence {
                Event::LeaderLost
            } else {
                Event::LeaderKnown
            });
        }
        if std::mem::replace(last_answer, has_answer) != has_answer {
            self.handle(if has_answer {
                Event::Met
            } else {
                Event::Isolated
            });
        }
    }

    fn finish(&mut self, done: Done) {
        if let Some((source, Detail::Lookup(listed))) = done.detail {
            let error = match listed {
                Ok(listed) => {
                    self.files.note(source, &listed.hosts);
                    listed.why_empty.filter(|_| listed.addresses.is_empty())
                }
                Err(unresolved) => Some(unresolved.reason),
            };
            self.errors.remove(&source);
            self.errors.extend(error.map(|error| (source, error)));
        }
        self.handle(done.event);
    }

    fn warning(&self) -> Option<Warning> {
        let errors = self.errors.iter();
        let line = short_list(errors.map(|(id, it)| format!("{}: {it}", self.sources.name(*id))));
        let advice = "Try that entry of `retry_join_wan` with `quorate discover` on this server.";
        (!self.errors.is_empty()).then(|| Warning::new(line, advice))
    }

    fn handle(&mut self, event: Event) {
        let (engine, actions) = self.engine.clone().handle(event);
        self.engine = engine;
        for action in actions {
            let next = match action {
                Action::Resolve { source, token } => {
                    let Some(entry) = self.sources.entry(source) else {
                        continue;
                    };
                    // One tag may serve all regions, and then their servers share its quota.
                    let listed = self.datacenters.listed();
                    let servers = listed.iter().map(|it| it.servers.len()).sum();
                    let own = BTreeSet::from([self.datacenters.addr()]);
                    work::resolve(entry.clone(), self.lookup.clone(), servers, own, token).boxed()
                }
                Action::Join {
                    source,
                    token,
                    addresses,
                    ..
                } => self.offer(source, token, addresses),
                Action::Sleep { token, window } => {
                    let woke = move |()| Done {
                        event: Event::Woke(token),
                        detail: None,
                    };
                    sleep(work::random_delay(window)).map(woke).boxed()
                }
                // Without `retry_max`, the engine never gives up.
                Action::Notice(_) | Action::GiveUp => continue,
            };
            self.work.push(next);
        }
    }

    fn offer(
        &self,
        source: SourceId,
        token: Token,
        mut reached: Vec<Address>,
    ) -> BoxFuture<'static, Done> {
        let (wan, addrs) = (Arc::clone(&self.datacenters), reached.iter());
        let addrs = addrs.filter_map(socket_addr);
        let addrs = addrs.map(|addr| server_port(addr, self.alias_port, wan.addr().port()));
        let addrs: Vec<SocketAddr> = addrs.collect();
        wan.table(|table| table.set_listed(source.0, &addrs));
        async move {
            sleep(TRIAL).await;
            let (has_answer, _) = wan.table(|table| table.reach());
            reached.retain(|_| has_answer);
            let own = Vec::new();
            Done {
                event: Event::Joined {
                    token,
                    reached,
                    own,
                },
                detail: None,
            }
        }
        .boxed()
    }
}

/// Replaces the port of Consul's WAN gossip by the server port.
pub(crate) fn server_port(addr: SocketAddr, alias: Option<u16>, port: u16) -> SocketAddr {
    if alias == Some(addr.port()) {
        SocketAddr::new(addr.ip(), port)
    } else {
        addr
    }
}
