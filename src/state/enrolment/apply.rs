//! Applies changes of enrolment. A node's ACL token is created and deleted together with its record.

use quorate_base::acl::{Kind, NodeRights};
use quorate_base::types::{Announcement, NodeId};

use super::{
    Admission, Basis, CAS_MAX, Change, Class, Decision, Digest, EnrolledNode, Enrolment,
    EnrolmentCommand, JoinToken, PROOFS_MAX, Record, SINCE_0_7, SINCE_0_8, TOKENS_MAX,
};
use crate::map::changed_keys;
use crate::{Applied, Changes, NodeInfo, State, acl};

/// What the next command deletes.
#[derive(Debug)]
pub struct Expired {
    /// The names of records.
    pub nodes: Vec<String>,
    pub tokens: Vec<Digest>,
    /// How many of the oldest CAs.
    pub cas: usize,
}

impl State {
    pub const fn enrolment(&self) -> &Enrolment {
        &self.enrolment
    }

    /// The rights that a join token grants.
    pub fn granted_by(&self, digest: &Digest) -> Option<&NodeRights> {
        self.enrolment.token_rights.get(digest)
    }

    /// The links between node CAs by the time of their signer's creation, the latest first.
    pub fn ca_links(&self) -> impl Iterator<Item = (&u64, &Vec<u8>)> {
        self.ca_links.0.iter().rev()
    }

    /// Whether a member is a client whose name was revoked, or has passed to another machine. One that
    /// is in the catalog may be the enrolled machine with a new id, which only its key could register.
    pub fn has_lost_name(&self, info: &Announcement) -> bool {
        let (name, id) = (info.name.as_str(), info.node_id);
        let is_taken = || self.enrolled_id(name).is_some_and(|it| it != id);
        info.server().is_none()
            && (self.enrolment.is_revoked(name) || is_taken() && self.node_id(name) != Some(id))
    }

    /// Refuses to add a revoked node to the catalog. The servers refuse that node's requests, but one
    /// that was already on its way can follow the revocation in the log.
    pub(crate) fn check_not_revoked(&self, node: &NodeInfo) -> Result<(), String> {
        let name = node.name.as_str();
        // Entries that precede the first recorded version were applied without this rule, and must be again.
        if self.version.is_none() || self.has_node(name) {
            return Ok(());
        }
        // A name that was freed may go to an external node, which has no id.
        let is_freed = self.enrolment.record(name).is_none();
        if !self.enrolment.is_revoked(name) || is_freed && node.id.is_none() {
            return Ok(());
        }
        Err(format!(
            "the node {name} is revoked; `quorate secure-join forget` lifts a revocation"
        ))
    }

    /// A state with these records, for tests.
    pub fn with_records(records: impl IntoIterator<Item = Record>) -> Self {
        let mut state = Self::default();
        for record in records {
            state.enrolment.put(record.into());
        }
        state
    }

    pub(crate) fn apply_enrolment(
        &mut self,
        index: u64,
        command: &EnrolmentCommand,
        changes: &mut Changes,
    ) -> Applied {
        let mut former = self.records_affected_by(&command.change);
        let tokens = self.enrolment.tokens.clone();
        let decision = self.change_enrolment(index, &command.change, changes);
        let with_new = self.enrolment.tokens.clone();
        former.extend(self.prune_enrolment(command.now_ms));
        // A token may have expired in the command that adds it.
        let now = &self.enrolment.tokens;
        for digest in changed_keys(&tokens, &with_new).chain(changed_keys(&with_new, now)) {
            if !now.contains_key(digest) {
                self.enrolment.token_rights.remove(digest);
            }
        }
        self.delete_node_tokens(index, former.iter(), changes);
        decision.map_or_else(
            |reason| Applied::Refused(reason.to_owned()),
            |()| Applied::Done,
        )
    }

    /// The records that a change may delete, replace or revoke.
    fn records_affected_by(&self, change: &Change) -> Vec<Record> {
        let (name, replaced) = match change {
            Change::Admit(admission) => (admission.record.name.as_str(), &*admission.replaced),
            Change::Revoke(name) | Change::Forget(name) | Change::ForgetWithId(name, _) => {
                (name.as_str(), [].as_slice())
            }
            _ => return Vec::new(),
        };
        let named = self.enrolment.record(name);
        let named = named.filter(|record| !replaced.contains(record));
        named.into_iter().chain(replaced).cloned().collect()
    }

