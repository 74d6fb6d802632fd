//! Binds the DNS server's sockets during agent startup, and serves queries on them afterwards.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::{Stream, StreamExt as _};
use quorate_api::LastResults;
use quorate_base::host::{ipv6_loopback_for, propagate_panic, sleep_to_tick, why_not_bound};
use quorate_base::types::Datacenter;
use quorate_config::DnsConfig;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::datagrams::Datagrams;
use super::handover::{Handover, Sockets};
use super::responder::Responder;
use super::zone::Zone;
use super::{Backend, recursors, tcp, udp};

/// Maximum number of retries when the configured port is 0. TCP and UDP need the same port number,
/// but the port that the kernel picks for TCP may already be taken for UDP.
const TRIES: usize = 16;
/// How often the last results that are too old are freed. Nothing depends on it but memory.
const EXPIRY_INTERVAL: Duration = Duration::from_mins(1);

/// Why the DNS server cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DnsError {
    /// The port cannot be bound.
    #[error(
        "listen on {addr} for DNS; choose another address with -client or another port with -dns-port"
    )]
    Listen {
        /// The address to listen on.
        addr: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The domain and datacenter would produce names longer than DNS allows.
    #[error(
        "names for datacenter {datacenter} in domain {domain} are too long for DNS: the limit is \
         63 bytes per label and 255 per name; shorten them, or disable DNS with -dns-port=-1"
    )]
    Names {
        /// The domain.
        domain: String,
        /// The datacenter.
        datacenter: Datacenter,
    },
}

/// A DNS server that has bound its sockets but is not serving yet.
#[derive(Debug)]
pub struct Ports {
    sockets: Vec<Sockets>,
    addrs: Vec<SocketAddr>,
    settings: DnsConfig,
    datacenter: Datacenter,
    zones: Vec<Zone>,
}

impl Ports {
    /// Binds a UDP socket and a TCP listener on each configured address. Binds nothing if DNS is
    /// disabled. It takes over the sockets in `handover` that fit, and leaves its own there.
    ///
    /// # Errors
    /// See [`DnsError`].
    pub async fn bind(
        settings: &DnsConfig,
        datacenter: &Datacenter,
        handover: &Handover,
    ) -> Result<Self, DnsError> {
        let mut ports = Self {
            sockets: Vec::new(),
            addrs: Vec::new(),
            settings: settings.clone(),
            datacenter: datacenter.clone(),
            zones: Vec::new(),
        };
        let with_port = |ip: &IpAddr| Some(SocketAddr::new(*ip, settings.port?));
        let wanted: Vec<_> = settings.addrs.iter().filter_map(with_port).collect();
        let mut former = handover.take(&wanted);
        if settings.port.is_none() {
            return Ok(ports);
        }
        for domain in std::iter::once(&settings.domain).chain(&settings.alt_domain) {
            let zone = Zone::new(domain, datacenter).ok_or_else(|| DnsError::Names {
                domain: domain.clone(),
                datacenter: datacenter.clone(),
            })?;
            ports.zones.push(zone);
        }
        for addr in wanted {
            let before = ports.sockets.len();
            let kept = former.extract_if(.., |sockets| sockets.wanted == addr);
            ports.sockets.extend(kept);
            if ports.sockets.len() == before {
                ports.sockets.extend(bind_with_loopback(addr).await?);
            }
        }
        ports.addrs = ports.sockets.iter().map(|sockets| sockets.bound).collect();
        handover.keep(ports.sockets.clone());
        Ok(ports)
    }

    /// The listen addresses, with the ports that were actually bound.
    pub fn addrs(&self) -> &[SocketAddr] {
        &self.addrs
    }

    /// Serves DNS queries until [`Backend::stopping`] is cancelled. It then reads no further query,
    /// and finishes those that it has.
    ///
    /// Each item from `reloads` replaces the settings for subsequent queries. Changes to the listen
    /// addresses and domains are ignored.
    ///
    /// # Panics
    /// If handling a query panics.
    ///
    /// # Cancel safety
    /// Dropping the future closes all sockets that no [`Handover`] holds.
    pub async fn serve(self, backend: Backend, reloads: impl Stream<Item = DnsConfig>) {
        let make = |mut settings| {
            recursors::remove_own(&mut settings, &self.addrs);
            let (zones, backend) = (self.zones.clone(), backend.clone());
            Arc::new(Responder::new(settings, &self.datacenter, zones, backend))
        };
        let responder = Arc::new(ArcSwap::new(make(self.settings)));
        let reloading = async {
            let mut reloads = std::pin::pin!(reloads);
            while let Some(settings) = reloads.next().await {
                responder.store(make(settings));
            }
            std::future::pending::<()>().await;
        };
        let mut serving = JoinSet::new();
        for Sockets { udp, tcp, .. } in self.sockets {
            for reader in udp::readers(udp, &responder, &backend.stopping) {
                serving.spawn(reader);
            }
            let stopping = backend.stopping.clone();
            serving.spawn(tcp::serve(tcp, Arc::clone(&responder), stopping));
        }
        let stopped = async {
            while let Some(ended) = serving.join_next().await {
                propagate_panic(ended);
            }
        };
        tokio::select! {
            () = stopped => {}
            () = reloading => {}
            () = drop_expired(&backend.last_results) => {}
        }
    }
}

#[expect(clippy::infinite_loop, reason = "it ends with the server")]
async fn drop_expired(last_results: &LastResults) {
    loop {
        sleep_to_tick(EXPIRY_INTERVAL).await;
        last_results.drop_expired();
    }
}

/// Binds an address of the settings, and the IPv6 loopback address that goes with it if possible.
async fn bind_with_loopback(wanted: SocketAddr) -> Result<Vec<Sockets>, DnsError> {
    let first = bind(wanted).await.map_err(|error| DnsError::Listen {
        addr: wanted,
        source: why_not_bound(wanted, error),
    })?;
    if let Some(loopback) = ipv6_loopback_for(first.bound)
        && let Ok(second) = bind(loopback).await
    {
        return Ok(vec![first, Sockets { wanted, ..second }]);
    }
    Ok(vec![first])
}

/// Binds a UDP socket and a TCP listener to the same port. If `addr` has port 0, the kernel picks
/// the port.
async fn bind(addr: SocketAddr) -> io::Result<Sockets> {
    let mut tries = 0;
    loop {
        let tcp = TcpListener::bind(addr).await?;
        let found = tcp.local_addr()?;
        match Datagrams::bind(found).await {
            Ok(udp) => {
                return Ok(Sockets {
                    wanted: addr,
                    bound: found,
                    udp: Arc::new(udp),
                    tcp: Arc::new(tcp),
                });
            }
            Err(error) if addr.port() != 0 || tries == TRIES => return Err(error),
            Err(_taken) => tries += 1,
        }
    }
}
