//! Integrates the `foca` SWIM library: provides its codec, broadcast handler and configuration, and
//! a runtime that collects its output.
//!
//! foca probes every member that it hears of. To keep it from probing strangers, such as agents of
//! another cluster, the codec hides any agent that is not in this agent's member table.

use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use bytes::{Buf, BufMut};
use foca::{Config, Header, Message, Notification, PostcardCodec, Timer};
use rand::rngs::StdRng;

use crate::gossip::config::{Spread, Tuning};
use crate::gossip::identity::Identity;
use crate::gossip::table::SharedTable;
use crate::gossip::wire::{Malformed, News, PAYLOAD_BYTES_MAX, parse_news};
use crate::types::NodeId;

/// foca with our codec and broadcast handler.
pub(crate) type Foca = foca::Foca<Identity, Codec, StdRng, NewsHandler>;

/// Minimum number of times a membership update is gossiped. In a cluster of three, SWIM's formula
/// alone would give only two transmissions, so one lost datagram could make a member miss the
/// update.
const TRANSMISSIONS_MIN: u32 = 10;

/// Each doubling of the cluster size adds this many transmissions of every membership update. A
/// value of 2 proved too low: in a cluster of fifty, one agent never heard of a member's failure.
const TRANSMISSIONS_PER_DOUBLING: u32 = 3;

/// Sets the cluster size above which suspected members get more time to respond. The timeout grows
/// once `floor(log2(members))` exceeds this value, that is, from 128 members on.
const SUSPICION_DOUBLINGS: u32 = 6;

/// Creates the foca instance for an agent that has just started.
pub(crate) fn new(identity: Identity, tuning: &Tuning, rng: StdRng, table: &SharedTable) -> Foca {
    let codec = Codec {
        table: table.clone(),
        sender: identity,
    };
    let config = config(tuning, &Spread::default(), 1);
    Foca::with_custom_broadcast(identity, config, rng, codec, NewsHandler)
}

/// Builds foca's configuration for a cluster of `members` agents. The suspicion timeout grows
/// logarithmically with the cluster size, and so does the number of times each update is gossiped.
/// This follows memberlist (`SuspicionMult`, `RetransmitMult`).
pub(crate) fn config(tuning: &Tuning, spread: &Spread, members: usize) -> Config {
    let usual = (doublings(members) * TRANSMISSIONS_PER_DOUBLING).max(TRANSMISSIONS_MIN);
    let scaled = usual.saturating_mul(spread.retransmit_mult) / Spread::default().retransmit_mult;
    let transmissions = u8::try_from(scaled).unwrap_or(u8::MAX);
    Config {
        probe_period: tuning.probe_period,
        probe_rtt: tuning.probe_timeout,
        num_indirect_probes: NonZeroUsize::new(spread.nodes).unwrap_or(NonZeroUsize::MIN),
        max_transmissions: NonZeroU8::new(transmissions).unwrap_or(NonZeroU8::MIN),
        suspect_to_down_after: suspicion(tuning, members),
        remove_down_after: Some(tuning.failed_kept),
        max_packet_size: NonZeroUsize::new(PAYLOAD_BYTES_MAX).unwrap_or(NonZeroUsize::MIN),
        notify_down_members: true,
        periodic_announce: None,
        periodic_announce_to_down_members: None,
        periodic_gossip: None,
    }
}

/// Returns how much time a suspected member gets to show that it is alive. Larger clusters allow
/// more time, because the member's reply takes longer to spread by gossip. In measurements with up
/// to 64 members, spreading took under 0.5 s.
pub(crate) fn suspicion(tuning: &Tuning, members: usize) -> Duration {
    let digits = doublings(members).max(SUSPICION_DOUBLINGS);
    tuning.suspicion.saturating_mul(digits) / SUSPICION_DOUBLINGS
}

/// The binary logarithm, rounded down.
fn doublings(members: usize) -> u32 {
    let members = u32::try_from(members).unwrap_or(u32::MAX);
    members.checked_ilog2().unwrap_or(0)
}

