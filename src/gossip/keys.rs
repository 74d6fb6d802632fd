//! An agent's gossip encryption keys. The primary key encrypts, and every key can decrypt. This
//! allows rotating keys without losing messages: install the new key on all agents, make it
//! primary, then remove the old key.
//!
//! Decryption tries each key in turn, so an agent must have only a few keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::key::{Fingerprint, Key, Undecryptable};

/// An agent's gossip keys: a primary key that encrypts and decrypts, and secondary keys that only
/// decrypt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keys {
    own: Key,
    accepted: Vec<Key>,
}

/// Maximum number of keys in addition to the primary key; the same limit as for `encrypt_accept`.
const ACCEPTED_MAX: usize = 8;

/// An idempotent change to the keyring.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyChange {
    /// Accept messages that are encrypted with this key.
    Install(Key),
    /// Make this installed key the primary key.
    Use(Key),
    /// Stop accepting this key. It must not be the primary key.
    Remove(Key),
}

/// A decrypted message.
#[derive(Debug, PartialEq, Eq)]
pub struct Decrypted {
    pub text: Vec<u8>,
    /// The secondary key that decrypted the message. `None` if the primary key was used, or if the
    /// message was not encrypted.
    pub(crate) by: Option<Fingerprint>,
}

/// The fingerprints of an agent's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownKeys {
    /// The primary key.
    pub own: Fingerprint,
    /// The secondary (decrypt-only) keys, each with usage statistics if it has been used.
    pub accepted: Vec<(Fingerprint, Option<KeyUse>)>,
}

/// Statistics on the incoming messages that were encrypted with one of this agent's secondary keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyUse {
    /// How many messages the key has decrypted.
    pub count: u64,
    /// The time of the last message that the key decrypted.
    pub last: Instant,
    /// The sender of the last message that the key decrypted.
    pub from: SocketAddr,
}

/// Usage statistics for each secondary (decrypt-only) key.
pub(crate) type KeyUses = BTreeMap<Fingerprint, KeyUse>;

impl Keys {
    /// Creates a key set that encrypts with `own`, and decrypts with `own` or any key in
    /// `accepted`.
    pub fn new(own: Key, accepted: Vec<Key>) -> Self {
        Self { own, accepted }
    }

    /// The primary key.
    pub const fn own(&self) -> &Key {
        &self.own
    }

    /// Decrypts a message, trying each key in turn.
    pub fn decrypt(&self, context: &[u8], encrypted: &[u8]) -> Result<Decrypted, Undecryptable> {
        if let Ok(text) = self.own.decrypt(context, encrypted) {
            return Ok(Decrypted { text, by: None });
        }
        let decrypted = self.accepted.iter().find_map(|key| {
            let text = key.decrypt(context, encrypted).ok()?;
            let by = Some(key.fingerprint());
            Some(Decrypted { text, by })
        });
        decrypted.ok_or(Undecryptable)
    }

