//! Turns the addresses that join sources list into the machines that have not answered. Each of those
//! may be a server, and counts towards the majority that a bootstrap needs (rule 5 of
//! `docs/internals/one-cluster.md`).
//!
//! A machine has several addresses, and its agent may listen on only one. Counting too few machines
//! could create a second cluster, so an address is left out only on evidence of whose it is.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// Addresses with a gossip port. Two ports of one IP address are two agents.
pub type Addresses = BTreeSet<SocketAddr>;

/// What the running servers say about the listed addresses: see [`may_claim`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims {
    /// The addresses of this server's machine.
    pub own: Addresses,
    /// The same for each other server that has answered.
    pub of_others: Vec<Addresses>,
}

/// What a server knows about the addresses that its join sources list.
#[derive(Debug, Clone, Copy)]
pub struct Census<'a> {
    pub listed: &'a Addresses,
    /// The addresses at which an agent has answered, and those that the servers advertise.
    pub known: &'a Addresses,
    /// The machines that a source has described, each with all its addresses, listed or not.
    pub machines: &'a BTreeSet<Addresses>,
    pub claims: &'a Claims,
}

impl Census<'_> {
    /// One listed address for each machine that has not answered.
    pub fn silent_machines(self) -> Addresses {
        let claimed: Addresses = distinctive(&self.claims.of_others)
            .into_iter()
            .flatten()
            .collect();
        let mut silent = self.listed - self.known;
        // An address of this machine leads here, whoever else has it.
        silent.retain(|addr| !claimed.contains(addr) && !self.claims.own.contains(addr));
        for machine in distinctive(self.machines) {
            // A machine that has not answered is represented by its first address.
            let kept = usize::from(machine.is_disjoint(self.known));
            for addr in (&machine & &silent).iter().skip(kept) {
                silent.remove(addr);
            }
        }
        silent
    }
}

/// Leaves out the addresses that several machines have, such as that of Docker's bridge. Those say
/// nothing about which machine is meant.
fn distinctive<'a>(machines: impl IntoIterator<Item = &'a Addresses> + Copy) -> Vec<Addresses> {
    let mut owners = BTreeMap::<SocketAddr, usize>::new();
    for addr in machines.into_iter().flatten() {
        *owners.entry(*addr).or_default() += 1;
    }
    let is_unique = |addr: &SocketAddr| owners.get(addr) == Some(&1);
    let unique = |machine: &Addresses| machine.iter().copied().filter(is_unique).collect();
    machines.into_iter().map(unique).collect()
}

/// Whether `addr` is another address of the server that advertises `own`, provided that no other
/// agent listens there. `interfaces` are the IP addresses of that server's machine.
pub fn may_claim(addr: SocketAddr, own: SocketAddr, interfaces: &[IpAddr]) -> bool {
    if addr.port() != own.port() {
        false
    } else if addr.ip().is_loopback() {
        // Agents on 127.0.0.1, 127.0.0.2 and so on are how people run a cluster on one machine.
        !own.ip().is_loopback() || addr.is_ipv4() != own.is_ipv4()
    } else {
        interfaces.contains(&addr.ip())
    }
}
