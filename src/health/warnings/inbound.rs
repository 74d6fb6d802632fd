//! Warns if nothing arrives from other members, for example because of a wrong `advertise_addr`.
//! This agent can still connect to them, so it appears alive and may even be ready.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};

use quorate_api::warnings::{SETTLING_TIME, Warnings};
use quorate_autojoin::why::loopback_warning;
use quorate_base::host::Host;
use quorate_base::types::{Announcement, Warning, WarningCode};
use quorate_cluster::Cluster;
use quorate_gossip::members::other_servers;
use quorate_gossip::{Counters, Gossip};
use quorate_services::Services;
use tokio::time::Instant;

/// What has arrived so far, and at which addresses.
pub(super) struct Inbound {
    /// The addresses that the agent binds or advertises. One that the machine never had, as behind
    /// NAT, is not watched.
    watched: Vec<IpAddr>,
    before: Counters,
    is_deaf: bool,
    /// Since when a server's call is due. It stays due, because the others may declare this agent
    /// failed.
    call_due: Option<Instant>,
}

impl Inbound {
    pub(super) fn new(cluster: &Cluster, host: &dyn Host) -> Self {
        let gossip = &cluster.gossip;
        let mut watched = vec![gossip.own().gossip_addr.ip(), gossip.local_addr().ip()];
        watched.dedup();
        watched.retain(|ip| !ip.is_unspecified() && !is_gone(host, *ip));
        Self {
            watched,
            before: Counters::default(),
            is_deaf: false,
            call_due: None,
        }
    }

    /// Sets three warnings, each of which explains the silence that the next one would report.
    pub(super) fn sample(
        &mut self,
        cluster: &Cluster,
        services: &Services,
        host: &dyn Host,
        warnings: &Warnings,
    ) {
        let gossip = &cluster.gossip;
        let now = gossip.counters();
        let own = gossip.own();
        let gone = self.lost_address(cluster, services, host, &own);
        self.is_deaf = gone.is_none() && is_udp_blocked(&self.before, &now).unwrap_or(self.is_deaf);
        self.before = now;
        if gone.is_some() || gossip.was_called() {
            self.call_due = None;
        } else if expects_call(gossip, &own) {
            self.call_due.get_or_insert_with(Instant::now);
        }
        let is_overdue = self.call_due.is_some_and(|at| at.elapsed() > SETTLING_TIME);
        let unreached = on_loopback(cluster, host, &cluster.evidence.borrow().listed)
            .or_else(|| is_overdue.then(|| unreachable(&own, self.is_deaf)));
        let blocked = (self.is_deaf && unreached.is_none()).then(|| udp_blocked(&own));
        warnings.set(WarningCode::AddressGone, gone);
        warnings.set(WarningCode::AddressUnreachable, unreached);
        warnings.set(WarningCode::UdpBlocked, blocked);
    }

    /// The node is critical while an address is gone, and also on loopback. Gossip alone would keep it
    /// healthy, because it can still refute every suspicion.
    fn lost_address(
        &self,
        cluster: &Cluster,
        services: &Services,
        host: &dyn Host,
        own: &Announcement,
    ) -> Option<Warning> {
        self.watched.first()?;
        let lost = self.watched.iter().find(|ip| is_gone(host, **ip));
        let warning = lost.map(|ip| address_gone(own, *ip));
        let fault = warning
            .clone()
            .or_else(|| on_loopback(cluster, host, &BTreeSet::new()));
        let line = fault.as_ref().map(|fault| fault.line.as_str());
        services.set_address_fault(line);
        warning
    }
}

fn is_gone(host: &dyn Host, ip: IpAddr) -> bool {
    let bound = host.datagrams(SocketAddr::new(ip, 0));
    bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

/// Warns of a loopback address if a live server or one of `listed` is on another machine.
fn on_loopback(
    cluster: &Cluster,
    host: &dyn Host,
    listed: &BTreeSet<SocketAddr>,
) -> Option<Warning> {
    let own = cluster.gossip.own();
    let servers = cluster.gossip.servers();
    let servers = other_servers(&servers, own.node_id).map(|server| server.info.gossip_addr);
    let peers = listed.iter().copied().chain(servers);
    loopback_warning(own.name.as_str(), own.gossip_addr.ip(), peers, || {
        host.addresses()
    })
}

fn address_gone(own: &Announcement, ip: IpAddr) -> Warning {
    let name = &own.name;
    Warning::new(
        format!("{ip} is no longer an address of the machine of {name}"),
        format!(
            "Restart {name} unless it moves to the new address by itself; if a setting names {ip}, \
             change that first. On a machine with several addresses, set `bind_addr` to a template \
             for the interface. Or give the address back."
        ),
    )
}

/// Whether a server is known that connects to every new member, as `members` does.
fn expects_call(gossip: &Gossip, own: &Announcement) -> bool {
    let members = gossip.servers();
    other_servers(&members, own.node_id).next().is_some()
}

fn unreachable(own: &Announcement, is_deaf: bool) -> Warning {
    let name = &own.name;
    let addr = own.gossip_addr;
    let udp = if is_deaf {
        ", and no UDP packets received from other members"
    } else {
        ""
    };
    let advice = if addr.ip().is_loopback() {
        format!(
            "Other machines cannot reach a loopback address. Set `bind_addr` and `advertise_addr` \
             of {name} to an address that they reach, and restart it."
        )
    } else {
        format!(
            "Set `advertise_addr` of {name} to an address that the others reach, and restart it; \
             or allow incoming TCP and UDP to {addr} in every firewall on the way."
        )
    };
    let line = format!("no member has connected to {name} at its advertised address {addr}{udp}");
    Warning::new(line, advice)
}

fn udp_blocked(own: &Announcement) -> Warning {
    let name = &own.name;
    let addr = own.gossip_addr;
    Warning::new(
        format!("no UDP packets received from other members at {addr}, or none can be sent"),
        format!(
            "Allow UDP to and from port {} of {name} in every firewall on the way, or correct its \
             `advertise_addr`.",
            addr.port()
        ),
    )
}

/// Whether this agent sent datagrams to live members and received none, or could send none, as when
/// its own firewall drops them. `None` if it had nothing to send.
fn is_udp_blocked(before: &Counters, now: &Counters) -> Option<bool> {
    let gone = now.failed.saturating_add(now.left);
    let has_peers = now.members.saturating_sub(gone) > 1;
    let has_sent = now.datagrams_sent > before.datagrams_sent;
    if !has_sent && now.datagrams_unsent > before.datagrams_unsent {
        Some(has_peers)
    } else if !has_peers || now.datagrams_received > before.datagrams_received {
        Some(false)
    } else {
        has_sent.then_some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_incoming_datagrams_from_live_members_is_detected() {
        let before = Counters {
            members: 3,
            failed: 1,
            datagrams_sent: 10,
            datagrams_received: 5,
            ..Counters::default()
        };
        let now = |sent, received, failed| Counters {
            datagrams_sent: sent,
            datagrams_received: received,
            failed,
            ..before
        };
        assert_eq!(is_udp_blocked(&before, &now(20, 5, 1)), Some(true));
        let dropped = Counters {
            datagrams_unsent: 4,
            ..now(10, 6, 1)
        };
        assert_eq!(is_udp_blocked(&before, &dropped), Some(true));
        assert_eq!(is_udp_blocked(&before, &now(20, 6, 1)), Some(false));
        assert_eq!(is_udp_blocked(&before, &now(10, 5, 1)), None);
        assert_eq!(is_udp_blocked(&before, &now(20, 5, 2)), Some(false));
    }
}
