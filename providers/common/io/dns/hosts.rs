//! The hosts file, as described in hosts(5).

use std::net::IpAddr;

/// The path of the hosts file.
const PATH: &str = "/etc/hosts";

/// Reads the hosts file of the system. If it cannot be read, it counts as empty, as in the C
/// library.
pub(super) fn text() -> String {
    // Lossy decoding is safe: host names are ASCII even if the file is not UTF-8.
    let bytes = std::fs::read(PATH).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the IPv4 and IPv6 addresses of `host` in `text`, the content of a hosts file. The result
/// is empty if `host` is not listed.
pub(super) fn addresses(text: &str, host: &str) -> Vec<IpAddr> {
    let bare = |name: &str| name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
    let host = bare(host);
    let mut found = Vec::new();
    for line in text.lines() {
        let line = line.split('#').next().unwrap_or_default();
        let mut words = line.split_whitespace();
        let ip = words.next().and_then(|word| word.parse().ok());
        if let Some(ip) = ip
            && words.any(|name| bare(name) == host)
            && !found.contains(&ip)
        {
            found.push(ip);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_file_gives_all_addresses_in_order() {
        let text = "\
            # 10.0.0.9 node1\n\
            127.0.0.1\tlocalhost # node1\n\
            10.0.0.2 node2.corp Node1 alias\n\
            fd00::1  node1\n\
            fe80::1%eth0 node1\n\
            10.0.0.2 node1\n\
            10.0.0.3\n";
        let rows: [(&str, &[&str]); 6] = [
            ("node1", &["10.0.0.2", "fd00::1"]),
            ("NODE1.", &["10.0.0.2", "fd00::1"]),
            ("node2.corp", &["10.0.0.2"]),
            ("node2", &[]),
            ("10.0.0.3", &[]),
            ("localhost", &["127.0.0.1"]),
        ];
        for (host, wanted) in rows {
            let wanted: Vec<IpAddr> = wanted.iter().map(|ip| ip.parse().unwrap()).collect();
            assert_eq!(addresses(text, host), wanted, "{host}");
        }
    }
}
