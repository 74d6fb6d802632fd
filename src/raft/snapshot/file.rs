//! The snapshot file format.
//!
//! ```text
//! 8 bytes   "QRSNAP" and the version, 2 bytes big endian
//! 8 bytes   length of the body, big endian
//! 32 bytes  SHA-256 of the body
//! body      the snapshot's metadata in postcard, then the state in the version's `Layout`,
//!           then the running lock delays and the starts of the latest terms in postcard, if there are any
//! ```
//!
//! The encoder writes the latest version, and the decoder reads all.
//! Both directions stream, so no copy of the state is held in memory.
//!
//! The same bytes are sent to a peer that needs entries already purged from the log. A file is
//! written atomically: temporary file, fsync, rename, fsync of the directory.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use quorate_base::host::{Hashed, Location, Opening, SyncTimes};
use quorate_state::codec::{DecodeError, Layout, read_value, write_value};

use super::super::type_config::{Contents, LogId, SnapshotMeta, index_and_term};
use super::{SnapshotError, io_error, sync_dir};

const MAGIC: &[u8; 6] = b"QRSNAP";
const HEADER_BYTES: u64 = 48;
/// Large enough that system calls cost little beside the checksum.
const BUFFER_BYTES: usize = 128 * 1024;
const EXTENSION: &str = "snapshot";
const TEMPORARY: &str = "writing";

/// Writes a snapshot to an empty file, and returns its length.
fn encode_to(
    mut to: impl Write + Seek,
    meta: &SnapshotMeta,
    contents: &Contents,
) -> io::Result<u64> {
    to.seek(SeekFrom::Start(HEADER_BYTES))?;
    let mut body = BufWriter::with_capacity(BUFFER_BYTES, Hashed::new(&mut to));
    write_value(meta, &mut body)?;
    Layout::Tagged.write(&contents.state, &mut body)?;
    if !contents.lock_delays.is_empty() || !contents.term_starts.is_empty() {
        write_value(&(&contents.lock_delays, &contents.term_starts), &mut body)?;
    }
    let sum = body.into_inner()?.finish();
    let total = to.stream_position()?;
    let len = total.saturating_sub(HEADER_BYTES).to_be_bytes();
    to.rewind()?;
    to.write_all(
        &[
            MAGIC.as_slice(),
            &[0, Layout::SNAPSHOT_VERSION],
            &len,
            sum.as_ref(),
        ]
        .concat(),
    )?;
    Ok(total)
}

/// Encodes a snapshot in memory, for a node without a data directory.
///
/// # Errors
/// `Encode`.
pub(super) fn encode(meta: &SnapshotMeta, contents: &Contents) -> Result<Vec<u8>, SnapshotError> {
    let mut bytes = Vec::new();
    let encoded = encode_to(io::Cursor::new(&mut bytes), meta, contents);
    encoded.map_err(|error| SnapshotError::Encode {
        reason: error.to_string(),
    })?;
    Ok(bytes)
}

/// Checks a snapshot's header, length and checksum, and returns its layout. `path` is for errors.
///
/// # Errors
/// `Io`, `Damaged`.
pub(super) fn verify(mut from: impl Read + Seek, path: &Path) -> Result<Layout, SnapshotError> {
    let mut header = Vec::new();
    from.rewind()
        .and_then(|()| from.by_ref().take(HEADER_BYTES).read_to_end(&mut header))
        .map_err(io_error("read", path))?;
    let mut rest = header.as_slice();
    if take(&mut rest)? != *MAGIC {
        return Err(damaged("it does not start with a snapshot header"));
    }
    let layout = Layout::of(Layout::SNAPSHOTS, u16::from_be_bytes(take(&mut rest)?));
    let layout = layout.ok_or_else(|| damaged("its format version is not supported"))?;
    let len = u64::from_be_bytes(take(&mut rest)?);
    let sum: [u8; 32] = take(&mut rest)?;
    let mut body = Hashed::new(io::sink());
    let read = io::copy(&mut BufReader::with_capacity(BUFFER_BYTES, from), &mut body);
    if read.map_err(io_error("read", path))? != len {
        return Err(damaged("its length does not match"));
    }
    if body.finish().as_ref() != sum {
        return Err(damaged("its checksum does not match"));
    }
    Ok(layout)
}

