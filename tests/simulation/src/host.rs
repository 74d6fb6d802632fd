//! The computer as an agent in the simulation sees it.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::Poll;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_autojoin::address::{Assigned, Interfaces};
use quorate_base::host::{Datagrams, FileSystem, Host, Listener, Stream};
use quorate_discovery::{Dns, DnsError, Known, Question, Record, RecordKind};
use quorate_discovery::{Environment, Io};
use quorate_formation::address::Cards;

use crate::cloud::{Cloud, Identity};
use crate::discovery::{lookup_fails, second_address};
use crate::disk::Disk;
use crate::net::Net;
use crate::{clock, platform};

/// A simulated computer's network card, clock and disk.
#[derive(Debug, Clone)]
pub struct SimHost {
    /// The network that it is in.
    pub net: Net,
    /// Its address.
    pub ip: IpAddr,
    /// Its disk.
    pub disk: Disk,
}

impl SimHost {
    /// What DNS names resolve to here, and what a cloud's API lists.
    pub fn discovery(&self, identity: Option<Identity>, store: crate::store::Store) -> Io {
        let view = View {
            net: self.net.clone(),
            ip: self.ip,
        };
        let cloud = Cloud::new(self.net.clone(), self.ip, identity, store);
        let environment = Environment::fixed([
            ("GCE_METADATA_HOST", platform::HOST),
            ("AWS_ACCESS_KEY_ID", "simulated"),
            ("AWS_SECRET_ACCESS_KEY", "simulated"),
        ]);
        Io::new(environment, view)
            .with_http(cloud)
            .with_clock(clock::ForProviders)
    }
}

impl Host for SimHost {
    fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
        if !self.net.listen(addr) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let net = self.net.clone();
        Ok(Box::new(SimListener { net, addr }))
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        if to.is_ipv6() {
            return std::future::pending().boxed();
        }
        let dial = self.net.dial(self.ip, to);
        async move {
            let stream: Stream = Box::new(dial.await?);
            Ok(stream)
        }
        .boxed()
    }

    fn datagrams(&self, addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        if !self.net.open_port(addr) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let net = self.net.clone();
        Ok(Arc::new(SimPort { net, addr }))
    }

    fn now_ms(&self) -> u64 {
        clock::now_ms() as u64
    }

    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        Some(Arc::new(self.disk.clone()))
    }

    fn connections_max(&self) -> usize {
        self.net.connections_max()
    }

    fn addresses(&self) -> Vec<IpAddr> {
        vec![self.ip, second_address(self.ip)]
    }

    fn cores(&self) -> usize {
        2
    }

    fn memory(&self) -> usize {
        4 << 30
    }
}

/// The first card leads to a private network in which no agent is.
impl Cards for SimHost {
    fn interfaces(&self) -> Interfaces {
        let card = |interface: &str, net: String| Assigned {
            interface: interface.to_owned(),
            net: net.parse().unwrap(),
        };
        Interfaces(vec![
            card("eth0", "192.168.0.2/24".to_owned()),
            card("eth1", format!("{}/8", self.ip)),
        ])
    }

    fn route_start(&self, _to: SocketAddr) -> Option<IpAddr> {
        Some(self.ip)
    }
}

/// What names resolve to, seen from one address.
#[derive(Debug)]
struct View {
    net: Net,
    ip: IpAddr,
}

impl Dns for View {
    fn known<'a>(
        &'a self,
        host: &'a str,
        _kinds: &'a [RecordKind],
        _server: Option<SocketAddr>,
    ) -> BoxFuture<'a, Known> {
        Box::pin(async move {
            let (host, mut known) = (host.to_owned(), Known::default());
            if lookup_fails(&self.net, self.ip).await {
                let source = io::Error::from(io::ErrorKind::TimedOut).into();
                known.error = Some(DnsError::Unavailable { host, source });
                return known;
            }
            known.ips = self.net.view(self.ip);
            if known.ips.is_empty() {
                known.error = Some(DnsError::NoAddress { host });
            } else if self.net.lookups(|lookups| lookups.is_dual_stack) {
                known
                    .ips
                    .extend(known.ips.clone().into_iter().map(second_address));
            }
            known
        })
    }

    /// The simulated names have only addresses.
    fn ask(&self, question: Question) -> BoxFuture<'_, Result<Vec<Record>, DnsError>> {
        let host = question.name;
        std::future::ready(Err(DnsError::NoAddress { host })).boxed()
    }
}

#[derive(Debug)]
struct SimListener {
    net: Net,
    addr: SocketAddr,
}

impl Listener for SimListener {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        poll_fn(
            |context| match self.net.accept(self.addr, context.waker()) {
                Some((stream, from)) => {
                    let stream: Stream = Box::new(stream);
                    Poll::Ready(Ok((stream, from)))
                }
                None => Poll::Pending,
            },
        )
        .boxed()
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        self.net.stop_listening(self.addr);
    }
}

#[derive(Debug)]
struct SimPort {
    net: Net,
    addr: SocketAddr,
}

impl Datagrams for SimPort {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.net.send(self.addr, to, datagram);
        Ok(())
    }

    fn receive<'a>(
        &'a self,
        buffer: &'a mut [u8],
    ) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        poll_fn(
            move |context| match self.net.receive(self.addr, context.waker()) {
                Some((from, bytes)) => {
                    let count = bytes.len().min(buffer.len());
                    buffer[..count].copy_from_slice(&bytes[..count]);
                    Poll::Ready(Ok((count, from)))
                }
                None => Poll::Pending,
            },
        )
        .boxed()
    }
}

impl Drop for SimPort {
    fn drop(&mut self) {
        self.net.close_port(self.addr);
    }
}
