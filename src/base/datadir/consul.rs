//! Recognises files that Consul left in a data directory. Nothing here changes them.

use std::path::Path;

use super::{DataDir, DataDirError, RAFT, RAFT_ID};

/// Consul's raft log, before and since its version 1.20.
const LOGS: [&str; 2] = ["raft.db", "wal"];
/// Consul's gossip keys: a JSON list of base64 strings, the primary key first.
const KEYRING: &str = "serf/local.keyring";

impl DataDir {
    /// Fails if `dir` holds the raft data of a Consul server. Both programs keep snapshots in
    /// `raft/snapshots`, so a server must not start there.
    pub fn check_not_consul(dir: &Path) -> Result<(), DataDirError> {
        let has = |name: &str| dir.join(RAFT).join(name).exists();
        // Both programs write `peers.info`, but this one writes its raft id first.
        let has_info = has("peers.info") && !has("log") && !dir.join(RAFT_ID).exists();
        if has_info || LOGS.into_iter().any(has) {
            let log = dir.join(RAFT);
            return Err(DataDirError::Consul { log });
        }
        Ok(())
    }

    /// Reads Consul's gossip keys, the primary key first. `None` if Consul stored none.
    pub fn consul_keyring<K>(
        &self,
        parse: impl Fn(&str) -> Option<K>,
    ) -> Result<Option<Vec<K>>, DataDirError> {
        let Some(bytes) = self.backend.read(KEYRING)? else {
            return Ok(None);
        };
        let texts: Option<Vec<String>> = serde_json::from_slice(&bytes).ok();
        let texts = texts.filter(|texts| !texts.is_empty());
        let keys = texts.and_then(|texts| texts.iter().map(|text| parse(text)).collect());
        keys.map(Some).ok_or_else(|| DataDirError::Damaged {
            path: self.backend.path_of(KEYRING),
            why: "it is not a list of gossip keys",
        })
    }
}
