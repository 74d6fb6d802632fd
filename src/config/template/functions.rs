//! The functions of go-sockaddr's templates.

use std::cmp::Ordering;
use std::net::IpAddr;

use regex_lite::Regex;

use super::Value;
use super::interface::{Flags, Interface, NOT_FORWARDED, PRIVATE, address, is_in, mask, number};
use crate::nearest::nearest;
use crate::network::parse_network;

/// The names of the functions, for suggestions after a spelling mistake.
const NAMES: [&str; 24] = [
    "GetAllInterfaces",
    "GetDefaultInterfaces",
    "GetInterfaceIP",
    "GetInterfaceIPs",
    "GetPrivateIP",
    "GetPrivateIPs",
    "GetPrivateInterfaces",
    "GetPublicIP",
    "GetPublicIPs",
    "GetPublicInterfaces",
    "attr",
    "exclude",
    "include",
    "join",
    "limit",
    "math",
    "offset",
    "sort",
    "unique",
    "and",
    "or",
    "not",
    "eq",
    "ne",
];

/// Calls the template function `name`. In a pipeline such as `a | b`, the result of `a` is passed
/// as the last argument to `b`.
pub(super) fn call(name: &str, args: &[Value], all: &[Interface]) -> Result<Value, String> {
    use Value::{Interfaces, Text};
    let of_name = |pattern: &str| {
        let named = select("name", pattern, all.to_vec(), true);
        named.and_then(|named| sort("type,size", named))
    };
    let forwarded = |mut found: Vec<Interface>| {
        found.retain(|one| !is_in(one.addr, NOT_FORWARDED));
        found
    };
    Ok(match (name, args) {
        ("GetAllInterfaces", []) => Interfaces(all.to_vec()),
        ("GetDefaultInterfaces", []) => {
            Interfaces(all.iter().filter(|one| one.is_default).cloned().collect())
        }
        ("GetPrivateInterfaces", []) => Interfaces(reachable(all, true)?),
        ("GetPublicInterfaces", []) => Interfaces(reachable(all, false)?),
        ("GetPrivateIP", []) => Text(first(&reachable(all, true)?)),
        ("GetPublicIP", []) => Text(first(&reachable(all, false)?)),
        ("GetPrivateIPs", []) => {
            let private = select("rfc", "6890", sort("type,size", all.to_vec())?, true)?;
            Text(join(&forwarded(private), "address", " ")?)
        }
        ("GetPublicIPs", []) => {
            let public = select("rfc", "6890", sort("type,size", all.to_vec())?, false)?;
            Text(join(&public, "address", " ")?)
        }
        ("GetInterfaceIP", [Text(pattern)]) => Text(first(&forwarded(of_name(pattern)?))),
        ("GetInterfaceIPs", [Text(pattern)]) => Text(join(&of_name(pattern)?, "address", " ")?),
        ("and" | "or", [.., last]) => {
            let decisive = args.iter().find(|it| it.is_true() == (name == "or"));
            decisive.unwrap_or(last).clone()
        }
        ("not", [value]) => boolean(!value.is_true()),
        ("eq", [value, others @ ..]) if !others.is_empty() => boolean(others.contains(value)),
        ("ne", [one, other]) => boolean(one != other),
        _ => return stage(name, args),
    })
}

fn boolean(is_true: bool) -> Value {
    Value::Text(if is_true { "true" } else { "" }.to_owned())
}

/// Calls a function that takes a list of interfaces from the pipeline.
fn stage(name: &str, args: &[Value]) -> Result<Value, String> {
    use Value::{Interfaces, Text};
    Ok(match (name, args) {
        ("include", [Text(by), Text(what), Interfaces(list)]) => {
            Interfaces(select(by, what, list.clone(), true)?)
        }
        ("exclude", [Text(by), Text(what), Interfaces(list)]) => {
            Interfaces(select(by, what, list.clone(), false)?)
        }
        ("sort", [Text(by), Interfaces(list)]) => Interfaces(sort(by, list.clone())?),
        ("unique", [Text(by), Interfaces(list)]) => {
            let mut list = list.clone();
            attribute(by, None)?;
            list.dedup_by_key(|one| attribute(by, Some(one)).unwrap_or_default());
            Interfaces(list)
        }
        ("limit", [Text(count), Interfaces(list)]) => {
            let count = count
                .parse()
                .map_err(|_invalid| "has a template whose limit is not a number")?;
            Interfaces(list.iter().take(count).cloned().collect())
        }
        ("offset", [Text(count), Interfaces(list)]) => {
            let count: i64 = count
                .parse()
                .map_err(|_invalid| "has a template whose offset is not a number")?;
            let from_end = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
            let skipped = if count < 0 {
                list.len().saturating_sub(from_end)
            } else {
                from_end
            };
            Interfaces(list.iter().skip(skipped).cloned().collect())
        }
        ("math", [Text(what), Text(by), Interfaces(list)]) => {
            let moved = list.iter().map(|one| math(what, by, one));
            Interfaces(moved.collect::<Result<_, String>>()?)
        }
        ("attr" | "Attr", [Text(by), Interfaces(list)]) => Text(attribute(by, list.first())?),
        ("join", [Text(by), Text(between), Interfaces(list)]) => Text(join(list, by, between)?),
        _ if NAMES.contains(&name) => {
            return Err(format!(
                "has a template that calls {name} with the wrong arguments"
            ));
        }
        _ => {
            let meant = nearest(name, NAMES);
            let meant = meant.map_or_default(|meant| format!("; did you mean {meant}?"));
            return Err(format!(
                "has a template with the unknown function {name}{meant}"
            ));
        }
    })
}

