//! Gossip statistics, for `quorate info` and metrics.

/// Gauges and counters. The counters are reset when the agent restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// Number of members, including this agent and members that failed or left.
    pub members: usize,
    /// Members that failed.
    pub failed: usize,
    /// Members that left.
    pub left: usize,
    /// How much this agent doubts itself, from 0 (healthy) to 8. The score rises when timers fire
    /// late, when nobody answers, and when others suspect this agent. Lifeguard, an extension of
    /// the SWIM gossip protocol, calls this "local health".
    pub health_score: u8,
    /// Whether this agent has found two clusters while it has no cluster id. If so, it joins
    /// neither and sends no datagrams.
    pub is_torn: bool,
    /// Whether a gossip encryption key is set.
    pub encrypted: bool,
    /// Broadcasts and membership updates that are still being retransmitted.
    pub queued: usize,
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Datagrams that could not be sent.
    pub datagrams_unsent: u64,
    /// Datagrams and streams rejected as malformed or as belonging to another protocol.
    pub turned_malformed: u64,
    /// Messages that were refused because the encryption keys of the two agents do not match.
    pub turned_key: u64,
    /// Messages that were decrypted with a key other than the primary one.
    pub opened_by_accepted_key: u64,
    /// Datagrams and streams rejected because they came from another cluster.
    pub turned_cluster: u64,
    /// Number of member list exchanges that were refused because of a duplicate node id or name.
    pub turned_duplicate: u64,
    /// Successful push/pulls, incoming and outgoing.
    pub exchanges: u64,
    /// Push/pulls that failed.
    pub exchanges_failed: u64,
}
