//! Chooses the address at which other agents reach this one, if no setting names it (ADR 69).
//!
//! The first rule that gives exactly one address decides:
//!
//! 1. A member of a cluster keeps the address that it had.
//! 2. The machine has only one private address, as Consul requires.
//! 3. A join source lists the machine under one of its addresses.
//! 4. The routes to the other join addresses start at one address.
//! 5. There is no such route, and only one private address is not on a container bridge.
//!
//! Some Kubernetes networks take their addresses from 198.18.0.0/15 or 240.0.0.0/4, but so do proxies
//! for interfaces that lead nowhere. Rules 2 and 5 count such an address only if the machine has no other.
//!
//! Rules 1 and 2 need no lookup. A container bridge is chosen only if it has the machine's only
//! private address, and no join address lies beyond the bridge.
//!
//! No rule takes a floating address, which keepalived and similar programs move between machines. One
//! that only looks like it does not count for rule 3 if the join sources list nothing else.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_base::types::short_list;
use serde::{Deserialize, Serialize};

/// How the interfaces of container engines, hypervisors and Kubernetes networks are named. Every
/// machine may have the same address there.
const BRIDGE_PREFIXES: [&str; 11] = [
    "cilium", "cni", "docker", "flannel", "incusbr", "kube-", "lxcbr", "lxdbr", "nomad", "podman",
    "virbr",
];

/// An address of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalAddress {
    pub interface: String,
    pub ip: IpAddr,
}

impl LocalAddress {
    /// Finds this address among the machine's current ones, or else the one that has replaced it on
    /// its interface.
    pub fn find_in<'a>(&self, all: &'a [Self]) -> Option<&'a Self> {
        let is_replacement = |other: &&Self| {
            other.interface == self.interface
                && other.is_usable()
                && other.ip.is_ipv4() == self.ip.is_ipv4()
                && is_private(other.ip) == is_private(self.ip)
        };
        let same = all.iter().find(|other| other.ip == self.ip);
        same.or_else(|| only(all.iter().filter(is_replacement)))
    }

    fn describe(&self) -> String {
        let kind = if is_private(self.ip) || is_last_resort(self.ip) {
            ""
        } else {
            "the public "
        };
        format!("{kind}{} on {}", self.ip, self.interface)
    }

    fn is_on_bridge(&self) -> bool {
        let name = self.interface.as_str();
        // Docker names further networks after their id. Real networks have names such as `br-lan`.
        let is_id = |id: &str| id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        name.strip_prefix("br-").is_some_and(is_id)
            || BRIDGE_PREFIXES
                .iter()
                .any(|prefix| name.starts_with(prefix))
    }

    /// Whether other machines may reach the address.
    fn is_usable(&self) -> bool {
        let is_link_local = match self.ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_unicast_link_local(),
        };
        !is_link_local && !self.ip.is_loopback() && !self.is_on_bridge()
    }
}

/// An address with its prefix length, as it is assigned to an interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assigned {
    pub interface: String,
    pub net: IpNet,
}

/// The addresses of a machine, in the kernel's order: an interface's primary IPv4 address comes first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interfaces(pub Vec<Assigned>);

impl Interfaces {
    /// The addresses that stay with this machine, as far as it can tell.
    pub fn fixed(&self) -> Vec<LocalAddress> {
        let local = |own: &Assigned| LocalAddress {
            interface: own.interface.clone(),
            ip: own.net.addr(),
        };
        let fixed = self.0.iter().filter(|own| !self.floats(own));
        fixed.map(local).collect()
    }

    /// The addresses that may float: each has no network of its own, or shares its network or its
    /// interface with another address.
    pub fn doubtful(&self) -> BTreeSet<IpAddr> {
        let is_doubtful = |own: &&Assigned| {
            let is_beside = |other: &Assigned| {
                other.net.contains(&own.net.addr())
                    || other.interface == own.interface
                        && other.net.addr().is_ipv4() == own.net.addr().is_ipv4()
                        && is_private(other.net.addr()) == is_private(own.net.addr())
            };
            own.net.prefix_len() == own.net.max_prefix_len() || self.before(own).any(is_beside)
        };
        let doubtful = self.0.iter().filter(is_doubtful);
        doubtful.map(|own| own.net.addr()).collect()
    }

