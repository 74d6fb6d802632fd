//! Finds the token that would let a revoked machine in again, with an empty disk and another name.

use quorate_state::State;
use quorate_state::enrolment::{Contact, Digest, Record};

use super::NodeAdmin;
use super::tokens::id_of;
use crate::Policy;
use crate::answer::Readmission;
use crate::groups::show_digest;
use crate::trust::token_keys;

impl NodeAdmin {
    /// The field `AdmittedAgainBy` of a node: a group with one of its tokens, or a one-time join token that
    /// has uses left. `None` if revoking the node keeps its machine out.
    pub(super) fn admitted_again_by(&self, state: &State, record: &Record) -> Option<Readmission> {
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
    ) -> Option<Readmission> {
        let rule = policy.rule_set.of_token(digest)?.conditions.as_ref()?;
        let group = rule.group.as_str();
        // A revocation blocks the machine that its own group's list has shown.
        let is_blocked = rule.machines.is_some()
            && record.method.group() == Some(group)
            && !record.instance.is_empty();
        let is_outside = contact.is_some_and(|contact| !rule.allows_address(contact.address));
        if is_blocked || is_outside {
            return None;
        }
        Some(Readmission::Group {
            group: group.to_owned(),
            in_file: self.policy.of_files().rules.token_group(group).is_some(),
            token_digest: show_digest(digest),
        })
    }

    fn by_join_token(&self, state: &State, digest: Digest) -> Option<Readmission> {
        let keys = token_keys(&self.tls, digest);
        let mut usable = state.enrolment().tokens(self.clock.now_ms());
        // A token for one name admits only the name that is revoked.
        let (key, _) = usable.find(|(key, token)| token.is_prefix && keys.contains(key))?;
        Some(Readmission::JoinToken {
            join_token: id_of(key),
        })
    }
}
