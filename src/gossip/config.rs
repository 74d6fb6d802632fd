//! The settings of gossip.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::keyring::Keyring;
use super::keys::Keys;
use crate::host::Host;
use crate::types::{Announcement, NodeId};

/// The interval of periodic work.
pub(super) const TICK: Duration = Duration::from_secs(1);

/// What gossip needs to start.
#[derive(Debug, Clone)]
pub struct GossipConfig {
    /// The computer to listen on and to dial from.
    pub host: Arc<dyn Host>,
    /// Where to listen, over UDP and TCP; port 8301 by default in the agent. Port 0 takes any
    /// port that is free for both.
    pub bind: SocketAddr,
    /// This agent's announcement. `gossip_addr` is the advertised address; a port of 0 in it is
    /// replaced by the bound port.
    pub announcement: Announcement,
    /// The encryption keys; `None` for unencrypted gossip.
    pub keys: Option<Keys>,
    /// The addresses of members before this agent restarted. If one of them appears at another
    /// address, its old address is checked first.
    pub homes: Vec<(NodeId, SocketAddr)>,
    /// Whether a blank agent defers callers from a cluster until
    /// [`Gossip::open`](super::Gossip::open), so that its own join sources come first.
    pub is_reserved: bool,
    /// Intervals and timeouts.
    pub tuning: Tuning,
}

/// What the agent sets in addition to [`GossipConfig`], whose list of public fields is fixed.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// `encrypt_verify_incoming = false`.
    pub(crate) accepts_unencrypted: bool,
    /// `encrypt_verify_outgoing = false`.
    pub(crate) sends_unencrypted: bool,
    pub(crate) disable_coordinates: bool,
    /// The keyring that chose [`GossipConfig::keys`].
    pub(crate) keyring: Keyring,
}

/// The intervals and timeouts of the protocol. The defaults are for a local network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tuning {
    /// How often one member is probed. Default 1 s (memberlist's `ProbeInterval`). Smaller finds
    /// failures sooner and costs two datagrams per probe.
    pub probe_period: Duration,
    /// How long a direct probe may take before others are asked to probe too; shorter than the
    /// period. Default 500 ms (memberlist's `ProbeTimeout`).
    pub probe_timeout: Duration,
    /// The suspicion timeout for a member whose host is unreachable. It grows beyond 64 members,
    /// and while this agent is overloaded. Default 2 s: half of memberlist's, because the suspect
    /// is also pinged and checked over TCP.
    pub suspicion: Duration,
    /// The timeout of one check over TCP. Default 1 s.
    pub confirmation: Duration,
    /// The suspicion timeout for a member that accepts connections but does not answer. Default 7
    /// s: a process survives a pause of 5 s, and one that hangs has failed within 10 s.
    pub hung: Duration,
    /// How often the whole list is exchanged with a random member, in a pool of up to 32; grows
    /// with the logarithm of the size. Default 30 s (memberlist's `PushPullInterval`).
    pub push_pull: Duration,
    /// How long a failed member stays in the list. Default 72 h (Consul's `reconnect_timeout`).
    pub failed_kept: Duration,
    /// How long a join of one address may take, all steps together. Default 10 s (memberlist's
    /// `TCPTimeout`).
    pub join_deadline: Duration,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            probe_period: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            suspicion: Duration::from_secs(2),
            confirmation: Duration::from_secs(1),
            hung: Duration::from_secs(7),
            push_pull: Duration::from_secs(30),
            failed_kept: Duration::from_hours(72),
            join_deadline: Duration::from_secs(10),
        }
    }
}
