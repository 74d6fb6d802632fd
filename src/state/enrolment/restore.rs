//! What a restore does to enrolment (ADR 51). `self` is the backup, and `current` the state that it
//! is about to replace.

use quorate_base::acl::Kind;

use super::{CAS_MAX, Change, Class, Enrolment, EnrolmentCommand, Record};
use crate::catalog::lower;
use crate::{Changes, State};

impl Enrolment {
    /// Drops what only the running cluster needs to know about its nodes, and backups omit.
    pub(crate) fn drop_observations(&mut self) {
        let nodes = self.nodes.clone();
        for (name, node) in nodes.iter() {
            if node.contact.is_some() || node.name_conflict.is_some() {
                self.annotate(name, |node| {
                    node.contact = None;
                    node.name_conflict = None;
                });
            }
        }
    }
}

impl State {
    /// Whether both states have the same node CA, which only a restore carries to another cluster.
    pub(crate) fn shares_ca_with(&self, current: &Self) -> bool {
        let mut cas = self.enrolment.cas.iter();
        cas.any(|ca| current.enrolment.cas.contains(ca))
    }

    /// Takes the current enrolment in place of the backup's. A node that has lost its record since
    /// leaves the catalog, or else the services of a revoked machine would return to DNS.
    pub(crate) fn take_enrolment(&mut self, index: u64, current: &Self) {
        let saved = std::mem::replace(&mut self.enrolment, current.enrolment.clone());
        self.groups = current.groups.clone();
        self.server_chain = current.server_chain.clone();
        for old in saved.records() {
            let now = current.enrolment.record(old.name.as_str());
            if now.is_none_or(|now| now.is_revoked || now.public_key != old.public_key) {
                self.remove_node(index, &lower(old.name.as_str()), &mut Changes::default());
            }
        }
    }

    /// Adds the current enrolment to the backup's, and lets it win: a restore must not undo a
    /// revocation, revive a spent token, or lock out a node that enrolled later.
    ///
    /// Servers of version 0.4 do the same for a log entry, so the result must not change.
    pub(crate) fn keep_enrolment(&mut self, index: u64, current: &Self) {
        self.groups.0.extend(current.groups.0.clone());
        self.server_chain.keep(&current.server_chain);
        let current = &current.enrolment;
        let restored = self.enrolment.clone();
        let it = &mut self.enrolment;
        it.tokens = current.tokens.clone();
        it.token_rights = current.token_rights.clone();
        for (name, node) in current.nodes.iter() {
            let mut node = node.clone();
            if node.server_cas.is_none() {
                node.server_cas = restored.node(name).and_then(|old| old.server_cas.clone());
            }
            it.put(node);
        }
        // The backup's CAs count as replaced, so its nodes have time to renew.
        it.cas.retain(|ca| !current.cas.contains(ca));
        it.cas.extend_from_slice(&current.cas);
        it.cas.drain(..it.cas.len().saturating_sub(CAS_MAX));
        self.delete_node_tokens(index, restored.records(), &mut Changes::default());
    }

    /// The commands that give another cluster this state's join tokens.
    pub fn commands_for_join_tokens(&self) -> impl Iterator<Item = crate::Command> {
        self.enrolment.tokens.iter().map(|(digest, token)| {
            let change = Box::new(match self.granted_by(digest) {
                Some(rights) => Change::AddGrantingToken(*digest, token.clone(), rights.clone()),
                None => Change::AddToken(*digest, token.clone()),
            });
            crate::Command::Enrolment(EnrolmentCommand { now_ms: 0, change })
        })
    }

    /// Follows [`Self::keep_enrolment`]. Gives each current record its current token, and deletes the
    /// records that the backup has of revoked machines, whose names may have been freed. Revoked
    /// machines leave the catalog.
    pub(crate) fn keep_node_tokens(&mut self, index: u64, current: &Self) {
        for accessor in current.enrolment.records().flat_map(|it| &it.accessor) {
            match current.acls.get(Kind::Token, accessor) {
                Some(token) => self.acls.insert(token.clone()),
                None => self.acls.remove(Kind::Token, accessor),
            }
        }
        let is_revived = |old: &&Record| {
            current.enrolment.record(old.name.as_str()).is_none()
                && current.enrolment.of_machine(old).any(|it| it.is_revoked)
        };
        let revived = self.enrolment.records().filter(is_revived);
        let revived: Vec<Record> = revived.cloned().collect();
        self.enrolment = self.enrolment.without(&revived);
        self.delete_node_tokens(index, revived.iter(), &mut Changes::default());
        for old in revived
            .iter()
            .chain(current.enrolment.oldest(Class::Revoked))
        {
            self.remove_node(index, &lower(old.name.as_str()), &mut Changes::default());
        }
    }

    /// Revokes the machines that the backup has revoked, of which the cluster may have an older record.
    /// If the backup is the cluster's past, a machine with another token was let in again on purpose.
    pub(crate) fn repeat_revocations(&mut self, index: u64, saved: &Enrolment, is_past: bool) {
        for old in saved.records().filter(|it| it.is_revoked) {
            let is_unaware = |it: &&Record| {
                !it.is_revoked && (!is_past || it.accessor.is_some() && it.accessor == old.accessor)
            };
            let records = self.enrolment.of_machine(old).filter(is_unaware);
            for name in records.map(|it| it.name.to_string()).collect::<Vec<_>>() {
                self.remove_node(index, &lower(&name), &mut Changes::default());
                let (now_ms, change) = (0, Box::new(Change::Revoke(name)));
                let command = EnrolmentCommand { now_ms, change };
                self.apply_enrolment(index, &command, &mut Changes::default());
            }
        }
    }
}
