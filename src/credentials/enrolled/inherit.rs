//! What an enrolled client takes over from the servers, and stores: the name that its rule gives,
//! their default policy for its own API, and the rights of its token.

use quorate_base::acl::{Authorizer, DefaultPolicy, Grant};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::log::warn;
use quorate_base::types::{NodeName, chain};
use quorate_config::{Config, ProofKind};

use crate::access::stored::RECOVERY_FILE;
use crate::access::tokens::Inherited;

/// The name of the record in the data directory.
const RECORD: &str = "inherited";
/// The record that exists once [`RECORD`] has closed the API. It tells a lost record from one that
/// was never written.
const CLOSED_RECORD: &str = "api-closed";
/// The record with the rights of the issued token.
const RIGHTS_RECORD: &str = "node-rights";
/// The record with a host name, and the node name that a rule gave to that host. So a copy of the
/// data directory on another host does not run under that name.
const NAME_RECORD: &str = "given-name";

/// The name under which the agent runs.
pub async fn name(config: &Config, dir: &DataDir) -> NodeName {
    if config.enrolment.secure_join.takes_name
        && let Ok(Some([host, given])) =
            dir.work(|dir| dir.load::<[NodeName; 2]>(NAME_RECORD)).await
        && host == config.node_name
    {
        return given;
    }
    config.node_name.clone()
}

/// Stores the name that a rule gives to `host`, for the next start.
pub(super) async fn store_name(
    dir: &DataDir,
    host: NodeName,
    given: NodeName,
) -> Result<(), DataDirError> {
    dir.work(move |dir| dir.store(NAME_RECORD, &[host, given]))
        .await
}

/// What the last run had learnt; `None` unless this agent gets a token from the servers.
///
/// A client that `is_new` closes its API until the servers have told it their policy. A damaged or
/// lost record never opens it.
pub(crate) async fn load(config: &Config, dir: &DataDir, is_new: bool) -> Option<Inherited> {
    let kind = config.enrolment.proof_kind();
    kind.filter(|kind| *kind != ProofKind::AclToken)?;
    let (stored, is_marked, has_recovery_token) = dir
        .work(|dir| {
            (
                dir.load::<Inherited>(RECORD),
                !matches!(dir.load::<()>(CLOSED_RECORD), Ok(None)),
                // Only a closed API has one, and earlier versions left no other sign.
                !matches!(dir.file(RECOVERY_FILE), Ok(None)),
            )
        })
        .await;
    let inherited = if let Ok(Some(stored)) = stored {
        stored
    } else {
        let is_lost = stored.is_err() || is_marked || has_recovery_token && !is_new;
        if is_lost {
            warn!(target: "agent", file = %format_args!("{RECORD}.record"),
                "the stored ACL policy is damaged or missing, so the API needs a token");
        }
        let first = Inherited {
            policy: (is_new || is_lost).then_some(DefaultPolicy::Deny),
            serves_dns: is_new,
            serves_files: is_new,
        };
        store(dir, first).await;
        first
    };
    if inherited.policy.is_some()
        && !is_marked
        && let Err(error) = dir.work(|dir| dir.store(CLOSED_RECORD, &())).await
    {
        warn!(target: "agent", error = %chain(&error), "cannot store that the API is closed");
    }
    Some(inherited)
}

pub(super) async fn store(dir: &DataDir, inherited: Inherited) {
    if let Err(error) = dir.work(move |dir| dir.store(RECORD, &inherited)).await {
        warn!(target: "agent", error = %chain(&error), "cannot store the servers' ACL policy");
    }
}

/// What the issued token could do in the last run, so that each definition has its token from the start.
pub(crate) async fn load_rights(dir: &DataDir) -> Option<Authorizer> {
    let grant = dir.work(|dir| dir.load::<Grant>(RIGHTS_RECORD)).await;
    Some(Authorizer::new(&grant.ok()??))
}

pub(super) async fn store_rights(dir: &DataDir, grant: Grant) {
    if let Err(error) = dir.work(move |dir| dir.store(RIGHTS_RECORD, &grant)).await {
        warn!(target: "agent", error = %chain(&error), "cannot store the rights of this node");
    }
}

/// A token that may not answer all lookups is not used for DNS, because the anonymous or the default
/// token may have more rights.
pub(super) fn derive(known: Inherited, grant: &Grant) -> Inherited {
    let default = grant.default.unwrap_or(DefaultPolicy::Allow);
    Inherited {
        policy: Some(default),
        serves_dns: Authorizer::new(grant).serves_dns(),
        ..known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_the_inherited_record_are_pinned() {
        let record = Inherited {
            policy: Some(DefaultPolicy::Deny),
            serves_dns: true,
            serves_files: false,
        };
        assert_eq!(postcard::to_stdvec(&record).unwrap(), [1, 1, 1, 0]);
    }
}