/// The output of foca, in order.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Payloads to send.
    pub(crate) payloads: Vec<(SocketAddr, Vec<u8>)>,
    /// Timers to set.
    pub(crate) timers: Vec<(Duration, Timer<Identity>)>,
    /// Whether any member came up, went down, or changed its identity.
    pub(crate) changed: bool,
    /// This agent's new identity, if it has just rejoined after being declared down.
    pub(crate) rejoined: Option<Identity>,
}

impl foca::Runtime<Identity> for Output {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        self.changed = true;
        if let Notification::Rejoin(identity) = notification {
            self.rejoined = Some(*identity);
        }
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.payloads.push((to.addr, data.to_vec()));
    }

    fn submit_after(&mut self, event: Timer<Identity>, after: Duration) {
        self.timers.push((after, event));
    }
}

/// Why the codec rejected a datagram.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("malformed datagram")]
    Postcard(#[source] postcard::Error),
    #[error("the sender is not in the member list")]
    UnknownSender,
}

/// Encodes and decodes foca's messages, and rejects unknown senders.
#[derive(Debug)]
pub(crate) struct Codec {
    table: SharedTable,
    sender: Identity,
}

impl foca::Codec<Identity> for Codec {
    type Error = CodecError;

    /// Encodes a message header. As a side effect, saves this agent's SWIM incarnation number in
    /// the member table. Member list exchanges need that number, and foca exposes it only in
    /// headers.
    fn encode_header(
        &mut self,
        header: &Header<Identity>,
        buf: impl BufMut,
    ) -> Result<(), CodecError> {
        self.table
            .lock()
            .update_own(|own| own.incarnation = header.src_incarnation);
        PostcardCodec
            .encode_header(header, buf)
            .map_err(CodecError::Postcard)
    }

    fn decode_header(&mut self, buf: impl Buf) -> Result<Header<Identity>, CodecError> {
        let header: Header<Identity> = PostcardCodec
            .decode_header(buf)
            .map_err(CodecError::Postcard)?;
        let mut table = self.table.lock();
        if !table.list.contains(&header.src) {
            // Ask an unknown sender for its member list, but only if the datagram is addressed to
            // our node id. Otherwise the datagram may be meant for an agent that used to have our
            // address, and responding could pull us into the wrong cluster.
            if header.dst.node_id == table.list.own().node_id {
                table.pending.unknown_sender = Some(header.src.addr);
            }
            return Err(CodecError::UnknownSender);
        }
        self.sender = header.src;
        Ok(header)
    }

    fn encode_member(
        &mut self,
        member: &foca::Member<Identity>,
        buf: impl BufMut,
    ) -> Result<(), CodecError> {
        PostcardCodec
            .encode_member(member, buf)
            .map_err(CodecError::Postcard)
    }

    /// Decodes a membership update for foca, the SWIM library. foca must not learn of agents that
    /// are missing from the member table, and would believe any report that a member is down. Such
    /// updates are replaced by the harmless update "the sender is alive".
    fn decode_member(&mut self, buf: impl Buf) -> Result<foca::Member<Identity>, CodecError> {
        let member: foca::Member<Identity> = PostcardCodec
            .decode_member(buf)
            .map_err(CodecError::Postcard)?;
        if self.table.lock().screen(&member) {
            Ok(member)
        } else {
            Ok(foca::Member::alive(self.sender))
        }
    }
}

/// Identifies a queued broadcast. A newer broadcast of the same kind about the same member replaces
/// the queued one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NewsKey {
    node_id: NodeId,
    is_intent: bool,
}

impl foca::Invalidates for NewsKey {
    fn invalidates(&self, other: &Self) -> bool {
        self == other
    }
}

/// Lets foca, the SWIM library, broadcast this agent's queued [`News`]. This handler ignores
/// incoming broadcasts, because [`read_news`] parses those.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewsHandler;

impl foca::BroadcastHandler<Identity> for NewsHandler {
    type Key = NewsKey;
    type Error = Malformed;

