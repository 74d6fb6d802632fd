//! Collects the facts for [`quorate_autojoin::address`], which chooses the advertised address, and
//! stores the choice for the next start.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use futures_util::future::join_all;
use if_addrs::IfAddr;
use ipnet::IpNet;
use quorate_autojoin::address::{Assigned, Choice, Interfaces, JoinAddress, LocalAddress, Machine};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::Real;
use quorate_cluster::membership::cluster_id::{Membership, is_member};
use quorate_config::Config;

use crate::join::Sources;
use crate::join::lookup::Lookup;

const RECORD: &str = "address";
/// Routes are asked for one by one, and a source may list thousands of clients.
const ROUTES_MAX: usize = 64;

/// A machine's network cards, real or simulated.
pub trait Cards: Sync {
    fn interfaces(&self) -> Interfaces;

    /// The address at which the route to `to` starts, if there is a route.
    fn route_start(&self, to: SocketAddr) -> Option<IpAddr>;
}

impl Cards for Real {
    fn interfaces(&self) -> Interfaces {
        let assigned = |one: if_addrs::Interface| {
            let prefix = match &one.addr {
                IfAddr::V4(addr) => addr.prefixlen,
                IfAddr::V6(addr) => addr.prefixlen,
            };
            let net = IpNet::new(one.ip(), prefix).ok()?;
            let interface = one.name;
            Some(Assigned { interface, net })
        };
        let found = if_addrs::get_if_addrs().unwrap_or_default();
        Interfaces(found.into_iter().filter_map(assigned).collect())
    }

    /// Connecting a UDP socket makes the kernel choose a route, and sends nothing.
    fn route_start(&self, to: SocketAddr) -> Option<IpAddr> {
        let any: IpAddr = match to {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(to).ok()?;
        Some(socket.local_addr().ok()?.ip())
    }
}

/// The machine's addresses, without the floating ones.
pub fn local_addresses() -> Vec<LocalAddress> {
    Real.interfaces().fixed()
}

/// The prefix length with which an interface of this machine has `ip`; `None` if none has it.
pub fn prefix_of(ip: IpAddr) -> Option<u8> {
    let mut networks = Real.interfaces().0.into_iter().map(|own| own.net);
    Some(networks.find(|net| net.addr() == ip)?.prefix_len())
}

/// The address that the agent has picked before, if it is a member of a cluster.
pub fn kept(config: &Config) -> Option<LocalAddress> {
    let dir = config.data_dir.as_deref()?;
    let stored = DataDir::peek(dir, RECORD)?;
    (config.picks_address && is_member(dir)).then_some(stored)
}

/// Stores the picked address. A member whose interface is missing still remembers that interface,
/// because it may only be late.
pub fn store(dir: &DataDir, ip: IpAddr) -> Result<(), DataDirError> {
    let all = local_addresses();
    let Some(own) = all.iter().find(|own| own.ip == ip && !ip.is_loopback()) else {
        return Ok(());
    };
    let stored: Option<LocalAddress> = dir.load(RECORD).ok().flatten();
    let is_missing = stored
        .as_ref()
        .is_some_and(|stored| stored.find_in(&all).is_none());
    if stored.as_ref() == Some(own) || is_missing && Membership::remembered(dir)?.is_some() {
        return Ok(());
    }
    dir.store(RECORD, own)
}

pub fn machine(config: &Config, sources: &Sources, interfaces: &Interfaces) -> Machine {
    let mut addresses = interfaces.fixed();
    // 0.0.0.0 stands for both families.
    addresses.retain(|own| config.bind_addr.is_ipv4() || own.ip.is_ipv6());
    let is_fixed = |ip: &IpAddr| addresses.iter().any(|own| own.ip == *ip);
    Machine {
        only_private: Some(config.advertise_addr).filter(is_fixed),
        addresses,
        doubtful: interfaces.doubtful(),
        kept: kept(config),
        has_join_sources: sources.configured().next().is_some(),
    }
}

/// Chooses an address, and asks the join sources only if the choice depends on them.
pub async fn choose(
    machine: &Machine,
    sources: &Sources,
    lookup: &Lookup,
    cards: &dyn Cards,
) -> Result<Choice, String> {
    if let Some(choice) = machine.choose_without_lookup() {
        return Ok(choice);
    }
    let lookups: Vec<_> = sources
        .configured()
        .map(|source| Box::pin(lookup.source(source, 1)))
        .collect();
    let answers = join_all(lookups).await;
    let listed = answers
        .iter()
        .flatten()
        .flat_map(|answer| &answer.addresses);
    let with_route = |(at, to): (usize, &SocketAddr)| JoinAddress {
        ip: to.ip(),
        from: (at < ROUTES_MAX).then(|| cards.route_start(*to)).flatten(),
    };
    let listed: Vec<_> = listed.enumerate().map(with_route).collect();
    let failed = answers.iter().find_map(|answer| answer.as_ref().err());
    machine.choose(&listed).map_err(|why| match failed {
        Some(error) => format!("a lookup failed: {}. So the agent {why}", error.reason),
        None => why,
    })
}
