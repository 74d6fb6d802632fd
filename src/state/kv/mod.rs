//! The key-value store. Its semantics match Consul's.

mod folders;
mod prefixes;
pub(super) mod row;
pub(super) mod streamed;
pub(super) mod tombstones;

use bytes::Bytes;
use quorate_base::acl::Resource;
use serde::{Deserialize, Serialize};

use crate::acl::View;
use crate::key::Key;
use crate::kv::folders::Folders;
use crate::kv::row::{Content, Row, Rows};
use crate::kv::tombstones::{TOMBSTONES_MAX, Tombstones};
use crate::map::reindex_on_load;
use crate::{Applied, KvEntry};

/// The key-value store. It also records the raft index of each write and delete, so that blocking
/// queries can detect changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(super) struct Kv {
    rows: Rows,
    /// Raft index of the last change of any key.
    index: u64,
    tombstones: Tombstones,
    #[serde(skip)]
    folders: Folders,
    /// The memory that the rows take.
    #[serde(skip)]
    row_bytes: usize,
}

reindex_on_load!(Kv);

impl Kv {
    fn reindexed(mut self) -> Self {
        for row in &self.rows.0 {
            let (key, index) = (row.key(), row.modify_index());
            self.folders.record_write(&self.rows, key, index);
            self.row_bytes += row.bytes();
        }
        self
    }

    pub(super) const fn bytes(&self) -> usize {
        self.row_bytes
    }

    fn put(&mut self, row: &Row) {
        let index = row.modify_index();
        let old = self.rows.0.insert(row.clone());
        self.row_bytes = self.row_bytes + row.bytes() - old.map_or(0, |it| it.bytes());
        self.folders.record_write(&self.rows, row.key(), index);
    }

    fn remove(&mut self, key: &str) {
        let old = self.rows.0.remove(key.as_bytes());
        self.row_bytes -= old.map_or(0, |it| it.bytes());
        self.folders.record_delete(&self.rows, key);
    }

    /// Writes a key. If the value and flags are unchanged, the modify index stays the same.
    pub(super) fn set(
        &mut self,
        index: u64,
        key: &str,
        (value, flags): (&Bytes, u64),
        cas: Option<u64>,
    ) -> Applied {
        let old = self.content(key);
        if cas.is_some_and(|cas| old.map_or(0, |row| row.modify_index) != cas) {
            return Applied::Mismatch;
        }
        if old.is_some_and(|row| row.value == *value && row.flags == flags) {
            return Applied::Done;
        }
        let content = Content {
            value,
            flags,
            create_index: old.map_or(index, |row| row.create_index),
            modify_index: index,
        };
        self.put(&Row::new(key, &content));
        self.index = index;
        Applied::Done
    }

    /// Stores an entry with its own indexes.
    pub(super) fn insert(&mut self, entry: &KvEntry) {
        let content = Content {
            value: &entry.value,
            flags: entry.flags,
            create_index: entry.create_index,
            modify_index: entry.modify_index,
        };
        self.put(&Row::new(&entry.key, &content));
        self.raise_index(entry.modify_index);
    }

    pub(super) fn raise_index(&mut self, index: u64) {
        self.index = self.index.max(index);
    }

    /// Deletes a key. If the key does not exist, this succeeds without checking `cas`, as in
    /// Consul.
    pub(super) fn delete(&mut self, index: u64, key: &str, cas: Option<u64>) -> Applied {
        let Some(old) = self.content(key) else {
            return Applied::Done;
        };
        if cas.is_some_and(|cas| old.modify_index != cas) {
            return Applied::Mismatch;
        }
        self.remove(key);
        self.index = index;
        self.tombstones.record_key(index, key);
        self.tombstones.prune(TOMBSTONES_MAX);
        Applied::Done
    }

    /// Deletes every key that begins with the prefix, and returns the deleted keys.
    pub(super) fn delete_tree(&mut self, index: u64, prefix: &str) -> Vec<Key> {
        let keys: Vec<Key> = self.below(prefix).map(|row| row.key().into()).collect();
        if keys.is_empty() {
            return keys;
        }
        for key in &keys {
            self.remove(key.as_str());
        }
        self.index = index;
        self.tombstones.record_tree(index, prefix);
        self.tombstones.prune(TOMBSTONES_MAX);
        keys
    }

    /// Marks a key as modified at `index` without changing its value. Use this when related data in
    /// another table changes, such as the key's lock.
    pub(super) fn touch(&mut self, index: u64, key: &str) {
        if let Some(mut content) = self.content(key) {
            content.modify_index = index;
            self.put(&Row::new(key, &content));
            self.index = index;
        }
    }

