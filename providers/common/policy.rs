//! Chooses which of an instance's addresses the agent connects to. All providers share these rules.
//!
//! This module does no I/O. Four query keys control the choice. `addr` lists address kinds, such as
//! private IPv4, in order of preference. `addr_type` is go-discover's way to choose a kind, and its
//! values differ by provider. `network` selects one of several networks. `port` overrides the port
//! that the provider found.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::keys::Key;
use crate::{Address, AddressKind, Contact, Fate, Host, Instance, Query, QueryError};

/// The shared options that choose which of a machine's addresses to join. Providers include them in
/// `Provider::keys`. `addr_type` is not shared, because its allowed values differ by provider.
pub const ADDRESS_KEYS: &[Key] = &[
    Key::optional(
        "addr",
        "kinds of address in order of preference, such as `private_v4,private_v6,public_v4`; overrides `addr_type`",
    )
    .checked(|text| kinds(text).map(drop)),
    Key::optional(
        "network",
        "only addresses in this network: its name, id, or a range such as `10.0.0.0/8`",
    )
    .checked(|text| network(text).map(drop)),
    Key::optional("port", "port to join at; overrides a port that the provider finds")
        .checked(|text| port(text).map(drop)),
];

/// A query's rules for choosing among the addresses of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressPolicy {
    /// The address kinds, such as private IPv4, most preferred first. If empty, every address is
    /// used.
    order: Vec<AddressKind>,
    /// The option, such as `addr`, that chose the address kinds. When an instance has no matching
    /// address, the message names this option. `None` if the provider's default applies.
    order_key: Option<&'static str>,
    network: Option<Network>,
    port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Network {
    Named(String),
    Range(IpNet),
}

impl AddressPolicy {
    /// Builds the policy from the query's `addr`, `addr_type` (or `address_type`), `network` and
    /// `port` keys.
    ///
    /// `addr` takes precedence over `addr_type`. The address kinds in `default` apply if neither
    /// key is set, or if `addr_type` has a value that only the provider understands. An empty
    /// `default` accepts every address.
    ///
    /// # Errors
    /// [`QueryError::Value`] for an invalid value.
    pub fn from_query(query: &Query, default: &[AddressKind]) -> Result<Self, QueryError> {
        let read = |key| query.value(key).unwrap_or_default();
        let invalid = |key, why: String| query.refusal(key, why);
        let mut kind = ["addr_type", "address_type"].into_iter();
        let kind = kind.find_map(|key| Some((key, query.value(key)?)));
        let (order, order_key) = match (query.value("addr"), kind) {
            (Some(list), _) => (
                kinds(list).map_err(|why| invalid("addr", why))?,
                Some("addr"),
            ),
            (None, Some((key, one))) => {
                let order = kinds(one).unwrap_or_else(|_own_word| default.to_vec());
                (order, Some(key))
            }
            (None, None) => (default.to_vec(), None),
        };
        Ok(Self {
            order,
            order_key,
            network: network(read("network")).map_err(|why| invalid("network", why))?,
            port: port(read("port")).map_err(|why| invalid("port", why))?,
        })
    }

    /// Chooses which of the instance's addresses to join. Tries each address kind, such as private
    /// IPv4, in order of preference. Keeps all addresses of the first kind that matches.
    pub fn choose(&self, instance: &Instance) -> Fate {
        if let Some(why) = &instance.dropped {
            return Fate::Dropped(why.clone());
        }
        let allowed: Vec<&Address> = instance
            .addresses
            .iter()
            .filter(|address| self.is_in_network(address) && !is_unusable(&address.host))
            .collect();
        if allowed.is_empty() && self.network.is_some() && !instance.addresses.is_empty() {
            return Fate::Dropped("has no address in the network".to_owned());
        }
        let chosen: Vec<&Address> = if self.order.is_empty() {
            allowed
        } else {
            let make = |kind: &AddressKind| {
                let same = allowed.iter().filter(|address| address.kind == Some(*kind));
                same.copied().collect::<Vec<_>>()
            };
            let mut lists = self.order.iter().map(make);
            lists.find(|list| !list.is_empty()).unwrap_or_default()
        };
        if chosen.is_empty() {
            return self.without_address(instance);
        }
        let contact = |address: &&Address| self.contact(instance, address);
        Fate::Kept(chosen.iter().map(contact).collect())
    }

