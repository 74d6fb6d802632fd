//! `kv`: reads and writes the key-value store.
//!
//! A leading slash is usually a mistake: users type one by habit, and `"$ENV/app"` has one if the variable is
//! unset. So a read ignores it, as in Consul, and a write or a deletion refuses it. `-literal` keeps it.

mod delete;
mod entries;
mod export;
mod get;
mod import;
mod put;

use quorate_http::{ClientError, Got};

use super::{Failure, World};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Kv {
    Get(get::Get),
    Put(put::Put),
    Delete(delete::Delete),
    Export(export::Export),
    Import(import::Import),
}

impl Kv {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Get(get) => get.run(world).await,
            Self::Put(put) => put.run(world).await,
            Self::Delete(delete) => delete.run(world).await,
            Self::Export(export) => export.run(world).await,
            Self::Import(import) => import.run(world).await,
        }
    }
}

const PATH: &str = "/v1/kv/";

// The option `-literal`. This is not a doc comment, because clap would use it as the commands' description.
#[derive(Debug, Clone, Copy, clap::Args)]
struct KeyForm {
    /// Take the key or prefix exactly as it is written, even with a leading slash
    #[arg(long)]
    literal: bool,
}

impl KeyForm {
    /// The key or prefix that a read is about.
    fn to_read(self, given: &str) -> &str {
        match given.strip_prefix('/') {
            Some(rest) if !self.literal => rest,
            _ => given,
        }
    }

    /// Whether a key answers a read of this prefix. The agent answers with `a/b` if it finds nothing at `/a/b`.
    fn is_below(self, prefix: &str, key: &str) -> bool {
        !self.literal || key.starts_with(prefix)
    }

    fn check_change(self, given: &str) -> Result<(), Failure> {
        if self.literal || !given.starts_with('/') {
            return Ok(());
        }
        Err(Failure::new(format!(
            "Error! {given:?} begins with a slash, as after an unset variable, so nothing was changed. Remove \
             the slash, or add -literal if it is part of the key."
        )))
    }
}

/// The KEY argument of `kv get`, `kv delete` or `kv export`; empty if none is given.
fn one_key(args: &[String]) -> Result<&str, Failure> {
    match args {
        [] => Ok(""),
        [key] => Ok(key),
        more => Err(too_many("1", more.len())),
    }
}

pub(super) fn too_many(expected: &str, count: usize) -> Failure {
    let text = format!("Too many arguments (expected {expected}, got {count})");
    Failure::new(text)
}

fn missing_key() -> Failure {
    Failure::new("Error! Missing KEY argument")
}

/// Whether a write that failed with this error has certainly not been applied. After a timeout or a
/// server's error it may have been, or still be.
const fn is_refusal(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Status {
            status: 400..500 | 507,
            ..
        }
    )
}

/// Returns whether the agent applied a write. A conditional write, such as one with `-cas`, yields
/// false if the condition was not met.
fn is_done(answer: Result<Got, ClientError>) -> Result<bool, ClientError> {
    answer.and_then(|got| got.json())
}
