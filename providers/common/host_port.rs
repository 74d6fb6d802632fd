//! Parses `host`, `host:port` and `[v6]:port`.
//!
//! This module does no I/O.

use std::net::IpAddr;

use crate::Host;

/// Maximum length of a DNS name.
const NAME_CHARS_MAX: usize = 253;

/// Parses a host with an optional port. An error is a sentence fragment ("has ..."). The caller
/// prefixes it with a subject, such as the option's name.
pub fn parse(text: &str) -> Result<(Host, Option<u16>), String> {
    let invalid = || format!("has `{text}`, which is not an address or name with an optional port");
    if let Ok(ip) = text.parse() {
        return Ok((Host::Ip(ip), None));
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) => {
            let port = port.parse().ok().filter(|port| *port > 0);
            (host, Some(port.ok_or_else(invalid)?))
        }
        None => (text, None),
    };
    if let Some(inner) = host.strip_circumfix('[', ']') {
        let ip: IpAddr = inner.parse().map_err(|_not_an_address| invalid())?;
        return Ok((Host::Ip(ip), port));
    }
    if let Ok(ip) = host.parse::<IpAddr>() {
        // `fd00::1:8301` is ambiguous, so a port after an IPv6 address needs brackets.
        return if ip.is_ipv4() {
            Ok((Host::Ip(ip), port))
        } else {
            Err(invalid())
        };
    }
    // Keep a final dot: it means that the name is fully qualified.
    if is_name(host.strip_suffix('.').unwrap_or(host)) {
        Ok((Host::Name(host.to_owned()), port))
    } else {
        Err(invalid())
    }
}

/// Whether this can be a host name. Underscores are allowed, since container networks use them.
pub fn is_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |c: u8| c.is_ascii_alphanumeric() || c == b'-' || c == b'_';
        (1..=63).contains(&label.len()) && label.bytes().all(is_allowed)
    };
    name.len() <= NAME_CHARS_MAX && name.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_keeps_trailing_dot() {
        for (text, host, port) in [
            ("a.example.", "a.example.", None),
            ("a.example.:8301", "a.example.", Some(8301)),
            ("a.example", "a.example", None),
        ] {
            let found = parse(text).unwrap();
            assert_eq!(found, (Host::Name(host.to_owned()), port), "{text}");
        }
        assert!(parse("a..").is_err());
    }
}
