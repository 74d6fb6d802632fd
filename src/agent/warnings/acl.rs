//! Warns when the servers refuse the agent's own work, and when ACLs are not enforced yet, differ
//! between servers, or are not copied from the primary datacenter.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_api::fleet::REPORT_INTERVAL;
use quorate_api::warnings::TICK;
use quorate_api::{AccessControl as _, ErrorKind, NodeError, Resolution};
use quorate_autojoin::why::{Warning, WarningCode};
use quorate_base::acl::{ApiCaller, DefaultPolicy, Level, Resource, Rule, Secret, TokenSetting};
use quorate_base::host::every;
use quorate_base::log::warn;
use quorate_base::types::{Reason, join_with, short_list};
use quorate_raft::Status;
use quorate_server::serve::acl::agreement;
use tokio::time::sleep;

use crate::components::Components;
use crate::error::{AgentError, End};

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(components: Arc<Components>) {
    let mut tick = every(TICK);
    tick.reset();
    loop {
        tick.tick().await;
        let warnings = &components.why.warnings;
        if let Ok(warning) = Box::pin(sync_denied(&components)).await {
            warnings.set(WarningCode::AclSyncDenied, warning);
        }
        if let Ok(warning) = dns(&components).await {
            warnings.set(WarningCode::AclDnsDenied, warning);
        }
        compare_policies(&components).await;
    }
}

pub(super) fn sync_refused(components: &Components) -> Option<Warning> {
    let advice = "Remove that cause on a server. This agent tries again by itself.";
    Some(Warning::new(components.services.refused()?, advice))
}

pub(super) fn not_enforced(components: &Components) -> Option<Warning> {
    let guard = components.router.local()?.guard();
    guard.awaits_bootstrap().then(|| {
        Warning::new(
            "acl.enabled is set, but tokens are ignored, as they were in this cluster before",
            "Run `quorate acl bootstrap`, or set `acl.default_policy` to deny.",
        )
    })
}

/// A service that has lost its grant stays in the catalog until it changes. So this also asks what the
/// next write would need.
async fn sync_denied(components: &Components) -> Result<Option<Warning>, NodeError> {
    let (access, tokens) = (&components.access, &components.access.tokens);
    let issued = tokens.issued();
    let of_files = tokens.now().config_file.clone();
    let has_grant = issued.is_some() && (of_files.is_none() || of_files == issued);
    let joiner = components.joiner.as_ref().filter(|_| has_grant);
    let mut ungranted = components.services.ungranted();
    if !ungranted.is_empty() {
        let caller = access.identify(&ApiCaller::of(TokenSetting::ConfigFile));
        match access.authorizer(caller, Resolution::Quick).await {
            Ok(rights) => {
                ungranted.retain(|rule| !rights.allows(rule.resource, rule.level, &rule.name));
            }
            Err(error) if error.is_refusal() => ungranted.clear(),
            Err(no_server) => return Err(no_server),
        }
    }
    let denied = components.services.denied(&ungranted, |services| {
        let flags = join_with(services.iter().map(|name| format!("-service={name}")), " ");
        joiner?.grant_advice(&format!("services = {services:?}"), &flags)
    });
    Ok(denied.map(|(line, advice)| Warning::new(line, advice)))
}

/// Warns of tokens that this agent will need, but that the servers do not know. The pause grows with
/// the number of tokens, so that the load on the servers does not.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch_tokens(components: Arc<Components>) {
    let Components { access, why, .. } = &*components;
    let mut unknown: HashSet<Secret> = HashSet::new();
    let mut count = 1;
    loop {
        sleep(REPORT_INTERVAL.at(components.peers.fleet().saturating_mul(count))).await;
        let default = access.tokens.now().default.clone();
        let mut in_use = components.services.tokens_in_use();
        in_use.extend(default.map(|token| ("acl.tokens.default".to_owned(), token)));
        count = in_use.len().max(1);
        for (_, token) in &in_use {
            // Without a leader, the questions would only add to the load.
            if why.said().reason != Reason::Ready {
                break;
            }
            let caller = ApiCaller::with_token(token.expose());
            match access.authorizer(caller, Resolution::Confirmed).await {
                Ok(_) => unknown.remove(token),
                Err(error) if error.kind() == ErrorKind::UnknownToken => {
                    unknown.insert(token.clone())
                }
                Err(_no_answer) => break,
            };
        }
        in_use.retain(|(_, token)| unknown.contains(token));
        let warning = (!in_use.is_empty()).then(|| {
            let names = short_list(in_use.iter().map(|(name, _)| name));
            Warning::new(
                format!("the servers do not know {names}"),
                "The token is mistyped, has expired or was deleted. Register a service or check again with a \
                 valid token, or its next change cannot reach the catalog. Replace a default token \
                 in the settings and reload the agent (`systemctl reload quorate`), or use \
                 `quorate acl set-agent-token default`.",
            )
        });
        why.warnings.set(WarningCode::AclTokenUnknown, warning);
        unknown = in_use.into_iter().map(|(_, token)| token).collect();
    }
}

