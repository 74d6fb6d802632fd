//! Gossip configuration.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Host;
use quorate_base::types::{Announcement, NodeId};

use super::keyring::Keyring;
use super::keys::Keys;

/// How often gossip runs its periodic work, such as removing expired members.
pub(super) const TICK: Duration = Duration::from_secs(1);

/// The configuration for starting gossip.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct GossipConfig {
    /// The host, real or simulated, that provides the sockets.
    pub host: Arc<dyn Host>,
    /// The address to listen on for UDP and TCP. The agent's default port is 8301. Port 0 selects a
    /// port that is free for both protocols.
    pub bind: SocketAddr,
    /// What this agent tells other members about itself, such as its name and address. If
    /// `gossip_addr` has port 0, the port that was actually bound is advertised instead.
    pub announcement: Announcement,
    /// The encryption keys; `None` for unencrypted gossip.
    pub keys: Option<Keys>,
    /// The addresses that members had before this agent restarted. Before accepting a different
    /// address for one of these members, this agent checks whether the member still answers at its
    /// old address.
    pub homes: Vec<(NodeId, SocketAddr)>,
    /// Whether to try this agent's own `retry_join` entries before letting other agents pull it
    /// into their cluster. If true, and this agent has no cluster yet, member lists from existing
    /// clusters are set aside until [`Gossip::open`](super::Gossip::open) is called.
    pub is_reserved: bool,
    /// Intervals and timeouts.
    pub tuning: Tuning,
    /// `encrypt_verify_incoming = false`.
    pub accepts_unencrypted: bool,
    /// `encrypt_verify_outgoing = false`.
    pub sends_unencrypted: bool,
    pub disable_coordinates: bool,
    /// Whether `keys` only stand in until the agent has enrolled.
    pub awaits_keys: bool,
    /// The keyring that `keys` came from.
    pub keyring: Keyring,
    /// The clusters that this agent's cluster replaces.
    pub predecessors: quorate_autojoin::bootstrap::Predecessors,
    /// The clusters whose clients this agent ignores until it has a cluster.
    pub strays: std::collections::BTreeSet<quorate_base::types::ClusterId>,
    pub spread: Spread,
    /// `serf_lan_allowed_cidrs`; see [`Trust`](super::Trust).
    pub allowed: Vec<ipnet::IpNet>,
    /// The prefix length of the advertised address, if an interface of this machine has it.
    pub prefix: Option<u8>,
}

/// How updates are gossiped. The defaults are memberlist's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spread {
    /// The interval between gossip rounds, after the first quick ones (`GossipInterval`).
    pub interval: Duration,
    /// Number of members contacted in each round and in each indirect probe (`GossipNodes`).
    pub nodes: usize,
    /// Scales how often each update is sent (`RetransmitMult`).
    pub retransmit_mult: u32,
}

impl Default for Spread {
    fn default() -> Self {
        Self {
            interval: Duration::from_millis(200),
            nodes: 3,
            retransmit_mult: 4,
        }
    }
}

/// The intervals and timeouts of the protocol. The defaults are for a local network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tuning {
    /// The interval between probes of a random member. Default 1 s (memberlist's `ProbeInterval`).
    /// A shorter interval detects failures sooner; each probe costs two datagrams.
    pub probe_period: Duration,
    /// How long to wait for a probe's ack before asking other members to probe the same target.
    /// Must be shorter than `probe_period`. Default 500 ms (memberlist's `ProbeTimeout`).
    pub probe_timeout: Duration,
    /// How long to wait before a suspected member is declared failed, if its host is unreachable.
    /// The wait is extended in clusters of 128 or more members, and while this agent doubts itself.
    ///
    /// The default is 2 s, half of memberlist's timeout. That is enough because the suspect also
    /// gets extra pings and a TCP check.
    pub suspicion: Duration,
    /// The timeout for checking over TCP whether a member is alive. Default 1 s.
    pub confirmation: Duration,
    /// How long to wait before a member is declared failed, if it accepts connections but does not
    /// respond. Default 5 s.
    ///
    /// The default is long enough that a member can stall for 5 s without being declared failed. It
    /// is short enough that a hang is detected within 10 s in total: 1 to 2 s until the member is
    /// first suspected, this wait, and 2 s for the leader's own check.
    pub hung: Duration,
    /// How often the whole member list is exchanged with a random member. Above 32 members, the
    /// interval grows with the logarithm of the cluster size. Default 30 s (memberlist's
    /// `PushPullInterval`).
    pub push_pull: Duration,
    /// How long a failed member stays in the list. Default 72 h (Consul's `reconnect_timeout`).
    pub failed_kept: Duration,
    /// The total timeout for joining one address. Default 10 s (memberlist's `TCPTimeout`).
    pub join_deadline: Duration,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            probe_period: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            suspicion: Duration::from_secs(2),
            confirmation: Duration::from_secs(1),
            hung: Duration::from_secs(5),
            push_pull: Duration::from_secs(30),
            failed_kept: Duration::from_hours(72),
            join_deadline: Duration::from_secs(10),
        }
    }
}