    fn change_enrolment(&mut self, index: u64, change: &Change, changes: &mut Changes) -> Decision {
        const UNKNOWN: &str = "no node with this name is enrolled";
        let is_protected = |name: &str, id: &NodeId| {
            self.enrolment
                .record(name)
                .is_some_and(|record| record.is_revoked)
                || self
                    .enrolled_id(name)
                    .is_some_and(|enrolled| enrolled != *id)
        };
        match change {
            Change::Admit(admission) => self.admit(index, admission, changes)?,
            Change::Revoke(name) => {
                let mut node = self.enrolment.remove(name).ok_or(UNKNOWN)?;
                node.record.is_revoked = true;
                self.enrolment.put(node);
            }
            Change::ForgetWithId(name, id) if is_protected(name, id) => {
                return Err("the record is revoked, or belongs to another node");
            }
            Change::Forget(name) | Change::ForgetWithId(name, _) => {
                self.enrolment.remove(name).ok_or(UNKNOWN)?;
            }
            Change::AddToken(digest, token) | Change::AddGrantingToken(digest, token, _) => {
                if self.enrolment.tokens.len() >= TOKENS_MAX {
                    return Err("there are too many join tokens");
                }
                self.enrolment.tokens.insert(*digest, token.clone());
                if let Change::AddGrantingToken(.., rights) = change {
                    self.enrolment.token_rights.insert(*digest, rights.clone());
                }
            }
            Change::DeleteToken(digest) => drop(self.enrolment.tokens.remove(digest)),
            Change::AddCa { is_first: true, .. } if !self.enrolment.cas.is_empty() => {}
            Change::AddCa { .. } if self.enrolment.cas.len() >= CAS_MAX => {
                return Err("the CA was rotated too often in three days");
            }
            Change::AddCa { ca, .. } => self.enrolment.cas.push(ca.clone()),
            Change::LinkCa {
                signer_created_ms,
                certificate,
            } => {
                let links = &mut self.ca_links.0;
                links.insert(*signer_created_ms, certificate.clone());
                *links = links.skip(links.len().saturating_sub(CAS_MAX));
            }
            Change::SetGroup(name, Some(group)) => {
                self.groups.0.insert(name.clone(), group.clone());
            }
            Change::SetGroup(name, None) => drop(self.groups.0.remove(name)),
            Change::ExtendServerChain(certificates) => self.server_chain.add(certificates),
            Change::NoteRotation(note) => self.server_chain.note(note),
            Change::NoteNameConflict(name, conflict) => {
                let conflict = Some(conflict.clone());
                self.enrolment
                    .annotate(name, |node| node.name_conflict = conflict);
            }
        }
        Ok(())
    }

    fn admit(&mut self, index: u64, admission: &Admission, changes: &mut Changes) -> Decision {
        let has_changed = |old: &Record| {
            let now = self.enrolment.record(old.name.as_str());
            now.is_some_and(|now| now != old)
        };
        if admission.replaced.iter().any(has_changed) {
            return Err("the record was changed meanwhile");
        }
        let mut rest = self.enrolment.without(&admission.replaced);
        rest.check(admission)?;

        let name = admission.record.name.as_str();
        // A node that replaces its own record is not renewed, and so takes the rights of its new token.
        let old = rest.record(name);
        let is_renewal = old.is_some_and(|old| old.is_renewed_by(&admission.record));
        let record = self.complete_record(index, admission, old, changes);
        // What the admission does not set stays with the name, even if the record is replaced.
        let mut node = match self.enrolment.node(name) {
            Some(earlier) => EnrolledNode {
                record,
                ..earlier.clone()
            },
            None => record.into(),
        };
        let join_token = match admission.basis {
            Basis::JoinToken(digest) if !is_renewal => Some(digest),
            _ => None,
        };
        if let Some(digest) = join_token {
            rest.spend_token(digest);
        }
        if admission.server_cas.is_some() {
            node.server_cas.clone_from(&admission.server_cas);
            if !is_renewal {
                node.granted = join_token.and_then(|digest| self.granted_by(&digest).cloned());
            }
        }
        if !node.record.is_revoked {
            node.id = admission.node_id;
            node.contact = admission.contact.clone().or(node.contact);
        }
        rest.put(node);
        self.enrolment = rest;
        Ok(())
    }

