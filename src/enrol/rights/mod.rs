//! Keeps the ACL token of each enrolled node in line with what its rule or join token grants.
//!
//! While it is uncertain which rule admits a node, the node gains no right, and is asked to renew.

pub(crate) mod majority;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_api::NodeError;
use quorate_base::acl::{Kind, Links, NodeRights, Object};
use quorate_base::log::{info, warn};
use quorate_base::types::{Warning, short_list};
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::State;
use quorate_state::acl::{Acls, Change};
use quorate_state::enrolment::{Basis, Enrolment, Method, Record};

use crate::decide::RuleSet;
use crate::policy::Policies;
use crate::{Nodes, Policy, Server};

/// How many tokens are changed in one round, because each change wakes all blocking queries.
const CHANGES_MAX: usize = 100;

impl RuleSet {
    /// The rights of a node; `None` if its rule was changed or removed, or its record has no id.
    fn rights_of(&self, state: &State, record: &Record) -> Option<NodeRights> {
        if record.method == Method::JoinToken {
            // A join token is deleted once it is spent, so the state keeps its grants for the node.
            let granted = state.granted(record.name.as_str());
            return Some(granted.cloned().unwrap_or_default());
        }
        Some(self.of(&record.method)?.rights.clone())
    }

    /// The most that a node is granted.
    pub(super) fn most_rights(&self, state: &State, record: &Record) -> NodeRights {
        let known = self.rights_of(state, record);
        known.unwrap_or_else(|| self.common_rights(record))
    }

    /// The links of the token for a node that is being admitted.
    pub(super) fn first_links(
        &self,
        state: &State,
        record: &Record,
        basis: Basis,
        datacenter: &str,
    ) -> Links {
        let rights = match basis {
            Basis::JoinToken(key) => state.granted_by(&key).cloned(),
            Basis::Verified | Basis::Record => self.rights_of(state, record),
        };
        links(state, &rights.unwrap_or_default(), record, datacenter)
    }

    /// What all successors of its rule grant.
    fn common_rights(&self, record: &Record) -> NodeRights {
        let all = self.successors(record).map(|rule| rule.rights.clone());
        let common = all.reduce(|mut common, other| {
            common.services.retain(|it| other.services.contains(it));
            common.policies.retain(|it| other.policies.contains(it));
            common.dns &= other.dns;
            common
        });
        common.unwrap_or_default()
    }
}

fn policy_id(state: &State, name: &str) -> Option<String> {
    Some(state.acls().by_name(Kind::Policy, name)?.id.clone())
}

fn links(state: &State, rights: &NodeRights, record: &Record, datacenter: &str) -> Links {
    rights.links(record.name.as_str(), datacenter, |it| policy_id(state, it))
}

/// What the leader has compared so far, so that it looks only at the nodes that a change concerns.
#[derive(Debug, Default)]
pub(super) struct Alignment {
    rules: RuleSet,
    acls: Acls,
    enrolment: Enrolment,
    /// The names of the policies that nodes are granted, and the ids that they had.
    policies: BTreeMap<String, Option<String>>,
    /// The nodes whose tokens may be outdated, by name in lower case.
    due: BTreeSet<String>,
}

impl Alignment {
    /// Notes the nodes that the changes since the last call concern.
    fn follow(&mut self, state: &State, rules: &RuleSet) {
        let mut granted = self.policies.iter();
        if self.rules != *rules || granted.any(|(name, id)| policy_id(state, name) != *id) {
            *self = Self::default();
            self.rules = rules.clone();
        }
        let acls = state.acls();
        let enrolment = state.enrolment();
        // A renewal keeps the token, but may be admitted by another rule.
        let renewed = enrolment.changed_since(&self.enrolment);
        self.due.extend(renewed.cloned());
        let edited = acls.changed_since(&self.acls);
        let edited = edited.filter_map(|(_, id)| enrolment.of_token(id));
        let edited = edited.map(|it| it.name.as_str().to_lowercase());
        self.due.extend(edited);
        (self.acls, self.enrolment) = (acls.clone(), enrolment.clone());
    }

    /// The next tokens to write, with the names of their nodes. Those nodes stay due, in case a
    /// write fails.
    fn outdated_tokens(
        &mut self,
        state: &State,
        rules: &RuleSet,
        datacenter: &str,
    ) -> Vec<(String, Object)> {
        self.follow(state, rules);
        let mut outdated = Vec::new();
        while outdated.len() < CHANGES_MAX
            && let Some(name) = self.due.pop_first()
        {
            let token = self.updated(state, rules, &name, datacenter);
            outdated.extend(token.map(|token| (name, token)));
        }
        self.due.extend(outdated.iter().map(|it| it.0.clone()));
        outdated
    }

