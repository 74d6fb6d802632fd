//! Decodes the state in a snapshot's [`Archive`], from Quorate's encoding or from Consul's. Consul's
//! records have the fields of its HTTP API, so they are read with this module's parsers.

mod acl;
mod consul;
mod records;
mod report;
#[cfg(test)]
mod tests_of_consul;

use std::io::{self, BufRead as _, BufReader, Read};

use flate2::read::GzDecoder;
use quorate_api::archive::Archive;
use quorate_state::State;
use quorate_state::codec::DecodeError;

use report::Report;

/// A decoded state, with a report if it was converted from Consul's format.
type Loaded = (State, Option<Report>);

/// Like [`Archive::unpack`], and decodes the state.
pub fn load(packed: impl Read) -> io::Result<Archive<Loaded>> {
    let Archive { meta, state } = Archive::unpack(packed, decode)?;
    let state = state.map_err(io::Error::other)?;
    Ok(Archive { meta, state })
}

/// Fails if no valid archive can start with `head`.
pub(crate) fn check_start(head: &[u8]) -> io::Result<()> {
    /// Stands for the bytes that have not arrived yet.
    struct Pending;
    impl Read for Pending {
        fn read(&mut self, _buf: &mut [u8]) -> io::Result<usize> {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }
    let mut plain = Vec::new();
    match GzDecoder::new(head).read_to_end(&mut plain) {
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
        _ => {}
    }
    match Archive::read_tar(plain.as_slice().chain(Pending), decode) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}

/// Decodes `state.bin`. An invalid state is the inner error, which is reported only after the
/// checksums are verified, because a wrong checksum is the better explanation.
fn decode(content: &mut dyn Read) -> io::Result<Result<Loaded, DecodeError>> {
    let mut content = BufReader::new(content);
    if content.fill_buf()?.first() == Some(&consul::FIRST_BYTE) {
        return match consul::read(&mut content) {
            Ok((state, report)) => Ok(Ok((state, Some(report)))),
            Err(error) if error.kind() != io::ErrorKind::InvalidData => Err(error),
            Err(error) => Ok(Err(DecodeError::Unconvertible(error.to_string()))),
        };
    }
    match State::import(&mut content) {
        Ok(state) if content.fill_buf()?.is_empty() => Ok(Ok((state, None))),
        Ok(_) => Ok(Err(DecodeError::Invalid("data follows it".to_owned()))),
        Err(error @ DecodeError::Invalid(_)) => Ok(Err(error)),
        Err(DecodeError::Io(error)) => Err(error),
        Err(error) => Err(io::Error::other(error)),
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use quorate_state::testing::{after, set};

    use super::*;

    fn packed() -> Vec<u8> {
        let mut packed = Vec::new();
        Archive::pack(&after(&[set("k", "v", None)]), 2, 7, &mut packed).unwrap();
        packed
    }

    /// An archive in which one byte of `state.bin` was changed before it was compressed again.
    fn changed(offset: usize) -> Vec<u8> {
        let (mut tar, mut changed) = (Vec::new(), Vec::new());
        GzDecoder::new(&packed()[..]).read_to_end(&mut tar).unwrap();
        let at = tar.windows(7).position(|it| it == b"QRSTATE").unwrap();
        tar[at + offset] ^= 1;
        let mut encoder = flate2::read::GzEncoder::new(&tar[..], Compression::fast());
        encoder.read_to_end(&mut changed).unwrap();
        changed
    }

    #[test]
    fn truncated_archive_is_rejected_but_is_valid_prefix() {
        let packed = packed();
        assert_eq!(load(&packed[..]).unwrap().meta.id, "2-11-7");
        for len in 0..packed.len() {
            assert!(load(&packed[..len]).is_err(), "{len}");
            check_start(&packed[..len]).unwrap();
        }
    }

    #[test]
    fn modified_and_recompressed_state_is_rejected() {
        for offset in [12, 13] {
            let error = load(&changed(offset)[..]).err().unwrap();
            assert_eq!(error.to_string(), "the checksum of state.bin is wrong");
        }
    }

    #[test]
    fn wrong_file_is_rejected_by_its_prefix() {
        let error = |head: &[u8]| check_start(head).unwrap_err().to_string();
        assert_eq!(error(b"not an archive at all"), "invalid gzip header");
        let foreign = changed(0);
        assert!(error(&foreign[..foreign.len() - 20]).contains("format is unknown"));
    }
}