    /// Whether an address is on keepalived's own interface, or was added to the network of another.
    fn floats(&self, own: &Assigned) -> bool {
        let is_single = own.net.prefix_len() == own.net.max_prefix_len();
        let surrounds = |other: &Assigned| {
            other.net.contains(&own.net) && other.net.prefix_len() < own.net.prefix_len()
        };
        // The kernel lists IPv6 addresses newest first, so their order tells nothing.
        let is_primary = |other: &Assigned| {
            other.interface == own.interface
                && other.net.addr().is_ipv4()
                && other.net.contains(&own.net)
        };
        let is_added =
            is_single && self.0.iter().any(surrounds) || self.before(own).any(is_primary);
        own.interface.starts_with("vrrp") || is_added && !own.net.addr().is_loopback()
    }

    fn before(&self, own: &Assigned) -> impl Iterator<Item = &Assigned> {
        self.0.iter().take_while(|other| other.net != own.net)
    }
}

/// An address that a join source lists.
#[derive(Debug, Clone, Copy)]
pub struct JoinAddress {
    pub ip: IpAddr,
    /// The address of this machine at which the route to `ip` starts, if there is a route.
    pub from: Option<IpAddr>,
}

/// What is known without a lookup.
#[derive(Debug, Clone)]
pub struct Machine {
    /// The addresses that `bind_addr` covers.
    pub addresses: Vec<LocalAddress>,
    /// See [`Interfaces::doubtful`].
    pub doubtful: BTreeSet<IpAddr>,
    /// The address of the last run, if the agent is a member of a cluster.
    pub kept: Option<LocalAddress>,
    /// The address that Consul would take, if there is one.
    pub only_private: Option<IpAddr>,
    pub has_join_sources: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    pub ip: IpAddr,
    pub reason: &'static str,
}

const ONLY_PRIVATE: &str = "it is the only private address";

impl Machine {
    /// Applies rules 1 and 2.
    pub fn choose_without_lookup(&self) -> Option<Choice> {
        let kept = self.kept.as_ref();
        if let Some(kept) = kept.and_then(|kept| kept.find_in(&self.addresses)) {
            return Some(choice(
                kept.ip,
                "the agent used that interface in its last run",
            ));
        }
        let usable = self.addresses.iter().filter(|own| own.is_usable());
        let sole = only_of_first_family(&usable.map(|own| own.ip).collect());
        let ip = sole.filter(|ip| is_last_resort(*ip));
        let ip = ip.or(self.only_private)?;
        let is_bridge = |own: &LocalAddress| own.ip == ip && own.is_on_bridge();
        (!self.addresses.iter().any(is_bridge)).then(|| choice(ip, ONLY_PRIVATE))
    }

