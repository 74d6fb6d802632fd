//! Decides by its address whether a machine may talk to this agent (ADR 76).
//!
//! Without credentials, an address is all that tells a member from a stranger. So an agent then
//! admits only private networks, the members, and the machines that its operator has named. A list of
//! networks in the settings replaces that rule, and also holds for callers with credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Mutex, OnceLock, Weak};
use std::time::Duration;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use quorate_base::host::lock;
use tokio::time::Instant;

/// How long an address counts after it was last named. By then it belongs to a member, or to nobody.
const NAMED_FOR: Duration = Duration::from_hours(1);
/// The shared address space of RFC 6598, which VPNs and Kubernetes use as a private network.
const SHARED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10);
/// The prefix length of an IPv6 link.
const LINK_PREFIX: u8 = 64;

/// The addresses that one agent admits.
#[derive(Debug)]
pub struct Trust {
    own: IpAddr,
    allowed: Vec<IpNet>,
    seen: Mutex<Seen>,
    stored: OnceLock<Weak<dyn StoredMembers>>,
}

/// The members that a server has on its disk. After a restart, its member list lacks them.
pub trait StoredMembers: Send + Sync {
    fn has_one_at(&self, ip: IpAddr) -> bool;
}

#[derive(Debug, Default)]
struct Seen {
    listed: BTreeSet<IpAddr>,
    named: BTreeMap<IpAddr, Instant>,
    refused: Option<(IpAddr, Instant)>,
}

impl Trust {
    /// `own` is the agent's advertised address. If `allowed` is not empty, only those networks count.
    pub fn new(own: IpAddr, allowed: Vec<IpNet>) -> Self {
        Self {
            own: own.to_canonical(),
            allowed,
            seen: Mutex::default(),
            stored: OnceLock::new(),
        }
    }

    /// Admits these members too.
    pub fn consult(&self, stored: Weak<dyn StoredMembers>) {
        self.stored.get_or_init(|| stored);
    }

    /// Whether the settings list networks, and `ip` is in none of them.
    pub fn forbids(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        !self.allowed.is_empty()
            && ip != self.own
            && !self.allowed.iter().any(|net| net.contains(&ip))
    }

    /// Whether a caller is admitted. `is_known` says that it has credentials or is a member, and is
    /// called only if nothing else decides.
    pub fn admits(&self, ip: IpAddr, is_known: impl FnOnce() -> bool) -> bool {
        let ip = ip.to_canonical();
        let is_admitted = if self.allowed.is_empty() {
            let stored = || self.stored.get().and_then(Weak::upgrade);
            self.is_near(ip)
                || self.is_named(ip)
                || is_known()
                || stored().is_some_and(|servers| servers.has_one_at(ip))
        } else {
            !self.forbids(ip)
        };
        if !is_admitted {
            lock(&self.seen).refused = Some((ip, Instant::now()));
        }
        is_admitted
    }

    /// Admits a machine that this agent has been told to contact, or knows as a member.
    pub fn name(&self, ip: IpAddr) {
        let ip = ip.to_canonical();
        if !self.is_near(ip) {
            let named = &mut lock(&self.seen).named;
            named.retain(|_, at| at.elapsed() < NAMED_FOR);
            named.insert(ip, Instant::now());
        }
    }

    /// Admits the machines that the join sources list now, instead of those that they listed before.
    pub fn list(&self, listed: impl Iterator<Item = IpAddr>) {
        let listed = listed.map(|ip| ip.to_canonical());
        lock(&self.seen).listed = listed.filter(|ip| !self.is_near(*ip)).collect();
    }

    /// The last caller that was refused, if that was no longer ago than `within`.
    pub fn refused(&self, within: Duration) -> Option<IpAddr> {
        let (ip, at) = lock(&self.seen).refused?;
        (at.elapsed() < within).then_some(ip)
    }

    fn is_named(&self, ip: IpAddr) -> bool {
        let seen = lock(&self.seen);
        seen.listed.contains(&ip)
            || seen
                .named
                .get(&ip)
                .is_some_and(|at| at.elapsed() < NAMED_FOR)
    }

    /// Whether the internet cannot send from this address.
    fn is_near(&self, ip: IpAddr) -> bool {
        match (ip, self.own) {
            _ if ip.is_loopback() || ip == self.own => true,
            (IpAddr::V4(ip), _) => ip.is_private() || ip.is_link_local() || SHARED.contains(&ip),
            (IpAddr::V6(ip), _) if ip.is_unique_local() || ip.is_unicast_link_local() => true,
            (IpAddr::V6(ip), IpAddr::V6(own)) => {
                Ipv6Net::new_assert(own, LINK_PREFIX).contains(&ip)
            }
            (IpAddr::V6(_), IpAddr::V4(_)) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn admits(trust: &Trust, text: &str) -> bool {
        trust.admits(ip(text), || false)
    }

    #[test]
    fn only_private_networks_and_the_own_link_are_admitted() {
        let trust = Trust::new(ip("2001:db8:0:1::5"), Vec::new());
        let near = "127.0.0.9 10.1.2.3 172.31.0.1 192.168.1.1 169.254.3.4 100.127.0.1 ::1 fd00::1 \
                    fe80::1 ::ffff:10.0.0.1 2001:db8:0:1::ffff";
        for text in near.split(' ') {
            assert!(admits(&trust, text), "{text}");
        }
        assert_eq!(trust.refused(NAMED_FOR), None);
        for text in "172.32.0.1 100.128.0.1 2001:db8:0:2::5 ::ffff:203.0.113.9".split(' ') {
            assert!(!admits(&trust, text), "{text}");
        }
        assert_eq!(trust.refused(NAMED_FOR), Some(ip("203.0.113.9")));
        assert!(trust.admits(ip("203.0.113.9"), || true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_named_address_expires_and_a_listed_one_lasts_while_it_is_listed() {
        let trust = Trust::new(ip("10.0.0.1"), Vec::new());
        trust.name(ip("203.0.113.1"));
        trust.list([ip("203.0.113.2")].into_iter());
        assert!(admits(&trust, "203.0.113.1"));
        tokio::time::advance(NAMED_FOR).await;
        assert!(!admits(&trust, "203.0.113.1"));
        assert!(admits(&trust, "203.0.113.2"));
        trust.list([].into_iter());
        assert!(!admits(&trust, "203.0.113.2"));
    }

    #[test]
    fn a_list_of_networks_replaces_the_rule() {
        let trust = Trust::new(ip("10.0.0.1"), vec!["203.0.113.0/24".parse().unwrap()]);
        trust.name(ip("198.51.100.1"));
        assert!(admits(&trust, "203.0.113.1") && admits(&trust, "10.0.0.1"));
        for text in ["10.0.0.2", "198.51.100.1"] {
            assert!(!trust.admits(ip(text), || true) && trust.forbids(ip(text)));
        }
    }
}
