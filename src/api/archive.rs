//! The snapshot format of `/v1/snapshot`: a gzipped tar archive of `meta.json`, `state.bin` and
//! `SHA256SUMS`.
//!
//! The archive has the same layout as Consul's, so that backup tools can verify it. Quorate writes
//! `state.bin` in its own encoding. All functions here stream and block, and take longer
//! for larger snapshots.

use std::io::{self, BufWriter, Read, Write};

use aws_lc_rs::digest::{Digest, SHA256, digest};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use quorate_base::host::{Counter, Hashed};
use quorate_state::State;
use serde::{Deserialize, Serialize};

const META: &str = "meta.json";
const STATE: &str = "state.bin";
const SUMS: &str = "SHA256SUMS";

/// Maximum size in bytes of everything except the state: each of the other files, and the padding
/// at the end. Real archives have less than a hundredth of this.
const EXTRA_BYTES_MAX: u64 = 1 << 20;

/// The block size of tar, in bytes.
const BLOCK_BYTES: usize = 512;

/// The content of `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ArchiveMeta {
    #[serde(rename = "ID")]
    pub id: String,
    /// The length of `state.bin`.
    pub size: usize,
    pub index: u64,
    pub term: u64,
    pub version: u8,
}

/// An archive whose checksums match, with what was made of its `state.bin`.
pub struct Archive<T = ()> {
    pub meta: ArchiveMeta,
    pub state: T,
}

impl Archive {
    /// Writes a state as an archive.
    pub fn pack(state: &State, term: u64, now_ms: u64, to: impl Write) -> io::Result<()> {
        // tar needs a file's size first. Encoding twice is cheaper than holding a copy.
        let mut size = Counter::default();
        state.export(&mut size)?;
        let (size, index) = (size.0, state.last_index());
        let meta = serde_json::to_vec(&ArchiveMeta {
            id: format!("{term}-{index}-{now_ms}"),
            size,
            index,
            term,
            version: 1,
        })?;
        let header = |name, len: usize| {
            let mut header = tar::Header::new_ustar();
            header.set_path(name)?;
            header.set_size(len.try_into().map_err(io::Error::other)?);
            header.set_mode(0o600);
            header.set_mtime(now_ms / 1_000);
            header.set_cksum();
            io::Result::Ok(header)
        };
        let mut tar = tar::Builder::new(GzEncoder::new(to, Compression::fast()));
        tar.append(&header(META, meta.len())?, meta.as_slice())?;

        // `Builder` can only pull a file's content from a reader, so write this entry directly.
        let raw = tar.get_mut();
        raw.write_all(header(STATE, size)?.as_bytes())?;
        let mut content = BufWriter::new(Hashed::new(&mut *raw));
        state.export(&mut content)?;
        let state_sum = sum(STATE, content.into_inner()?.finish());
        raw.write_all(&vec![0; size.next_multiple_of(BLOCK_BYTES) - size])?;

        let sums = format!("{}\n{state_sum}\n", sum(META, digest(&SHA256, &meta)));
        tar.append(&header(SUMS, sums.len())?, sums.as_bytes())?;
        tar.into_inner()?.finish().map(drop)
    }

    /// Reads an archive and verifies its checksums. `read` gets the content of `state.bin` before
    /// it is verified, and need not read all of it.
    pub fn unpack<T>(
        packed: impl Read,
        read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<Archive<T>> {
        Self::read_tar(GzDecoder::new(packed), read)
    }

    /// Like [`Self::unpack`], for an archive that is not compressed.
    pub fn read_tar<T>(
        plain: impl Read,
        read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
    ) -> io::Result<Archive<T>> {
        let mut tar = tar::Archive::new(plain);
        let (mut read, mut meta, mut state, mut sums) = (Some(read), None, None, None);
        for entry in tar.entries()?.raw(true) {
            let mut entry = entry?;
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            if let Some(read) = read.take_if(|_| name == STATE) {
                let size = usize::try_from(entry.size()).map_err(io::Error::other)?;
                let mut content = Hashed::new(entry);
                let value = read(&mut content)?;
                io::copy(&mut content, &mut io::sink())?;
                state = Some((value, size, content.finish()));
                continue;
            }
            let file = match (name.as_str(), entry.size() <= EXTRA_BYTES_MAX) {
                (META, true) if meta.is_none() => meta.insert(Vec::new()),
                (SUMS, true) if sums.is_none() => sums.insert(Vec::new()),
                _ => return Err(io::Error::other("it contains an unexpected file")),
            };
            entry.read_to_end(file)?;
        }
        // Read to the end, because the gzip decoder detects truncation only at the trailer.
        let mut rest = tar.into_inner().take(EXTRA_BYTES_MAX);
        if io::copy(&mut rest, &mut io::sink())? == EXTRA_BYTES_MAX {
            return Err(io::Error::other("it has data after its last file"));
        }
        let missing = |name| io::Error::other(format!("it does not contain {name}"));
        let meta = meta.ok_or_else(|| missing(META))?;
        let (state, size, state_digest) = state.ok_or_else(|| missing(STATE))?;
        let sums = sums.ok_or_else(|| missing(SUMS))?;
        let sums = String::from_utf8_lossy(&sums);
        for (name, digest) in [(META, digest(&SHA256, &meta)), (STATE, state_digest)] {
            let expected = sum(name, digest);
            if !sums.lines().any(|line| line == expected) {
                return Err(io::Error::other(format!("the checksum of {name} is wrong")));
            }
        }
        let meta = serde_json::from_slice(&meta)?;
        let meta = ArchiveMeta { size, ..meta };
        Ok(Archive { meta, state })
    }
}

/// A line as `sha256sum` prints it.
fn sum(name: &str, digest: Digest) -> String {
    let hex = data_encoding::HEXLOWER.encode(digest.as_ref());
    format!("{hex}  {name}")
}