/// Returns the local addresses that other machines may be able to reach. `is_private` selects
/// between private and public addresses. The interface with the default route comes first.
fn reachable(all: &[Interface], is_private: bool) -> Result<Vec<Interface>, String> {
    let up = select("flags", "forwardable", all.to_vec(), true)?;
    let up = select("flags", "up", up, true)?;
    select("rfc", "6890", sort("default,type,size", up)?, is_private)
}

fn first(list: &[Interface]) -> String {
    list.first().map_or_default(|one| one.addr.to_string())
}

fn join(list: &[Interface], by: &str, between: &str) -> Result<String, String> {
    let texts = list.iter().map(|one| attribute(by, Some(one)));
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join(between))
}

/// Returns the attribute `by` of an interface, such as its `address`. Returns an empty string if
/// `one` is `None`.
fn attribute(by: &str, one: Option<&Interface>) -> Result<String, String> {
    let read: fn(&Interface) -> String = match by.to_lowercase().as_str() {
        "address" | "host" => |one| one.addr.to_string(),
        "name" => |one| one.name.clone(),
        "mask_bits" => |one| one.bits.to_string(),
        "network" => |one| format!("{}/{}", network(one), one.bits),
        "string" => |one| format!("{}/{}", one.addr, one.bits),
        "type" => |one| if one.addr.is_ipv4() { "IPv4" } else { "IPv6" }.to_owned(),
        _ => return Err(format!("has a template with the unknown attribute {by:?}")),
    };
    Ok(one.map_or_default(read))
}

fn network(one: &Interface) -> IpAddr {
    let (addr, width) = number(one.addr);
    address(addr & mask(one.bits, width), width)
}

type Filter = Box<dyn Fn(&Interface) -> bool>;

/// Filters `list` by comparing the attribute `by`, such as `name`, with the pattern `what`. Keeps
/// the matches if `is_kept` is true, and removes them otherwise.
fn select(
    by: &str,
    what: &str,
    mut list: Vec<Interface>,
    is_kept: bool,
) -> Result<Vec<Interface>, String> {
    let invalid = || format!("has a template with the invalid selector {by} {what:?}");
    let words: Vec<String> = what.to_lowercase().split('|').map(str::to_owned).collect();
    let fits: Filter = match by.to_lowercase().as_str() {
        "name" | "address" => {
            let pattern = Regex::new(what).map_err(|_invalid| invalid())?;
            if by.eq_ignore_ascii_case("name") {
                Box::new(move |one| pattern.is_match(&one.name))
            } else {
                Box::new(move |one| pattern.is_match(&format!("{}/{}", one.addr, one.bits)))
            }
        }
        "network" => {
            if words.iter().any(|range| parse_network(range).is_err()) {
                return Err(invalid());
            }
            Box::new(move |one| is_in(one.addr, &words))
        }
        "rfc" | "rfcs" => {
            let ranges: Option<Vec<_>> = words.iter().map(|rfc| of_rfc(rfc)).collect();
            let ranges = ranges.ok_or_else(invalid)?;
            Box::new(move |one| ranges.iter().any(|ranges| is_in(one.addr, ranges)))
        }
        "type" => {
            let is_known = |word: &String| ["ip", "ipv4", "ipv6"].contains(&word.as_str());
            if !words.iter().all(is_known) {
                return Err(invalid());
            }
            Box::new(move |one| {
                let own = if one.addr.is_ipv4() { "ipv4" } else { "ipv6" };
                words.iter().any(|word| word == "ip" || word == own)
            })
        }
        "size" => {
            let bits: u32 = what.parse().map_err(|_invalid| invalid())?;
            Box::new(move |one| one.bits == bits)
        }
        "flag" | "flags" => {
            let flags: Option<Vec<_>> = words.iter().map(|word| flag(word)).collect();
            let flags = flags.ok_or_else(invalid)?;
            Box::new(move |one| has_flags(&flags, one))
        }
        _ => return Err(invalid()),
    };
    list.retain(|one| fits(one) == is_kept);
    Ok(list)
}

/// A condition in a template's `flags` filter, such as `up` or `forwardable`. The first element
/// holds the flags that the interface must have. The second tests the IP address.
type Flag = (Option<Flags>, Option<fn(IpAddr) -> bool>);