    /// The kind of address with which `addr` would keep an instance that has none of the wanted kinds.
    pub(crate) fn other_kind(&self, instance: &Instance) -> Option<AddressKind> {
        let usable = instance.addresses.iter().filter(|address| {
            instance.dropped.is_none() && self.is_in_network(address) && !is_unusable(&address.host)
        });
        let kinds: Vec<_> = usable.filter_map(|address| address.kind).collect();
        AddressKind::ALL
            .into_iter()
            .find(|kind| kinds.contains(kind))
    }

    /// Returns `true` if `address` is in the network selected by `network=`. Without that option,
    /// accepts every address except those of secondary interfaces.
    fn is_in_network(&self, address: &Address) -> bool {
        match (&self.network, &address.host) {
            (None, _) => !address.is_spare,
            (Some(Network::Named(name)), _) => address.networks.contains(name),
            (Some(Network::Range(range)), Host::Ip(ip)) => range.contains(ip),
            (Some(Network::Range(_)), Host::Name(_)) => false,
        }
    }

    /// Returns the outcome, with a reason, for an instance that has no suitable address.
    ///
    /// The outcome is normally `Fate::Dropped`. If the API reported an invalid address such as
    /// 0.0.0.0, it is `Fate::Unreachable`. Both exclude the instance, but `Fate::Unreachable` also
    /// marks the lookup as incomplete.
    fn without_address(&self, instance: &Instance) -> Fate {
        let mut hosts = instance.addresses.iter().map(|address| &address.host);
        if let Some(host) = hosts.find(|host| is_unusable(host)) {
            return Fate::Unreachable(format!("reports {host}, which is not a valid host address"));
        }
        if self.order.is_empty() || instance.addresses.is_empty() {
            return Fate::Dropped("has no address".to_owned());
        }
        let names: Vec<&str> = self.order.iter().map(|kind| kind.as_str()).collect();
        let reason = format!("has no {} address", names.join(" or "));
        Fate::Dropped(match self.order_key {
            Some(key) => format!("{reason}, which `{key}` asks for"),
            None => reason,
        })
    }

    fn contact(&self, instance: &Instance, address: &Address) -> Contact {
        Contact {
            port: self.port.or(instance.port),
            instance: instance.id.clone(),
            zone: instance.zone.clone(),
            name: instance.name.clone(),
            tags: instance.tags.clone(),
            ..Contact::new(address.host.clone())
        }
    }
}

/// Returns `true` for an address that cannot identify a machine. For example, a connection to
/// 0.0.0.0 would reach the local host.
fn is_unusable(host: &Host) -> bool {
    match host {
        Host::Ip(ip) => {
            ip.is_unspecified() || ip.is_multicast() || *ip == IpAddr::V4(Ipv4Addr::BROADCAST)
        }
        Host::Name(_) => false,
    }
}

fn kinds(list: &str) -> Result<Vec<AddressKind>, String> {
    let one = |word: &str| {
        let mut known = AddressKind::ALL.into_iter();
        known.find(|kind| kind.as_str() == word).ok_or_else(|| {
            let names = AddressKind::ALL.map(AddressKind::as_str).join(", ");
            format!("must be a list of {names}, not `{word}`")
        })
    };
    list.split(',').map(str::trim).map(one).collect()
}

fn port(text: &str) -> Result<Option<u16>, String> {
    match text.parse() {
        _ if text.is_empty() => Ok(None),
        Ok(port) if port > 0 => Ok(Some(port)),
        _ => Err(format!("must be a number from 1 to 65535, not `{text}`")),
    }
}

