//! Brings a primary's offer to a secondary as the difference to its copy, in pieces (ADR 46).
//!
//! The objects fall into groups by kind and id. The secondary sends a digest of each of its groups,
//! and gets those that differ. The primary remembers nothing in between. Types with `Serialize` are
//! sent between agents, and both sides compute groups and digests: never change any of them.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use quorate_base::acl::{Kind, Object};
use quorate_base::types::{ClusterId, encode_exact};
use serde::{Deserialize, Serialize};

use super::{Acls, Offer, Pull, Scope};
use crate::State;

/// The groups of each kind. Their digests take 12 kB, and of 64 MiB of objects one holds 64 KiB.
const GROUPS: u16 = 1_024;

/// The size at which a piece ends. At 400 kbit/s it still arrives within `rpc_hold_timeout`.
const PIECE_BYTES: usize = 256 << 10;

/// Asks for the next groups that differ.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Comparison {
    pub pull: Pull,
    /// The first group that has not been compared yet.
    from: u16,
    digests: BTreeMap<u16, u64>,
}

/// The primary's response to a [`Comparison`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Piece {
    /// It has no objects.
    offer: Offer,
    groups: BTreeMap<u16, Vec<Object>>,
    /// The group at which the next piece begins, if there is one.
    next: Option<u16>,
}

/// An offer that a secondary is putting together from its copy and the pieces.
#[derive(Debug)]
pub struct Draft {
    pub next: Comparison,
    /// With the fingerprint of the first piece, any change during the transfer starts another round.
    first: Option<Offer>,
    groups: BTreeMap<u16, Vec<Object>>,
}

fn hash(bytes: &[u8]) -> u64 {
    let first = digest(&SHA256, bytes).as_ref().first_chunk().copied();
    u64::from_le_bytes(first.unwrap_or_default())
}

/// The digest of a value, and its size in bytes.
pub(super) fn measure(value: &impl Serialize) -> (u64, usize) {
    let bytes = encode_exact(value).unwrap_or_default();
    (hash(&bytes), bytes.len())
}

/// Tokens are fetched first and policies last, so that no token is newer than what it links to.
fn grouped(objects: Vec<&Object>) -> BTreeMap<u16, Vec<&Object>> {
    let mut groups = BTreeMap::<u16, Vec<&Object>>::new();
    for object in objects {
        let rank = match object.kind() {
            Kind::Token => 0,
            Kind::Role => 1,
            _ => 2,
        };
        let number = hash(object.id.as_bytes()) % u64::from(GROUPS);
        let number = rank * GROUPS + u16::try_from(number).unwrap_or_default();
        groups.entry(number).or_default().push(object);
    }
    groups
}

impl State {
    /// The next piece of what [`Self::offer`] would return.
    pub fn piece(&self, cluster: ClusterId, scope: Scope, asked: &Comparison) -> Piece {
        let offered = self.acls.offered(scope, &asked.pull.secrets);
        let mut piece = Piece {
            offer: self.bare_offer(cluster, scope, &asked.pull, &offered),
            groups: BTreeMap::new(),
            next: None,
        };
        let (mut all, mut bytes) = (grouped(offered), 0);
        for number in asked.digests.keys() {
            all.entry(*number).or_default();
        }
        for (number, members) in all.split_off(&asked.from) {
            if bytes >= PIECE_BYTES {
                piece.next = Some(number);
                break;
            }
            let objects: Vec<Object> = members.iter().map(|it| self.acls.content(it)).collect();
            let (digest, size) = measure(&objects);
            if asked.digests.get(&number) != Some(&digest) {
                bytes += size;
                piece.groups.insert(number, objects);
            }
        }
        piece
    }
}

impl Acls {
    /// An object without its indexes, of which each datacenter has its own.
    pub(super) fn content(&self, object: &Object) -> Object {
        Object {
            create_index: 0,
            modify_index: 0,
            ..self.resolved(object)
        }
    }

    /// Begins with what the primary would offer if this copy were up to date.
    pub fn draft(&self, pull: Pull) -> Draft {
        let (mut groups, mut digests) = (BTreeMap::new(), BTreeMap::new());
        for (number, members) in grouped(self.offered(pull.scope, &pull.secrets)) {
            let objects: Vec<Object> = members.iter().map(|it| self.content(it)).collect();
            digests.insert(number, measure(&objects).0);
            groups.insert(number, objects);
        }
        let next = Comparison {
            pull,
            from: 0,
            digests,
        };
        Draft {
            next,
            first: None,
            groups,
        }
    }
}

impl Draft {
    /// Adds a piece. Returns the offer once that is complete.
    pub fn add(&mut self, piece: Piece) -> Result<Option<Offer>, String> {
        let origin = (piece.offer.cluster, piece.offer.scope);
        let first = self.first.get_or_insert(piece.offer);
        if (first.cluster, first.scope) != origin {
            return Err("the primary or the token's rights changed during the copy".to_owned());
        }
        self.groups.extend(piece.groups);
        if let Some(next) = piece.next {
            self.next.from = next;
            self.next.digests = self.next.digests.split_off(&next);
            return Ok(None);
        }
        let groups = std::mem::take(&mut self.groups).into_values();
        Ok(Some(Offer {
            // Tokens go last, so that no batch stores one before its policies.
            objects: groups.rev().flatten().collect(),
            ..first.clone()
        }))
    }
}
