//! Keeps the ACL token of each enrolled node in line with what its rule or join token grants.
//!
//! While it is uncertain which rule admits a node, the node gains no right, and is asked to renew.

use tracing::info;

use super::{Issuer, Server};
use crate::acl::{Kind, Links, NodeRights, Object};
use crate::api::NodeError;
use crate::config::JoinRule;
use crate::state::State;
use crate::state::acl::Change;
use crate::state::enrolment::{Basis, Record};

/// How many tokens are changed in one round, because each change wakes all blocking queries.
const CHANGES_MAX: usize = 100;

/// The rules with their ids, which take too long to compute for each record.
struct Index<'a>(Vec<(String, &'a JoinRule)>);

impl<'a> Index<'a> {
    fn new(rules: &'a [JoinRule]) -> Self {
        Self(rules.iter().map(|it| (it.id(), it)).collect())
    }

    /// The rights of a node; `None` if its rule was changed or removed, or its record has no id.
    fn rights_of(&self, state: &State, record: &Record, basis: Basis) -> Option<NodeRights> {
        let Some((_, id)) = record.method.rule() else {
            return Some(state.granted(record, basis).cloned().unwrap_or_default());
        };
        let (_, rule) = self.0.iter().find(|(own, _)| Some(own.as_str()) == id)?;
        Some(rule.rights.clone())
    }

    /// The rules that may admit a node at its next renewal. Only a proof can tell which one does.
    fn candidates(&self, record: &Record) -> impl Iterator<Item = &'a JoinRule> {
        let claims = record.method.rule().map(|(claims, _)| claims);
        self.0.iter().map(|(_, rule)| *rule).filter(move |it| {
            Some(it.describe().as_str()) == claims && it.may_name(record.name.as_str())
        })
    }

    /// What all candidates grant.
    fn common_rights(&self, record: &Record) -> NodeRights {
        let all = self.candidates(record).map(|it| it.rights.clone());
        let common = all.reduce(|mut common, other| {
            common.services.retain(|it| other.services.contains(it));
            common.policies.retain(|it| other.policies.contains(it));
            common.dns &= other.dns;
            common
        });
        common.unwrap_or_default()
    }
}

fn links(state: &State, rights: &NodeRights, record: &Record, datacenter: &str) -> Links {
    let policy_id = |name: &str| Some(state.acls().by_name(Kind::Policy, name)?.id.clone());
    rights.links(record.name.as_str(), datacenter, policy_id)
}

impl Issuer {
    /// The links of the token for a node that is being admitted.
    pub(super) fn links_for(&self, record: &Record, basis: Basis) -> Links {
        let (state, policy) = (self.raft.shared_state(), self.policy.load());
        let rules = Index::new(&policy.settings.secure_join.rules);
        let rights = rules.rights_of(&state, record, basis);
        let datacenter = self.gossip.own().datacenter.to_string();
        links(&state, &rights.unwrap_or_default(), record, &datacenter)
    }

    /// Whether a new proof may show which rule admits the node.
    pub(super) fn is_rule_uncertain(&self, name: &str) -> bool {
        let (state, policy) = (self.raft.shared_state(), self.policy.load());
        let rules = Index::new(&policy.settings.secure_join.rules);
        state.enrolment().record(name).is_some_and(|it| {
            rules.rights_of(&state, it, Basis::Record).is_none()
                && rules.candidates(it).next().is_some()
        })
    }

    /// Updates the tokens that a changed rule, or a new policy, concerns.
    pub(super) async fn align_tokens(&self, server: &impl Server) -> Result<(), NodeError> {
        for (member, token) in self.outdated_tokens() {
            server.commit(Change::Update(token).into()).await?;
            info!(target: "agent.server", member, "updated the rights of an enrolled node");
        }
        Ok(())
    }

    fn outdated_tokens(&self) -> Vec<(String, Object)> {
        let (state, policy) = (self.raft.shared_state(), self.policy.load());
        let (rules, own) = (
            Index::new(&policy.settings.secure_join.rules),
            self.gossip.own(),
        );
        let updated = |record: &Record| {
            let token = state.acls().get(Kind::Token, record.accessor.as_ref()?)?;
            let (now, known) = (
                token.links()?,
                rules.rights_of(&state, record, Basis::Record),
            );
            if known.as_ref().is_none_or(NodeRights::is_empty) && !NodeRights::were_granted(now) {
                return None;
            }
            let is_uncertain = known.is_none();
            let rights = known.unwrap_or_else(|| rules.common_rights(record));
            let mut wanted = Links {
                roles: now.roles.clone(),
                ..links(&state, &rights, record, own.datacenter.as_str())
            };
            if is_uncertain {
                wanted.services.retain(|it| now.services.contains(it));
                wanted.templates.retain(|it| now.templates.contains(it));
                wanted.policies.retain(|it| now.policies.contains(it));
            }
            let mut token = (*now != wanted).then(|| token.clone())?;
            *token.links_mut()? = wanted;
            Some((record.name.to_string(), token))
        };
        let outdated = state.enrolment().records().filter_map(updated);
        outdated.take(CHANGES_MAX).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::state::enrolment::Method;

    fn rule(host: &str, more: &Value) -> JoinRule {
        let mut rule = json!({
            "platform": "k8s", "namespace": "shop", "service_account": "pay", "audience": "ours",
            "host": host,
        });
        rule.as_object_mut()
            .unwrap()
            .extend(more.as_object().unwrap().clone());
        JoinRule::parse(rule).unwrap()
    }

    fn record(method: Method) -> Record {
        Record {
            name: "pay-1".parse().unwrap(),
            public_key: Vec::new(),
            method,
            instance: String::new(),
            proofs: Vec::new(),
            accessor: None,
            renewed_ms: 0,
            is_revoked: false,
        }
    }

    #[test]
    fn stored_rule_id_is_pinned_and_depends_on_all_but_the_grants() {
        let plain = rule("a", &json!({}));
        let mut method = Method::of_rule(&plain.describe(), &plain.id());
        let claims = "k8s namespace=shop service_account=pay";
        let id = "9fb15fc4adbc094712ee129170acdfcc801280cbc70e8228dfde3fc045e77a5d";
        assert_eq!(method, Method::Platform(format!("{claims} rule-id={id}")));
        method.drop_rule_id();
        assert_eq!(method, Method::Platform(claims.to_owned()));
        assert_eq!(rule("a", &json!({"dns": true})).id(), id);
        for field in [
            "namespace",
            "service_account",
            "audience",
            "host",
            "ca_file",
            "token_file",
            "name",
            "name_prefix",
        ] {
            assert_ne!(rule("a", &json!({field: "b"})).id(), id, "{field}");
        }
    }

    #[test]
    fn record_without_a_rule_id_gets_only_what_all_candidates_grant() {
        let rules = [
            rule(
                "a",
                &json!({"services": ["pay", "log"], "policies": ["root"], "dns": true}),
            ),
            rule("b", &json!({"services": ["staging", "log"]})),
            rule("c", &json!({"name_prefix": "web-"})),
        ];
        let old = record(Method::Platform(rules[0].describe()));
        let index = Index::new(&rules);
        assert_eq!(
            index.rights_of(&State::default(), &old, Basis::Record),
            None
        );
        let common = NodeRights {
            services: vec!["log".to_owned()],
            ..NodeRights::default()
        };
        assert_eq!(index.common_rights(&old), common);
        assert!(Index::new(&rules[2..]).common_rights(&old).is_empty());
    }
}
