//! Reads and writes the stored form of the key-value store without holding its rows. Keys are
//! nearly all of a large state, so the rest of it fits into a small agent.

use std::io::{self, BufRead, Write};

use bytes::Bytes;

use super::Kv;
use super::row::Content;
use crate::KvEntry;
use crate::codec::{DecodeError, read_value, write_value};

/// Gets the keys of a backup one by one.
pub type OnKey<'a> = dyn FnMut(KvEntry) -> io::Result<()> + 'a;

impl Kv {
    /// Reads a stored table. Its rows go to `on_key`, and the result has none.
    pub(crate) fn read_without_rows(
        from: &mut impl BufRead,
        on_key: &mut OnKey<'_>,
    ) -> Result<Self, DecodeError> {
        for _ in 0..read_value::<usize>(from)? {
            let (key, content): (String, Content<Bytes>) = read_value(from)?;
            let entry = KvEntry {
                key,
                value: content.value,
                flags: content.flags,
                create_index: content.create_index,
                modify_index: content.modify_index,
            };
            on_key(entry).map_err(DecodeError::Io)?;
        }
        let (index, tombstones) = read_value(from)?;
        Ok(Self {
            index,
            tombstones,
            ..Self::default()
        })
    }

    /// Writes this table as if it had the `count` rows that `rows` passes to its argument.
    pub(crate) fn write_with_rows(
        &self,
        count: usize,
        rows: impl FnOnce(&mut OnKey<'_>) -> io::Result<()>,
        to: &mut impl Write,
    ) -> io::Result<()> {
        write_value(&count, to)?;
        rows(&mut |entry| {
            let content = Content {
                value: entry.value,
                flags: entry.flags,
                create_index: entry.create_index,
                modify_index: entry.modify_index,
            };
            write_value(&(entry.key, content), to)
        })?;
        write_value(&(self.index, &self.tombstones), to)
    }
}
