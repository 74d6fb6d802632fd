//! The addresses that the join sources have listed so far. The
//! bootstrap uses this to count the servers that may exist.
//!
//! Counting too few servers could create a second cluster, so this module errs towards too many. A
//! failed lookup removes no address. A partial result adds to the last complete result instead of
//! replacing it.

use std::collections::BTreeSet;

use quorate_base::types::Address;

use super::{Found, SourceId};

/// The addresses that one `retry_join` entry resolved to, and which of those this agent has joined.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Evidence {
    /// The source.
    pub source: SourceId,
    /// Whether at least one lookup of this `retry_join` entry has fully succeeded.
    pub is_complete: bool,
    /// The addresses found by the last fully successful lookup of this `retry_join` entry. If
    /// lookups have partly failed since then, or none has fully succeeded yet, the addresses from
    /// the latest partly failed lookup are added. Excludes this agent's own addresses.
    pub listed: BTreeSet<Address>,
    /// The subset of `listed` that this agent has joined. An address also counts if it was joined
    /// through a different `retry_join` entry.
    pub reached: BTreeSet<Address>,
}

/// The addresses that one `retry_join` entry resolved to. If a lookup partly fails, its result is
/// stored next to the last complete result instead of replacing it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Listing {
    complete: Option<BTreeSet<Address>>,
    /// The addresses returned by the latest partly failed lookup. Empty if a lookup has fully
    /// succeeded since.
    partial: BTreeSet<Address>,
    /// Whether the last lookup returned this agent's own address. Sometimes the agent finds this
    /// out only when it tries to join an address and reaches itself.
    pub(super) has_own: bool,
}

impl Listing {
    pub(super) fn note(&mut self, found: &Found) {
        let addresses = found.addresses.iter().cloned().collect();
        self.has_own = found.has_own;
        if found.complete {
            self.complete = Some(addresses);
            self.partial = BTreeSet::new();
        } else {
            self.partial = addresses;
        }
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.complete.is_some()
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = &Address> {
        self.complete.iter().flatten().chain(&self.partial)
    }
}

/// Remembers which addresses led to another agent (`reached`) and which led back to this agent
/// (`own`). All `retry_join` entries share these sets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Contacts {
    reached: BTreeSet<Address>,
    own: BTreeSet<Address>,
}

impl Contacts {
    /// Records the result of a join. The latest result for an address wins.
    pub(super) fn note(&mut self, reached: Vec<Address>, own: Vec<Address>) {
        for address in &reached {
            self.own.remove(address);
        }
        for address in &own {
            self.reached.remove(address);
        }
        self.reached.extend(reached);
        self.own.extend(own);
    }

    /// Forgets the addresses that no `retry_join` entry resolves to any more. Otherwise `reached`
    /// and `own` would grow without bound.
    pub(super) fn retain(&mut self, is_listed: impl Fn(&Address) -> bool) {
        self.reached.retain(&is_listed);
        self.own.retain(&is_listed);
    }

    pub(super) fn evidence(&self, source: SourceId, listing: &Listing) -> Evidence {
        let others = listing.addresses().filter(|a| !self.own.contains(*a));
        let listed: BTreeSet<Address> = others.cloned().collect();
        let reached = listed.intersection(&self.reached).cloned().collect();
        Evidence {
            source,
            is_complete: listing.is_complete(),
            listed,
            reached,
        }
    }
}
