//! The content of a datagram: a header, the states of some members, and then items such as
//! announcements.

use bytes::{Buf as _, BufMut as _};
use quorate_base::types::NodeId;
use serde::de::DeserializeOwned;

use crate::wire::swim::{Header, Member, Message};
use crate::wire::{Broadcast, PAYLOAD_BYTES_MAX, parse_news};

/// The size of the number of states, and of the length in front of an item.
pub(super) const PREFIX_BYTES: usize = size_of::<u16>();

/// Encodes a header or a state. Serialising these types never fails in practice.
pub(super) fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).unwrap_or_default()
}

/// Appends encoded states to a header. Items may follow only after this, even if there are none.
pub(super) fn add_states(payload: &mut Vec<u8>, states: &[impl AsRef<[u8]>]) {
    payload.put_u16(u16::try_from(states.len()).unwrap_or(u16::MAX));
    for state in states {
        payload.extend_from_slice(state.as_ref());
    }
}

/// Appends a length-prefixed item, if there is room.
pub(super) fn add_item(payload: &mut Vec<u8>, item: &[u8]) {
    if let Ok(len) = u16::try_from(item.len())
        && payload.len() + PREFIX_BYTES + item.len() <= PAYLOAD_BYTES_MAX
    {
        payload.put_u16(len);
        payload.extend_from_slice(item);
    }
}

fn take<T: DeserializeOwned>(rest: &mut &[u8]) -> Option<T> {
    let (value, after) = postcard::take_from_bytes(rest).ok()?;
    *rest = after;
    Some(value)
}

/// Takes the header off the front of a payload.
pub(super) fn take_header(rest: &mut &[u8]) -> Option<Header> {
    take(rest)
}

/// Takes the states that follow `header`. Returns `None` if they are malformed.
pub(super) fn take_states(header: &Header, rest: &mut &[u8]) -> Option<Vec<Member>> {
    if rest.is_empty() || header.message == Message::Broadcast {
        return Some(Vec::new());
    }
    (0..rest.try_get_u16().ok()?).map(|_| take(rest)).collect()
}

/// Parses the [`Broadcast`] in a payload, skipping items of an unknown kind. Returns nothing if the
/// payload is malformed or addressed to another node.
///
/// Apply these before the rest of the payload, because one of them may introduce its sender. That
/// is common when many agents join at once.
pub(crate) fn read_news(payload: &[u8], own: NodeId) -> Vec<Broadcast> {
    items(payload, own).flat_map(parse_news).collect()
}

/// The items of a payload, not decoded. Yields nothing unless it is addressed to node `own`.
pub(super) fn items(mut rest: &[u8], own: NodeId) -> impl Iterator<Item = &[u8]> {
    let header = take_header(&mut rest).filter(|header| header.dst.node_id == own);
    let is_valid = header.is_some_and(|it| take_states(&it, &mut rest).is_some());
    std::iter::from_fn(move || take_item(&mut rest).filter(|_| is_valid))
}

/// Reads one length-prefixed item and advances `rest`.
fn take_item<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::from(rest.try_get_u16().ok()?);
    let (item, after) = rest.split_at_checked(len)?;
    *rest = after;
    Some(item)
}
