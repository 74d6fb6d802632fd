//! The snapshot format of `/v1/snapshot`: a gzipped tar archive of `meta.json`, `state.bin` and
//! `SHA256SUMS`.
//!
//! The archive has the same layout as Consul's, so that backup tools can verify it. However,
//! `state.bin` uses Quorate's own encoding. All functions here block, and take longer for larger
//! snapshots.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Read};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::state::{EXPORT_BYTES_MAX, State};

const META: &str = "meta.json";
const STATE: &str = "state.bin";
const SUMS: &str = "SHA256SUMS";

/// Maximum size of a snapshot archive in bytes, both before and after compression. The margin over
/// `EXPORT_BYTES_MAX` is needed because gzip makes incompressible data slightly larger.
pub(crate) const ARCHIVE_BYTES_MAX: usize = EXPORT_BYTES_MAX + EXPORT_BYTES_MAX / 8;

/// The content of `meta.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ArchiveMeta {
    #[serde(rename = "ID")]
    pub(crate) id: String,
    /// The length of `state.bin`.
    pub(crate) size: usize,
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) version: u8,
}

/// An archive whose checksums match.
pub(crate) struct Archive {
    pub(crate) meta: ArchiveMeta,
    pub(crate) export: Vec<u8>,
}

impl Archive {
    /// Writes a state as an archive.
    pub(crate) fn pack(state: &State, term: u64, now_ms: u64) -> io::Result<Vec<u8>> {
        let export = state.export().map_err(io::Error::other)?;
        if export.len() > EXPORT_BYTES_MAX {
            return Err(too_large());
        }
        let index = state.last_index();
        let meta = serde_json::to_vec(&ArchiveMeta {
            id: format!("{term}-{index}-{now_ms}"),
            size: export.len(),
            index,
            term,
            version: 1,
        })?;
        let sums = format!("{}\n{}\n", sum(META, &meta), sum(STATE, &export));
        let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        for (name, content) in [(META, meta), (STATE, export), (SUMS, sums.into_bytes())] {
            let mut header = tar::Header::new_ustar();
            header.set_size(content.len().try_into().map_err(io::Error::other)?);
            header.set_mode(0o600);
            header.set_mtime(now_ms / 1_000);
            tar.append_data(&mut header, name, content.as_slice())?;
        }
        tar.into_inner()?.finish()
    }

    /// Reads an archive and verifies its checksums.
    pub(crate) fn unpack(packed: impl Read) -> io::Result<Self> {
        let limit = ARCHIVE_BYTES_MAX.try_into().map_err(io::Error::other)?;
        let mut tar = tar::Archive::new(GzDecoder::new(packed).take(limit));
        let mut files = BTreeMap::new();
        for entry in tar.entries()?.raw(true) {
            let mut entry = entry?;
            let mut names = [META, STATE, SUMS].into_iter();
            let name = names.find(|name| *entry.path_bytes() == *name.as_bytes());
            let name = name.ok_or_else(|| io::Error::other("it contains an unexpected file"))?;
            if !usize::try_from(entry.size()).is_ok_and(|size| size <= EXPORT_BYTES_MAX) {
                return Err(too_large());
            }
            entry.read_to_end(files.entry(name).or_default())?;
        }
        // Read to the end, because the gzip decoder detects truncation only at the trailer.
        io::copy(&mut tar.into_inner(), &mut io::sink())?;
        let mut take = |name| {
            let missing = || io::Error::other(format!("it does not contain {name}"));
            files.remove(name).ok_or_else(missing)
        };
        let (meta, export, sums) = (take(META)?, take(STATE)?, take(SUMS)?);
        let sums = String::from_utf8_lossy(&sums);
        for (name, content) in [(META, &meta), (STATE, &export)] {
            let expected = sum(name, content);
            if !sums.lines().any(|line| line == expected) {
                return Err(io::Error::other(format!("the checksum of {name} is wrong")));
            }
        }
        let meta = serde_json::from_slice(&meta)?;
        Ok(Self { meta, export })
    }

    /// Deserialises the state machine snapshot in the archive.
    pub(crate) fn state(&self) -> io::Result<State> {
        State::import(&self.export).map_err(io::Error::other)
    }
}

fn too_large() -> io::Error {
    io::Error::other(format!("the state exceeds {EXPORT_BYTES_MAX} bytes"))
}

/// A line as `sha256sum` prints it.
fn sum(name: &str, content: &[u8]) -> String {
    let mut hex = String::new();
    for byte in digest(&SHA256, content).as_ref() {
        let _infallible = write!(hex, "{byte:02x}");
    }
    format!("{hex}  {name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_archive_is_refused() {
        let packed = Archive::pack(&State::default(), 2, 7).unwrap();
        assert_eq!(Archive::unpack(&packed[..]).unwrap().meta.id, "2-1-7");
        for len in 0..packed.len() {
            assert!(Archive::unpack(&packed[..len]).is_err(), "{len}");
        }
    }

    #[test]
    fn a_state_that_was_changed_and_compressed_again_is_refused() {
        let packed = Archive::pack(&State::default(), 2, 7).unwrap();
        let mut tar = Vec::new();
        GzDecoder::new(&packed[..]).read_to_end(&mut tar).unwrap();
        let at = tar.windows(7).position(|it| it == b"QRSTATE").unwrap();
        tar[at + 9] ^= 1;
        let changed = flate2::read::GzEncoder::new(&tar[..], Compression::fast());
        let error = Archive::unpack(changed).err().unwrap();
        assert_eq!(error.to_string(), "the checksum of state.bin is wrong");
    }
}