    /// All keys, the primary one first.
    pub fn all(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.own).chain(&self.accepted)
    }

    /// Whether these are the `other` keys without some that only decrypt.
    pub fn is_part_of(&self, other: &Self) -> bool {
        self.own == other.own
            && self.accepted.len() < other.accepted.len()
            && self.accepted.iter().all(|it| other.accepted.contains(it))
    }

    /// Returns the keys with `change` applied, or an error message if the change is invalid.
    pub fn changed(&self, change: &KeyChange) -> Result<Self, String> {
        let (KeyChange::Install(key) | KeyChange::Use(key) | KeyChange::Remove(key)) = change;
        let mut next = self.clone();
        let is_primary = *key == self.own;
        match (change, next.accepted.iter_mut().find(|it| *it == key)) {
            (KeyChange::Remove(_), _) if is_primary => {
                return Err("Removing the primary key is not allowed".to_owned());
            }
            (KeyChange::Remove(_), _) => next.accepted.retain(|it| it != key),
            (KeyChange::Use(_), Some(accepted)) => std::mem::swap(accepted, &mut next.own),
            (_, accepted) if is_primary || accepted.is_some() => {}
            (KeyChange::Use(_), _) => return Err("Requested key is not in the keyring".to_owned()),
            (KeyChange::Install(_), _) if self.accepted.len() >= ACCEPTED_MAX => {
                let max = ACCEPTED_MAX + 1;
                return Err(format!("a keyring holds at most {max} keys; remove one"));
            }
            (KeyChange::Install(_), _) => next.accepted.push(key.clone()),
        }
        Ok(next)
    }

    /// Whether `key` is one of the secondary (decrypt-only) keys.
    pub(crate) fn accepts(&self, key: Fingerprint) -> bool {
        self.accepted.iter().any(|it| it.fingerprint() == key)
    }

    /// Returns the fingerprints and usage statistics of the keys, for display.
    pub(crate) fn shown(&self, uses: &KeyUses) -> ShownKeys {
        let accepted = self.accepted.iter().map(Key::fingerprint);
        ShownKeys {
            own: self.own.fingerprint(),
            accepted: accepted.map(|key| (key, uses.get(&key).copied())).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{key, keys};

    /// Encrypts with one set of keys and decrypts with another.
    fn passes(from: &Keys, to: &Keys) -> Option<Decrypted> {
        let mut encrypted = Vec::new();
        from.own().encrypt(b"c", b"text", &mut encrypted).unwrap();
        to.decrypt(b"c", &encrypted).ok()
    }

    #[test]
    fn any_accepted_key_decrypts_and_is_reported() {
        let reader = keys(1, &[2, 3]);
        for (sender, by) in [(1, None), (2, Some(2)), (3, Some(3))] {
            let decrypted = passes(&keys(sender, &[]), &reader).unwrap();
            assert_eq!(decrypted.text, b"text");
            assert_eq!(decrypted.by, by.map(|by| key(by).fingerprint()), "{sender}");
        }
        assert_eq!(passes(&keys(4, &[1, 2, 3]), &reader), None);
    }

    #[test]
    fn adjacent_rotation_rounds_interoperate() {
        let rounds = [keys(1, &[]), keys(1, &[2]), keys(2, &[1]), keys(2, &[])];
        for (a, one) in rounds.iter().enumerate() {
            for (b, other) in rounds.iter().enumerate() {
                let both = passes(one, other).is_some() && passes(other, one).is_some();
                assert_eq!(both, a.abs_diff(b) <= 1, "rounds {a} and {b}");
            }
        }
    }

    #[test]
    fn keyring_holds_nine_keys() {
        let ninth = keys(1, &[2, 3, 4, 5, 6, 7, 8]).changed(&KeyChange::Install(key(9)));
        ninth
            .unwrap()
            .changed(&KeyChange::Install(key(10)))
            .unwrap_err();
    }

    #[test]
    fn change_is_idempotent_and_never_removes_the_primary_key() {
        use KeyChange::{Install, Remove, Use};
        for (change, expected) in [
            (Install(key(1)), Some(keys(1, &[2]))),
            (Install(key(2)), Some(keys(1, &[2]))),
            (Install(key(3)), Some(keys(1, &[2, 3]))),
            (Use(key(1)), Some(keys(1, &[2]))),
            (Use(key(2)), Some(keys(2, &[1]))),
            (Use(key(3)), None),
            (Remove(key(1)), None),
            (Remove(key(2)), Some(keys(1, &[]))),
            (Remove(key(3)), Some(keys(1, &[2]))),
        ] {
            assert_eq!(keys(1, &[2]).changed(&change).ok(), expected, "{change:?}");
        }
        let full = keys(1, &[2, 3, 4, 5, 6, 7, 8]).changed(&Install(key(9)));
        let error = full.unwrap().changed(&Install(key(10))).unwrap_err();
        assert!(error.contains("at most 9 keys"), "{error}");
    }

    proptest! {
        #[test]
        fn only_known_keys_decrypt(
            sender in 0..6_u8,
            own in 0..6_u8,
            accepted in proptest::collection::vec(0..6_u8, 0..8),
            text in proptest::collection::vec(any::<u8>(), 0..100),
        ) {
            let mut encrypted = Vec::new();
            key(sender).encrypt(b"c", &text, &mut encrypted).unwrap();
            let decrypted = keys(own, &accepted).decrypt(b"c", &encrypted).ok();
            let is_known = own == sender || accepted.contains(&sender);
            let by = (own != sender).then(|| key(sender).fingerprint());
            prop_assert_eq!(decrypted, is_known.then_some(Decrypted { text, by }));
        }
    }
}
