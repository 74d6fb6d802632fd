//! Asks the servers why they refuse the agent's own work, and warns with the rule that is missing.

use std::collections::HashSet;
use std::sync::Arc;

use quorate_api::fleet::REPORT_INTERVAL;
use quorate_api::warnings::{TICK, Warnings};
use quorate_api::{AccessControl as _, ErrorKind, NodeError, Resolution};
use quorate_base::acl::{ApiCaller, Level, Resource, Rule, Secret, TokenSetting};
use quorate_base::host::sleep_to_tick;
use quorate_base::types::{Warning, WarningCode, join_with};
use quorate_cluster::Cluster;
use quorate_enrol::Joiner;
use quorate_services::Services;
use tokio::sync::watch;

use crate::access::{Access, DeniedLookup};

/// How many services an advice grants one by one.
const SERVICES_NAMED_MAX: usize = 8;

/// Watches the use of this agent's own tokens.
#[derive(Clone)]
pub(crate) struct AclMonitor {
    pub(crate) cluster: Cluster,
    pub(crate) access: Access,
    pub(crate) denied_lookup: Arc<DeniedLookup>,
    /// Its advice names the command that grants a missing right.
    pub(crate) joiner: Option<Arc<Joiner>>,
    pub(crate) services: Services,
    pub(crate) warnings: Warnings,
}

impl AclMonitor {
    /// Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn watch_denials(self) {
        loop {
            sleep_to_tick(TICK).await;
            let warnings = &self.warnings;
            if let Ok(warning) = Box::pin(self.sync_denied()).await {
                warnings.set(WarningCode::AclSyncDenied, warning);
            }
            if let Ok(warning) = self.dns().await {
                warnings.set(WarningCode::AclDnsDenied, warning);
            }
        }
    }

    /// Also names the services of the files that have no grant, before their first write has failed.
    async fn sync_denied(&self) -> Result<Option<Warning>, NodeError> {
        let access = &self.access;
        let tokens = &self.access.tokens;
        let issued = tokens.issued();
        let of_files = tokens.now().config_file.clone();
        let has_grant = issued.is_some() && (of_files.is_none() || of_files == issued);
        let joiner = if has_grant {
            self.joiner.as_ref()
        } else {
            None
        };
        let mut ungranted = self.services.ungranted();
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
        let denied = self.services.denied(&ungranted, |services| {
            // A group takes only so many services, and nobody reads a line with hundreds.
            if services.len() > SERVICES_NAMED_MAX {
                let rule = r#"service_prefix "PREFIX" { policy = "write" }"#;
                let grant = joiner?.grant_advice(r#"policies = ["NAME"]"#, "-policy=NAME")?;
                return Some(format!(
                    "Create a policy NAME for these services, such as `{rule}`. {grant}"
                ));
            }
            let flags = join_with(services.iter().map(|name| format!("-service={name}")), " ");
            joiner?.grant_advice(&format!("services = {services:?}"), &flags)
        });
        Ok(denied.map(|(line, advice)| Warning::new(line, advice)))
    }

    /// Warns of tokens that this agent will need, but that the servers do not know. The pause grows with
    /// the number of tokens, so that the load on the servers does not.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn watch_tokens(self, is_ready: watch::Receiver<bool>) {
        let access = &self.access;
        let mut unknown: HashSet<Secret> = HashSet::new();
        let mut count = 1;
        loop {
            sleep_to_tick(REPORT_INTERVAL.at(self.cluster.peers.fleet().saturating_mul(count)))
                .await;
            let default = access.tokens.now().default.clone();
            let mut in_use = self.services.tokens_in_use();
            in_use.extend(default.map(|token| ("acl.tokens.default".to_owned(), token)));
            count = in_use.len().max(1);
            for (_, token) in &in_use {
                // Without a leader, the questions would only add to the load.
                if !*is_ready.borrow() {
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
            let is_still_ready = *is_ready.borrow();
            if is_still_ready && Box::pin(self.has_lost_agent_token()).await {
                self.services.look_again();
            }
            in_use.retain(|(_, token)| unknown.contains(token));
            let warning = Warning::naming(
                "the servers do not know",
                in_use.iter().map(|(name, _)| name),
                "The token is mistyped, has expired or was deleted. Register a service or check again with a \
             valid token, or its next change cannot reach the catalog. Replace or remove a default \
             token in the settings, and reload the agent (`systemctl reload quorate`). With a token \
             that has agent:write, `quorate acl set-agent-token default` also replaces it.",
            );
            self.warnings.set(WarningCode::AclTokenUnknown, warning);
            unknown = in_use.into_iter().map(|(_, token)| token).collect();
        }
    }

    /// Whether the agent's token is gone, and its sync has not noticed that because nothing has changed.
    async fn has_lost_agent_token(&self) -> bool {
        let access = &self.access;
        let caller = access.identify(&ApiCaller::of(TokenSetting::Agent));
        !caller.is_anonymous()
            && !self.services.is_agent_token_refused()
            && (access.authorizer(caller, Resolution::Cached).await)
                .is_err_and(|error| error.kind() == ErrorKind::UnknownToken)
    }

    async fn dns(&self) -> Result<Option<Warning>, NodeError> {
        let Some((setting, selection)) = self.denied_lookup.recently_emptied() else {
            return Ok(None);
        };
        let access = &self.access;
        let tokens = &self.access.tokens;
        let caller = access.identify(&ApiCaller::of(setting));
        let is_enrolled = self.joiner.is_some() && tokens.issued().is_some();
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
        if setting == TokenSetting::RemoteDns && tokens.now().dns == tokens.issued() {
            let answered = if self.cluster.is_server() {
                "this server's own token answers only loopback"
            } else {
                "this node's own token answers only private networks"
            };
            return Ok(Some(Warning::new(
                format!("a DNS lookup from another machine was refused, because {answered}"),
                "If that machine may look up all names, add its network to `dns_config.trusted_cidrs` and \
             reload. To limit what it sees, set `acl.tokens.dns` instead.",
            )));
        }
        let grant = match &self.joiner {
            Some(joiner) if is_enrolled => joiner.grant_advice("dns = true", "-dns"),
            _ => None,
        };
        // A token that the operator has set wins over the grant.
        let is_set = tokens.now().dns.is_some() && tokens.now().dns != tokens.issued();
        let advice = match grant.as_deref() {
            Some(_) if is_set => {
                "Remove `acl.tokens.dns` from this agent's settings and reload it, so that DNS uses the \
             node's own token. Or set a better one with `quorate acl set-agent-token dns`."
            }
            Some(grant) => grant,
            None => {
                "Create a token with `quorate acl token create -templated-policy=builtin/dns`, and set \
             it with `quorate acl set-agent-token dns`."
            }
        };
        let line = format!("a DNS lookup found nothing because of ACLs: {why}");
        Ok(Some(Warning::new(line, advice)))
    }
}
