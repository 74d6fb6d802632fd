//! Finds the token that would let a revoked machine in again, with an empty disk and another name.

use data_encoding::HEXLOWER;
use quorate_state::State;
use quorate_state::enrolment::{Contact, Digest, Record};
use serde_json::{Value, json};

use crate::admin::id_of;
use crate::{Issuer, Policy};

impl Issuer {
    /// The field `AdmittedAgainBy` of a node: a group with one of its tokens, or a one-time join token that
    /// has uses left. `None` if revoking the node keeps its machine out.
    pub(crate) fn admitted_again_by(&self, state: &State, record: &Record) -> Option<Value> {
        let policy = self.policy.current();
        let Some(contact) = state.contact(record.name.as_str()) else {
            // Backups do not say which token a node has, so it may be any of its group's.
            let rule = policy.rule_set.of(&record.method)?.conditions.as_ref()?;
            return self.by_group(&policy, record, rule.digests.first()?, None);
        };
        let shown = contact.token?;
        self.by_group(&policy, record, &shown, Some(contact))
            .or_else(|| self.by_join_token(state, shown))
    }

    fn by_group(
        &self,
        policy: &Policy,
        record: &Record,
        digest: &Digest,
        contact: Option<&Contact>,
    ) -> Option<Value> {
        let rule = policy.rule_set.of_token(digest)?.conditions.as_ref()?;
        let group = rule.group.as_str();
        // A revocation blocks the machine that its own group's list has shown.
        let is_blocked = rule.machines.is_some()
            && record.method.group() == Some(group)
            && !record.instance.is_empty();
        let is_outside = contact.is_some_and(|contact| !rule.allows_address(contact.address));
        (!is_blocked && !is_outside).then(|| {
            json!({
                "Group": group,
                "InFile": self.policy.of_files().rules.token_group(group).is_some(),
                "TokenDigest": format!("sha256:{}", HEXLOWER.encode(digest)),
            })
        })
    }

    fn by_join_token(&self, state: &State, digest: Digest) -> Option<Value> {
        let keys = self.token_keys(digest);
        let mut usable = state.enrolment().tokens(self.clock.now_ms());
        // A token for one name admits only the name that is revoked.
        let (key, _) = usable.find(|(key, token)| token.is_prefix && keys.contains(key))?;
        Some(json!({"JoinToken": id_of(key)}))
    }
}