    /// Applies all rules. The error says what was observed, and which setting decides it.
    pub fn choose(&self, listed: &[JoinAddress]) -> Result<Choice, String> {
        if let Some(choice) = self.choose_without_lookup() {
            return Ok(choice);
        }
        let is_local =
            |ip: IpAddr| ip.is_loopback() || self.addresses.iter().any(|own| own.ip == ip);
        let others: Vec<_> = listed.iter().filter(|one| !is_local(one.ip)).collect();
        let usable = self.addresses.iter().filter(|own| own.is_usable());
        let mut candidates: BTreeSet<IpAddr> = usable.map(|own| own.ip).collect();

        let is_listed = |ip: &IpAddr| listed.iter().any(|one| one.ip == *ip);
        // Operators give all machines one floating address to join, and this machine may hold it now.
        let may_float =
            others.is_empty() && listed.iter().all(|one| self.doubtful.contains(&one.ip));
        if candidates.iter().any(is_listed) && !may_float {
            candidates.retain(is_listed);
            if let Some(ip) = only_of_first_family(&candidates) {
                return Ok(choice(ip, "a join source lists this machine under it"));
            }
        }
        // The default route of a public interface does not lead to a private address.
        let leads_there = |one: &JoinAddress, from| is_private(from) || !is_private(one.ip);
        let starts = others
            .iter()
            .filter_map(|one| one.from.filter(|from| leads_there(one, *from)));
        let starts: BTreeSet<IpAddr> = starts.filter(|from| candidates.contains(from)).collect();
        if let Some(ip) = only_of_first_family(&starts) {
            return Ok(choice(ip, "it leads to the join addresses"));
        }
        let private = candidates.iter().copied().filter(|ip| is_private(*ip));
        if let Some(ip) = only_of_first_family(&private.collect()).filter(|_| starts.is_empty()) {
            return Ok(choice(
                ip,
                "it is the only private address outside container bridges",
            ));
        }
        let is_list_known = !self.has_join_sources || !listed.is_empty();
        let reaches_all = |ip: &IpAddr| others.iter().all(|one| one.from == Some(*ip));
        if let Some(ip) = self
            .only_private
            .filter(|ip| is_list_known && reaches_all(ip))
        {
            return Ok(choice(ip, ONLY_PRIVATE));
        }
        Err(self.why_undecided(listed, &starts))
    }

    fn why_undecided(&self, listed: &[JoinAddress], starts: &BTreeSet<IpAddr>) -> String {
        let usable = self.addresses.iter().filter(|own| own.is_usable());
        let own: Vec<_> = usable.map(LocalAddress::describe).collect();
        let ips: Vec<_> = listed.iter().map(|one| one.ip).collect();
        let observed = if !self.has_join_sources {
            "no join address is set".to_owned()
        } else if ips.is_empty() {
            "the join sources list no address".to_owned()
        } else if starts.is_empty() {
            format!("no route to {} shows the right one", short_list(&ips))
        } else {
            format!("several of them lead to {}", short_list(&ips))
        };
        let has = if own.is_empty() {
            "no address that other machines reach".to_owned()
        } else {
            short_list(&own)
        };
        format!(
            "cannot tell which address to advertise: this machine has {has}, and {observed}; name \
             one with advertise_addr (-advertise) or bind_addr (-bind)"
        )
    }
}

const fn choice(ip: IpAddr, reason: &'static str) -> Choice {
    Choice { ip, reason }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// The only IPv4 address, or if there is none, the only IPv6 address.
fn only_of_first_family(ips: &BTreeSet<IpAddr>) -> Option<IpAddr> {
    let has_ipv4 = ips.iter().any(IpAddr::is_ipv4);
    only(ips.iter().copied().filter(|ip| ip.is_ipv4() == has_ipv4))
}

const fn is_last_resort(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => matches!(ip.octets(), [198, 18 | 19, ..] | [240..=255, ..]),
        IpAddr::V6(_) => false,
    }
}

