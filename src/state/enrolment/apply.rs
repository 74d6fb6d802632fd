//! Applies changes of enrolment. A node's ACL token is created and deleted together with its record.

use quorate_base::acl::Kind;
use quorate_base::types::{Announcement, NodeId};

use super::{
    Admission, Basis, CAS_MAX, Change, Class, Decision, Digest, Enrolment, EnrolmentCommand,
    JoinToken, PROOFS_MAX, Record, Replacement, SINCE_0_7, SINCE_0_8, TOKENS_MAX,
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

    /// The digests of the operator's CAs that a node was given, if that is known.
    pub fn server_cas_of(&self, name: &str) -> Option<&[Digest]> {
        self.given_cas
            .0
            .get(&name.to_lowercase())
            .map(Vec::as_slice)
    }

    /// The id of the node that has enrolled with this name, if that is known.
    pub fn enrolled_id(&self, name: &str) -> Option<NodeId> {
        self.enrolled_ids.0.get(&name.to_lowercase()).copied()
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
            state.enrolment.put(record);
        }
        state
    }

    pub(crate) fn apply_enrolment(
        &mut self,
        index: u64,
        command: &EnrolmentCommand,
        changes: &mut Changes,
    ) -> Applied {
        let former = match &*command.change {
            Change::Revoke(name) | Change::Forget(name) | Change::ForgetWithId(name, _) => {
                Some(name.as_str())
            }
            change => change.admission().map(|it| it.record.name.as_str()),
        };
        let former = former.and_then(|name| self.enrolment.record(name));
        let (named, tokens) = (former.cloned(), self.enrolment.tokens.clone());
        let mut former: Vec<Record> = former.cloned().into_iter().collect();
        if let Some(replacement) = command.change.replacement() {
            former.retain(|old| !replacement.replaced.contains(old));
            former.extend_from_slice(&replacement.replaced);
        }
        let decision = self.change_enrolment(index, &command.change, changes);
        if decision.is_ok() {
            self.granted.note(&command.change, named.as_ref());
            if let Some(name) = command.admitted().map(|it| it.as_str().to_lowercase()) {
                if let Change::ReplaceWithContact(.., contact) = &*command.change {
                    self.contacts.0.insert(name.clone(), contact.clone());
                }
                match *command.change {
                    Change::ReplaceWithId(_, id) | Change::ReplaceWithContact(_, id, _) => {
                        self.enrolled_ids.0.insert(name, id)
                    }
                    _ => self.enrolled_ids.0.remove(&name),
                };
            }
        }
        let with_new = self.enrolment.tokens.clone();
        former.extend(self.prune_enrolment(command.now_ms));
        // A token may have expired in the command that adds it.
        let now = &self.enrolment.tokens;
        for digest in changed_keys(&tokens, &with_new).chain(changed_keys(&with_new, now)) {
            if !now.contains_key(digest) {
                self.granted.tokens.remove(digest);
            }
        }
        self.clean_up_after(index, &former, changes);
        decision.map_or_else(
            |reason| Applied::Refused(reason.to_owned()),
            |()| Applied::Done,
        )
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
            Change::Replace(replacement)
            | Change::ReplaceWithId(replacement, _)
            | Change::ReplaceWithContact(replacement, ..) => {
                self.replace_records(index, replacement, changes)?;
            }
            Change::Revoke(name) => {
                let mut record = self.enrolment.remove(name).ok_or(UNKNOWN)?;
                record.is_revoked = true;
                self.enrolment.put(record);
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
            Change::NoteMeeting(name, meeting) => {
                if self.enrolment.record(name).is_some() {
                    let name = name.to_lowercase();
                    self.namesakes.0.insert(name, meeting.clone());
                }
            }
        }
        Ok(())
    }

    fn replace_records(&mut self, index: u64, it: &Replacement, changes: &mut Changes) -> Decision {
        let has_changed = |old: &Record| {
            let now = self.enrolment.record(old.name.as_str());
            now.is_some_and(|now| now != old)
        };
        if it.replaced.iter().any(has_changed) {
            return Err("the record was changed meanwhile");
        }
        let rest = self.enrolment.without(&it.replaced);
        rest.check(&it.admission)?;
        self.enrolment = rest;
        let name = it.admission.record.name.as_str().to_lowercase();
        self.given_cas.0.insert(name, it.server_cas.clone());
        self.admit(index, &it.admission, changes)
    }

    fn admit(&mut self, index: u64, admission: &Admission, changes: &mut Changes) -> Decision {
        self.enrolment.check(admission)?;
        let (it, mut record) = (&mut self.enrolment, admission.record.clone());
        let name = record.name.as_str().to_lowercase();
        let old = it.records.get(&name);
        if !old.is_some_and(|old| old.is_renewed_by(&record))
            && let Basis::JoinToken(digest) = admission.basis
            && let Some(token) = it.tokens.remove(&digest)
            && token.uses > 1
        {
            let uses = token.uses - 1;
            it.tokens.insert(digest, JoinToken { uses, ..token });
        }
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
        it.put(record);
        Ok(())
    }

    /// Deletes what belonged to the `former` records, unless their successors have it now.
    pub(super) fn clean_up_after(&mut self, index: u64, former: &[Record], changes: &mut Changes) {
        self.delete_node_tokens(index, former.iter(), changes);
        for name in former.iter().map(|it| it.name.as_str().to_lowercase()) {
            if !self.enrolment.records.contains_key(&name) {
                self.given_cas.0.remove(&name);
                self.enrolled_ids.0.remove(&name);
                self.contacts.0.remove(&name);
                self.namesakes.0.remove(&name);
                self.granted.nodes.remove(&name);
            }
        }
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
        nodes.filter_map(|name| it.remove(name)).collect()
    }
}
