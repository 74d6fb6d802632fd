//! The format of the `.record` files in the data directory: version, checksum, value.
//!
//! A file starts with a one-byte format version and a 32-byte SHA-256 checksum. The
//! postcard-encoded value follows. Future versions must keep this header.
//!
//! The checksum covers the version and the value. It detects torn writes and corruption, but not
//! tampering.

use std::io;
use std::path::Path;

use aws_lc_rs::digest::{Context, Digest, SHA256, SHA256_OUTPUT_LEN};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{DataDirError, disk};

/// The current format version.
const FORMAT: u8 = 1;

/// Serializes a value and prepends the format version and a checksum.
pub(super) fn wrap<T: Serialize>(path: &Path, value: &T) -> Result<Vec<u8>, DataDirError> {
    let value = postcard::to_stdvec(value).map_err(io::Error::other);
    let value = value.map_err(disk::failed("serialize", path))?;
    let mut bytes = Vec::with_capacity(1 + SHA256_OUTPUT_LEN + value.len());
    bytes.push(FORMAT);
    bytes.extend_from_slice(sum(FORMAT, &value).as_ref());
    bytes.extend_from_slice(&value);
    disk::check_size(path, bytes.len())?;
    Ok(bytes)
}

/// Verifies a record and decodes its value.
pub(super) fn unwrap<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<T, DataDirError> {
    let damaged = |why| DataDirError::Damaged {
        path: path.to_owned(),
        why,
    };
    let (format, rest) = bytes.split_first().ok_or_else(|| damaged("it is empty"))?;
    let (claimed, value) = rest
        .split_at_checked(SHA256_OUTPUT_LEN)
        .ok_or_else(|| damaged("it is truncated"))?;
    // Verify the checksum first, so that a corrupt format byte is not mistaken for a newer version.
    if sum(*format, value).as_ref() != claimed {
        return Err(damaged("its checksum does not match"));
    }
    if *format != FORMAT {
        return Err(DataDirError::Newer {
            path: path.to_owned(),
            format: *format,
        });
    }
    match postcard::take_from_bytes(value) {
        Ok((value, [])) => Ok(value),
        Ok(_) | Err(_) => Err(damaged("its content cannot be decoded")),
    }
}

fn sum(format: u8, value: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    context.update(&[format]);
    context.update(value);
    context.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_records_are_pinned() {
        quorate_formats::pin_as("record", |it: u64| wrap(Path::new("x"), &it).unwrap());
        quorate_formats::pin::<Vec<crate::datadir::PeerAddress>>("record-peers");
    }
}