fn flag(word: &str) -> Option<Flag> {
    const NOT_GLOBAL: &[&str] = &[
        "0.0.0.0/32",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "224.0.0.0/4",
        "::/127",
        "fe80::/10",
        "ff00::/8",
    ];
    Some(match word {
        "up" => (Some(Flags::IFF_UP), None),
        // As in go-sockaddr, `down` sets no condition.
        "down" => (Some(Flags::empty()), None),
        "broadcast" => (Some(Flags::IFF_BROADCAST), None),
        "point-to-point" => (Some(Flags::IFF_POINTOPOINT), None),
        "loopback" => (Some(Flags::IFF_LOOPBACK), Some(|addr| addr.is_loopback())),
        "multicast" => (Some(Flags::IFF_MULTICAST), Some(|addr| addr.is_multicast())),
        "forwardable" => (None, Some(|addr| !is_in(addr, NOT_FORWARDED))),
        "global unicast" => (None, Some(|addr| !is_in(addr, NOT_GLOBAL))),
        "link-local unicast" => (
            None,
            Some(|addr| is_in(addr, &["169.254.0.0/16", "fe80::/10"])),
        ),
        "unspecified" => (None, Some(|addr| addr.is_unspecified())),
        _ => return None,
    })
}

/// Returns whether an interface passes a template's `flags` filter.
///
/// A flag describes either the interface, like `up`, or its address, like `forwardable`. As in
/// go-sockaddr, the filter passes if all of its interface flags match, or if any of its address
/// flags matches.
fn has_flags(flags: &[Flag], one: &Interface) -> bool {
    let mut required = flags.iter().filter_map(|(flags, _)| *flags).peekable();
    let of_interface =
        required.peek().is_some() && required.all(|required| one.flags.contains(required));
    let mut rules = flags.iter().filter_map(|(_, rule)| *rule);
    of_interface || rules.any(|rule| rule(one.addr))
}

fn of_rfc(number: &str) -> Option<&'static [&'static str]> {
    Some(match number {
        "1918" => &["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"],
        "3927" => &["169.254.0.0/16"],
        "4193" => &["fc00::/7"],
        "6598" => &["100.64.0.0/10"],
        "6890" => PRIVATE,
        _ => return None,
    })
}

fn sort(by: &str, mut list: Vec<Interface>) -> Result<Vec<Interface>, String> {
    type Compare = fn(&Interface, &Interface) -> Ordering;
    let mut rules: Vec<(Compare, bool)> = Vec::new();
    for word in by.split(',').map(str::trim) {
        let name = word.trim_start_matches(['+', '-']).to_lowercase();
        let compare: Compare = match name.as_str() {
            "address" => |a, b| a.addr.cmp(&b.addr),
            "default" => |a, b| b.is_default.cmp(&a.is_default),
            "name" => |a, b| a.name.cmp(&b.name),
            "private" => |a, b| is_in(b.addr, PRIVATE).cmp(&is_in(a.addr, PRIVATE)),
            "size" => |a, b| a.bits.cmp(&b.bits),
            "type" => |a, b| a.addr.is_ipv6().cmp(&b.addr.is_ipv6()),
            _ => {
                return Err(format!("has a template with the unknown sort key {word:?}"));
            }
        };
        rules.push((compare, word.starts_with('-')));
    }
    list.sort_by(|a, b| {
        let orders = rules.iter().map(|(compare, is_reversed)| {
            let order = compare(a, b);
            if *is_reversed { order.reverse() } else { order }
        });
        orders.fold(Ordering::Equal, Ordering::then)
    });
    Ok(list)
}

/// Implements the `math` function of address templates. `what` selects the operation: `address`
/// adds `by` to the IP address, `network` picks the host at offset `by` in the network, and `mask`
/// keeps the first `by` bits.
fn math(what: &str, by: &str, one: &Interface) -> Result<Interface, String> {
    let invalid =
        || format!("has a template with invalid math {what} {by:?}; use a number such as +1");
    let (addr, width) = number(one.addr);
    let network_bits = mask(one.bits, width);
    let moved = match what.to_lowercase().as_str() {
        "mask" => {
            let bits: u32 = by.parse().map_err(|_invalid| invalid())?;
            let cut = address(addr & mask(bits.min(width), width), width);
            return Ok(Interface {
                addr: cut,
                bits: bits.min(one.bits),
                ..one.clone()
            });
        }
        _ if !by.trim_start().starts_with(['+', '-']) => return Err(invalid()),
        "address" => {
            let by: i64 = by.trim().parse().map_err(|_invalid| invalid())?;
            addr.wrapping_add_signed(by.into())
        }
        "network" => {
            let by: i64 = by.trim().parse().map_err(|_invalid| invalid())?;
            (addr & network_bits)
                | (0_u128.wrapping_add_signed(by.into()) & !network_bits & mask(width, width))
        }
        _ => return Err(invalid()),
    };
    Ok(Interface {
        addr: address(moved, width),
        ..one.clone()
    })
}
