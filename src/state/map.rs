//! Compares `OrdMap`s, and serializes and deserializes those in a snapshot.
//!
//! The `imbl` crate's deserializer trusts the length in its input, and allocates for that many
//! entries up front. That is risky, because a snapshot may come from another machine. This module
//! grows the map only as it reads entries.

use std::fmt;
use std::marker::PhantomData;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The keys whose entries differ between two versions of a map. What they share is skipped.
pub(super) fn changed_keys<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    now: &'a OrdMap<K, V>,
) -> impl Iterator<Item = &'a K> {
    before.diff(now).map(|item| match item {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) => key,
        DiffItem::Update { new, .. } => new.0,
    })
}

/// Serializes the map in key order, using the `imbl` crate's own implementation.
pub(super) fn serialize<S, K, V>(map: &OrdMap<K, V>, serializer: S) -> Result<S::Ok, S::Error>
where
    S: Serializer,
    K: Serialize + Ord,
    V: Serialize,
{
    map.serialize(serializer)
}

/// Deserializes a map entry by entry, without preallocating.
///
/// # Errors
/// A duplicate key, or any error from the deserializer.
pub(super) fn deserialize<'de, D, K, V>(deserializer: D) -> Result<OrdMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    deserializer.deserialize_map(Entries(PhantomData))
}

/// Implements serde's traits for a table that has `#[serde(remote = "Self")]`. Loading it calls its
/// method `reindexed`, which rebuilds the indexes that are not stored.
macro_rules! reindex_on_load {
    ($table:ty) => {
        impl serde::Serialize for $table {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Self::serialize(self, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $table {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::deserialize(deserializer).map(Self::reindexed)
            }
        }
    };
}
pub(super) use reindex_on_load;

struct Entries<K, V>(PhantomData<(K, V)>);

impl<'de, K, V> Visitor<'de> for Entries<K, V>
where
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    type Value = OrdMap<K, V>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut read = OrdMap::new();
        while let Some((key, value)) = map.next_entry()? {
            if read.insert(key, value).is_some() {
                return Err(A::Error::custom("duplicate key"));
            }
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Held(#[serde(with = "super")] OrdMap<u8, u8>);

    #[test]
    fn claimed_length_allocates_nothing() {
        let claim = postcard::to_allocvec(&u64::MAX).unwrap();
        assert!(postcard::from_bytes::<Held>(&claim).is_err());
    }

    #[test]
    fn duplicate_key_is_rejected() {
        assert!(postcard::from_bytes::<Held>(&[2, 7, 1, 7, 2]).is_err());
        assert!(postcard::from_bytes::<Held>(&[2, 7, 1, 8, 2]).is_ok());
    }
}
