//! Decides whether an agent's loopback address keeps its peers from reaching it.

use std::net::{IpAddr, SocketAddr};

use super::Warning;

/// Warns if the agent `name` advertises loopback as `own`, although one of its `peers` is on
/// another machine. `local` lists this machine's addresses, and is called only if they matter.
pub(crate) fn loopback_warning(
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
    Some(Warning::new(
        format!("{peer} cannot reach {name} at its advertised address {own}, which is loopback"),
        format!(
            "Set `bind_addr` and `advertise_addr` of {name} to an address that other machines reach, and restart it."
        ),
    ))
}
