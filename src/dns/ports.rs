//! Binds the DNS server's sockets during agent startup, and serves queries on them afterwards.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures_util::{Stream, StreamExt as _};
use quorate_base::host::{ipv6_loopback_for, propagate_panic, why_not_bound};
use quorate_base::types::Datacenter;
use quorate_config::DnsConfig;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::datagrams::Datagrams;
use super::responder::Responder;
use super::zone::Zone;
use super::{Backend, recursors, tcp, udp};

/// Maximum number of retries when the configured port is 0. TCP and UDP need the same port number,
/// but the port that the kernel picks for TCP may already be taken for UDP.
const TRIES: usize = 16;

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
    sockets: Vec<(Datagrams, TcpListener)>,
    addrs: Vec<SocketAddr>,
    settings: DnsConfig,
    datacenter: Datacenter,
    zones: Vec<Zone>,
}

impl Ports {
    /// Binds a UDP socket and a TCP listener on each configured address. Binds nothing if DNS is
    /// disabled.
    ///
    /// # Errors
    /// See [`DnsError`].
    pub async fn bind(settings: &DnsConfig, datacenter: &Datacenter) -> Result<Self, DnsError> {
        let mut ports = Self {
            sockets: Vec::new(),
            addrs: Vec::new(),
            settings: settings.clone(),
            datacenter: datacenter.clone(),
            zones: Vec::new(),
        };
        let Some(port) = settings.port else {
            return Ok(ports);
        };
        for domain in std::iter::once(&settings.domain).chain(&settings.alt_domain) {
            let zone = Zone::new(domain, datacenter).ok_or_else(|| DnsError::Names {
                domain: domain.clone(),
                datacenter: datacenter.clone(),
            })?;
            ports.zones.push(zone);
        }
        for addr in &settings.addrs {
            let addr = SocketAddr::new(*addr, port);
            let bound = bind(addr).await;
            let (udp, tcp, addr) = bound.map_err(|error| DnsError::Listen {
                addr,
                source: why_not_bound(addr, error),
            })?;
            ports.sockets.push((udp, tcp));
            ports.addrs.push(addr);
            if let Some(loopback) = ipv6_loopback_for(addr)
                && let Ok((udp, tcp, addr)) = bind(loopback).await
            {
                ports.sockets.push((udp, tcp));
                ports.addrs.push(addr);
            }
        }
        Ok(ports)
    }

    /// The listen addresses, with the ports that were actually bound.
    pub fn addrs(&self) -> &[SocketAddr] {
        &self.addrs
    }

    /// Serves DNS queries until `stop` completes. At that point unanswered queries are dropped,
    /// leaving their clients to retry with another agent.
    ///
    /// Each item from `reloads` replaces the settings for subsequent queries. Changes to the listen
    /// addresses and domains are ignored.
    ///
    /// # Panics
    /// If handling a query panics.
    ///
    /// # Cancel safety
    /// Dropping the future closes all sockets.
    pub async fn serve(
        self,
        backend: Backend,
        reloads: impl Stream<Item = DnsConfig>,
        stop: impl Future<Output = ()>,
    ) {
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
        for (udp, tcp) in self.sockets {
            for reader in udp::readers(udp, &responder) {
                serving.spawn(reader);
            }
            serving.spawn(tcp::serve(tcp, Arc::clone(&responder)));
        }
        tokio::select! {
            Some(ended) = serving.join_next() => propagate_panic(ended).unwrap_or_default(),
            () = reloading => {}
            () = stop => {}
        }
        serving.shutdown().await;
    }
}

/// Binds a UDP socket and a TCP listener to the same port. If `addr` has port 0, the kernel picks
/// the port.
async fn bind(addr: SocketAddr) -> io::Result<(Datagrams, TcpListener, SocketAddr)> {
    let mut tries = 0;
    loop {
        let tcp = TcpListener::bind(addr).await?;
        let found = tcp.local_addr()?;
        match Datagrams::bind(found).await {
            Ok(udp) => return Ok((udp, tcp, found)),
            Err(error) if addr.port() != 0 || tries == TRIES => return Err(error),
            Err(_taken) => tries += 1,
        }
    }
}
