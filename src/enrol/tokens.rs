//! Judges a caller that shows a token, or only its key.
//!
//! An enrolled node renews by its key, whatever has become of its token. Only a valid token with other
//! grants, or that of another group, counts for more than the key. A member of a group can also ask for a
//! review, so that its record follows it to another machine.

use super::Issuer;
use super::issuer::{Caller, Policy};
use super::lasting::GroupMember;
use super::message::Request;
use super::remedy::{not_enabled, refuse, unknown_token};
use super::rules::{Admitted, Denial};
use crate::state::enrolment::{Basis, Digest, Method, Record, SINCE_0_7, refusal};

impl Issuer {
    pub(super) async fn verify_token(
        &self,
        request: &Request,
        digest: Digest,
        caller: &Caller,
    ) -> Result<(Admitted, Basis), Denial> {
        let policy = self.policy.load_full();
        let record = self.renewable_record(request);
        let record =
            record.filter(|record| !caller.wants_review || GroupMember::of(record).is_none());
        let mut groups = policy.rules.token_groups.iter();
        let Some(group) = groups.find(|group| group.rule.digests.contains(&digest)) else {
            return self.verify_join_token(request, digest, record, &policy);
        };
        let is_of_group = |record: &Record| {
            GroupMember::of(record).is_some_and(|member| member.group == group.rule.group)
        };
        if let Some(record) = record.filter(is_of_group) {
            return Ok((record.into(), Basis::Record));
        }
        // Without a list, only its former key shows that a renamed machine is the same.
        let former = self.former_record(caller);
        if group.inventory.is_none() && former.is_some_and(|former| former.is_revoked) {
            return Err(refuse(refusal::REVOKED, request.name.as_str()));
        }
        let address = caller.addr.ip().to_canonical();
        let admitted = group.check(request, address, &self.io).await?;
        Ok((admitted, Basis::Verified))
    }

    fn verify_join_token(
        &self,
        request: &Request,
        digest: Digest,
        record: Option<Record>,
        policy: &Policy,
    ) -> Result<(Admitted, Basis), Denial> {
        let name = request.name.as_str();
        let state = self.raft.shared_state();
        let is_allowed = policy.settings.secure_join.allow_tokens;
        let mut keys = self.token_keys(digest).into_iter();
        let key = keys.find(|key| is_allowed && state.enrolment().has_token(key));
        let changes_grants = |record: &Record, key: &Digest| {
            let checked = state
                .enrolment()
                .check_token(key, name, self.clock.now_ms());
            checked.is_ok()
                && state.recorded_version() >= Some(SINCE_0_7)
                && state.granted_by(key) != state.granted(record, Basis::Record)
        };
        match (record, key) {
            (Some(record), key) if !key.is_some_and(|key| changes_grants(&record, &key)) => {
                Ok((record.into(), Basis::Record))
            }
            (_, Some(key)) => Ok((Method::JoinToken.into(), Basis::JoinToken(key))),
            _ if is_allowed || !policy.rules.token_groups.is_empty() => {
                Err(unknown_token(name, &digest))
            }
            _ => Err(not_enabled("secure_join.allow_tokens")),
        }
    }

    /// The keys under which a join token with this digest counts, starting with that for a new token.
    pub(super) fn token_keys(&self, digest: Digest) -> Vec<Digest> {
        let secret = self.tls.secret();
        secret.map_or_else(|| vec![digest], |secret| secret.token_keys(digest))
    }

    /// The caller's record, if its key is all the proof that it needs.
    pub(super) fn renewable_record(&self, request: &Request) -> Option<Record> {
        let state = self.raft.shared_state();
        let record = state.enrolment().record(request.name.as_str())?;
        (record.public_key == request.public_key && self.renews(record)).then(|| record.clone())
    }

    /// Whether the settings let the node of a record renew by its key.
    pub(super) fn renews(&self, record: &Record) -> bool {
        let policy = self.policy.load();
        match record.method {
            Method::JoinToken => policy.settings.secure_join.allow_tokens,
            Method::AutoConfig => policy.settings.auto_config.authorization.is_some(),
            Method::AutoEncrypt => false,
            Method::Platform(_) => GroupMember::of(record)
                .is_some_and(|member| policy.rules.token_group(member.group).is_some()),
        }
    }

    /// The record that a renamed caller says it has. It has not proved that.
    pub(super) fn former_record(&self, caller: &Caller) -> Option<Record> {
        let state = self.raft.shared_state();
        let record = state.enrolment().of_key(caller.former_key.as_ref()?).next();
        record.cloned()
    }
}
