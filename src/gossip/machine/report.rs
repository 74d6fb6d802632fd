//! Counts failures and rejected messages, and logs those that an operator can act on.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::{LogLimiter, Refusal};
use quorate_base::log::{debug, warn};
use quorate_base::types::{NodeId, NodeName, Reason};
use tokio::time::Instant;

use crate::conflict::{Conflict, ConflictKind, PeerIdentity};
use crate::conflict_log::{ConflictLog, SeenConflict};
use crate::counters::Counters;
use crate::detector::Rejected;
use crate::error::GossipError;
use crate::key::Fingerprint;
use crate::keys::{KeyUse, KeyUses};
use crate::table::{List, Table};
use crate::wire::Mismatch;

/// The agent warns that UDP may be blocked if one member misses this many UDP probes in a minute
/// but answers over TCP each time.
///
/// Ordinary packet loss does not trigger the warning: a 10% loss rate causes only about three such
/// misses a minute.
const TCP_ONLY_WARNING: usize = 8;

/// Maximum number of events kept in `Report::tcp_only`. Each event is a member missing a UDP probe
/// but answering over TCP.
const TCP_ONLY_KEPT: usize = 64;

/// The key for log rate limiting. Events with the same key are logged at most once a minute.
#[derive(Debug, PartialEq, Eq)]
enum LogKey {
    Conflict(ConflictKind, SocketAddr, Option<NodeId>),
    Key(IpAddr, Mismatch),
    TcpOnly(NodeId),
}

/// Gossip diagnostics: counters, recent conflicts, key usage and log rate limits.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) counters: Counters,
    pub(super) key_uses: KeyUses,
    pub(super) conflicts: ConflictLog,
    /// The list of recent member conflicts, if it has changed since `Driver` last sent it to
    /// subscribers.
    pub(super) unpublished: Option<Arc<[SeenConflict]>>,
    /// Whether anything but this agent itself has ever connected to the gossip port.
    pub(crate) was_called: bool,
    /// The last agent that advertised this agent's address when the two spoke, and the time.
    pub(crate) same_address: Option<(NodeId, Instant)>,
    /// The last agent that was refused for having no key, and the time.
    pub(crate) unencrypted_caller: Option<(SocketAddr, Instant)>,
    /// Whether the agent has yet to receive its keys. Members that look for an earlier owner of its
    /// address then have another key, which is no mistake.
    pub(crate) awaits_keys: bool,
    tcp_only: VecDeque<(NodeId, Instant)>,
    log: LogLimiter<LogKey>,
}

impl Report {
    pub(super) fn conflict(&mut self, now: Instant, conflict: Conflict) {
        let conflict = self.conflicts.note(conflict, now);
        let (kind, theirs) = (conflict.kind, &conflict.theirs);
        let refusal = Refusal {
            what: "member refused",
            node: theirs.name.as_ref().map(NodeName::as_str),
            addr: theirs.addr,
            reason: kind.code(),
            error: &conflict,
        };
        let key = LogKey::Conflict(kind, theirs.addr, theirs.node_id);
        refusal.log(&mut self.log, key, now);
        if let Some(list) = self.conflicts.publish(now) {
            self.unpublished = Some(Arc::from(list));
        }
    }

    /// Counts and logs a conflict with a peer, such as a duplicate node name. Either side may have
    /// refused the other.
    pub(super) fn refused(&mut self, now: Instant, conflict: &Conflict) {
        let counters = &mut self.counters;
        match conflict.kind {
            ConflictKind::Cluster | ConflictKind::AmbiguousCluster => counters.turned_cluster += 1,
            ConflictKind::NodeId | ConflictKind::NodeName => counters.turned_duplicate += 1,
            ConflictKind::Datacenter => {}
        }
        self.conflict(now, conflict.clone());
    }

