//! `kv`: reads and writes the key-value store.
//!
//! Keys never begin with a slash, but users often type one. These commands therefore treat
//! `/app/mode` as `app/mode`.

mod delete;
mod entries;
mod export;
mod get;
mod import;
mod put;

use std::fs::File;
use std::io::Read;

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

/// The KEY argument of `kv get`, `kv delete` or `kv export`; empty if none is given.
fn one_key(args: &[String]) -> Result<&str, Failure> {
    match args {
        [] => Ok(""),
        [key] => Ok(without_slash(key)),
        more => Err(too_many("1", more.len())),
    }
}

/// Returns the bytes that a DATA argument stands for. `@FILE` reads a file and `-` reads standard
/// input, each up to `limit` bytes. Any other argument is the data itself.
pub(super) fn read_data(data: &str, limit: u64, world: &mut World) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let mut read = |from: &mut dyn Read| from.take(limit).read_to_end(&mut bytes);
    if let Some(path) = data.strip_prefix('@') {
        File::open(path)
            .and_then(|mut file| read(&mut file))
            .map_err(Failure::context(&format!(
                "Error! Failed to read file {path}"
            )))?;
    } else if data == "-" {
        read(&mut *world.stdin).map_err(Failure::context("Error! Failed to read stdin"))?;
    } else {
        return Ok(data.into());
    }
    Ok(bytes)
}

pub(super) fn too_many(expected: &str, count: usize) -> Failure {
    let text = format!("Too many arguments (expected {expected}, got {count})");
    Failure::new(text)
}

fn without_slash(key: &str) -> &str {
    key.strip_prefix('/').unwrap_or(key)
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
