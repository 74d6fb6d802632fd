//! Reads certificates and keys from PEM files, with a size limit.

use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::TlsError;
use crate::host::open_regular;

/// Maximum size of a certificate or key file, in bytes. This is about four times the size of a
/// bundle of all public CAs.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The name of a setting, for messages.
pub(super) type What = &'static str;

/// Reads a whole file, up to the size limit.
pub(super) fn read(what: What, path: &Path) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    open_regular(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| unreadable(what, path, &error))?;
    if u64::try_from(bytes.len()).is_ok_and(|len| len > FILE_BYTES_MAX) {
        let why = format!("is larger than {FILE_BYTES_MAX} bytes; check that it is the right file");
        return Err(content(what, path, why));
    }
    Ok(bytes)
}

fn unreadable(what: What, path: &Path, error: &io::Error) -> TlsError {
    let why = format!("cannot be read: {error}; check that it exists and is readable by this user");
    content(what, path, why)
}

/// The error for a file that cannot be used. `why` continues a sentence that names the file.
pub(super) fn content(what: What, path: &Path, why: impl Into<String>) -> TlsError {
    TlsError::File {
        what,
        path: path.to_owned(),
        why: why.into(),
    }
}

/// Reads the certificates in a PEM file. Fails if there are none.
pub(super) fn certificates(
    what: What,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = read(what, path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_none) => Err(content(
            what,
            path,
            "has no certificate in PEM format (-----BEGIN CERTIFICATE-----); check that it is the \
             right file",
        )),
        Err(_damaged) => Err(content(what, path, "is not valid PEM; regenerate it")),
    }
}

/// Returns the files in the directory `path`, sorted by name. If `path` is not a directory, returns
/// `path` itself.
fn files(what: What, path: &Path) -> Result<Vec<PathBuf>, TlsError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| unreadable(what, path, &error))?;
    let mut files: Vec<PathBuf> = entries.iter().map(fs::DirEntry::path).collect();
    files.retain(|file| file.is_file());
    files.sort();
    if files.is_empty() {
        return Err(content(what, path, "is a directory with no files"));
    }
    Ok(files)
}

/// The setting name to show in errors about CA certificates.
const CA: What = "ca_file";

/// Reads the trusted certificates from a file, or from all files in a directory.
pub(super) fn trusted(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let mut found = Vec::new();
    for file in files(CA, path)? {
        found.extend(certificates(CA, &file)?);
    }
    Ok(found)
}

/// The trusted certificates as a root store.
pub(super) fn roots(path: &Path) -> Result<RootCertStore, TlsError> {
    root_store(&trusted(path)?, path)
}

/// Converts certificates that were read from `path`.
pub(super) fn root_store(
    certificates: &[CertificateDer<'static>],
    path: &Path,
) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate.clone()).map_err(|_unfit| {
            content(
                CA,
                path,
                "has a certificate that cannot be parsed; regenerate it",
            )
        })?;
    }
    Ok(roots)
}

/// Reads a private key. Errors never quote the file's content.
pub(super) fn key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    const WHAT: What = "key_file";
    let text = read(WHAT, path)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|_shows_the_key| {
        content(
            WHAT,
            path,
            "has no key in unencrypted PEM format (-----BEGIN PRIVATE KEY-----); check that \
             it is the right file",
        )
    })
}
