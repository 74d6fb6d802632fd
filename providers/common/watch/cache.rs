//! Stores the last complete answer of each query on disk, in one file per query.
//!
//! Files are replaced atomically by a rename. Their mode is 0600, because the names and addresses
//! of machines should stay private. An unreadable file is ignored until the next answer replaces
//! it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::host_port;
use crate::{Contact, Query};

/// Maximum size of a cache file. A full cache holds 10,000 hosts and takes about 2 MiB.
const BYTES_MAX: u64 = 4 << 20;

/// Maximum number of hosts in a cache file. Real clusters have far fewer servers.
const CONTACTS_MAX: usize = 10_000;

/// The version of the file format.
const VERSION: u32 = 1;

/// An answer could not be stored.
#[derive(Debug, Clone, thiserror::Error)]
#[error("caching the last answer in {}", path.display())]
pub struct CacheError {
    path: PathBuf,
    source: Arc<io::Error>,
}

/// The directory with the last answers.
#[derive(Debug)]
pub(super) struct Cache {
    directory: PathBuf,
}

/// The content of a file.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    version: u32,
    query: String,
    since_unix_ms: u64,
    contacts: Vec<Entry>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

impl Cache {
    pub(super) const fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    /// Loads the cached addresses of `query`, and the time of the lookup that found them. Returns
    /// `None` if the cache file is missing or invalid.
    pub(super) async fn load(&self, query: &Query) -> Option<(Vec<Contact>, SystemTime)> {
        let (path, text) = (self.path(query), query.to_string());
        let read = tokio::task::spawn_blocking(move || read(&path));
        let stored = read.await.ok().flatten()?;
        if stored.version != VERSION || stored.query != text {
            return None;
        }
        let since = UNIX_EPOCH.checked_add(Duration::from_millis(stored.since_unix_ms))?;
        let contacts: Option<Vec<Contact>> = stored.contacts.into_iter().map(contact).collect();
        let mut contacts = contacts?;
        contacts.sort_unstable();
        Some((contacts, since))
    }

    /// Stores an answer, and replaces the previous one.
    pub(super) async fn store(
        &self,
        query: &Query,
        now: SystemTime,
        contacts: &[Contact],
    ) -> Result<(), CacheError> {
        let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let stored = Stored {
            version: VERSION,
            query: query.to_string(),
            since_unix_ms: u64::try_from(since.as_millis()).unwrap_or(u64::MAX),
            contacts: contacts.iter().take(CONTACTS_MAX).map(entry).collect(),
        };
        let path = self.path(query);
        let failed = |source| CacheError {
            path: path.clone(),
            source: Arc::new(source),
        };
        let (directory, target) = (self.directory.clone(), path.clone());
        let written = tokio::task::spawn_blocking(move || write(&directory, &target, &stored));
        let written = written.await.map_err(io::Error::other).map_err(failed)?;
        written.map_err(failed)
    }

    fn path(&self, query: &Query) -> PathBuf {
        let sum = hash(&query.to_string());
        self.directory
            .join(format!("{}-{sum:016x}.json", query.provider()))
    }
}

fn entry(contact: &Contact) -> Entry {
    Entry {
        address: contact.to_string(),
        instance: contact.instance.clone(),
        zone: contact.zone.clone(),
        name: contact.name.clone(),
    }
}

fn contact(entry: Entry) -> Option<Contact> {
    let (host, port) = host_port::parse(&entry.address).ok()?;
    Some(Contact {
        port,
        instance: entry.instance,
        zone: entry.zone,
        name: entry.name,
        ..Contact::new(host)
    })
}

fn read(path: &Path) -> Option<Stored> {
    let file = File::open(path).ok()?;
    let mut bytes = Vec::new();
    file.take(BYTES_MAX + 1).read_to_end(&mut bytes).ok()?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > BYTES_MAX {
        return None;
    }
    serde_json::from_slice(&bytes).ok()
}

fn write(directory: &Path, path: &Path, stored: &Stored) -> io::Result<()> {
    let bytes = serde_json::to_vec(stored).map_err(io::Error::other)?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            "the answer has more than 4 MiB",
        ));
    }
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    let temporary = path.with_extension(format!("{}.new", std::process::id()));
    // An interrupted write may have left the temporary file behind. Delete it instead of reusing
    // it, because its permissions may be wrong.
    if let Err(error) = fs::remove_file(&temporary)
        && error.kind() != io::ErrorKind::NotFound
    {
        return Err(error);
    }
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    file.write_all(&bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(directory)?.sync_all()
}

/// Hashes a query to name its cache file. Uses 64-bit FNV-1a, so that every build computes the same
/// name.
fn hash(text: &str) -> u64 {
    let step = |sum: u64, byte: u8| (sum ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, step)
}
