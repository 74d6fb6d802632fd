//! Lets an enrolled client follow the servers: it takes the name that its rule gives, guards its own
//! API by their default policy, and uses its token for DNS and for the services of its files if
//! they have granted that.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::acl::{ApiCaller, Authorizer, DefaultPolicy, Grant, Level, Resource};
use crate::agent::common::{End, chain};
use crate::agent::protocol::call;
use crate::agent::running::Parts;
use crate::agent::running::tokens::{Inherited, RECOVERY_FILE};
use crate::config::{AgentConfig, ProofKind};
use crate::datadir::DataDir;
use crate::types::NodeName;
use crate::why::{Warning, WarningCode};

/// The name of the record in the data directory.
const RECORD: &str = "inherited";
/// The record that exists once [`RECORD`] has closed the API. It tells a lost record from one that
/// was never written.
const CLOSED_RECORD: &str = "api-closed";
/// The record with a host name, and the node name that a rule gave to that host. So a copy of the
/// data directory on another host does not run under that name.
const NAME_RECORD: &str = "given-name";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two questions while ACLs keep the agent from its work, and the pause
/// otherwise. 10,000 clients then send at most 170 and 17 requests a second.
const PAUSE_DENIED: Duration = Duration::from_mins(1);
const PAUSE: Duration = Duration::from_mins(10);
/// The pause before a client gives up a given name under which it never enrolled. A restart resets
/// the backoff of its joins, which reaches its default maximum within this time.
const RENAME_PAUSE: Duration = Duration::from_mins(1);

/// The name under which the agent runs.
pub(super) async fn name(config: &AgentConfig, dir: &DataDir) -> NodeName {
    if config.enrolment.secure_join.takes_name
        && let Ok(Some([host, given])) =
            dir.work(|dir| dir.load::<[NodeName; 2]>(NAME_RECORD)).await
        && host == config.node_name
    {
        return given;
    }
    config.node_name.clone()
}

/// Restarts a client without `node_name` under the name that a server offers.
pub(super) async fn take_name(parts: Arc<Parts>, host: NodeName) {
    if !parts.config.enrolment.secure_join.takes_name {
        return;
    }
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(name) = parts.joiner.as_ref().and_then(|it| it.offered_name()) else {
            continue;
        };
        let is_outside = || parts.joiner.as_ref().is_some_and(|it| it.awaits_keys());
        if parts.config.node_name != host && is_outside() {
            warn!(target: "agent", member = %name, wait_ms = RENAME_PAUSE.as_millis(),
                "the servers' rule gives yet another name; does `instance_name` change with each proof?");
            sleep(RENAME_PAUSE).await;
            if !is_outside() {
                return;
            }
        }
        let record = [host.clone(), name.clone()];
        if let Err(error) = parts
            .dir
            .work(move |dir| dir.store(NAME_RECORD, &record))
            .await
        {
            warn!(target: "agent", error = %chain(&error), "cannot store the node name, will retry");
            sleep(PAUSE_DENIED).await;
            continue;
        }
        info!(target: "agent", member = %name, "taking the node name that the servers' rule gives");
        let _already_ending = parts.end.try_send(End::Restart);
        return;
    }
}

/// What the last run had learnt; `None` unless this agent gets a token from the servers.
///
/// Programs may rely on the open API of a client that was in a cluster before (not `is_new`), so
/// only a new one closes it. A damaged or lost record never opens it.
pub(super) async fn load(config: &AgentConfig, dir: &DataDir, is_new: bool) -> Option<Inherited> {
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

async fn store(dir: &DataDir, inherited: Inherited) {
    if let Err(error) = dir.work(move |dir| dir.store(RECORD, &inherited)).await {
        warn!(target: "agent", error = %chain(&error), "cannot store the servers' ACL policy");
    }
}

/// Asks the servers what the issued token may do. Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn run(parts: Arc<Parts>, mut known: Inherited) {
    let (tokens, acl) = (&parts.access.tokens, &parts.config.acl);
    let (mut asked_with, mut asked_at, mut pause) = (None, Instant::now(), POLL_INTERVAL);
    let mut is_answered = false;
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(token) = tokens.issued() else {
            continue;
        };
        let is_denied = parts.services.denied().is_some() || parts.denied_lookup.is_after(asked_at);
        let is_urgent = is_denied || !is_answered;
        if asked_with.as_ref() != Some(&token) {
            pause = POLL_INTERVAL;
        } else if asked_at.elapsed() < if is_urgent { pause } else { PAUSE } {
            continue;
        }
        let caller = ApiCaller::with_token(token.expose());
        let answer = Box::pin(parts.router.ask_for(caller, call::resolve(None))).await;
        (asked_with, asked_at, is_answered) = (Some(token), Instant::now(), answer.is_ok());
        pause = (pause * 2).min(PAUSE_DENIED);
        let Ok(grant) = answer else { continue };
        let has_services = !parts.settings.now().definitions.services.is_empty();
        let next = derive(known, &grant, has_services);
        if next != known {
            known = next;
            tokens.inherit(next);
            store(&parts.dir, next).await;
        }
        let is_open = known.policy.is_none() && !acl.enabled && !acl.is_stated;
        let warning = (is_open && grant.default == Some(DefaultPolicy::Deny)).then(|| {
            Warning::new(
                "the servers deny by default, but this client's own API needs no token",
                "Set `acl.default_policy` to deny on this client once its programs have tokens, \
                 or `acl.enabled` to false to keep the API open.",
            )
        });
        parts.why.warnings.set(WarningCode::AclApiOpen, warning);
    }
}

/// A token that was granted nothing is not used, because the anonymous or the default token may
/// have more rights.
fn derive(known: Inherited, grant: &Grant, has_services: bool) -> Inherited {
    let rights = Authorizer::new(grant);
    let mut rules = grant.sources.iter().flat_map(|it| it.rules.iter());
    let writes = rules.any(|it| it.resource == Resource::Service && it.level == Level::Write);
    let default = grant.default.unwrap_or(DefaultPolicy::Allow);
    Inherited {
        policy: known.policy.and(Some(default)),
        serves_dns: rights.reads_all(Resource::Node) && rights.reads_all(Resource::Query),
        // The node's own checks need no grant.
        serves_files: writes || !has_services,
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
