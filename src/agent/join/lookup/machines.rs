//! Which addresses in the answer of a join source belong to one machine.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use quorate_providers::{Answer, Fate, Host};

use crate::bootstrap::machines::Addresses;

/// The instances of a provider's answer, each with all its addresses.
pub(super) fn of_instances(answer: &Answer, default_port: u16) -> BTreeSet<Addresses> {
    let mut machines = BTreeSet::new();
    for (instance, fate) in &answer.seen {
        let Fate::Kept(contacts) = fate else { continue };
        // The target of an SRV record is an instance too, and may be a name for several machines.
        let count = |is_family: fn(&IpAddr) -> bool| {
            let hosts = contacts.iter().map(|contact| &contact.host);
            hosts
                .filter(|host| matches!(host, Host::Ip(ip) if is_family(ip)))
                .count()
        };
        if count(IpAddr::is_ipv4) > 1 || count(IpAddr::is_ipv6) > 1 {
            continue;
        }
        for contact in contacts {
            let port = contact.port.unwrap_or(default_port);
            let addresses = instance
                .addresses
                .iter()
                .filter_map(|address| match address.host {
                    Host::Ip(ip) => Some(SocketAddr::new(ip, port)),
                    Host::Name(_) => None,
                });
            machines.insert(addresses.collect());
        }
    }
    machines
}

/// A name with one address of each family is the name of one machine. Any other name may list several.
pub(super) fn of_name(addresses: &[SocketAddr]) -> Option<Addresses> {
    match *addresses {
        [one, other] if one.is_ipv4() != other.is_ipv4() => Some([one, other].into()),
        _ => None,
    }
}
