//! Remembers how far this server has come with its secret file, and refuses a file that does not
//! continue from there.
//!
//! Only a rotation retires the former management token and CA. A file that merely takes the place of
//! the old one would look like a change of credentials, and leave them all valid.

use std::io::Read as _;
use std::path::Path;

use quorate_base::acl::Secret;
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::open_regular;
use quorate_base::types::{Warning, chain};
use quorate_cluster::membership::cluster_id::{Membership, is_member};
use quorate_config::Config;
use quorate_pki::{ClusterSecret, SECRET_BYTES_MAX, Step};
use serde::{Deserialize, Serialize};

const RECORD: &str = "secret-history";

/// Why a server does not go on with a secret file. The text continues a sentence that names the file.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("is not the one that this server's cluster uses")]
    Unrelated,
    #[error("is from before a rotation, and would bring retired credentials back")]
    Outdated,
    #[error(
        "is more than one rotation ahead of this server, and each rotation has to finish before the next"
    )]
    SkipsRotation,
    #[error("cannot be compared with the last one: {}", chain(.0))]
    Load(DataDirError),
    #[error("cannot be recorded: {}", chain(.0))]
    Store(DataDirError),
}

impl HistoryError {
    /// How to go on from a file that is too far ahead. `rotate` may have run on another machine, so
    /// the path of the kept file is unknown.
    pub const fn remedy(&self) -> Option<&'static str> {
        match self {
            Self::SkipsRotation => Some(
                "If `quorate secure-join rotate FILE` has run twice, it has kept the file in \
                 between as FILE.previous, and earlier ones as FILE.previous-N. Give the servers \
                 that file first, and this one once `quorate secure-join status` succeeds.",
            ),
            Self::Unrelated | Self::Outdated | Self::Load(_) | Self::Store(_) => None,
        }
    }
}

/// The digests of a secret file's management tokens.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct History {
    /// The first is the one that this server uses.
    all: Vec<Secret>,
    retired: Vec<Secret>,
}

fn digest(token: &Secret) -> Secret {
    Secret::digest_of(token.expose())
}

impl History {
    fn of(file: &ClusterSecret) -> Self {
        Self {
            all: file.backup_secrets().map(digest).collect(),
            retired: file.retired_tokens().map(digest).collect(),
        }
    }

    /// The step at which a server with this history goes on with `file`.
    fn step_with(&self, file: &ClusterSecret) -> Result<Step, HistoryError> {
        let known = Self::of(file).all;
        let active = digest(&file.active.management_token);
        let is_known = |token: &Secret| known.contains(token);
        let previous = digest(&file.at(Step::Received).in_use().management_token);
        // A rotation that is skipped may have been the one that shuts a thief out.
        let continues = self.all.contains(&active)
            || self.all.first() == Some(&previous)
            || file.previous_was_stolen && self.all.contains(&previous);
        if !self.all.iter().any(is_known) {
            Err(HistoryError::Unrelated)
        } else if !self.all.first().is_some_and(is_known) || self.retired.contains(&active) {
            Err(HistoryError::Outdated)
        } else if !continues {
            Err(HistoryError::SkipsRotation)
        } else if self.retired.contains(&previous) {
            Ok(Step::Done)
        } else if self.all.first() == Some(&active) {
            Ok(Step::Switched)
        } else {
            Ok(Step::Received)
        }
    }
}

/// Returns `file` at the step that this server has reached with it. Does blocking I/O.
pub fn resume(dir: &DataDir, file: &ClusterSecret) -> Result<ClusterSecret, HistoryError> {
    // A new server never trusts the previous CA, which may be stolen.
    if matches!(Membership::remembered(dir), Ok(None)) {
        return Ok(file.at(Step::Done));
    }
    match dir.load::<History>(RECORD) {
        Ok(Some(history)) => Ok(file.at(history.step_with(file)?)),
        Ok(None) => Ok(file.clone()),
        Err(error) => Err(HistoryError::Load(error)),
    }
}