/// Verifies a snapshot and then decodes it. `path` is for errors.
///
/// # Errors
/// `Io`, `Damaged`.
pub(crate) fn decode(
    mut from: impl Read + Seek,
    path: &Path,
) -> Result<(SnapshotMeta, Contents), SnapshotError> {
    let layout = verify(&mut from, path)?;
    from.seek(SeekFrom::Start(HEADER_BYTES))
        .map_err(io_error("read", path))?;
    let mut body = BufReader::with_capacity(BUFFER_BYTES, from);
    let read = read_value(&mut body).and_then(|meta| Ok((meta, read_contents(layout, &mut body)?)));
    read.map_err(|error| match error {
        DecodeError::Io(source) => io_error("read", path)(source),
        other => damaged(&other.to_string()),
    })
}

fn read_contents(layout: Layout, body: &mut impl BufRead) -> Result<Contents, DecodeError> {
    let mut contents = Contents::from(layout.read(body)?);
    if !body.fill_buf().map_err(DecodeError::Io)?.is_empty() {
        contents.lock_delays = read_value(body)?;
    }
    // Snapshots of 0.8 and earlier end before these.
    if !body.fill_buf().map_err(DecodeError::Io)?.is_empty() {
        contents.term_starts = read_value(body)?;
    }
    Ok(contents)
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
pub(super) fn prepare_dir(dir: &Location) -> Result<(), SnapshotError> {
    dir.create_private_dir()
        .map_err(io_error("create", dir.path()))?;
    for path in with_extension(dir, TEMPORARY)? {
        dir.with_path(&path)
            .remove_file()
            .map_err(io_error("remove", &path))?;
    }
    Ok(())
}

/// The snapshot files, newest first.
pub(super) fn newest_first(dir: &Location) -> Result<Vec<PathBuf>, SnapshotError> {
    let mut paths = with_extension(dir, EXTENSION)?;
    paths.sort_by(|a, b| b.cmp(a));
    Ok(paths)
}

fn with_extension(dir: &Location, wanted: &str) -> Result<Vec<PathBuf>, SnapshotError> {
    let entries = dir.list().map_err(io_error("list", dir.path()))?;
    let paths = entries.iter().map(|entry| entry.path().to_owned());
    Ok(paths
        .filter(|path| path.extension().is_some_and(|it| it == wanted))
        .collect())
}

/// The sync of a larger file is not timed, because it takes long on a healthy disk too. This size
/// takes 0.1 s at 80 MiB/s.
const TIMED_BYTES_MAX: u64 = 8 << 20;

/// Writes a snapshot file atomically, and returns its length.
pub(super) fn write(
    dir: &Location,
    meta: &SnapshotMeta,
    contents: &Contents,
    times: &SyncTimes,
) -> Result<u64, SnapshotError> {
    let path = dir.join(name(meta.last_log_id));
    let temporary = dir.with_path(path.path().with_extension(TEMPORARY));
    let mut file = temporary
        .open(Opening::Create)
        .map_err(io_error("create", temporary.path()))?;
    let len = encode_to(&mut file, meta, contents)
        .and_then(|len| {
            let _timer = (len <= TIMED_BYTES_MAX).then(|| times.start());
            file.sync_all().map(|()| len)
        })
        .inspect_err(|_| temporary.discard())
        .map_err(io_error("write", temporary.path()))?;
    temporary
        .rename(&path)
        .map_err(io_error("rename", temporary.path()))?;
    let _timer = times.start();
    sync_dir(dir).map(|()| len)
}
