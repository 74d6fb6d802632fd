//! Recovers a cluster using Consul's `raft/peers.json`. An operator writes this file on every
//! surviving server. At the next start, the file's contents replace the raft configuration.
//!
//! A server creates `raft/peers.info` at its first start. If `peers.info` is missing, the server is
//! new, and `peers.json` is deleted without being applied, as in Consul.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest;
use quorate_autojoin::autopilot::majorities_meet;
use quorate_autojoin::bootstrap::MEMBERS_MAX;
use quorate_base::datadir::{DataDir, DataDirError, failed};
use quorate_base::host::Location;
use quorate_base::log::info;
use quorate_base::types::{ClusterId, RaftId, join_with};
use quorate_discovery::decode_text;
use quorate_raft::Peer;
use quorate_raft::offline::{Stored, StoredPeer, Upto};
use serde::Deserialize;

use super::{Flags, Intent, Ordered, RecoverError, Stopped, StoredPlan, backup, describe};

/// Maximum size of `peers.json` in bytes, far more than any cluster needs.
const BYTES_MAX: u64 = 64 * 1024;

const NAME: &str = "peers.json";
const INFO_NAME: &str = "peers.info";
/// The text of `peers.info`.
const INFO: &str = "\
The file peers.json in this directory sets the voters of a cluster that has
lost its quorum. It does not exist during normal operation.

Stop all remaining servers, write the same peers.json on each of them, and
start them again. The file must list exactly the remaining servers:

[
  {\"id\": \"8a0c4f7e-1111-2222-3333-444455556666\", \"address\": \"192.0.2.11:8300\"},
  {\"id\": \"9b1d4f7e-1111-2222-3333-444455556666\", \"address\": \"192.0.2.12:8300\"}
]

An id is a node id or a raft id, as `quorate operator raft list-peers` and
`quorate operator raft recover -data-dir DIR --plan` show them; add
\"non_voter\": true for a server that should not vote. The file is removed once it
has been applied. `quorate operator raft recover` needs no such file.
";

/// One server in `peers.json`. Unknown keys are errors, because ignoring a misspelt `non_voter`
/// would make the server a voter.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    id: String,
    address: String,
    #[serde(default)]
    non_voter: bool,
}

/// Deletes `peers.json` if this server has never run before. Does blocking I/O.
pub(super) fn remove_before_first_start(dir: &DataDir, path: &Path) -> Result<(), RecoverError> {
    if info_file(path).exists() || !file(path).exists() {
        return Ok(());
    }
    remove(dir)?;
    info!(target: "agent.server", "deleted peers.json file (see peers.info for details)");
    Ok(())
}

/// Returns the recovery that `peers.json` asks for. On the server's first start, only creates `peers.info`,
/// which marks the server as having run before. Does blocking I/O.
pub(super) fn plan(dir: &DataDir, location: &Location) -> Result<Option<Ordered>, RecoverError> {
    let Some(path) = location.real_path() else {
        return Ok(None);
    };
    if !info_file(path).exists() {
        dir.put_file(backup::RAFT, INFO_NAME, INFO.as_bytes(), true)?;
        return Ok(None);
    }
    if !file(path).exists() {
        return Ok(None);
    }
    info!(target: "agent.server", "found peers.json file, recovering Raft configuration...");
    let entries = parse(&read(&file(path))?)?;
    let found = match Stopped::read(dir, location) {
        Err(RecoverError::NoCluster { .. }) => return Err(RecoverError::NoState),
        other => other?,
    };
    let peers = configuration(entries, &found.stored)?;
    if peers.iter().all(|peer| peer.id != found.raft_id) {
        return Err(invalid(format!(
            "it leaves out this server, whose raft id is {}; add it, or, to rejoin as a \
             new server, {}",
            found.raft_id,
            dir.reset_advice()
        )));
    }
    let upto = if peers.len() == 1 {
        Upto::Last
    } else {
        Upto::Committed
    };
    let intent = Intent {
        from: found.cluster,
        to: next_cluster(found.cluster, &found.stored, &peers),
        peers,
        upto,
        backup: found.backup_folder(),
        is_from_file: true,
    };
    let plan = StoredPlan {
        from_file: Some(intent),
        ..found.plan(Flags::default())
    };
    Ok(Some(Ordered {
        plan,
        server: found,
    }))
}

/// Removes `peers.json`, and returns whether it existed.
pub(super) fn remove(dir: &DataDir) -> Result<bool, DataDirError> {
    let exists = dir.path().is_some_and(|path| file(path).exists());
    if exists {
        dir.remove_file(backup::RAFT, NAME)?;
    }
    Ok(exists)
}

fn info_file(path: &Path) -> PathBuf {
    path.join(backup::RAFT).join(INFO_NAME)
}

fn file(path: &Path) -> PathBuf {
    path.join(backup::RAFT).join(NAME)
}

fn read(path: &Path) -> Result<Vec<u8>, RecoverError> {
    let mut text = Vec::new();
    File::open(path)
        .and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut text))
        .map_err(failed("read", path))?;
    if u64::try_from(text.len()).map_or(true, |len| len > BYTES_MAX) {
        return Err(invalid(format!("it is longer than {BYTES_MAX} bytes")));
    }
    Ok(text)
}

