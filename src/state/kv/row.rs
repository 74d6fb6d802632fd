//! A key with its value and indexes, packed into one allocation.
//!
//! Rows live in a copy-on-write B-tree. Its leaves are often half empty, and every write copies a
//! leaf. To keep the leaves small, a row is a single pointer.
//!
//! The drawback is that the tree's inner nodes also point to rows, in order to guide searches. Such
//! a pointer keeps the old row in memory after its key is overwritten. This wastes at most one row
//! per leaf.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::KvEntry;

/// The memory of a row besides its key and value: the indexes, the headers of the allocation, and the
/// pointer in a half-empty leaf.
const OVERHEAD: usize = 80;

/// A key and its [`Content`], encoded with postcard. Rows are compared by their keys alone.
#[derive(Clone)]
pub(crate) struct Row(Arc<[u8]>);

/// What is stored under a key. The order of the fields is part of the snapshot format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content<V> {
    pub(crate) value: V,
    pub(crate) flags: u64,
    pub(crate) create_index: u64,
    pub(crate) modify_index: u64,
}

/// Makes serde serialize a byte slice in one call, instead of byte by byte.
struct Blob<'a>(&'a [u8]);

impl Serialize for Blob<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<V: AsRef<[u8]>> Content<V> {
    fn as_blob(&self) -> Content<Blob<'_>> {
        Content {
            value: Blob(self.value.as_ref()),
            flags: self.flags,
            create_index: self.create_index,
            modify_index: self.modify_index,
        }
    }
}

// The `unwrap_or_default` calls below never see an error. Encoding into a `Vec` cannot fail, and
// the only bytes decoded are those that `new` encoded.
impl Row {
    pub(crate) fn new(key: &str, content: &Content<impl AsRef<[u8]>>) -> Self {
        /// The most bytes that a row needs in addition to its key and value. A row stores five
        /// numbers: two lengths, the flags and two indexes. Each is a varint of up to ten bytes.
        const NUMBER_BYTES: usize = 50;
        let buffer = Vec::with_capacity(key.len() + content.value.as_ref().len() + NUMBER_BYTES);
        let packed = postcard::to_extend(&(key, content.as_blob()), buffer);
        Self(packed.unwrap_or_default().into())
    }

    pub(crate) fn key(&self) -> &str {
        str::from_utf8(self.key_bytes()).unwrap_or_default()
    }

    /// The key as raw bytes. Skips the UTF-8 check, because that check would dominate the cost of a
    /// lookup.
    pub(crate) fn key_bytes(&self) -> &[u8] {
        match &*self.0 {
            // Postcard uses a single byte for any length below 128.
            [length @ ..128, rest @ ..] => rest.get(..usize::from(*length)).unwrap_or_default(),
            long => postcard::from_bytes(long).unwrap_or_default(),
        }
    }

    pub(crate) fn content(&self) -> Content<&[u8]> {
        let (_key, content): (&[u8], _) = postcard::from_bytes(&self.0).unwrap_or_default();
        content
    }

    /// The memory that the row takes. Its indexes count a fixed amount, so that writing a value of
    /// the same length is no growth.
    pub(super) fn bytes(&self) -> usize {
        self.key_bytes().len() + self.content().value.len() + OVERHEAD
    }

    pub(super) fn modify_index(&self) -> u64 {
        self.content().modify_index
    }

    /// The row as queries return it. The value is shared, not copied.
    pub(crate) fn entry(&self) -> KvEntry {
        let content = self.content();
        KvEntry {
            key: self.key().to_owned(),
            value: Bytes::from_owner(Arc::clone(&self.0)).slice_ref(content.value),
            flags: content.flags,
            create_index: content.create_index,
            modify_index: content.modify_index,
        }
    }
}

impl KvEntry {
    /// What the entry counts against the quota.
    pub const fn stored_bytes(&self) -> usize {
        self.key.len() + self.value.len() + OVERHEAD
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entry().fmt(f)
    }
}

impl Borrow<[u8]> for Row {
    fn borrow(&self) -> &[u8] {
        self.key_bytes()
    }
}

impl Ord for Row {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key_bytes().cmp(other.key_bytes())
    }
}

impl PartialOrd for Row {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.key_bytes() == other.key_bytes()
    }
}

impl Eq for Row {}

/// All entries of the key-value store. Each `Row` holds both a key and its value, so a set is
/// enough to store them. The set is compared and serialized as if it were a map.
#[derive(Debug, Clone, Default, Eq)]
pub(crate) struct Rows(pub(crate) OrdSet<Row>);

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        let ours = self.0.iter().map(|row| &row.0);
        ours.eq(other.0.iter().map(|row| &row.0))
    }
}

impl Rows {
    pub(super) fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Row> {
        let rows = self.starting_at(prefix.as_bytes());
        rows.take_while(move |row| row.key_bytes().starts_with(prefix.as_bytes()))
    }

    pub(super) fn starting_at<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a Row> + use<'a> {
        let from = (Bound::Included(key), Bound::Unbounded);
        self.0.range::<_, [u8]>(from)
    }
}

impl Serialize for Rows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for row in &self.0 {
            map.serialize_entry(row.key(), &row.content().as_blob())?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Rows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Rows {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map of keys")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, content)) = map.next_entry::<String, Content<Bytes>>()? {
            if self.0.insert(Row::new(&key, &content)).is_some() {
                return Err(A::Error::custom("a key occurs twice"));
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(key: &str, value: &[u8]) -> Rows {
        let content = Content {
            value,
            flags: 1,
            create_index: 2,
            modify_index: 300,
        };
        Rows(OrdSet::unit(Row::new(key, &content)))
    }

    #[test]
    fn rows_are_stored_as_the_first_release_stored_them() {
        let bytes = [1, 1, b'k', 2, 0, 255, 1, 2, 0xac, 2];
        let rows = rows("k", &[0, 255]);
        assert_eq!(postcard::to_allocvec(&rows).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Rows>(&bytes).unwrap(), rows);
    }

    #[test]
    fn tables_with_equal_keys_and_different_values_differ() {
        assert_ne!(rows("k", b"a"), rows("k", b"b"));
    }

    #[test]
    fn rows_are_sorted_by_key_whatever_its_length() {
        let long = "a".repeat(200);
        let both = rows("b", b"").0.union(rows(&long, b"").0);
        assert_eq!(both.iter().map(Row::key).collect::<Vec<_>>(), [&long, "b"]);
    }
}