/// The ranges of RFC 1918 and RFC 4193, and that of RFC 6598, which VPNs and some clouds use.
const fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private() || matches!(ip.octets(), [100, 64..=127, ..]),
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local(text: &str) -> LocalAddress {
        let (interface, ip) = text.split_once('=').unwrap();
        LocalAddress {
            interface: interface.to_owned(),
            ip: ip.parse().unwrap(),
        }
    }

    /// `addresses` is a list such as `eth0=10.0.0.1 docker0=172.17.0.1`.
    fn machine(addresses: &str) -> Machine {
        let addresses: Vec<_> = addresses.split(' ').map(local).collect();
        let ips = addresses.iter().map(|own| own.ip);
        Machine {
            only_private: only(ips.filter(|ip| ip.is_ipv4() && is_private(*ip))),
            addresses,
            doubtful: BTreeSet::new(),
            kept: None,
            has_join_sources: true,
        }
    }

    /// In `listed`, `A<B` is the address A, whose route starts at B.
    fn choose(machine: &Machine, listed: &str) -> Result<String, String> {
        let parse = |word: &str| {
            let (ip, from) = word.split_once('<').unwrap_or((word, ""));
            JoinAddress {
                ip: ip.parse().unwrap(),
                from: from.parse().ok(),
            }
        };
        let listed: Vec<_> = listed.split_whitespace().map(parse).collect();
        machine.choose(&listed).map(|choice| choice.ip.to_string())
    }

    const DROPLET: &str = "eth0=203.0.113.5 eth0=10.19.0.5 eth1=10.110.0.2";
    const PUBLIC_WITH_DOCKER: &str = "eth0=203.0.113.5 docker0=172.17.0.1";

    #[test]
    fn first_rule_with_one_address_decides() {
        #[rustfmt::skip]
        let rows = [
            ("eth0=203.0.113.5 eth1=10.0.0.1", "203.0.113.5", "10.0.0.1"),
            (DROPLET, "10.110.0.2 10.9.0.1<10.19.0.5", "10.110.0.2"),
            (DROPLET, "10.110.0.3<10.110.0.2", "10.110.0.2"),
            (DROPLET, "10.110.0.3<10.110.0.2 10.9.0.1<203.0.113.5", "10.110.0.2"),
            (DROPLET, "10.19.0.5 10.110.0.2 10.110.0.3<10.110.0.2", "10.110.0.2"),
            (PUBLIC_WITH_DOCKER, "203.0.113.6<203.0.113.5", "203.0.113.5"),
            (PUBLIC_WITH_DOCKER, "172.17.0.1 203.0.113.5", "203.0.113.5"),
            (PUBLIC_WITH_DOCKER, "172.17.0.2<172.17.0.1", "172.17.0.1"),
            (PUBLIC_WITH_DOCKER, "127.0.0.1", "172.17.0.1"),
            ("eth0=10.0.0.1 br-0a1b2c3d4e5f=172.18.0.1", "", "10.0.0.1"),
            ("br-lan=10.0.0.1 virbr0=192.168.122.1", "", "10.0.0.1"),
            ("eth0=10.0.0.1 docker0=172.17.0.1", "172.17.5.5<172.17.0.1", "10.0.0.1"),
            ("eth0=203.0.113.5 eth0=2001:db8::5", "2001:db8::5 203.0.113.5", "203.0.113.5"),
            ("eth0=fe80::5 eth0=2001:db8::5", "2001:db8::6<2001:db8::5", "2001:db8::5"),
            ("eth0=10.0.0.1 vpn0=100.64.0.1", "100.127.0.2<100.64.0.1", "100.64.0.1"),
        ];
        for (addresses, listed, wanted) in rows {
            let chosen = choose(&machine(addresses), listed);
            assert_eq!(chosen.as_deref(), Ok(wanted), "{addresses} with {listed}");
        }
    }

    #[test]
    fn undecided_machine_says_what_it_observed() {
        #[rustfmt::skip]
        let rows = [
            (DROPLET, "", "10.110.0.2 on eth1, and the join sources list no address"),
            (DROPLET, "10.19.0.6<10.19.0.5 10.110.0.3<10.110.0.2", "several of them lead to 10.19.0.6"),
            (PUBLIC_WITH_DOCKER, "", "the join sources list no address"),
            (PUBLIC_WITH_DOCKER, "10.0.0.1<203.0.113.5", "no route to 10.0.0.1"),
            ("docker0=172.17.0.1", "10.0.0.1", "no address that other machines reach"),
        ];
        for (addresses, listed, wanted) in rows {
            let why = choose(&machine(addresses), listed).unwrap_err();
            assert!(
                why.contains(wanted) && why.contains("advertise_addr"),
                "{why}"
            );
        }
    }

    #[test]
    fn benchmark_or_reserved_address_is_taken_only_if_there_is_no_other() {
        let chosen = |addresses| Some(machine(addresses).choose_without_lookup()?.ip.to_string());
        for (addresses, wanted) in [
            ("eth0=240.0.0.5", Some("240.0.0.5")),
            ("eth0=198.19.0.5 docker0=172.17.0.1", Some("198.19.0.5")),
            ("tun0=198.18.0.1 eth0=10.0.0.5", Some("10.0.0.5")),
            ("tun0=198.18.0.1 eth0=203.0.113.5", None),
        ] {
            assert_eq!(chosen(addresses).as_deref(), wanted, "{addresses}");
        }
    }

    #[test]
    fn without_join_sources_only_the_private_addresses_count() {
        let alone = |addresses| Machine {
            has_join_sources: false,
            ..machine(addresses)
        };
        assert_eq!(
            choose(&alone(PUBLIC_WITH_DOCKER), "").unwrap(),
            "172.17.0.1"
        );
        let why = choose(&alone(DROPLET), "").unwrap_err();
        assert!(why.contains("no join address is set"), "{why}");
    }

    #[test]
    fn member_keeps_its_address_or_its_interface() {
        for (kept, wanted) in [
            ("ens9=10.19.0.5", "10.19.0.5"),
            ("eth0=10.19.0.4", "10.19.0.5"),
            ("eth0=203.0.113.4", "203.0.113.5"),
            ("vpn0=100.64.0.1", "10.110.0.2"),
        ] {
            let member = Machine {
                kept: Some(local(kept)),
                ..machine(DROPLET)
            };
            assert_eq!(choose(&member, "10.110.0.2").unwrap(), wanted, "{kept}");
        }
    }

    #[test]
    fn bytes_of_the_kept_address_are_pinned() {
        quorate_formats::pin::<LocalAddress>("record-address");
    }

    /// The choice of a machine with these `INTERFACE ADDRESS/PREFIX`, whose sources list only `listed`.
    fn choice_beside(assigned: &[&str], listed: &str) -> Result<String, String> {
        let parse = |text: &&str| {
            let (interface, net) = text.split_once(' ').unwrap();
            let (interface, net) = (interface.to_owned(), net.parse().unwrap());
            Assigned { interface, net }
        };
        let interfaces = Interfaces(assigned.iter().map(parse).collect());
        let machine = Machine {
            addresses: interfaces.fixed(),
            doubtful: interfaces.doubtful(),
            kept: None,
            only_private: None,
            has_join_sources: true,
        };
        let ip = listed.parse().unwrap();
        let chosen = machine.choose(&[JoinAddress { ip, from: Some(ip) }]);
        chosen.map(|choice| choice.ip.to_string())
    }

    #[test]
    fn floating_address_is_never_chosen() {
        for floating in [
            "eth0 10.5.0.30/32",
            "eth0 10.5.0.30/24",
            "vrrp.51 10.5.0.30/24",
            "dummy0 10.5.0.30/32",
        ] {
            let chosen = choice_beside(&["eth0 10.5.0.1/24", floating], "10.5.0.30");
            assert_eq!(chosen.as_deref(), Ok("10.5.0.1"), "{floating}");
        }
        for doubtful in ["eth0 10.9.0.30/24", "dummy0 10.9.0.30/32"] {
            let error = choice_beside(&["eth0 10.5.0.1/24", doubtful], "10.9.0.30").unwrap_err();
            assert!(error.contains("bind_addr"), "{doubtful}: {error}");
        }
    }

    #[test]
    fn second_card_is_chosen_if_it_is_the_only_listed_address() {
        let cards = ["eth0 10.0.2.15/24", "eth1 192.168.56.10/24"];
        assert_eq!(
            choice_beside(&cards, "192.168.56.10").as_deref(),
            Ok("192.168.56.10")
        );
    }
}
