//! Finds the prefixes whose keys take the most memory.

use super::{Kv, folder};

/// How many levels of folders are looked at. Each level is one more pass over its keys.
const DEPTH_MAX: usize = 4;

/// A folder or a single key, with the number of its keys and their bytes.
type Prefix = (String, usize, usize);

impl Kv {
    /// Up to `count` entries of the top level, the largest first. A folder in which one entry takes
    /// nine tenths of the memory is replaced by that entry.
    pub(crate) fn largest_prefixes(&self, count: usize) -> Vec<Prefix> {
        let mut all = self.largest_below("", count);
        for prefix in &mut all {
            for _ in 1..DEPTH_MAX {
                let inner = self.largest_below(&prefix.0, 1).pop();
                match inner.filter(|it| prefix.0.ends_with('/') && it.2 >= prefix.2 / 10 * 9) {
                    Some(inner) if inner.1 > 1 => *prefix = inner,
                    _ => break,
                }
            }
        }
        all
    }

    fn largest_below(&self, prefix: &str, count: usize) -> Vec<Prefix> {
        let (mut all, mut rows) = (Vec::new(), self.below(prefix).peekable());
        let name_of = |key| folder(key, prefix.len(), Some("/")).unwrap_or(key);
        while let Some(first) = rows.next() {
            let (name, mut keys, mut bytes) = (name_of(first.key()), 1, first.bytes());
            while let Some(row) = rows.next_if(|it| name_of(it.key()) == name) {
                (keys, bytes) = (keys + 1, bytes + row.bytes());
            }
            let at = all.partition_point(|it: &(_, _, usize)| it.2 >= bytes);
            all.insert(at, (name, keys, bytes));
            all.truncate(count);
        }
        let owned = |(name, keys, bytes): (&str, _, _)| (name.to_owned(), keys, bytes);
        all.into_iter().map(owned).collect()
    }
}