    /// The token that a node should have, if it has another.
    fn updated(
        &mut self,
        state: &State,
        rules: &RuleSet,
        name: &str,
        datacenter: &str,
    ) -> Option<Object> {
        let record = state.enrolment().record(name)?;
        let token = state.acls().get(Kind::Token, record.accessor.as_ref()?)?;
        let now = token.links()?;
        let known = rules.rights_of(state, record);
        if known.as_ref().is_none_or(NodeRights::is_empty) && !NodeRights::were_granted(now) {
            return None;
        }
        let is_uncertain = known.is_none();
        let rights = known.unwrap_or_else(|| rules.common_rights(record));
        for name in &rights.policies {
            self.policies.insert(name.clone(), policy_id(state, name));
        }
        let mut wanted = Links {
            roles: now.roles.clone(),
            ..links(state, &rights, record, datacenter)
        };
        if is_uncertain {
            wanted.services.retain(|it| now.services.contains(it));
            wanted.templates.retain(|it| now.templates.contains(it));
            wanted.policies.retain(|it| now.policies.contains(it));
        }
        if *now == wanted {
            return None;
        }
        let mut token = token.clone();
        *token.links_mut()? = wanted;
        Some(token)
    }
}

/// Applies the rules to the tokens of enrolled nodes.
#[derive(Debug)]
pub struct Rights {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    nodes: Arc<Nodes>,
    reduced_by_reload: AtomicUsize,
}

