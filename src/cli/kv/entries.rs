//! Reads a JSON list of keys entry by entry, so that its length costs no memory.

use std::error::Error;
use std::fmt;
use std::io::{BufReader, Read};
use std::mem::take;

use encoding_rs_io::DecodeReaderBytesBuilder;
use quorate_base::host::Allowance;
use quorate_base::types::Loose;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserializer as _, Serialize};
use serde_json::Value;
use tokio::sync::mpsc;

/// The most bytes of one entry: more than any value in base64.
const ENTRY_BYTES_MAX: usize = 16 << 20;
/// A batch fits into one transaction, also in Consul.
const BATCH_ENTRIES_MAX: usize = 64;
const BATCH_BYTES_MAX: usize = 256 << 10;

/// A key in the exported JSON.
#[derive(Debug, Serialize)]
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) flags: u64,
    /// The value, in base64.
    pub(super) value: String,
}

impl Entry {
    /// Reads an entry of `kv export`, or of a response of the API.
    fn read(entry: Value) -> Result<Self, Box<dyn Error>> {
        let mut entry = Loose::new(entry)?;
        if !entry.has("key") {
            return Err("missing field `key`".into());
        }
        let key = entry.text("key")?;
        let flags = entry.take("flags").map(serde_json::from_value).transpose();
        let flags = flags.map_err(|error| format!("the flags of {key:?}: {error}"))?;
        Ok(Self {
            key,
            flags: flags.unwrap_or_default(),
            value: entry.text("value")?,
        })
    }
}

/// Passes each entry of a list to `visit`. The text may be in UTF-16 if it has a byte order mark.
pub(super) fn for_each(
    from: impl Read,
    visit: impl FnMut(Entry) -> Result<(), String>,
) -> Result<(), String> {
    let mut decoder = DecodeReaderBytesBuilder::new();
    let text = decoder.utf8_passthru(true).strip_bom(true).build(from);
    let allowance = Allowance::new(ENTRY_BYTES_MAX);
    let mut json = serde_json::Deserializer::from_reader(BufReader::new(allowance.limit(text)));
    let list = List {
        visit,
        allowance: &allowance,
    };
    match json.deserialize_any(list).and_then(|()| json.end()) {
        Err(_) if allowance.is_spent() => Err(format!(
            "an entry is larger than {} MiB",
            ENTRY_BYTES_MAX >> 20
        )),
        read => read.map_err(|error| error.to_string()),
    }
}

/// Reads a list on another thread. A large entry is a batch of its own, and an error is the last item.
pub(super) fn batches(
    from: impl Read + Send + 'static,
) -> mpsc::Receiver<Result<Vec<Entry>, String>> {
    let (sender, batches) = mpsc::channel(2);
    tokio::task::spawn_blocking(move || {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        let read = for_each(from, |entry| {
            let size = entry.key.len() + entry.value.len();
            let is_full = batch.len() == BATCH_ENTRIES_MAX || bytes + size > BATCH_BYTES_MAX;
            if is_full && !batch.is_empty() {
                bytes = 0;
                let sent = sender.blocking_send(Ok(take(&mut batch)));
                sent.map_err(|closed| closed.to_string())?;
            }
            bytes += size;
            batch.push(entry);
            Ok(())
        });
        // The command may have ended already.
        drop(sender.blocking_send(read.map(|()| batch)));
    });
    batches
}

struct List<'a, F> {
    visit: F,
    allowance: &'a Allowance,
}

impl<'de, F: FnMut(Entry) -> Result<(), String>> Visitor<'de> for List<'_, F> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of keys")
    }

    /// Go writes an empty list as `null`.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut seq: A) -> Result<(), A::Error> {
        while let Some(entry) = seq.next_element()? {
            self.allowance.renew();
            let entry = Entry::read(entry).map_err(de::Error::custom)?;
            (self.visit)(entry).map_err(de::Error::custom)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::repeat;

    use super::*;

    fn keys(from: impl Read) -> Result<Vec<String>, String> {
        let mut keys = Vec::new();
        for_each(from, |entry| {
            keys.push(entry.key);
            Ok(())
        })
        .map(|()| keys)
    }

    #[test]
    fn list_is_read_as_editors_save_it() {
        let text = "\u{feff}[\r\n{\"key\": \"é\"}\r\n]\r\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
        for bytes in [
            Vec::from(text),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ] {
            assert_eq!(keys(&bytes[..]).unwrap(), ["é"]);
        }
        let in_latin1 = keys(&b"[{\"key\": \"\xe9\"}]"[..]).unwrap_err();
        assert!(in_latin1.starts_with("invalid unicode"), "{in_latin1}");
        assert_eq!(keys(&b"null"[..]), Ok(Vec::new()));
    }

    #[test]
    fn large_entry_is_read_and_an_endless_one_is_refused() {
        let large = format!("[{{\"key\": \"{}\"}}]", "x".repeat((16 << 20) - 100));
        assert_eq!(keys(large.as_bytes()).unwrap().len(), 1);
        let endless = (&b"[{\"key\": \""[..]).chain(repeat(b'x'));
        assert_eq!(keys(endless).unwrap_err(), "an entry is larger than 16 MiB");
    }
}
