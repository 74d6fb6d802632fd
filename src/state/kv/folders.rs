//! Remembers the last write in each large folder, so that a folder's index needs no scan of its keys.
//!
//! This is a cache, and is not stored. It may still count a write to a key that was deleted since.
//! That changes no index, because the key's tombstone is newer.

use imbl::OrdMap;

use super::row::{Row, Rows};
use crate::key::Key;

/// A folder with fewer keys is scanned. The tests' histories are short.
const KEYS_MIN: usize = if cfg!(test) { 2 } else { 64 };

/// Deeper folders are scanned, which limits the work for a key with many slashes.
const DEPTH_MAX: usize = 8;

/// Maps a prefix that ends with `/` to the highest modify index below it.
#[derive(Debug, Clone, Default)]
pub(super) struct Folders(OrdMap<Key, u64>);

/// Equal tables can have different caches.
impl PartialEq for Folders {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Folders {}

impl Folders {
    /// The highest modify index of the keys that begin with `prefix`, or 0.
    pub(super) fn last_write(&self, rows: &Rows, prefix: &str) -> u64 {
        let scan = || rows.below(prefix).map(Row::modify_index).max();
        self.0.get(prefix).copied().or_else(scan).unwrap_or(0)
    }

    /// Call this after `key` was written to `rows`.
    pub(super) fn record_write(&mut self, rows: &Rows, key: &str, index: u64) {
        for folder in folders_of(key) {
            match self.0.get(folder) {
                Some(last) if *last >= index => {}
                Some(_) => drop(self.0.insert(folder.into(), index)),
                None if is_large(rows, folder) => {
                    let last = self.last_write(rows, folder);
                    self.0.insert(folder.into(), last);
                }
                None => break,
            }
        }
    }

    /// Call this after `key` was removed from `rows`.
    pub(super) fn record_delete(&mut self, rows: &Rows, key: &str) {
        for folder in folders_of(key) {
            if self.0.contains_key(folder) && rows.below(folder).next().is_none() {
                self.0.remove(folder);
            }
        }
    }
}

fn is_large(rows: &Rows, folder: &str) -> bool {
    rows.below(folder).nth(KEYS_MIN - 1).is_some()
}

/// For `a/b/c`: `a/` and `a/b/`.
fn folders_of(key: &str) -> impl Iterator<Item = &str> {
    let slashes = key.match_indices('/').take(DEPTH_MAX);
    slashes.filter_map(|(at, _)| key.get(..=at))
}