impl Rights {
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        gossip: Gossip,
        nodes: Arc<Nodes>,
    ) -> Self {
        Self {
            policy,
            raft,
            gossip,
            nodes,
            reduced_by_reload: AtomicUsize::new(0),
        }
    }

    /// Counts and logs what a reload has taken from running nodes. `earlier` is the policy before it.
    pub(super) fn note_reload(&self, earlier: &Policy) {
        let nodes = self.count_reduced(earlier);
        if nodes > 0 {
            warn!(target: "agent.server", nodes, "the new rules take rights from running nodes");
        }
        self.reduced_by_reload.store(nodes, Ordering::Relaxed);
    }

    /// How many running nodes have fewer rights under the rules of the last reload.
    pub fn reduced_by_reload(&self) -> usize {
        self.reduced_by_reload.load(Ordering::Relaxed)
    }

    /// How many running nodes have fewer rights now than under the policy `earlier`.
    fn count_reduced(&self, earlier: &Policy) -> usize {
        let state = self.raft.shared_state();
        let policy = self.policy.current();
        let now = &earlier.rule_set;
        let next = &policy.rule_set;
        let has_lost =
            |before: &[String], after: &[String]| before.iter().any(|name| !after.contains(name));
        let reduced = self.nodes.running(&state, |record| {
            let before = now.most_rights(&state, record);
            let after = next.most_rights(&state, record);
            (next.lacks_rule(record) && !now.lacks_rule(record))
                || (before.dns && !after.dns)
                || has_lost(&before.services, &after.services)
                || has_lost(&before.policies, &after.policies)
        });
        reduced.len()
    }

    /// The leader's warning about running nodes that no rule admits any more.
    pub fn missing_rule_warning(&self) -> Option<Warning> {
        if !self.raft.view().borrow().is_leader {
            return None;
        }
        let state = self.raft.shared_state();
        let policy = self.policy.current();
        let records = self
            .nodes
            .running(&state, |record| policy.rule_set.lacks_rule(record));
        let first = records.first()?;
        let (claims, _) = first.method.rule()?;
        let names = short_list(records.iter().map(|record| &record.name));
        Some(Warning::new(
            format!(
                "running nodes match no rule, so they lose their services and DNS: {names}; {} has enrolled by `{claims}`",
                first.name
            ),
            "If their rule was removed by mistake, put it back into `secure_join.rules` on all servers, and run \
             `quorate reload` on each. If a restore has lost their group, admit it again with its old token: \
             add `-join-token-file=FILE` to `quorate secure-join admit`. To shut them out instead, run \
             `quorate secure-join admit -delete GROUP`.",
        ))
    }

    /// Whether a new proof may show which rule admits the node.
    pub(super) fn is_rule_uncertain(&self, name: &str) -> bool {
        let state = self.raft.shared_state();
        let policy = self.policy.current();
        let rules = &policy.rule_set;
        state.enrolment().record(name).is_some_and(|record| {
            rules.of(&record.method).is_none()
                && (rules.successors(record).next().is_some() || record.method.group().is_some())
        })
    }

    /// Updates the tokens that a changed rule, or a new policy, concerns.
    pub(super) async fn align_tokens(
        &self,
        server: &impl Server,
        alignment: &mut Alignment,
    ) -> Result<(), NodeError> {
        // The state comes first, so that the policy has the group of each of its nodes.
        let outdated = alignment.outdated_tokens(
            &self.raft.shared_state(),
            &self.policy.current().rule_set,
            self.gossip.own().datacenter.as_str(),
        );
        for (member, token) in outdated {
            server.commit(Change::Update(token).into()).await?;
            info!(target: "agent.server", member, "updated the rights of an enrolled node");
            self.nodes.tell_nodes();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::acl::{Body, Policy, Token};
    use quorate_config::{EnrolmentConfig, JoinRule};
    use quorate_state::enrolment::Admission;
    use quorate_state::{Applied, Command, EnrolmentCommand};
    use serde_json::{Value, json};

    use super::*;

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

    fn set_of(rules: &[JoinRule]) -> RuleSet {
        let mut settings = EnrolmentConfig::default();
        settings.secure_join.rules = rules.to_vec();
        RuleSet::new(&settings)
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

    fn run(state: &mut State, command: impl Into<Command>) {
        let applied = state.apply(state.last_index() + 1, &command.into());
        assert_eq!(applied, Applied::Done);
    }

    /// Enrols the node `nN` with the token `tN`, which has no links yet.
    fn enrol(state: &mut State, rule: &JoinRule, n: usize) {
        let token = Token {
            secret: format!("s{n}").as_str().into(),
            is_local: true,
            ..Token::default()
        };
        let record = Record {
            name: format!("n{n}").parse().unwrap(),
            public_key: n.to_le_bytes().to_vec(),
            ..record(Method::of_rule(&rule.describe(), &rule.id()))
        };
        let admission = Admission {
            token: Some(Object::new(&format!("t{n}"), "", Body::Token(token))),
            ..Admission::new(record, Basis::Verified)
        };
        let change = Box::new(admission.into());
        run(
            state,
            Command::Enrolment(EnrolmentCommand { now_ms: 0, change }),
        );
    }

    fn create_policy(state: &mut State, name: &str) {
        let policy = Policy {
            name: name.to_owned(),
            ..Policy::default()
        };
        run(
            state,
            Change::Create(Object::new(name, "", Body::Policy(policy))),
        );
    }

    #[test]
    fn leader_looks_only_at_the_nodes_that_a_change_concerns() {
        let rules = [rule("a", &json!({"policies": ["granted"]}))];
        let mut state = State::default();
        let mut alignment = Alignment::default();
        // Returns how many nodes were due, and how many tokens were written.
        let mut settle = |state: &mut State, rules: &[JoinRule]| {
            let rules = &set_of(rules);
            alignment.follow(state, rules);
            let due = alignment.due.len();
            let mut written = 0;
            while !alignment.due.is_empty() {
                for (_, token) in alignment.outdated_tokens(state, rules, "dc1") {
                    run(state, Change::Update(token));
                    written += 1;
                }
            }
            (due, written)
        };
        for n in 0..150 {
            enrol(&mut state, &rules[0], n);
        }
        assert_eq!(settle(&mut state, &rules), (150, 150));
        create_policy(&mut state, "other");
        assert_eq!(settle(&mut state, &rules), (0, 0));
        enrol(&mut state, &rules[0], 150);
        let mut edited = state.acls().get(Kind::Token, "t7").unwrap().clone();
        *edited.links_mut().unwrap() = Links::default();
        run(&mut state, Change::Update(edited));
        assert_eq!(settle(&mut state, &rules), (2, 2));
        create_policy(&mut state, "granted");
        assert_eq!(settle(&mut state, &rules), (151, 151));
        assert_eq!(settle(&mut state, &[]), (151, 151));
    }

    #[test]
    fn stored_rule_id_is_pinned_and_depends_on_all_but_the_grants() {
        let plain = rule("a", &json!({}));
        let method = Method::of_rule(&plain.describe(), &plain.id());
        let claims = "k8s namespace=shop service_account=pay";
        let id = "9fb15fc4adbc094712ee129170acdfcc801280cbc70e8228dfde3fc045e77a5d";
        assert_eq!(method, Method::Platform(format!("{claims} rule-id={id}")));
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
        let index = set_of(&rules);
        assert_eq!(index.rights_of(&State::default(), &old), None);
        let common = NodeRights {
            services: vec!["log".to_owned()],
            ..NodeRights::default()
        };
        assert_eq!(index.common_rights(&old), common);
        assert!(set_of(&rules[2..]).common_rights(&old).is_empty());
    }
}