/// Call this before the server uses `file`, so that no restart takes it a step back.
pub fn record(dir: &DataDir, file: &ClusterSecret) -> Result<(), HistoryError> {
    let now = History::of(file);
    if dir
        .load::<History>(RECORD)
        .is_ok_and(|before| before.as_ref() == Some(&now))
    {
        return Ok(());
    }
    dir.store(RECORD, &now).map_err(HistoryError::Store)
}

/// Says why the server on this data directory would refuse `file`, in words that follow its name.
pub fn refusal_of_secret(data_dir: &Path, file: &ClusterSecret) -> Option<HistoryError> {
    let history: History = DataDir::peek(data_dir, RECORD)?;
    if !is_member(data_dir) {
        return None;
    }
    history.step_with(file).err()
}

/// The error with which a server refuses to start.
pub(crate) fn refusal_at_start(dir: &DataDir, why: &HistoryError) -> String {
    let record = dir
        .path()
        .map_or_default(|path| path.join(format!("{RECORD}.record")));
    let remedy = why.remedy().unwrap_or(
        "Put the cluster's current file back; `quorate secure-join rotate` changes its credentials.",
    );
    format!(
        "the secret file {why}. {remedy} If the other servers use this file, and have a \
         leader, {}. Only if the current file is lost, delete {} to accept this one",
        dir.reset_advice(),
        record.display()
    )
}

pub fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read =
        open_regular(path).and_then(|file| file.take(SECRET_BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot be read: {error}"))?;
    Ok(bytes)
}

/// The warning of a running server, which does not need the file. A `remedy` replaces the usual advice.
pub fn unusable(config: &Config, why: &str, remedy: Option<&str>) -> Warning {
    let path = config
        .secret
        .file
        .as_ref()
        .map_or_default(|path| format!("{} ", path.display()));
    Warning::new(
        format!("a restart would fail: the secret file {path}{why}"),
        remedy.unwrap_or(
            "Put a copy of the cluster's current file there. To keep the file off the disk, use \
             `secure_join.secret_command`.",
        ),
    )
}

#[cfg(test)]
mod tests {
    use quorate_base::types::ClusterId;

    use super::*;

    #[test]
    fn member_resumes_its_step_and_goes_back_to_the_old_file_only_before_it_has_switched() {
        let dir = DataDir::memory();
        let old = ClusterSecret::new().unwrap();
        let mut new = old.clone();
        let unrelated = ClusterSecret::new().unwrap();
        new.rotate(false).unwrap();
        let step = |file| {
            resume(&dir, file)
                .map(|file| file.step())
                .map_err(|why| why.to_string())
        };
        record(&dir, &old).unwrap();
        // Without a cluster, there is nothing to retire.
        assert_eq!(
            [step(&unrelated), step(&new)],
            [Ok(Step::Done), Ok(Step::Done)]
        );

        dir.store("cluster", &ClusterId::new(1)).unwrap();
        assert_eq!(step(&new), Ok(Step::Received));
        for reached in [Step::Received, Step::Switched, Step::Done] {
            record(&dir, &new.at(reached)).unwrap();
            assert_eq!(step(&new), Ok(reached));
            let is_outdated = step(&old).is_err_and(|why| why.contains("before a rotation"));
            assert_eq!(is_outdated, reached > Step::Received);
            assert!(step(&unrelated).unwrap_err().contains("is not the one"));
        }
    }

    #[test]
    fn member_skips_no_rotation() {
        let dir = DataDir::memory();
        let mut file = ClusterSecret::new().unwrap();
        dir.store("cluster", &ClusterId::new(1)).unwrap();
        let first = file.clone();
        file.rotate(true).unwrap();
        let second = file.clone();
        file.rotate(false).unwrap();
        for (used, is_next) in [
            (first, false),
            (second.at(Step::Received), false),
            (second.at(Step::Done), true),
        ] {
            record(&dir, &used).unwrap();
            let refusal = resume(&dir, &file).err();
            let refusal = refusal.map(|why| refusal_at_start(&dir, &why));
            assert_eq!(refusal.is_none(), is_next);
            assert!(refusal.is_none_or(|text| text.contains("FILE.previous")));
        }
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<History>("record-secret-history");
    }
}
