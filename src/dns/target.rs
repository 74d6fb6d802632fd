//! Parses a name in the agent's domain into the node, service or address to look up.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The labels that select the kind of lookup, such as `node` in `web1.node.dc1.consul`.
///
/// Quorate does not support all of Consul's kinds, for example `connect`. The unsupported kinds are
/// listed anyway, so that such names get NXDOMAIN instead of being misparsed.
const KINDS: &[&str] = &[
    "service", "node", "addr", "query", "connect", "virtual", "ingress",
];

/// What a queried name refers to.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// A node.
    Node(String),
    /// The instances of a service.
    Service {
        /// The service's name.
        name: String,
        /// Only instances with this tag.
        tag: Option<String>,
        /// Only instances that have a port with this name. SRV records then show that port.
        port: Option<String>,
    },
    /// The instances that the prepared query with this name or id finds.
    Query(String),
    /// An IP address encoded in the name, as in `7f000001.addr.consul`.
    Address(IpAddr),
    /// A name that doesn't exist.
    Nothing,
}

/// Determines what a DNS name refers to. `labels` is the part before the domain, in lower case:
/// `["web", "service"]` for `web.service.consul`. Also returns the datacenter, if the name has one.
pub(super) fn read(labels: &[String], is_srv: bool) -> (Target, Option<&str>) {
    let is_kind = |label: &str| KINDS.contains(&label);
    // RFC 2782 style SRV queries may omit the `service` label, as in `_web._tcp.consul`.
    let is_bare = |label: &str| is_srv && label.starts_with('_');
    // A port may be named like a kind, as in `web.service.query.port.consul`.
    let port_name_at = labels
        .array_windows()
        .rposition(|[before, _, after]| (before == "service" || before == "dc") && after == "port")
        .map(|before| before + 1);
    let mut numbered = labels.iter().map(String::as_str).enumerate();
    let Some((at, kind)) = numbered
        .rfind(|(at, label)| Some(*at) != port_name_at && (is_kind(label) || is_bare(label)))
    else {
        return (Target::Nothing, None);
    };
    let (kind, end) = if is_kind(kind) {
        (kind, at)
    } else {
        ("service", at + 1)
    };
    let parts = labels.get(..end).unwrap_or_default();
    let (port, place) = match labels.get(at + 1..).unwrap_or_default() {
        [name, word, place @ ..] | [place @ .., name, word]
            if kind == "service" && word == "port" =>
        {
            (Some(name), place)
        }
        place => (None, place),
    };
    let datacenter = match place {
        _ if kind == "addr" => return (address(parts), None),
        [] => None,
        [name] => Some(name.as_str()),
        [name, word] if word == "dc" => Some(name.as_str()),
        _ => return (Target::Nothing, None),
    };
    let target = match kind {
        "service" => service(parts, port.cloned()),
        "query" => query(parts),
        "node" if !parts.is_empty() => Target::Node(parts.join(".")),
        _ => Target::Nothing,
    };
    (target, datacenter)
}

fn service(parts: &[String], port: Option<String>) -> Target {
    if let [name, tag] = parts
        && let (Some(name), Some(tag)) = (name.strip_prefix('_'), tag.strip_prefix('_'))
    {
        // In `_web._tcp`, `tcp` is only the protocol label that RFC 2782 requires. Any other word
        // in its place is a service tag, as in `_web._primary`.
        let tag = Some(tag).filter(|tag| !["tcp", ""].contains(tag));
        return Target::Service {
            name: name.to_owned(),
            tag: tag.map(ToOwned::to_owned),
            port,
        };
    }
    match parts {
        [] => Target::Nothing,
        [tag @ .., name] => Target::Service {
            name: name.clone(),
            tag: Some(tag.join(".")).filter(|tag| !tag.is_empty()),
            port,
        },
    }
}

fn query(parts: &[String]) -> Target {
    let name = match parts {
        [] => return Target::Nothing,
        // The form of RFC 2782, as in `_db._tcp`. The protocol is ignored.
        [first, .., last] if first.starts_with('_') && last.starts_with('_') => {
            let name = parts.get(..parts.len() - 1).unwrap_or_default();
            name.join(".").split_off(1)
        }
        _ => parts.join("."),
    };
    Target::Query(name)
}

