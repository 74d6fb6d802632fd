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
use quorate_base::host::Allowance;
use quorate_state::codec::DecodeError;
use quorate_state::{OnKey, State};

use report::Report;

/// A decoded state, with a report if it was converted from Consul's format.
type Loaded = (State, Option<Report>);

type Decoded = Result<Loaded, DecodeError>;

/// Large enough that each call of the decompressor has work to do.
const BUFFER_BYTES: usize = 64 << 10;

/// Like [`Archive::unpack`], and decodes the state.
pub fn load(packed: impl Read) -> io::Result<Archive<Loaded>> {
    unpack(packed, |content| decode(content, None))
}

/// Like [`load`], but passes the keys to `on_key` instead of holding them. That happens before the
/// checksums are verified.
///
/// # Errors
/// `OutOfMemory` if the rest of the state has more than about `others_max` bytes.
pub fn load_without_keys(
    packed: impl Read,
    others_max: usize,
    on_key: &mut OnKey<'_>,
) -> io::Result<Archive<Loaded>> {
    let allowance = Allowance::new(others_max);
    let mut on_key = |entry| {
        allowance.renew();
        on_key(entry)
    };
    unpack(packed, |content| {
        decode(&mut allowance.limit(content), Some(&mut on_key))
    })
}

fn unpack(
    packed: impl Read,
    decode: impl FnOnce(&mut dyn Read) -> io::Result<Decoded>,
) -> io::Result<Archive<Loaded>> {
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
    match Archive::read_tar(plain.as_slice().chain(Pending), |content| {
        decode(content, None)
    }) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}

/// Decodes `state.bin`. An invalid state is the inner error, which is reported only after the
/// checksums are verified, because a wrong checksum is the better explanation.
fn decode(content: &mut dyn Read, on_key: Option<&mut OnKey<'_>>) -> io::Result<Decoded> {
    let mut content = BufReader::with_capacity(BUFFER_BYTES, content);
    if content.fill_buf()?.first() == Some(&consul::FIRST_BYTE) {
        return match consul::read(&mut content, on_key) {
            Ok((state, report)) => Ok(Ok((state, Some(report)))),
            Err(error) if error.kind() != io::ErrorKind::InvalidData => Err(error),
            Err(error) => Ok(Err(DecodeError::Unconvertible(error.to_string()))),
        };
    }
    let imported = match on_key {
        Some(on_key) => State::import_without_keys(&mut content, on_key),
        None => State::import(&mut content),
    };
    match imported {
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

    /// A state as it is stored, and as it is stored after its keys have passed by twice.
    pub(super) fn both_exports(packed: &[u8]) -> [Vec<u8>; 2] {
        let (mut whole, mut streamed, mut count) = (Vec::new(), Vec::new(), 0);
        load(packed).unwrap().state.0.export(&mut whole).unwrap();
        let pass = |on_key: &mut OnKey<'_>| load_without_keys(packed, usize::MAX, on_key);
        let (rest, _) = pass(&mut |_| {
            count += 1;
            Ok(())
        })
        .unwrap()
        .state;
        assert!(count > 0 && rest.key_count() == 0);
        rest.export_with_keys(count, |on_key| pass(on_key).map(drop), &mut streamed)
            .unwrap();
        [whole, streamed]
    }

    #[test]
    fn state_whose_keys_have_passed_by_is_exported_like_a_whole_one() {
        let [whole, streamed] = both_exports(&packed());
        assert_eq!(whole, streamed);
    }

    #[test]
    fn only_what_is_no_key_counts_towards_the_limit() {
        let large = "x".repeat(BUFFER_BYTES);
        let load = |commands: Vec<_>| {
            let mut packed = Vec::new();
            Archive::pack(&after(&commands), 2, 7, &mut packed).unwrap();
            let loaded = load_without_keys(&packed[..], 4 * BUFFER_BYTES, &mut |_| Ok(()));
            loaded.map(drop).map_err(|error| error.kind())
        };
        let keys = (0..10).map(|number| set(&format!("k{number}"), &large, None));
        assert_eq!(load(keys.collect()), Ok(()));
        let services = (0..10).map(|number| {
            let service = quorate_state::testing::service(&format!("s{number}"), &large);
            quorate_state::testing::on_node("n", service, Vec::new())
        });
        assert_eq!(load(services.collect()), Err(io::ErrorKind::OutOfMemory));
    }

    #[test]
    fn wrong_file_is_rejected_by_its_prefix() {
        let error = |head: &[u8]| check_start(head).unwrap_err().to_string();
        assert_eq!(error(b"not an archive at all"), "invalid gzip header");
        let foreign = changed(0);
        assert!(error(&foreign[..foreign.len() - 20]).contains("format is unknown"));
    }
}
