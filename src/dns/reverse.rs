//! Reads the names of PTR queries.

use std::net::IpAddr;

use hickory_proto::rr::Name;

/// Parses a reverse lookup name, such as `1.0.0.127.in-addr.arpa.`. Returns `None` unless the name
/// denotes exactly one IP address.
pub(super) fn address(name: &Name) -> Option<IpAddr> {
    let net = name.parse_arpa_name().ok()?;
    (net.prefix_len() == net.max_prefix_len()).then_some(net.addr())
}

/// Whether a name is below `arpa.`, the domain of reverse look-ups.
pub(super) fn is_reverse(name: &Name) -> bool {
    let last = name.iter().next_back();
    last.is_some_and(|label| label.eq_ignore_ascii_case(b"arpa"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zone::host_name;

    #[test]
    fn only_complete_reverse_name_parses() {
        let address = |text: &str| address(&host_name(text).unwrap());
        assert_eq!(
            address("71.11.0.127.in-addr.arpa"),
            "127.0.11.71".parse().ok()
        );
        assert_eq!(address("0.127.in-addr.arpa"), None);
        assert_eq!(address("web.service.consul"), None);
        let digits = format!("5.{}8.b.d.0.1.0.0.2.ip6.arpa", "0.".repeat(23));
        assert_eq!(address(&digits), "2001:db8::5".parse().ok());
    }
}
