//! `tls`: makes certificates and keys for agents.
//!
//! Files are written to the current directory. Existing files are never overwritten.

mod ca;
mod cert;

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use quorate_base::tls::make::Made;

use super::{Failure, World};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Tls {
    /// Create the CA, which signs the agents' certificates
    #[command(subcommand, arg_required_else_help = true)]
    Ca(Ca),
    /// Create certificates signed by the CA
    #[command(subcommand, arg_required_else_help = true)]
    Cert(Cert),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Ca {
    Create(ca::Create),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Cert {
    Create(cert::Create),
}

impl Tls {
    pub(super) fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Ca(Ca::Create(create)) => create.run(world),
            Self::Cert(Cert::Create(create)) => create.run(world),
        }
    }
}

/// Returns the file names for a certificate and its private key, in that order.
fn file_names(stem: &str) -> [String; 2] {
    [format!("{stem}.pem"), format!("{stem}-key.pem")]
}

/// Writes a certificate to `STEM.pem` and its private key to `STEM-key.pem`. The key file is
/// readable only by its owner.
fn save(made: &Made, stem: &str, world: &mut World) -> Result<(), Failure> {
    let [certificate, key] = &file_names(stem);
    for name in [certificate, key] {
        if Path::new(name).exists() {
            return Err(Failure::new(format!("{name} already exists.")));
        }
    }
    for (name, text, mode) in [
        (key, &made.key, 0o600),
        (certificate, &made.certificate, 0o644),
    ] {
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(name);
        let written = file.and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        written.map_err(|error| Failure::new(format!("Error writing {name}: {error}")))?;
    }
    world.out.line(format!("==> Saved {certificate}"));
    world.out.line(format!("==> Saved {key}"));
    Ok(())
}

/// Checks that a string can be part of a file name.
fn check_word(option: &str, text: &str) -> Result<(), Failure> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if text.is_empty() || text.starts_with('.') || !text.chars().all(is_good) {
        return Err(Failure::new(format!(
            "-{option} {text:?} may contain only letters, digits, -, _ and ."
        )));
    }
    Ok(())
}