    /// Adds the proofs of the `old` record with the same name, and the ACL token, which it creates if needed.
    fn complete_record(
        &mut self,
        index: u64,
        admission: &Admission,
        old: Option<&Record>,
        changes: &mut Changes,
    ) -> Record {
        let mut record = admission.record.clone();
        let earlier = old.iter().flat_map(|old| &old.proofs);
        let earlier = earlier.filter(|proof| !admission.record.proofs.contains(proof));
        record.proofs.extend(earlier.take(PROOFS_MAX - 1));
        let own = old.filter(|old| old.public_key == record.public_key);
        let accessor = own.and_then(|old| old.accessor.clone());
        record.accessor = accessor.filter(|id| self.acls.get(Kind::Token, id).is_some());
        if let (None, Some(token)) = (&record.accessor, &admission.token) {
            let create = acl::Change::Create(token.clone());
            let is_created = self.acls.apply(index, &create, changes) == Applied::Done;
            record.accessor = is_created.then(|| token.id.clone());
        }
        record
    }

    /// Deletes the tokens of those `former` records that are now gone, replaced or revoked.
    pub(super) fn delete_node_tokens<'a>(
        &mut self,
        index: u64,
        former: impl Iterator<Item = &'a Record>,
        changes: &mut Changes,
    ) {
        let is_ended = |old: &&Record| {
            let now = self.enrolment.record(old.name.as_str());
            now.is_none_or(|now| now.is_revoked || now.accessor != old.accessor)
        };
        let ended = former.filter(|old| old.accessor.is_some()).filter(is_ended);
        let ids = ended.filter_map(|old| old.accessor.clone());
        let ids: Vec<String> = ids
            .filter(|id| self.acls.get(Kind::Token, id).is_some())
            .collect();
        if !ids.is_empty() {
            self.acls
                .apply(index, &acl::Change::Delete(Kind::Token, ids), changes);
        }
    }

    /// What has expired by `now_ms`. The record of a node in the catalog stays.
    pub fn expired_enrolment(&self, now_ms: u64) -> Expired {
        let it = &self.enrolment;
        let stale = |class| it.oldest(class).take_while(|it| it.is_stale(now_ms));
        let by_key = stale(Class::ByKey).take_while(|_| self.version < Some(SINCE_0_7));
        let by_group = stale(Class::ByGroup).take_while(|_| self.version < Some(SINCE_0_8));
        let stale = stale(Class::ByProof).chain(by_group).chain(by_key);
        let names = stale.map(|it| it.name.as_str().to_lowercase());
        let tokens = it.tokens.iter().filter(|(_, it)| it.expires_ms <= now_ms);
        Expired {
            nodes: names.filter(|name| !self.has_node(name)).collect(),
            tokens: tokens.map(|(digest, _)| *digest).collect(),
            cas: it.cas.len() - it.cas(now_ms).count(),
        }
    }

    /// Deletes what has expired. Every living node renews, so this runs often enough without a
    /// timer. Returns the deleted records.
    fn prune_enrolment(&mut self, now_ms: u64) -> Vec<Record> {
        let (expired, it) = (self.expired_enrolment(now_ms), &mut self.enrolment);
        for digest in &expired.tokens {
            it.tokens.remove(digest);
        }
        it.cas.drain(..expired.cas);
        let nodes = expired.nodes.iter();
        nodes
            .filter_map(|name| Some(it.remove(name)?.record))
            .collect()
    }
}

impl Enrolment {
    fn spend_token(&mut self, digest: Digest) {
        if let Some(token) = self.tokens.remove(&digest)
            && token.uses > 1
        {
            let uses = token.uses - 1;
            self.tokens.insert(digest, JoinToken { uses, ..token });
        }
    }
}
