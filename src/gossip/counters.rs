//! What gossip counts, for `info` and for metrics.

use super::table::List;
use crate::types::MemberStatus;

/// Gauges and counters. Counters start with the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// Members in the list, this agent included, failed and left ones too.
    pub members: usize,
    /// Members that failed.
    pub failed: usize,
    /// Members that left.
    pub left: usize,
    /// Lifeguard's local health, from how late timers fire: 0 is healthy, 8 is the worst.
    pub health_score: u8,
    /// This agent is blank and has met two clusters: it joins neither, and sends no datagrams.
    pub is_torn: bool,
    /// Whether a key is set.
    pub encrypted: bool,
    /// News and membership updates that are still being retransmitted.
    pub queued: usize,
    /// Datagrams that came in.
    pub datagrams_received: u64,
    /// Datagrams that went out.
    pub datagrams_sent: u64,
    /// Datagrams that could not be sent.
    pub datagrams_unsent: u64,
    /// Datagrams and streams that were not of this protocol, or malformed.
    pub turned_malformed: u64,
    /// Messages that were refused because the encryption keys of the two agents do not match.
    pub turned_key: u64,
    /// Messages that were decrypted with a key other than the primary one.
    pub opened_by_accepted_key: u64,
    /// Datagrams and streams from another cluster.
    pub turned_cluster: u64,
    /// Push/pulls that were refused because of a duplicate node id or name.
    pub turned_duplicate: u64,
    /// Datagrams whose sender is not in the member list.
    pub turned_stranger: u64,
    /// Push/pulls that merged a list, asked for by either side.
    pub exchanges: u64,
    /// Push/pulls that failed.
    pub exchanges_failed: u64,
}

impl Counters {
    /// These counters with the numbers of members in a list.
    pub(super) fn with_members(self, list: &List) -> Self {
        let count = |status| list.visible().filter(|it| it.status() == status).count();
        Self {
            members: list.visible().count(),
            failed: count(MemberStatus::Failed),
            left: count(MemberStatus::Left),
            ..self
        }
    }
}
