//! Warns if nothing arrives from other members, for example because of a wrong `advertise_addr`.
//! This agent can still connect to them, so it appears alive and may even be ready.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate_autojoin::why::{Warning, WarningCode, loopback_warning};
use quorate_base::types::Announcement;
use quorate_gossip::members::other_servers;
use quorate_gossip::{Counters, Gossip};
use quorate_server::protocol::upgrade;
use quorate_services::Services;

use super::every;
use crate::components::Components;

/// Interval at which the agent checks whether UDP packets still arrive. Gossip pings a member every
/// second, so each interval should see replies.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The agent warns once this many consecutive checks find that nothing has arrived. Several
/// checks are required so that brief packet loss causes no warning.
const WARN_AFTER_CHECKS: u32 = 4;

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn run(components: &Components) {
    let gossip = &components.gossip;
    let warnings = &components.why.warnings;
    let mut tick = every(POLL_INTERVAL);
    let (mut before, mut deaf, mut uncalled) = (Counters::default(), 0_u32, 0_u32);
    let count = |checks: u32, failed| if failed { checks.saturating_add(1) } else { 0 };
    loop {
        tick.tick().await;
        let (now, own) = (gossip.counters(), gossip.own());
        deaf = count(deaf, is_udp_blocked(&before, &now));
        // Once a call is due it stays due, because the others may declare this agent failed.
        let is_due = uncalled > 0 || expects_call(gossip, &own);
        uncalled = count(uncalled, is_due && !gossip.was_called());
        if warnings.now().contains_key(&WarningCode::AddressGone) {
            // That explains the silence, so no firewall is to blame.
            (deaf, uncalled) = (0, 0);
        }
        let is_uncalled = uncalled >= WARN_AFTER_CHECKS;
        let warning = on_loopback(components, &components.evidence.borrow().listed);
        let warning = warning.or_else(|| is_uncalled.then(|| unreachable(&own, deaf > 1)));
        let is_explained = warning.is_some();
        warnings.set(WarningCode::AddressUnreachable, warning);
        let warning = (deaf >= WARN_AFTER_CHECKS && !is_explained).then(|| udp_blocked(&own));
        warnings.set(WarningCode::UdpBlocked, warning);
        before = now;
    }
}

/// Warns of a loopback address if a live server or one of `listed` is on another machine.
fn on_loopback(components: &Components, listed: &BTreeSet<SocketAddr>) -> Option<Warning> {
    let own = components.gossip.own();
    let servers = components.gossip.servers();
    let servers = other_servers(&servers, own.node_id).map(|server| server.says.gossip_addr);
    let peers = listed.iter().copied().chain(servers);
    loopback_warning(own.name.as_str(), own.gossip_addr.ip(), peers, || {
        components.host.addresses()
    })
}

/// Warns while the machine lacks an address that the agent binds or advertises. An address that it
/// never had, as behind NAT, is not watched.
///
/// The node is critical meanwhile, and also on loopback. Gossip alone would keep it healthy, because
/// it can still refute every suspicion.
pub(super) async fn watch_addresses(components: &Components, services: &Services) {
    let own = components.gossip.own();
    let is_gone = |ip: &IpAddr| {
        let bound = components.host.datagrams(SocketAddr::new(*ip, 0));
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
    };
    let mut watched = vec![own.gossip_addr.ip(), components.gossip.local_addr().ip()];
    watched.dedup();
    watched.retain(|ip| !ip.is_unspecified() && !is_gone(ip));
    let (mut tick, name) = (every(POLL_INTERVAL), &own.name);
    while !watched.is_empty() {
        tick.tick().await;
        let warning = watched.iter().copied().find(is_gone).map(|ip| {
            Warning::new(
                format!("{ip} is no longer an address of the machine of {name}"),
                format!(
                    "Restart {name} unless it moves to the new address by itself; if a setting \
                     names {ip}, change that first. On a machine with several addresses, set \
                     `bind_addr` to a template for the interface. Or give the address back."
                ),
            )
        });
        let fault = warning
            .clone()
            .or_else(|| on_loopback(components, &BTreeSet::new()));
        services.set_address_fault(fault.as_ref().map(|fault| fault.line.as_str()));
        components
            .why
            .warnings
            .set(WarningCode::AddressGone, warning);
    }
}

/// Whether a server is known that connects to every new member, as `members` does.
fn expects_call(gossip: &Gossip, own: &Announcement) -> bool {
    let members = gossip.servers();
    let mut servers = other_servers(&members, own.node_id);
    servers.any(|server| upgrade::runs(upgrade::V0_3, &server.says))
}

fn unreachable(own: &Announcement, is_deaf: bool) -> Warning {
    let (name, addr) = (&own.name, own.gossip_addr);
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
    let (name, addr) = (&own.name, own.gossip_addr);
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
/// its own firewall drops them.
fn is_udp_blocked(before: &Counters, now: &Counters) -> bool {
    let gone = now.failed.saturating_add(now.left);
    let has_peers = now.members.saturating_sub(gone) > 1;
    if now.datagrams_sent == before.datagrams_sent {
        return has_peers && now.datagrams_unsent > before.datagrams_unsent;
    }
    has_peers && now.datagrams_received == before.datagrams_received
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
        assert!(is_udp_blocked(&before, &now(20, 5, 1)));
        let dropped = Counters {
            datagrams_unsent: 4,
            ..now(10, 6, 1)
        };
        assert!(is_udp_blocked(&before, &dropped));
        assert!(!is_udp_blocked(&before, &now(20, 6, 1)));
        assert!(
            !is_udp_blocked(&before, &now(10, 5, 1)),
            "it said nothing itself"
        );
        assert!(!is_udp_blocked(&before, &now(20, 5, 2)), "nobody is there");
    }
}
