//! User events, which are short messages that a user broadcasts to all agents. The servers store
//! the most recent events, and agents fetch them from there.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_base::types::EventId;
use serde::{Deserialize, Serialize};

use crate::counted::CountedMap;

/// How many of the latest events are always stored. A Consul agent has the same limit.
const EVENTS_MAX: usize = 256;
/// How many bytes of older events are stored too, so that a loop does not push out all others.
const OLDER_BYTES_MAX: usize = 64 << 10;

/// A message that a user broadcasts to all agents. Each agent uses the `*_filter` fields to decide
/// whether the message is meant for it. Each filter is a regular expression. An empty filter
/// matches everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEvent {
    /// The event's id.
    pub id: EventId,
    /// The event's name.
    pub name: String,
    /// The user's payload.
    pub payload: Bytes,
    /// A regular expression. The event is delivered only to nodes with a matching name.
    pub node_filter: String,
    /// A regular expression. The event is delivered only to nodes that run a service with a
    /// matching name.
    pub service_filter: String,
    /// A regular expression. If set, a service that matches `service_filter` must also have a tag
    /// that matches this expression.
    pub tag_filter: String,
}

impl UserEvent {
    /// The bits of an id that are the same for all events of one caller. The encoding of an event is
    /// released, so the caller cannot have a field of its own.
    pub const CALLER_BITS: u128 = 0xffff;

    /// The bytes that an event counts as among the older ones. Every server must get the same number,
    /// so this formula is part of `FireEventKeepingOlder`, and never changes.
    fn counted_bytes(&self) -> usize {
        let id = if self.id.bits() < 1 << 112 { 24 } else { 40 };
        let lengths = [
            self.name.len(),
            self.payload.len(),
            self.node_filter.len(),
            self.service_filter.len(),
            self.tag_filter.len(),
        ];
        let fields = lengths.map(|length| 32 + length.next_multiple_of(16));
        id + fields.iter().sum::<usize>()
    }
}

/// The most recent events, keyed by raft index.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Events {
    rows: CountedMap<u64, UserEvent>,
}

impl Events {
    pub(crate) const fn bytes(&self) -> usize {
        self.rows.bytes()
    }

    pub(super) fn add(&mut self, index: u64, event: &UserEvent) {
        self.rows.insert(index, event.clone());
        if self.rows.len() > EVENTS_MAX {
            self.rows = self.rows.without_min().1.into();
        }
    }

    /// Like [`Self::add`], but keeps some older events. It evicts from the name or caller that
    /// uses the most space. Of each name the oldest goes first, because a watcher that misses its
    /// last event in a list takes the whole list for new.
    pub(super) fn add_keeping_older(&mut self, index: u64, event: &UserEvent) {
        self.rows.insert(index, event.clone());
        let (mut by_name, mut by_caller) = (BTreeMap::new(), BTreeMap::new());
        let mut older = Vec::new();
        for (index, event) in self.rows.iter().rev().skip(EVENTS_MAX) {
            let bytes = event.counted_bytes();
            let caller = event.id.bits() & UserEvent::CALLER_BITS;
            let of_caller = by_caller.entry(caller).or_insert(0);
            let weight = by_name.entry(&event.name).or_insert(0);
            *of_caller += bytes;
            *weight = (*weight + bytes).max(*of_caller);
            older.push((*weight, bytes, *index));
        }
        older.sort_by_key(|(weight, ..)| *weight);
        let mut total = 0;
        for (_, bytes, index) in older {
            total += bytes;
            if total > OLDER_BYTES_MAX {
                self.rows.remove(&index);
            }
        }
    }

    /// The latest events with their raft indexes, oldest first. The older ones have gaps.
    pub(super) fn latest(&self) -> Vec<(u64, UserEvent)> {
        let older = self.rows.len().saturating_sub(EVENTS_MAX);
        let rows = self.rows.iter().skip(older);
        rows.map(|(index, event)| (*index, event.clone())).collect()
    }

    /// All stored events of one name with their raft indexes, oldest first.
    pub(super) fn named(&self, name: &str) -> Vec<(u64, UserEvent)> {
        let rows = self.rows.iter().filter(|(_, event)| event.name == name);
        rows.map(|(index, event)| (*index, event.clone())).collect()
    }

    pub(super) fn index(&self) -> u64 {
        self.rows.get_max().map_or(0, |(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(caller: u64, name: String, payload: usize) -> UserEvent {
        UserEvent {
            id: EventId::new(caller.into()),
            name,
            payload: vec![0; payload].into(),
            node_filter: String::new(),
            service_filter: String::new(),
            tag_filter: String::new(),
        }
    }

    #[test]
    fn loop_pushes_out_only_its_own_events() {
        let loops = [
            |n: u64| event(n, "from-many-callers".to_owned(), 0),
            |n| event(u64::MAX, format!("with-many-names-{n}"), 0),
            |n| event(n % 3, format!("large-{}", n % 7), 20_000),
        ];
        for next in loops {
            let mut events = Events::default();
            for index in 0..10 {
                events.add_keeping_older(index, &event(9, "deploy".to_owned(), 512));
            }
            for index in 10..1_200 {
                events.add_keeping_older(index, &next(index));
            }
            assert_eq!(events.named("deploy").len(), 10);
            let latest = events.latest().into_iter().map(|(index, _)| index);
            assert!(latest.eq(944..1_200));
            let older = events
                .rows
                .range(..944)
                .map(|(_, event)| event.counted_bytes());
            assert!(older.sum::<usize>() <= OLDER_BYTES_MAX);
        }
    }

    #[test]
    fn events_of_one_name_have_no_gap() {
        let mut events = Events::default();
        // The first caller fires once, so by its share alone its event would stay.
        for index in 0..1_200 {
            events.add_keeping_older(index, &event(index.min(1), "a".to_owned(), 0));
        }
        let kept = events.named("a");
        assert!(kept.len() > EVENTS_MAX);
        assert!(kept.iter().map(|it| it.0).eq(kept[0].0..1_200));
    }
}
