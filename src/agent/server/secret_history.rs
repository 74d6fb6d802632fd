//! Refuses a secret file that does not continue the one with which this server has run.
//!
//! Only a rotation retires the former management token and CA. A file that merely takes the place of
//! the old one would look like a change of credentials, and leave them all valid.

use quorate_base::acl::Secret;
use quorate_base::datadir::DataDir;
use quorate_base::tls::ClusterSecret;
use serde::{Deserialize, Serialize};

use crate::error::AgentError;
use crate::membership::cluster_id::Membership;

const RECORD: &str = "secret-history";

/// The digests of a secret file's management tokens.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct History {
    all: Vec<Secret>,
    retired: Vec<Secret>,
}

/// Compares `secret` with that of the last run, and records it. Does blocking I/O.
pub(crate) fn check(dir: &DataDir, secret: &ClusterSecret) -> Result<(), AgentError> {
    let digest = |token: &Secret| Secret::digest_of(token.expose());
    let now = History {
        all: secret.backup_secrets().map(digest).collect(),
        retired: secret.retired_tokens.iter().map(digest).collect(),
    };
    let before: Option<History> = dir.load(RECORD)?;
    if let Some(before) = before
        .as_ref()
        .filter(|_| !matches!(Membership::remembered(dir), Ok(None)))
    {
        let refuse = |why: &str| {
            let record = dir
                .path()
                .map_or_default(|it| it.join(format!("{RECORD}.record")));
            Err(AgentError::Enrolment(format!(
                "the secret file {why}. Put the cluster's current file back; `quorate secure-join rotate` \
                 changes its credentials. Only if that file is lost, delete {} to accept this one",
                record.display()
            )))
        };
        if !now.all.iter().any(|it| before.all.contains(it)) {
            return refuse("is not the one that this server's cluster uses");
        } else if before
            .retired
            .contains(&digest(&secret.active.management_token))
        {
            return refuse("is from before a rotation, and would bring retired credentials back");
        }
    }
    if before.as_ref() != Some(&now) {
        dir.store(RECORD, &now)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_base::tls::Rotation;
    use quorate_base::types::ClusterId;

    use super::*;

    #[test]
    fn member_accepts_a_rotation_but_no_unrelated_or_retired_file() {
        let (dir, mut secret) = (DataDir::memory(), ClusterSecret::new().unwrap());
        let (first, unrelated) = (secret.clone(), ClusterSecret::new().unwrap());
        // Without a cluster, there is nothing to retire.
        check(&dir, &unrelated).unwrap();
        check(&dir, &secret).unwrap();
        dir.store("cluster", &ClusterId::new(1)).unwrap();
        for step in [Rotation::Add, Rotation::Switch, Rotation::Finish] {
            secret.rotate(step).unwrap();
            check(&dir, &secret).unwrap();
        }
        for (file, words) in [(unrelated, "is not the one"), (first, "before a rotation")] {
            let error = check(&dir, &file).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn bytes_of_the_record_are_pinned() {
        quorate_formats::pin::<History>("record-secret-history");
    }
}