    /// Raft index of the last change of any key.
    pub(super) const fn index(&self) -> u64 {
        self.index
    }

    /// The key's current entry.
    pub(super) fn get(&self, key: &str) -> Option<KvEntry> {
        self.rows.0.get(key.as_bytes()).map(Row::entry)
    }

    fn content(&self, key: &str) -> Option<Content<&[u8]>> {
        self.rows.0.get(key.as_bytes()).map(Row::content)
    }

    /// The number of keys.
    pub(super) fn len(&self) -> usize {
        self.rows.0.len()
    }

    /// Every key that begins with the prefix and that `view` shows, sorted. Only those are copied.
    pub(super) fn entries<'a>(
        &'a self,
        prefix: &'a str,
        view: &View<'_>,
    ) -> impl ExactSizeIterator<Item = KvEntry> + use<'a> {
        // With a known length, the caller's list is allocated once, and no larger than needed.
        let rows: Vec<&Row> = self.shown(prefix, view).collect();
        rows.into_iter().map(Row::entry)
    }

    /// The rows below `prefix` that `view` shows.
    pub(super) fn shown<'a>(
        &'a self,
        prefix: &'a str,
        view: &View<'_>,
    ) -> impl Iterator<Item = &'a Row> {
        self.below(prefix)
            .filter(|row| view.shows(Resource::Key, row.key()))
    }

    /// Returns the keys that begin with `prefix`, sorted.
    ///
    /// A non-empty `separator` makes this work like a directory listing. For example, with prefix
    /// `a/` and separator `/`, the keys `a/b/c` and `a/b/d` yield the single name `a/b/`.
    /// A folder is listed if `view` shows a key in it.
    pub(super) fn keys(
        &self,
        prefix: &str,
        separator: Option<&str>,
        view: &View<'_>,
    ) -> Vec<String> {
        let all = self.listing(prefix, separator, view);
        let shown = all.filter(|(key, _)| view.shows(Resource::Key, key));
        let mut names: Vec<&str> = shown.map(|(_, name)| name).collect();
        names.dedup();
        names.into_iter().map(str::to_owned).collect()
    }

    /// The keys that [`Self::keys`] has to look at, each with the name under which it is listed.
    pub(super) fn listing<'a>(
        &'a self,
        prefix: &'a str,
        separator: Option<&'a str>,
        view: &'a View<'_>,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        let separator = separator.filter(|text| !text.is_empty());
        let mut rows = self.rows.starting_at(prefix.as_bytes());
        std::iter::from_fn(move || {
            let key = rows
                .next()
                .map(Row::key)
                .filter(|it| it.starts_with(prefix))?;
            let folder = folder(key, prefix.len(), separator);
            if let Some(folder) = folder.filter(|it| view.treats_keys_alike(it)) {
                // No byte of UTF-8 is 0xFF, so this skips exactly the keys in the folder.
                rows = self
                    .rows
                    .starting_at(&[folder.as_bytes(), &[0xFF]].concat());
            }
            Some((key, folder.unwrap_or(key)))
        })
    }

    /// Returns the raft index at which `key` was last modified. If `key` does not exist, returns
    /// the index of the last change to any key.
    pub(super) fn index_of_key(&self, key: &str) -> u64 {
        self.content(key).map_or(self.index, |row| row.modify_index)
    }

    /// Returns the raft index of the last write or delete under `prefix`.
    ///
    /// If `prefix` is empty, returns the index of the last change to any key. The same applies if
    /// nothing is recorded under `prefix`: neither a key nor a delete.
    pub(super) fn index_of_prefix(&self, prefix: &str) -> u64 {
        if prefix.is_empty() {
            return self.index;
        }
        let written = self.folders.last_write(&self.rows, prefix);
        let deleted = self.tombstones.index_of_prefix(prefix);
        match written.max(deleted) {
            0 => self.index,
            index => index.max(self.tombstones.forgotten()),
        }
    }

    pub(super) fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Row> {
        self.rows.below(prefix)
    }

    /// Prunes the records of deleted keys if there are more than `limit`. This lets tests trigger
    /// pruning without deleting [`TOMBSTONES_MAX`] keys.
    #[cfg(test)]
    pub(super) fn prune(&mut self, limit: usize) {
        self.tombstones.prune(limit);
    }
}

/// Truncates `key` just after the first separator, starting the search at byte `from`. For example,
/// `folder("a/b/c", 2, Some("/"))` returns `a/b/`.
fn folder<'a>(key: &'a str, from: usize, separator: Option<&str>) -> Option<&'a str> {
    let separator = separator?;
    let at = key.get(from..)?.find(separator)?;
    key.get(..from + at + separator.len())
}
