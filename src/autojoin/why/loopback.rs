//! Decides whether loopback, or another wrong address of an agent, keeps its peers from reaching it.

use std::net::{IpAddr, SocketAddr};

use quorate_base::types::Warning;

/// Warns if the agent `name` advertises loopback as `own`, although one of its `peers` is on
/// another machine. `local` lists this machine's addresses, and is called only if they matter.
pub fn loopback_warning(
    name: &str,
    own: IpAddr,
    peers: impl IntoIterator<Item = SocketAddr>,
    local: impl FnOnce() -> Vec<IpAddr>,
) -> Option<Warning> {
    if !own.is_loopback() {
        return None;
    }
    let local = std::cell::LazyCell::new(local);
    let mut peers = peers.into_iter().map(|peer| peer.ip().to_canonical());
    let peer = peers.find(|ip| !ip.is_loopback() && !ip.is_unspecified() && !local.contains(ip))?;
    let advice = if local.iter().any(is_routable) {
        format!(
            "Set `bind_addr` and `advertise_addr` of {name} to an address that other machines reach, and restart it."
        )
    } else {
        format!(
            "The machine of {name} has no other address yet, so check its network and DHCP. The agent \
             takes the new address by itself, unless `bind_addr` or `advertise_addr` names loopback."
        )
    };
    let line =
        format!("{peer} cannot reach {name} at its advertised address {own}, which is loopback");
    Some(Warning::new(line, advice))
}

const fn is_routable(ip: &IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}

/// Warns if a list has this machine at another of its addresses than the one that the agent has
/// `bound`. `local` lists this machine's addresses.
pub fn unbound_warning(
    bound: SocketAddr,
    listed: impl IntoIterator<Item = SocketAddr>,
    local: &[IpAddr],
) -> Option<Warning> {
    let is_local = |addr: &SocketAddr| {
        addr.port() == bound.port() && !addr.ip().is_loopback() && local.contains(&addr.ip())
    };
    let own: Vec<SocketAddr> = listed.into_iter().filter(is_local).collect();
    if bound.ip().is_unspecified() || own.contains(&bound) {
        return None;
    }
    let ip = own.first()?.ip();
    Some(Warning::new(
        format!(
            "`retry_join` lists this machine at {ip}, but `bind_addr` is {}",
            bound.ip()
        ),
        format!(
            "Unless another agent has {ip}, set `bind_addr` to it, and restart this one. To stay in \
             the other network, make `retry_join` list the servers' addresses there: add \
             `network=` with that network's name or range to a cloud's entry."
        ),
    ))
}
