//! Keeps the ACL token of each enrolled node in line with what its rule or join token grants.

use tracing::info;

use super::{Issuer, Server};
use crate::acl::{Kind, Links, NodeRights, Object};
use crate::api::NodeError;
use crate::config::JoinRule;
use crate::state::State;
use crate::state::acl::Change;
use crate::state::enrolment::{Basis, Method, Record};

/// How many tokens are changed in one round, because each change wakes all blocking queries.
const CHANGES_MAX: usize = 100;

/// The rights of a node; `None` if no rule admits it any more.
fn rights_of(
    state: &State,
    rules: &[JoinRule],
    record: &Record,
    basis: Basis,
) -> Option<NodeRights> {
    let Method::Platform(admitted_by) = &record.method else {
        return Some(state.granted(record, basis).cloned().unwrap_or_default());
    };
    let mut rules = rules.iter();
    let rule = rules.find(|it| it.may_name(record.name.as_str()) && it.describe() == *admitted_by);
    Some(rule?.rights.clone())
}

fn links(state: &State, rights: &NodeRights, record: &Record, datacenter: &str) -> Links {
    let policy_id = |name: &str| Some(state.acls().by_name(Kind::Policy, name)?.id.clone());
    rights.links(record.name.as_str(), datacenter, policy_id)
}

impl Issuer {
    /// The links of the token for a node that is being admitted.
    pub(super) fn links_for(&self, record: &Record, basis: Basis) -> Links {
        let (state, policy) = (self.raft.shared_state(), self.policy.load());
        let rights = rights_of(&state, &policy.settings.secure_join.rules, record, basis);
        let datacenter = self.gossip.own().datacenter.to_string();
        links(&state, &rights.unwrap_or_default(), record, &datacenter)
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
        let (rules, own) = (&policy.settings.secure_join.rules, self.gossip.own());
        let updated = |record: &Record| {
            let token = state.acls().get(Kind::Token, record.accessor.as_ref()?)?;
            let (now, rights) = (
                token.links()?,
                rights_of(&state, rules, record, Basis::Record)?,
            );
            if rights.is_empty() && !NodeRights::were_granted(now) {
                return None;
            }
            let wanted = Links {
                roles: now.roles.clone(),
                ..links(&state, &rights, record, own.datacenter.as_str())
            };
            let mut token = (*now != wanted).then(|| token.clone())?;
            *token.links_mut()? = wanted;
            Some((record.name.to_string(), token))
        };
        let outdated = state.enrolment().records().filter_map(updated);
        outdated.take(CHANGES_MAX).collect()
    }
}
