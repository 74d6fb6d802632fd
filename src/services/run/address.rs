//! Resolves the `host:port` of a check by the rules of Go's `net.Dial`, which Consul's users rely
//! on: an empty or unspecified host is this machine, any host may be in brackets, and the port may
//! be the name of a service.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use quorate_definitions::Probe;
use tokio::net::lookup_host;

/// The ports that are known even where `/etc/services` is missing, as in many containers.
const COMMON_SERVICES: &str = "ftp 21/tcp\nssh 22/tcp\nsmtp 25/tcp\ndomain 53/udp\nhttp 80/tcp\n\
    pop3 110/tcp\nhttps 443/tcp\nimaps 993/tcp\npop3s 995/tcp";

/// Splits an address into its host, without brackets, and its port, which may be empty.
pub(super) fn split(address: &str) -> (&str, &str) {
    let parts = address.rsplit_once(':').filter(|_| !address.ends_with(']'));
    let (host, port) = parts.unwrap_or((address, ""));
    (host.trim_start_matches('[').trim_end_matches(']'), port)
}

/// Whether `host` stands for this machine in either address family.
pub(super) fn is_wildcard(host: &str) -> bool {
    host.is_empty() || host.parse() == Ok(Ipv6Addr::UNSPECIFIED)
}

/// The name by which a server knows `host`, for TLS and for the `Host` header.
pub(super) fn server_name(host: &str) -> &str {
    if is_wildcard(host) { "localhost" } else { host }
}

/// The address to which a check connects, if that is known without a lookup.
pub(crate) fn probed_ip(probe: &Probe) -> Option<IpAddr> {
    let target = match probe {
        Probe::Http(http) => http
            .url
            .split_once("://")
            .map_or("", |(_scheme, rest)| rest),
        Probe::Tcp { address, .. } | Probe::H2Ping { address, .. } => address,
        Probe::Grpc { target, .. } => target,
        _ => return None,
    };
    let (host, _port) = split(target.split('/').next().unwrap_or_default());
    match server_name(host) {
        "localhost" => Some(Ipv4Addr::LOCALHOST.into()),
        name => name.parse().ok(),
    }
}

/// [`server_name`] as it is written in a URL.
pub(super) fn url_host(host: &str) -> String {
    match server_name(host) {
        ipv6 if ipv6.contains(':') => format!("[{ipv6}]"),
        name => name.to_owned(),
    }
}

/// The socket addresses of `address`, in the order in which to try them.
pub(super) async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    let (host, port) = split(address);
    let port = match port.parse() {
        Ok(port) => port,
        Err(_) if port.is_empty() => return Err(io::Error::other("missing port in address")),
        Err(_name) => service_port(port).await?,
    };
    resolve_host(host, port).await
}

/// Like [`resolve`], for an address that is already split.
pub(super) async fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if is_wildcard(host) {
        let mut local: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        if !host.is_empty() {
            local.reverse();
        }
        return Ok(local.map(|ip| SocketAddr::new(ip, port)).into());
    }
    Ok(lookup_host((host, port)).await?.collect())
}

async fn service_port(name: &str) -> io::Result<u16> {
    let listed = tokio::fs::read_to_string("/etc/services").await;
    let listed = listed.unwrap_or_default();
    let mut lines = listed.lines().chain(COMMON_SERVICES.lines());
    let port = lines.find_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let (first, port) = (words.next()?, words.next()?);
        let mut names = words.chain([first]);
        names.find(|known| known.eq_ignore_ascii_case(name))?;
        port.split('/').next()?.parse().ok()
    });
    port.ok_or_else(|| io::Error::other(format!("unknown port {name:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn port_is_a_number_or_a_service_name() {
        for (address, expected) in [("127.0.0.1:http", 80), ("[::1]:HTTPS", 443), (":08", 8)] {
            assert_eq!(resolve(address).await.unwrap()[0].port(), expected);
        }
        for address in ["localhost", "[::1]", "localhost:no-such", ":70000"] {
            let error = resolve(address).await.unwrap_err().to_string();
            assert!(error.contains(" port "), "{address}: {error}");
        }
    }
}
