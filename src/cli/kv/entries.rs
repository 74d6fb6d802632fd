//! Reads a JSON list of keys entry by entry, so that its length costs no memory.

use std::error::Error;
use std::fmt;
use std::io::{BufReader, Read};
use std::mem::take;
use std::sync::Arc;

use encoding_rs_io::DecodeReaderBytesBuilder;
use quorate_base::host::Allowance;
use quorate_base::types::Loose;
use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserializer as _, Serialize};
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The most bytes of one entry: more than any value in base64.
const ENTRY_BYTES_MAX: usize = 16 << 20;
/// A batch fits into one transaction, also in Consul.
const BATCH_ENTRIES_MAX: usize = 64;
pub(super) const BATCH_BYTES_MAX: usize = 256 << 10;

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

type Batch = Result<Vec<Entry>, String>;

/// The entries of a list that another thread reads. A large entry is a batch of its own, and an error
/// is the last item.
pub(super) struct Batches(mpsc::UnboundedReceiver<(Batch, OwnedSemaphorePermit)>);

impl Batches {
    /// Starts to read. The thread pauses while `ahead_bytes` wait for [`Self::next`].
    pub(super) fn read(from: impl Read + Send + 'static, ahead_bytes: usize) -> Self {
        #[expect(clippy::disallowed_methods, reason = "a semaphore bounds its bytes")]
        let (sender, batches) = mpsc::unbounded_channel();
        let (room, runtime) = (Arc::new(Semaphore::new(ahead_bytes)), Handle::current());
        let send = move |batch: Batch, bytes: usize| {
            let bytes = u32::try_from(bytes.min(ahead_bytes)).ok()?;
            let place = runtime.block_on(Arc::clone(&room).acquire_many_owned(bytes));
            sender.send((batch, place.ok()?)).ok()
        };
        tokio::task::spawn_blocking(move || {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            let read = for_each(from, |entry| {
                let size = size_of::<Entry>() + entry.key.len() + entry.value.len();
                let is_full = batch.len() == BATCH_ENTRIES_MAX || bytes + size > BATCH_BYTES_MAX;
                if is_full && !batch.is_empty() {
                    send(Ok(take(&mut batch)), take(&mut bytes)).ok_or("the command has ended")?;
                }
                bytes += size;
                batch.push(entry);
                Ok(())
            });
            send(read.map(|()| batch), bytes)
        });
        Self(batches)
    }

    pub(super) async fn next(&mut self) -> Option<Batch> {
        self.0.recv().await.map(|(batch, _place)| batch)
    }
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

    #[tokio::test]
    async fn list_is_read_ahead_to_its_end_although_nobody_takes_a_batch() {
        /// Closes a channel when the reading thread is done with it.
        struct Watched {
            text: std::io::Cursor<String>,
            _open: mpsc::Sender<()>,
        }
        impl Read for Watched {
            fn read(&mut self, buf: &mut [u8]) -> std::io::Result<usize> {
                self.text.read(buf)
            }
        }
        let count = 20 * BATCH_ENTRIES_MAX;
        let text = format!("[{}]", vec![r#"{"key": "k"}"#; count].join(","));
        let (open, mut closed) = mpsc::channel(1);
        let from = Watched {
            text: std::io::Cursor::new(text),
            _open: open,
        };
        let mut batches = Batches::read(from, 1 << 20);
        let deadline = std::time::Duration::from_secs(20);
        tokio::time::timeout(deadline, closed.recv()).await.unwrap();
        let mut taken = 0;
        while let Some(batch) = batches.next().await {
            taken += batch.unwrap().len();
        }
        assert_eq!(taken, count);
    }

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
