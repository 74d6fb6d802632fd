//! Keys in the JSON of Consul's API. A server writes it too, for a prefix that is streamed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_state::LockedEntry;
use serde::{Deserialize, Serialize};

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct KvJson {
    /// How many times the key's lock has been acquired.
    pub lock_index: u64,
    /// The key.
    pub key: String,
    /// A number that clients may store with the value.
    pub flags: u64,
    /// The value in base64; null if it is empty.
    pub value: Option<String>,
    /// The raft index at which the key was created.
    pub create_index: u64,
    /// The raft index of its last change.
    pub modify_index: u64,
    /// The id of the session that holds the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
}

impl From<LockedEntry> for KvJson {
    fn from(locked: LockedEntry) -> Self {
        let entry = locked.entry;
        Self {
            lock_index: locked.lock_index,
            key: entry.key,
            flags: entry.flags,
            value: (!entry.value.is_empty()).then(|| STANDARD.encode(&entry.value)),
            create_index: entry.create_index,
            modify_index: entry.modify_index,
            session: locked.session.map(|id| id.to_string()),
        }
    }
}