fn invalid(why: impl Into<String>) -> RecoverError {
    RecoverError::PeersJson { why: why.into() }
}

fn parse(text: &[u8]) -> Result<Vec<Entry>, RecoverError> {
    let text = decode_text(text).map_err(|error| invalid(format!("it {error}")))?;
    if !text.trim_start().starts_with('[') {
        return Err(invalid(
            "it is empty or does not begin with [; write only a JSON list, without comments, as \
             peers.info shows",
        ));
    }
    if serde_json::from_str::<Vec<String>>(&text).is_ok_and(|old| !old.is_empty()) {
        return Err(invalid(
            "a list of addresses is the format of raft protocol 2; list objects with id and \
             address",
        ));
    }
    let entries: Vec<Entry> =
        serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    if entries.len() > MEMBERS_MAX {
        return Err(invalid(format!("more than {MEMBERS_MAX} servers")));
    }
    Ok(entries)
}

/// Builds the new raft configuration from the entries of `peers.json`. Details that the file lacks,
/// such as node names, come from the previous configuration.
fn configuration(entries: Vec<Entry>, stored: &Stored) -> Result<Vec<StoredPeer>, RecoverError> {
    let mut peers: Vec<StoredPeer> = Vec::new();
    for entry in entries {
        let known = resolve(&entry.id, stored)?;
        let rpc_addr: SocketAddr = entry.address.parse().map_err(|_no_address| {
            let Entry { id, address, .. } = &entry;
            invalid(format!(
                "address {address:?} of {id} is not an IP address with a port"
            ))
        })?;
        if peers.iter().any(|peer| peer.id == known.id) {
            return Err(invalid(format!("found duplicate ID: {}", entry.id)));
        }
        if peers.iter().any(|peer| peer.peer.rpc_addr == rpc_addr) {
            return Err(invalid(format!("found duplicate address: {rpc_addr}")));
        }
        peers.push(StoredPeer {
            id: known.id,
            peer: Peer {
                rpc_addr,
                ..known.peer.clone()
            },
            is_voter: !entry.non_voter,
        });
    }
    if peers.iter().all(|peer| !peer.is_voter) {
        return Err(invalid("need at least one voter in configuration"));
    }
    Ok(peers)
}

/// Finds the server in the stored raft configuration for an `id` from `peers.json`. The `id` may be
/// a raft id, or a node id that matches exactly one server.
///
/// Unknown ids are rejected, because a typo would create a voter that never responds. New servers
/// need not be listed: they join automatically once there is a leader.
fn resolve<'a>(id: &str, stored: &'a Stored) -> Result<&'a StoredPeer, RecoverError> {
    let id = id.trim().to_ascii_lowercase();
    let by_raft = stored.peers.iter().find(|peer| peer.id.to_string() == id);
    let by_node: Vec<&StoredPeer> = stored
        .peers
        .iter()
        .filter(|peer| peer.peer.node_id.to_string() == id)
        .collect();
    match (by_raft, by_node.as_slice()) {
        (Some(peer), _) => Ok(peer),
        (None, [peer]) => Ok(*peer),
        (None, []) => Err(invalid(format!(
            "id {id} is not in the last raft configuration; its servers are {}",
            join_with(stored.peers.iter().map(describe), ", ")
        ))),
        (None, several) => Err(invalid(format!(
            "node id {id} belongs to several raft nodes; name one by its raft id: {}",
            join_with(several.iter().copied().map(describe), ", ")
        ))),
    }
}

/// Chooses the cluster id to use after the recovery.
///
/// The old id is kept if a split brain is impossible, meaning that every majority of the old voters
/// overlaps every majority of the new voters. Otherwise the new id is a hash of the old id and the
/// new voters. All servers with the same `peers.json` thus compute the same id.
fn next_cluster(former: ClusterId, stored: &Stored, peers: &[StoredPeer]) -> ClusterId {
    let voters = peers.iter().filter(|peer| peer.is_voter);
    let voters: BTreeSet<RaftId> = voters.map(|peer| peer.id).collect();
    if majorities_meet(&stored.voters(), &voters) {
        return former;
    }
    let mut hash = digest::Context::new(&digest::SHA256);
    hash.update(b"quorate peers.json");
    hash.update(&former.bits().to_be_bytes());
    for voter in voters {
        hash.update(&voter.bits().to_be_bytes());
    }
    let digest = hash.finish();
    let bits = digest.as_ref().first_chunk().copied();
    ClusterId::random(u128::from_be_bytes(bits.unwrap_or_default()))
}
