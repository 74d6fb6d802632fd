//! A map that knows about how much memory its entries take, for the [quota](super::quota).
//!
//! The count depends only on the entries, so it is the same after a snapshot is loaded.

use std::borrow::Borrow;
use std::ops::Deref;

use imbl::OrdMap;
use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An `OrdMap`, with the same encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CountedMap<K: Ord, V> {
    rows: OrdMap<K, V>,
    bytes: usize,
}

impl<K: Ord + Clone + Serialize, V: Clone + Serialize> CountedMap<K, V> {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    fn bytes_of(key: &K, value: &V) -> usize {
        Self::bytes_without_value(key) + memory_of(value)
    }

    /// The leaves of the tree are about half full, so an entry also counts its size once more.
    fn bytes_without_value(key: &K) -> usize {
        memory_of(key) + size_of::<(K, V)>()
    }

    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        // The key is measured before it moves into the tree, so that the tree is searched only once.
        let (fixed, new) = (Self::bytes_without_value(&key), memory_of(&value));
        let old = self.rows.insert(key, value);
        let freed = old.as_ref().map_or(0, |old| fixed + memory_of(old));
        self.bytes = (self.bytes + fixed + new).saturating_sub(freed);
        old
    }

    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.remove_with_key(key).map(|(_, value)| value)
    }

    pub(super) fn remove_with_key<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let (key, old) = self.rows.remove_with_key(key)?;
        self.bytes = self.bytes.saturating_sub(Self::bytes_of(&key, &old));
        Some((key, old))
    }

    /// Changes an entry, if it exists.
    pub(super) fn edit<Q: Ord + ?Sized>(&mut self, key: &Q, edit: impl FnOnce(&mut V)) -> Option<()>
    where
        K: Borrow<Q>,
    {
        let (key, mut value) = self.remove_with_key(key)?;
        edit(&mut value);
        self.insert(key, value);
        Some(())
    }
}

impl<K: Ord, V> Default for CountedMap<K, V> {
    fn default() -> Self {
        let rows = OrdMap::new();
        Self { rows, bytes: 0 }
    }
}

impl<K: Ord, V> Deref for CountedMap<K, V> {
    type Target = OrdMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.rows
    }
}

impl<K: Ord + Clone + Serialize, V: Clone + Serialize> From<OrdMap<K, V>> for CountedMap<K, V> {
    fn from(rows: OrdMap<K, V>) -> Self {
        let bytes = rows.iter().map(|(key, it)| Self::bytes_of(key, it)).sum();
        Self { rows, bytes }
    }
}

impl<K: Ord + Serialize, V: Serialize> Serialize for CountedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.rows.serialize(serializer)
    }
}

impl<'de, K, V> Deserialize<'de> for CountedMap<K, V>
where
    K: Deserialize<'de> + Serialize + Ord + Clone,
    V: Deserialize<'de> + Serialize + Clone,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        super::map::deserialize(deserializer).map(OrdMap::into)
    }
}

/// Estimates the bytes that a value takes in memory. Its encoded length would not do, because a tag
/// of one letter takes 2 bytes there, and 56 in memory.
///
/// The estimate may differ between builds, so the effect of a log entry must not depend on it.
pub fn memory_of(value: &impl Serialize) -> usize {
    memory_up_to(value, usize::MAX).unwrap_or_default()
}

/// Like [`memory_of`], but gives up once it has counted more than `max`.
pub fn memory_up_to(value: &impl Serialize, max: usize) -> Option<usize> {
    postcard::serialize_with_flavor(value, Memory { bytes: 0, max }).ok()
}

/// Postcard writes a string as two pieces, its length and its text, and a number as one. Counting
/// each piece as an allocation comes close to a string's header and buffer.
struct Memory {
    bytes: usize,
    max: usize,
}

impl Flavor for Memory {
    type Output = usize;

    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        self.bytes += data.len().next_multiple_of(16) + 8;
        if self.bytes > self.max {
            return Err(postcard::Error::SerializeBufferFull);
        }
        Ok(())
    }

    fn try_push(&mut self, _data: u8) -> postcard::Result<()> {
        self.bytes += 2;
        Ok(())
    }

    fn finalize(self) -> postcard::Result<usize> {
        Ok(self.bytes)
    }
}