/// Parses the value of `network=`, which is either an IP address range or a network name.
fn network(text: &str) -> Result<Option<Network>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let parts = text.split_once('/');
    let Some((ip, bits)) = parts.and_then(|(ip, bits)| Some((ip.parse::<IpAddr>().ok()?, bits)))
    else {
        return Ok(Some(Network::Named(text.to_owned())));
    };
    let most = if ip.is_ipv4() { 32 } else { 128 };
    match bits.parse().map(|bits| IpNet::new(ip, bits)) {
        Ok(Ok(range)) => Ok(Some(Network::Range(range))),
        _ => Err(format!(
            "must have a prefix of 0 to {most} bits, not `{bits}`"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(keys: &str, default: &[AddressKind]) -> AddressPolicy {
        let pairs = crate::read_pairs(&format!("provider=any {keys}")).unwrap();
        let query = Query::from_pairs(pairs, &[("any", &[ADDRESS_KEYS])]).unwrap();
        AddressPolicy::from_query(&query, default).unwrap()
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    /// An instance with two interfaces, one of them in a second network, and a public address.
    fn machine() -> Instance {
        let first = Address::private(ip("10.0.0.5")).in_network("net-1");
        let second = Address::private(ip("10.1.0.5")).in_network("net-2");
        Instance::from_call("list")
            .with_id("i-1")
            .with_address(first.in_network("blue"))
            .with_address(second.spare())
            .with_address(Address::public(ip("198.51.100.5")))
    }

    fn chosen(keys: &str, default: &[AddressKind]) -> String {
        match policy(keys, default).choose(&machine()) {
            Fate::Kept(contacts) => {
                let texts: Vec<String> = contacts.iter().map(ToString::to_string).collect();
                texts.join(" ")
            }
            Fate::Dropped(why) => format!("dropped: {why}"),
            Fate::Unreachable(why) => format!("unreachable: {why}"),
        }
    }

    #[test]
    fn first_available_address_kind_is_chosen() {
        let every: &[AddressKind] = &[];
        let private: &[AddressKind] = &[AddressKind::PrivateV4];
        let rows = [
            ("", every, "10.0.0.5 198.51.100.5"),
            ("", private, "10.0.0.5"),
            ("addr=public_v6,public_v4", private, "198.51.100.5"),
            (
                "addr=private_v6",
                private,
                "dropped: has no private_v6 address, which `addr` asks for",
            ),
            ("network=blue", private, "10.0.0.5"),
            ("network=net-2", private, "10.1.0.5"),
            ("network=10.1.0.0/16", every, "10.1.0.5"),
            (
                "network=red",
                private,
                "dropped: has no address in the network",
            ),
            (
                "network=net-2 addr=public_v4",
                private,
                "dropped: has no public_v4 address, which `addr` asks for",
            ),
            ("port=7 addr=public_v4", private, "198.51.100.5:7"),
        ];
        for (keys, default, wanted) in rows {
            assert_eq!(chosen(keys, default), wanted, "{keys}");
        }
    }

    #[test]
    fn instance_without_address_is_dropped() {
        let fate = policy("", &[AddressKind::PrivateV4]).choose(&Instance::from_call("list"));
        assert_eq!(fate, Fate::Dropped("has no address".to_owned()));
    }

    #[test]
    fn invalid_host_address_is_unreachable() {
        for text in ["0.0.0.0", "::", "255.255.255.255", "224.0.0.1", "ff02::1"] {
            let with = |instance: Instance| instance.with_address(Address::of(ip(text)));
            let fate = policy("", &[]).choose(&with(Instance::from_call("list")));
            let reason = format!("reports {text}, which is not a valid host address");
            assert_eq!(fate, Fate::Unreachable(reason));
            let every = policy("", &[]);
            assert_eq!(every.choose(&with(machine())), every.choose(&machine()));
        }
    }

    #[test]
    fn provider_drop_reason_is_kept() {
        let stopped = machine().drop_because("is stopped");
        let fate = policy("", &[]).choose(&stopped);
        assert_eq!(fate, Fate::Dropped("is stopped".to_owned()));
    }
}
