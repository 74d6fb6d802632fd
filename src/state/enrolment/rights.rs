//! What join tokens grant. A node keeps the rights of the token that admitted it, because it renews
//! without that token.

use quorate_base::acl::NodeRights;
use serde::{Deserialize, Serialize};

use super::{Admission, Basis, Change, Digest, Enrolment, Record};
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
    /// The rights that a join token has given to the node with this name.
    pub fn granted(&self, name: &str) -> Option<&NodeRights> {
        self.granted.nodes.get(&name.to_lowercase())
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

    /// Follows a change that has succeeded. `former` is the record that it has replaced.
    pub(super) fn note(&mut self, change: &Change, former: Option<&Record>) {
        if let Change::AddGrantingToken(digest, _, rights) = change {
            self.tokens.insert(*digest, rights.clone());
        } else if let Some(replacement) = change.replacement() {
            let Admission { record, basis, .. } = &replacement.admission;
            // A node that replaces its own record takes the rights of its new token.
            let former = former.filter(|former| !replacement.replaced.contains(former));
            if former.is_some_and(|former| former.is_renewed_by(record)) {
                return;
            }
            let rights = match basis {
                Basis::JoinToken(digest) => self.tokens.get(digest).cloned(),
                Basis::Verified | Basis::Record => None,
            };
            let name = record.name.as_str().to_lowercase();
            match rights {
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