    fn receive_item(
        &mut self,
        data: &[u8],
        sender: Option<&Identity>,
    ) -> Result<Option<NewsKey>, Malformed> {
        if sender.is_some() {
            return Ok(None);
        }
        Ok(Some(match parse_news(data)? {
            News::Says { says, .. } => NewsKey {
                node_id: says.node_id,
                is_intent: false,
            },
            News::Intent(intent) => NewsKey {
                node_id: intent.node_id,
                is_intent: true,
            },
        }))
    }
}

/// Takes foca's header off the front of a payload.
pub(super) fn take_header(rest: &mut &[u8]) -> Option<Header<Identity>> {
    foca::Codec::<Identity>::decode_header(&mut PostcardCodec, rest).ok()
}

/// Encodes an extra ping that foca did not schedule. The ping can carry one membership update.
pub(crate) fn encode_ping(
    header: &Header<Identity>,
    news: Option<&foca::Member<Identity>>,
) -> Option<Vec<u8>> {
    let mut payload = Vec::new();
    foca::Codec::<Identity>::encode_header(&mut PostcardCodec, header, &mut payload).ok()?;
    if let Some(news) = news {
        payload.put_u16(1);
        foca::Codec::<Identity>::encode_member(&mut PostcardCodec, news, &mut payload).ok()?;
    }
    Some(payload)
}

/// Parses the [`News`] items piggybacked on a payload, skipping items of an unknown kind. Returns
/// nothing if the payload is malformed or addressed to another node.
///
/// Call this before passing the payload to foca, because foca rejects unknown senders. The item
/// that introduces a new sender may be in this same payload. That is common when many agents join
/// at once.
pub(crate) fn read_news(payload: &[u8], own: NodeId) -> Vec<News> {
    items(payload, own).flat_map(parse_news).collect()
}

/// Iterates over the extra items, such as member announcements, that follow the SWIM message in a
/// payload. The items are not decoded. Yields nothing unless the payload is addressed to node
/// `own`.
pub(super) fn items(mut rest: &[u8], own: NodeId) -> impl Iterator<Item = &[u8]> {
    let header = take_header(&mut rest).filter(|header| header.dst.node_id == own);
    let is_valid = header
        .is_some_and(|it| it.message == Message::Broadcast || skip_updates(&mut rest).is_some());
    std::iter::from_fn(move || take_item(&mut rest).filter(|_| is_valid))
}

/// Appends a length-prefixed item to a foca payload, if there is room.
pub(super) fn add_item(payload: &mut Vec<u8>, item: &[u8]) {
    if let Ok(len) = u16::try_from(item.len())
        && payload.len() + size_of::<u16>() + item.len() <= PAYLOAD_BYTES_MAX
    {
        payload.put_u16(len);
        payload.extend_from_slice(item);
    }
}

/// Advances `rest` past the SWIM membership updates in a payload. Any extra items, such as member
/// announcements, come after those updates.
fn skip_updates(rest: &mut &[u8]) -> Option<()> {
    let count = rest.try_get_u16().ok()?;
    for _ in 0..count {
        foca::Codec::<Identity>::decode_member(&mut PostcardCodec, &mut *rest).ok()?;
    }
    Some(())
}

/// Reads one length-prefixed item and advances `rest`.
fn take_item<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::from(rest.try_get_u16().ok()?);
    let (item, after) = rest.split_at_checked(len)?;
    *rest = after;
    Some(item)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspicion_and_transmissions_grow_slowly_with_the_cluster() {
        let tuning = Tuning::default();
        let rows = [
            (1, 2_000, 10),
            (3, 2_000, 10),
            (64, 2_000, 18),
            (128, 2_333, 21),
            (1_024, 3_333, 30),
        ];
        for (members, suspicion_ms, transmissions) in rows {
            let config = config(&tuning, &Spread::default(), members);
            assert_eq!(
                config.suspect_to_down_after.as_millis(),
                suspicion_ms,
                "{members}"
            );
            assert_eq!(config.max_transmissions.get(), transmissions, "{members}");
        }
    }
}
