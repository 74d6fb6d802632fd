//! An address as written in `retry_join`: a host and an optional port.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Maximum length of a DNS name, in characters (RFC 1035, section 2.3.4).
const HOST_CHARS_MAX: usize = 253;

/// A string that is not an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not an address: {why}")]
pub struct AddressError {
    /// The rejected input.
    pub text: String,
    /// Why the address is invalid.
    pub why: &'static str,
}

/// A host (an IP address or a DNS name) with an optional port and an optional node name.
///
/// Accepts the same forms as Consul: `10.0.0.5`, `10.0.0.5:8401`, `[2001:db8::5]`,
/// `[2001:db8::5]:8301`, `2001:db8::5`, `name.example.org`, `name.example.org:8301`, and any of
/// them after `node-name/`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Address {
    host: String,
    port: Option<u16>,
}

impl Address {
    /// The host: an IP address without brackets, or a DNS name.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The port, if one was written.
    pub const fn port(&self) -> Option<u16> {
        self.port
    }

    /// The socket address, if the host is an IP address.
    pub fn to_socket_addr(&self, default_port: u16) -> Option<SocketAddr> {
        let ip: IpAddr = self.host.parse().ok()?;
        Some(SocketAddr::new(ip, self.port.unwrap_or(default_port)))
    }
}

impl From<SocketAddr> for Address {
    fn from(addr: SocketAddr) -> Self {
        Self {
            host: addr.ip().to_string(),
            port: Some(addr.port()),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.port, self.host.contains(':')) {
            (Some(port), true) => write!(f, "[{}]:{port}", self.host),
            (Some(port), false) => write!(f, "{}:{port}", self.host),
            (None, _) => f.write_str(&self.host),
        }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let fail = |why| AddressError {
            text: text.to_owned(),
            why,
        };
        if let Some((_, why)) = COMMON_MISTAKES
            .iter()
            .find(|(mark, _)| text.contains(*mark))
        {
            return Err(fail(why));
        }
        if text.contains("://") {
            return Err(fail(
                "is a URL; write only the host, and the gossip port if it is not 8301",
            ));
        }
        let place = match text.split_once('/') {
            Some(("", _)) => return Err(fail("empty node name before the slash")),
            Some((network, bits)) if is_range(network, bits) => {
                return Err(fail("is a range of addresses; write one address per entry"));
            }
            Some((_node, place)) => place,
            None => text,
        };
        let (host, port) = split_port(place).map_err(fail)?;
        check_host(host).map_err(fail)?;
        let port = port
            .map(|digits| parse_port(digits).map_err(fail))
            .transpose()?;
        Ok(Self {
            host: host.to_owned(),
            port,
        })
    }
}

/// Characters that are invalid in an address, each with a hint about the likely mistake.
const COMMON_MISTAKES: [(char, &str); 4] = [
    (',', "has a comma; write one address per entry"),
    (' ', "has a space; write one address per entry"),
    (
        '=',
        "is part of a `provider=...` string; write the whole string as one entry, in quotes",
    ),
    ('"', "has a quote in it; remove the quote"),
];

fn is_range(network: &str, bits: &str) -> bool {
    let network = network.trim_start_matches('[').trim_end_matches(']');
    network.parse::<IpAddr>().is_ok()
        && !bits.is_empty()
        && bits.bytes().all(|b| b.is_ascii_digit())
}

/// The host, and the unparsed port if there is one.
type HostPort<'a> = (&'a str, Option<&'a str>);

/// Splits `host:port`, `[v6]:port`, `[v6]` or a bare IPv6 address into host and port.
fn split_port(place: &str) -> Result<HostPort<'_>, &'static str> {
    if let Some(rest) = place.strip_prefix('[') {
        let (host, after) = rest.split_once(']').ok_or("no closing bracket")?;
        if host.parse::<Ipv6Addr>().is_err() {
            return Err("brackets must contain an IPv6 address");
        }
        return match (after, after.strip_prefix(':')) {
            ("", _) => Ok((host, None)),
            (_, Some(port)) => Ok((host, Some(port))),
            (_, None) => Err("something other than a port follows the bracket"),
        };
    }
    if place.parse::<Ipv6Addr>().is_ok() {
        return Ok((place, None));
    }
    match place.split_once(':') {
        Some((_, port)) if port.contains(':') => Err("an IPv6 address with a port needs brackets"),
        Some((host, port)) => Ok((host, Some(port))),
        None => Ok((place, None)),
    }
}

fn check_host(host: &str) -> Result<(), &'static str> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':');
    if host.is_empty() {
        return Err("no host");
    }
    if host.len() > HOST_CHARS_MAX {
        return Err("the host is longer than 253 characters");
    }
    if host.chars().all(is_good) {
        Ok(())
    } else {
        Err("a host may contain only letters, digits, . - and _")
    }
}

fn parse_port(digits: &str) -> Result<u16, &'static str> {
    let why = "a port is a number from 1 to 65535";
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(why);
    }
    match digits.parse() {
        Ok(0) | Err(_) => Err(why),
        Ok(port) => Ok(port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> Option<(String, Option<u16>)> {
        text.parse::<Address>()
            .ok()
            .map(|a| (a.host().to_owned(), a.port()))
    }

    #[test]
    fn all_documented_address_forms_parse() {
        let rows = [
            ("10.0.0.5", "10.0.0.5", None),
            ("10.0.0.5:8401", "10.0.0.5", Some(8401)),
            ("[2001:db8::5]", "2001:db8::5", None),
            ("[2001:db8::5]:8301", "2001:db8::5", Some(8301)),
            ("2001:db8::5", "2001:db8::5", None),
            ("consul.example.org", "consul.example.org", None),
            ("consul.example.org:8301", "consul.example.org", Some(8301)),
            ("s1/10.0.0.5:1", "10.0.0.5", Some(1)),
        ];
        for (text, host, port) in rows {
            assert_eq!(parts(text), Some((host.to_owned(), port)), "{text}");
        }
    }

    #[test]
    fn invalid_address_is_rejected() {
        for text in [
            "",
            ":8301",
            "/10.0.0.5",
            "10.0.0.5:0",
            "10.0.0.5:65536",
            "10.0.0.5:+1",
            "[::1",
            "[10.0.0.5]:1",
            "[::1]x",
            "1:2:3:4",
            "a b",
            "host:",
        ] {
            assert_eq!(parts(text), None, "{text}");
        }
    }

    #[test]
    fn common_mistakes_get_hints() {
        let rows = [
            ("10.0.0.1, 10.0.0.2", "one address per entry"),
            ("10.0.0.1 10.0.0.2", "one address per entry"),
            ("http://10.0.0.1:8500", "is a URL"),
            ("10.0.0.0/24", "is a range"),
            ("2001:db8::/32", "is a range"),
            ("tag_value=server", "the whole string as one entry"),
        ];
        for (text, wanted) in rows {
            let told = text.parse::<Address>().unwrap_err().why;
            assert!(told.contains(wanted), "{text}: {told}");
        }
        assert_eq!(
            parts("10.0.0.1/10.0.0.2"),
            Some(("10.0.0.2".to_owned(), None))
        );
    }

    #[test]
    fn addresses_round_trip() {
        for text in ["10.0.0.5", "10.0.0.5:8401", "[2001:db8::5]:8301", "name:1"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
    }
}