pub(super) fn name_held(components: &Components) -> Option<Warning> {
    let address = components.services.name_holder()?;
    let name = components.gossip.own().name;
    Some(Warning::new(
        format!(
            "waiting for the name {name}, which the catalog lists for an earlier node at {address}"
        ),
        format!(
            "The leader removes that node within seconds, unless it has sessions with a TTL. Then it \
             waits until they end, or until the cloud confirms that the machine is gone. If you know \
             that it is gone, send `PUT /v1/catalog/deregister` with the body \
             `{{\"Node\": \"{name}\"}}`, which also releases its locks."
        ),
    ))
}

/// Warns about servers with another default policy, and stops a server that would open its cluster.
async fn compare_policies(components: &Components) -> Option<()> {
    let guard = components.router.local()?.guard();
    let found = guard
        .compare(&components.gossip, components.router.pool())
        .await?;
    if found.must_stop {
        // If the record cannot be written, the next start ends here too.
        drop(components.dir.work(agreement::remember_deny).await);
        let end = End::Failed(AgentError::AclPolicyMissing.to_string());
        let _already_ending = components.end.try_send(end);
    }
    if found.must_not_lead {
        hand_over(components).await;
    }
    let words = |policy| match policy {
        None => "enforces no ACLs",
        Some(DefaultPolicy::Allow) => "allows by default",
        Some(DefaultPolicy::Deny) => "denies by default",
    };
    let others = found.different.iter();
    let others: Vec<_> = others
        .map(|server| format!("{} {}", server.name, words(server.policy)))
        .collect();
    let warning = (!others.is_empty()).then(|| {
        Warning::new(
            format!(
                "this server {}, but {}",
                words(found.own),
                others.join(", ")
            ),
            "Give all servers the same `acl.enabled` and `acl.default_policy`. Until then, the \
             most permissive one serves its copy of the data.",
        )
    });
    let warnings = &components.why.warnings;
    warnings.set(WarningCode::AclPoliciesDiffer, warning);
    Some(())
}

/// If this server leads, hands the leadership to a voter that enforces ACLs.
async fn hand_over(components: &Components) -> Option<()> {
    let (raft, guard) = (components.raft()?, components.router.local()?.guard());
    let status = Some(raft.status()).filter(Status::is_leader)?;
    let to = status.voters().find(|it| {
        it.last_answer.is_some_and(|ago| ago < TICK)
            && guard.is_enforced_at(it.peer.node_id) == Some(true)
    })?;
    warn!(target: "agent.acl", to = to.peer.name,
        "handing leadership over: the cluster denies by default, but this server enforces no ACLs");
    raft.transfer_leader(Some(to.id)).await.ok()
}

async fn dns(components: &Components) -> Result<Option<Warning>, NodeError> {
    let Some(selection) = components.denied_lookup.recently_emptied() else {
        return Ok(None);
    };
    let (access, tokens) = (&components.access, &components.access.tokens);
    let caller = access.identify(&ApiCaller::of(TokenSetting::Dns));
    let is_enrolled = components.joiner.is_some() && tokens.issued().is_some();
    let token = if is_enrolled && tokens.now().dns.is_none() {
        "this node's token is not used, because it may not read `node_prefix \"\"` and \
         `query_prefix \"\"`; the default or anonymous token"
    } else {
        "acl.tokens.dns"
    };
    let why = match access.authorizer(caller, Resolution::Confirmed).await {
        Err(error) if error.is_refusal() => format!("{token} is refused: {error}"),
        Err(no_server) => return Err(no_server),
        Ok(authorizer) => {
            // With access to the service, what is missing is access to its nodes.
            let nodes = || {
                (!authorizer.reads_all(Resource::Node))
                    .then(|| Rule::new(Resource::Node, "", Level::Read))
            };
            let denial = selection.check_visible(&authorizer).err();
            let Some(missing) = denial.map(|denial| denial.missing).or_else(nodes) else {
                return Ok(None);
            };
            format!("{token} needs the rule {missing}")
        }
    };
    let joiner = components.joiner.as_ref().filter(|_| is_enrolled);
    let advice = joiner.and_then(|joiner| joiner.grant_advice("dns = true", "-dns"));
    Ok(Some(Warning::new(
        format!("a DNS lookup found nothing because of ACLs: {why}"),
        advice.as_deref().unwrap_or(
            "Create a token with `quorate acl token create -templated-policy=builtin/dns`, and set \
             it with `quorate acl set-agent-token dns`, and as `acl.tokens.dns` for the next start.",
        ),
    )))
}