fn address(parts: &[String]) -> Target {
    let [digits] = parts else {
        return Target::Nothing;
    };
    // Check the digits first, because `from_str_radix` would also accept a leading `+`.
    if !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Target::Nothing;
    }
    let address = match digits.len() {
        8 => u32::from_str_radix(digits, 16)
            .ok()
            .map(|bits| IpAddr::from(Ipv4Addr::from_bits(bits))),
        32 => u128::from_str_radix(digits, 16)
            .ok()
            .map(|bits| IpAddr::from(Ipv6Addr::from_bits(bits))),
        _ => None,
    };
    address.map_or(Target::Nothing, Target::Address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, is_srv: bool) -> Target {
        let labels: Vec<String> = name.split('.').map(ToOwned::to_owned).collect();
        let (target, datacenter) = super::read(&labels, is_srv);
        assert!(matches!(datacenter, None | Some("dc1")), "{name}");
        target
    }

    fn service(name: &str, tag: Option<&str>) -> Target {
        Target::Service {
            name: name.to_owned(),
            tag: tag.map(ToOwned::to_owned),
            port: None,
        }
    }

    #[test]
    fn port_follows_the_service_and_may_be_named_like_a_kind() {
        for port in ["http", "query", "service", "port"] {
            for place in ["", ".dc1", ".dc1.dc"] {
                let expected = Target::Service {
                    name: "web".to_owned(),
                    tag: Some("v1".to_owned()),
                    port: Some(port.to_owned()),
                };
                let name = format!("v1.web.service.{port}.port{place}");
                assert_eq!(read(&name, true), expected, "{name}");
            }
        }
        assert_eq!(read("port.service", true), service("port", None));
        assert_eq!(read("n1.node.http.port", true), Target::Nothing);
    }

    #[test]
    fn service_name_has_optional_tag_and_datacenter() {
        for place in ["", ".dc1", ".dc1.dc"] {
            let asked = |name: &str| read(&format!("{name}.service{place}"), false);
            assert_eq!(asked("web"), service("web", None));
            assert_eq!(asked("v1.web"), service("web", Some("v1")));
            assert_eq!(asked("v1.2.web"), service("web", Some("v1.2")));
            assert_eq!(asked("node"), service("node", None));
        }
    }

    #[test]
    fn port_and_datacenter_come_in_any_order() {
        for port in ["metrics", "query"] {
            for name in [
                "web.service.PORT.port.dc2.dc",
                "web.service.dc2.dc.PORT.port",
            ] {
                let name = name.replace("PORT", port);
                let labels: Vec<_> = name.split('.').map(str::to_owned).collect();
                let wanted = super::service(&labels[..1], Some(port.to_owned()));
                assert_eq!(super::read(&labels, true), (wanted, Some("dc2")), "{name}");
            }
        }
    }

    #[test]
    fn rfc_2782_protocol_label_is_tag() {
        assert_eq!(read("_web._tcp.service", false), service("web", None));
        assert_eq!(
            read("_web._v1.service.dc1", true),
            service("web", Some("v1"))
        );
        assert_eq!(read("_web._udp.service", true), service("web", Some("udp")));
    }

    #[test]
    fn only_srv_questions_may_leave_the_label_service_out() {
        assert_eq!(read("_web._tcp", true), service("web", None));
        assert_eq!(read("_web._tcp.dc1", true), service("web", None));
        assert_eq!(read("_web._tcp", false), Target::Nothing);
    }

    #[test]
    fn name_of_a_query_may_have_dots_or_the_form_of_rfc_2782() {
        for name in ["a.db.query", "a.db.query.dc1", "_a.db._tcp.query"] {
            assert_eq!(read(name, true), Target::Query("a.db".to_owned()), "{name}");
        }
    }

    #[test]
    fn node_may_have_dots_in_its_name() {
        assert_eq!(read("s1.node", false), Target::Node("s1".to_owned()));
        assert_eq!(read("a.b.node.dc1", false), Target::Node("a.b".to_owned()));
    }

    #[test]
    fn addr_label_must_be_hex_digits() {
        let address = |text: &str| Target::Address(text.parse().unwrap());
        assert_eq!(read("7f000b47.addr.dc1", false), address("127.0.11.71"));
        let long = "20010db8000000000000000000000005.addr";
        assert_eq!(read(long, false), address("2001:db8::5"));
        for name in ["7f000b4.addr", "+f000b47.addr", "x.7f000b47.addr", "addr"] {
            assert_eq!(read(name, false), Target::Nothing, "{name}");
        }
    }

    #[test]
    fn name_may_be_in_another_datacenter() {
        for name in ["web.service.dc2", "s1.node.dc2.dc", "web.query.dc2"] {
            let labels: Vec<String> = name.split('.').map(ToOwned::to_owned).collect();
            let (target, datacenter) = super::read(&labels, false);
            assert!(
                target != Target::Nothing && datacenter == Some("dc2"),
                "{name}"
            );
        }
    }

    #[test]
    fn unsupported_names_match_nothing() {
        for name in [
            "web.service.dc1.peer",
            "web.service.a.b.c",
            "service",
            "node",
            "query",
            "web.connect",
            "web.virtual",
            "web.ingress",
            "web",
        ] {
            assert_eq!(read(name, true), Target::Nothing, "{name}");
        }
    }
}
