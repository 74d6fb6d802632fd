//! What join tokens grant. A node keeps the rights of the token that admitted it, because it renews
//! without that token.

use quorate_base::acl::NodeRights;
use serde::{Deserialize, Serialize};

use super::{Basis, Change, Digest, Enrolment, Record};
use crate::State;
use crate::counted::CountedMap;

/// A table of its own, because the encoding of [`Enrolment`] is released.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Granted {
    /// By the digest of the secret.
    pub(super) tokens: CountedMap<Digest, NodeRights>,
    /// By node name in lower case.
    pub(super) nodes: CountedMap<String, NodeRights>,
}

impl State {
    /// The rights that join tokens give the node of a record, which `basis` is about to write.
    pub fn granted(&self, record: &Record, basis: Basis) -> Option<&NodeRights> {
        let former = self.enrolment.record(record.name.as_str());
        let former = former.filter(|_| !matches!(basis, Basis::JoinToken(_)));
        self.granted.of(record, basis, former)
    }

    /// The rights that a join token grants.
    pub fn granted_by(&self, digest: &Digest) -> Option<&NodeRights> {
        self.granted.tokens.get(digest)
    }
}

impl Granted {
    pub(crate) const fn bytes(&self) -> usize {
        self.tokens.bytes() + self.nodes.bytes()
    }

    fn of(&self, record: &Record, basis: Basis, former: Option<&Record>) -> Option<&NodeRights> {
        match basis {
            _ if former.is_some_and(|it| it.is_renewed_by(record)) => {
                self.nodes.get(&record.name.as_str().to_lowercase())
            }
            Basis::JoinToken(digest) => self.tokens.get(&digest),
            Basis::Verified | Basis::Record => None,
        }
    }

    /// Follows a change that has succeeded. `former` is the record that it has replaced.
    pub(super) fn note(&mut self, change: &Change, former: Option<&Record>) {
        if let Change::AddGrantingToken(digest, _, rights) = change {
            self.tokens.insert(*digest, rights.clone());
        } else if let Some(it) = change.replacement() {
            // A node that replaces its own record takes the rights of its new token.
            let former = former.filter(|former| !it.replaced.contains(former));
            let (it, name) = (
                &it.admission,
                it.admission.record.name.as_str().to_lowercase(),
            );
            match self.of(&it.record, it.basis, former).cloned() {
                Some(rights) => self.nodes.insert(name, rights),
                None => self.nodes.remove(&name),
            };
        }
    }

    /// Lets the current tokens and records win over those of a backup, together with their rights.
    pub(super) fn keep(&mut self, current: &Self, records: &Enrolment) {
        self.tokens = current.tokens.clone();
        for name in records.records.keys() {
            self.nodes.remove(name);
        }
        for (name, rights) in current.nodes.iter() {
            self.nodes.insert(name.clone(), rights.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_granted_rights_are_pinned() {
        let rights = NodeRights {
            services: vec!["s".to_owned()],
            policies: vec!["p".to_owned()],
            dns: true,
        };
        let granted = Granted {
            tokens: imbl::OrdMap::unit([7; 32], NodeRights::default()).into(),
            nodes: imbl::OrdMap::unit("n".to_owned(), rights).into(),
        };
        let rest = b"\0\0\0\x01\x01n\x01\x01s\x01\x01p\x01";
        let wanted = [[1].as_slice(), &[7; 32], rest].concat();
        assert_eq!(postcard::to_stdvec(&granted).unwrap(), wanted);
    }
}
