//! The snapshot file format.
//!
//! ```text
//! 8 bytes   "QRSNAP" and the version, 2 bytes big endian
//! 8 bytes   length of the body, big endian
//! 32 bytes  SHA-256 of the body
//! body      in postcard: the snapshot's metadata and the state, followed by
//!           the removed servers (since version 2), autopilot's settings (since version 3)
//!           and the tables of services, checks, sessions and so on (since version 4)
//! ```
//!
//! The encoder uses the lowest version that can represent the state, so that older releases can
//! read the snapshot.
//!
//! The same encoding is sent to a peer that needs entries already purged from the log. A file is
//! written atomically: temporary file, fsync, rename, fsync of the directory.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use ring::digest;

use super::super::type_config::{LogId, SnapshotMeta, index_and_term};
use super::{SnapshotError, io_error, sync_dir};
use crate::state::{Autopilot, Removals, State, Tables};

const MAGIC: &[u8; 6] = b"QRSNAP";
/// The original snapshot format, which stores neither removed servers nor autopilot's settings.
const VERSION: u16 = 1;
/// Snapshot format 2, which extends format 1 with the list of servers removed from the cluster.
const VERSION_REMOVALS: u16 = 2;
/// Snapshot format 3, which extends format 2 with autopilot's settings.
const VERSION_AUTOPILOT: u16 = 3;
/// Snapshot format 4, which extends format 3 with the tables of services, checks, sessions and
/// locks.
const VERSION_TABLES: u16 = 4;
const EXTENSION: &str = "snapshot";
const TEMPORARY: &str = "writing";

/// Encodes a snapshot.
///
/// # Errors
/// `Encode`.
pub(in crate::raft) fn encode(
    meta: &SnapshotMeta,
    state: &State,
) -> Result<Vec<u8>, SnapshotError> {
    let (removals, autopilot) = (state.removals(), state.autopilot());
    let (version, body) = if !state.tables().is_empty() {
        let body = postcard::to_allocvec(&(meta, state, removals, autopilot, state.tables()));
        (VERSION_TABLES, body)
    } else if autopilot.entry().is_some() {
        let body = postcard::to_allocvec(&(meta, state, removals, autopilot));
        (VERSION_AUTOPILOT, body)
    } else if removals.is_empty() {
        (VERSION, postcard::to_allocvec(&(meta, state)))
    } else {
        let body = postcard::to_allocvec(&(meta, state, removals));
        (VERSION_REMOVALS, body)
    };
    let body = body.map_err(|error| SnapshotError::Encode {
        reason: error.to_string(),
    })?;
    let len = u64::try_from(body.len()).unwrap_or(u64::MAX);
    let mut bytes = Vec::with_capacity(body.len().saturating_add(48));
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&version.to_be_bytes());
    bytes.extend_from_slice(&len.to_be_bytes());
    bytes.extend_from_slice(digest::digest(&digest::SHA256, &body).as_ref());
    bytes.extend_from_slice(&body);
    Ok(bytes)
}

/// Decodes a snapshot and verifies its checksum.
///
/// # Errors
/// `Damaged`.
pub(in crate::raft) fn decode(bytes: &[u8]) -> Result<(SnapshotMeta, State), SnapshotError> {
    let mut rest = bytes;
    if take(&mut rest)? != *MAGIC {
        return Err(damaged("it does not start with a snapshot header"));
    }
    let version = u16::from_be_bytes(take(&mut rest)?);
    if !(VERSION..=VERSION_TABLES).contains(&version) {
        return Err(damaged("its format version is not supported"));
    }
    let len = u64::from_be_bytes(take(&mut rest)?);
    let sum: [u8; 32] = take(&mut rest)?;
    if u64::try_from(rest.len()) != Ok(len) {
        return Err(damaged("its length does not match"));
    }
    if digest::digest(&digest::SHA256, rest).as_ref() != sum {
        return Err(damaged("its checksum does not match"));
    }
    read_body(version, rest).map_err(|error| damaged(&error.to_string()))
}

/// The fields of a snapshot in format [`VERSION_AUTOPILOT`]. Later formats start with the same
/// fields.
type WithAutopilot = (SnapshotMeta, State, Removals, Autopilot);

fn read_body(version: u16, body: &[u8]) -> Result<(SnapshotMeta, State), postcard::Error> {
    if version == VERSION {
        return postcard::from_bytes(body);
    }
    if version == VERSION_REMOVALS {
        let (meta, state, removals): (SnapshotMeta, State, Removals) = postcard::from_bytes(body)?;
        return Ok((meta, state.with_removals(removals)));
    }
    let ((meta, state, removals, autopilot), rest): (WithAutopilot, &[u8]) =
        postcard::take_from_bytes(body)?;
    let state = state.with_removals(removals).with_autopilot(autopilot);
    if version == VERSION_AUTOPILOT {
        return Ok((meta, state));
    }
    let tables: Tables = postcard::from_bytes(rest)?;
    Ok((meta, state.with_tables(tables)))
}

/// Consumes and returns the first `N` bytes.
fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], SnapshotError> {
    let (head, rest) = bytes
        .split_first_chunk()
        .ok_or_else(|| damaged("its header is truncated"))?;
    *bytes = rest;
    Ok(*head)
}

fn damaged(reason: &str) -> SnapshotError {
    SnapshotError::Damaged {
        reason: reason.to_owned(),
    }
}

/// The file name of a snapshot. Numbers are zero-padded, so names sort from oldest to newest.
pub(super) fn name(last: Option<LogId>) -> String {
    let (index, term) = last.as_ref().map_or((0, 0), index_and_term);
    format!("{index:020}-{term:020}.{EXTENSION}")
}

/// Creates the snapshot directory, and removes any temporary files left by an interrupted write.
pub(super) fn prepare_dir(dir: &Path) -> Result<(), SnapshotError> {
    fs::create_dir_all(dir).map_err(io_error("create", dir))?;
    if let Some(parent) = dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        sync_dir(parent)?;
    }
    for path in with_extension(dir, TEMPORARY)? {
        fs::remove_file(&path).map_err(io_error("remove", &path))?;
    }
    Ok(())
}

/// The snapshot files, newest first.
pub(super) fn newest_first(dir: &Path) -> Result<Vec<PathBuf>, SnapshotError> {
    let mut paths = with_extension(dir, EXTENSION)?;
    paths.sort_by(|a, b| b.cmp(a));
    Ok(paths)
}

fn with_extension(dir: &Path, wanted: &str) -> Result<Vec<PathBuf>, SnapshotError> {
    let entries = fs::read_dir(dir).map_err(io_error("list", dir))?;
    let mut paths = Vec::new();
    for entry in entries {
        let path = entry.map_err(io_error("list", dir))?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == wanted)
        {
            paths.push(path);
        }
    }
    Ok(paths)
}

/// Writes a file atomically.
pub(super) fn write(dir: &Path, name: &str, bytes: &[u8]) -> Result<(), SnapshotError> {
    let path = dir.join(name);
    let temporary = path.with_extension(TEMPORARY);
    let mut file = File::create(&temporary).map_err(io_error("create", &temporary))?;
    file.write_all(bytes)
        .and_then(|()| file.sync_all())
        .map_err(io_error("write", &temporary))?;
    fs::rename(&temporary, &path).map_err(io_error("rename", &temporary))?;
    sync_dir(dir)
}
