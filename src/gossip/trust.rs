//! Decides by its address whether a machine may talk to this agent (ADR 76).
//!
//! Without credentials, an address is all that tells a member from a stranger. So an agent then
//! admits only private networks, the members, and the machines that its operator has named. A list of
//! networks in the settings replaces that rule, and also holds for callers with credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use ipnet::IpNet;
use quorate_base::host::lock;
use quorate_base::types::is_private;
use tokio::time::Instant;

/// How long an address counts after it was last named. By then it belongs to a member, or to nobody.
const NAMED_FOR: Duration = Duration::from_hours(1);
/// The usual prefix length of an IPv6 link.
const LINK_PREFIX: u8 = 64;

/// The addresses that one agent admits.
#[derive(Debug)]
pub struct Trust {
    own: IpAddr,
    /// The IPv6 link of `own`. Such a network is often private although its addresses are global.
    link: Option<IpNet>,
    allowed: ArcSwap<Vec<IpNet>>,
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
    /// `own` is the agent's advertised address, and `prefix` its prefix length on its interface, if
    /// that is known. If `allowed` is not empty, only those networks count.
    pub fn new(own: IpAddr, prefix: Option<u8>, allowed: Vec<IpNet>) -> Self {
        let own = own.to_canonical();
        // DHCPv6 assigns single addresses, whose prefix says nothing about the link.
        let prefix = prefix.filter(|length| *length < 128).unwrap_or(LINK_PREFIX);
        Self {
            own,
            link: IpNet::new(own, prefix).ok().filter(|_| own.is_ipv6()),
            allowed: ArcSwap::from_pointee(allowed),
            seen: Mutex::default(),
            stored: OnceLock::new(),
        }
    }

    /// Replaces the list of networks.
    pub fn allow(&self, allowed: Vec<IpNet>) {
        self.allowed.store(Arc::new(allowed));
    }

    /// Admits these members too.
    pub fn consult(&self, stored: Weak<dyn StoredMembers>) {
        self.stored.get_or_init(|| stored);
    }

    /// Whether the settings list networks, and `ip` is in none of them.
    pub fn forbids(&self, ip: IpAddr) -> bool {
        let (ip, allowed) = (ip.to_canonical(), self.allowed.load());
        !allowed.is_empty() && ip != self.own && !allowed.iter().any(|net| net.contains(&ip))
    }

    /// Whether a caller is admitted. `is_known` says that it has credentials or is a member, and is
    /// called only if nothing else decides.
    pub fn admits(&self, ip: IpAddr, is_known: impl FnOnce() -> bool) -> bool {
        let ip = ip.to_canonical();
        let is_admitted = if self.allowed.load().is_empty() {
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
    pub fn is_near(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        is_private(ip) || ip == self.own || self.link.is_some_and(|link| link.contains(&ip))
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
        let trust = Trust::new(ip("2001:db8:0:1::5"), Some(64), Vec::new());
        let near = "127.0.0.9 10.1.2.3 172.31.0.1 192.168.1.1 169.254.3.4 100.127.0.1 ::1 fd00::1 \
                    fe80::1 ::ffff:10.0.0.1 2001:db8:0:1::ffff 198.19.0.1 240.0.0.1";
        for text in near.split(' ') {
            assert!(admits(&trust, text), "{text}");
        }
        assert_eq!(trust.refused(NAMED_FOR), None);
        for text in
            "172.32.0.1 100.128.0.1 198.20.0.1 2001:db8:0:2::5 ::ffff:203.0.113.9".split(' ')
        {
            assert!(!admits(&trust, text), "{text}");
        }
        assert_eq!(trust.refused(NAMED_FOR), Some(ip("203.0.113.9")));
        assert!(trust.admits(ip("203.0.113.9"), || true));
    }

    #[test]
    fn the_own_link_is_as_long_as_the_interface_says() {
        let with = |prefix| Trust::new(ip("2001:db8::15"), prefix, Vec::new());
        let part_of_a_shared_link = with(Some(124));
        assert!(admits(&part_of_a_shared_link, "2001:db8::1f"));
        assert!(!admits(&part_of_a_shared_link, "2001:db8::25"));
        assert!(admits(&with(Some(128)), "2001:db8::25"));
        let public = Trust::new(ip("203.0.113.1"), Some(24), Vec::new());
        assert!(!admits(&public, "203.0.113.2"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_named_address_expires_and_a_listed_one_lasts_while_it_is_listed() {
        let trust = Trust::new(ip("10.0.0.1"), None, Vec::new());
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
        let trust = Trust::new(
            ip("10.0.0.1"),
            None,
            vec!["203.0.113.0/24".parse().unwrap()],
        );
        trust.name(ip("198.51.100.1"));
        assert!(admits(&trust, "203.0.113.1") && admits(&trust, "10.0.0.1"));
        for text in ["10.0.0.2", "198.51.100.1"] {
            assert!(!trust.admits(ip(text), || true) && trust.forbids(ip(text)));
        }
        trust.allow(Vec::new());
        assert!(admits(&trust, "10.0.0.2") && !admits(&trust, "203.0.113.1"));
    }
}