    /// Reports a datagram from another cluster, and schedules a member list exchange to learn the
    /// sender's name.
    ///
    /// If this agent has no cluster id yet, it skips the exchange. The exchange would reveal a
    /// second cluster, and an agent that knows of two clusters joins neither.
    pub(super) fn other_cluster(&mut self, now: Instant, table: &mut Table, from: SocketAddr) {
        let mut ours = PeerIdentity::from(&**table.list.own());
        let has_no_cluster = ours.cluster.is_none();
        ours.cluster = table.list.cluster();
        let conflict = Conflict {
            kind: if has_no_cluster {
                ConflictKind::AmbiguousCluster
            } else {
                ConflictKind::Cluster
            },
            ours,
            theirs: PeerIdentity::unknown(from),
            own: true,
            refused_by: None,
        };
        if !has_no_cluster && !self.conflicts.is_named(&conflict) {
            table.follow_ups.conflicting = Some(from);
        }
        self.refused(now, &conflict);
    }

    /// Counts a failed outgoing member list exchange.
    pub(crate) const fn exchange_failed(&mut self, error: &GossipError) {
        use GossipError::{KeyAbsentThere, KeyMismatch, KeyMissing};
        if !self.awaits_keys
            && matches!(
                error,
                KeyMismatch { .. } | KeyAbsentThere { .. } | KeyMissing { .. }
            )
        {
            self.counters.turned_key += 1;
        }
        self.counters.exchanges_failed += 1;
    }

    /// Counts a datagram that the failure detector did not accept.
    pub(super) fn datagram_rejected(&mut self, addr: SocketAddr, error: Rejected) {
        if matches!(error, Rejected::Malformed) {
            self.counters.turned_malformed += 1;
        }
        debug!(%addr, %error, "gossip datagram ignored");
    }

    /// Reports a received message that either could not be decrypted or was plaintext when
    /// encryption is required.
    pub(super) fn key_mismatch(
        &mut self,
        now: Instant,
        list: &List,
        addr: SocketAddr,
        why: Mismatch,
    ) {
        if self.awaits_keys {
            return;
        }
        self.counters.turned_key += 1;
        if why == Mismatch::Unencrypted {
            self.unencrypted_caller = Some((addr, now));
        }
        let refusal = Refusal {
            what: "gossip encryption key mismatch",
            node: name_at(list, addr),
            addr,
            reason: Reason::KeyMismatch.code(),
            error: &why,
        };
        refusal.log(&mut self.log, LogKey::Key(addr.ip(), why), now);
    }

    /// Counts a message that was decrypted with a key other than the primary one.
    pub(crate) fn key_used(&mut self, last: Instant, from: SocketAddr, key: Fingerprint) {
        let count = self.key_uses.get(&key).map_or(0, |used| used.count) + 1;
        self.key_uses.insert(key, KeyUse { count, last, from });
        self.counters.opened_by_accepted_key += 1;
    }

    /// Counts a member that missed a UDP probe but answered over TCP. Warns if that happens often,
    /// because UDP may be blocked.
    pub(super) fn answered_tcp_only(&mut self, now: Instant, list: &List, node_id: NodeId) {
        let recent = &mut self.tcp_only;
        recent.retain(|(_, at)| now.saturating_duration_since(*at) <= Duration::from_mins(1));
        recent.push_front((node_id, now));
        recent.truncate(TCP_ONLY_KEPT);
        if recent.iter().filter(|(id, _)| *id == node_id).count() >= TCP_ONLY_WARNING
            && let Some(entry) = list.get(node_id)
            && self.log.allow(LogKey::TcpOnly(node_id), now).is_some()
        {
            let (node, addr) = (&entry.info.name, entry.info.gossip_addr);
            warn!(%node, %addr, "member answers over TCP but not over UDP; is UDP blocked?");
        }
    }
}

/// Returns the name of the member at `addr`. If only one member has that IP address, the port is
/// ignored, because TCP connections come from ephemeral ports.
fn name_at(list: &List, addr: SocketAddr) -> Option<&str> {
    let all = list.roster().iter().map(|entry| &entry.info);
    let at_ip: Vec<_> = all.filter(|it| it.gossip_addr.ip() == addr.ip()).collect();
    let mut others = at_ip.iter().filter(|it| it.node_id != list.own().node_id);
    let found = others.find(|it| it.gossip_addr == addr || at_ip.len() == 1);
    found.map(|info| info.name.as_str())
}
