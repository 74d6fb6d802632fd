//! The sections that store the enrolled nodes. Releases have added one section for each new fact about a
//! node, so these types split the [`EnrolledNode`]s when they are written, and join them when they are read.
//!
//! All maps of nodes are by node name in lower case.

use imbl::OrdMap;
use quorate_base::acl::NodeRights;
use quorate_base::types::NodeId;
use serde::{Deserialize, Serialize};

use crate::enrolment::{
    Contact, Digest, EnrolledNode, Enrolment, JoinToken, NameConflict, NodeCa, Record,
};

/// The CAs, records and join tokens. It precedes the other sections, which add to its nodes.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Core {
    cas: Vec<NodeCa>,
    #[serde(with = "crate::map")]
    records: OrdMap<String, Record>,
    #[serde(with = "crate::map")]
    tokens: OrdMap<Digest, JoinToken>,
}

impl Core {
    pub(super) fn of(enrolment: &Enrolment) -> Self {
        Self {
            cas: enrolment.cas.clone(),
            records: collect(enrolment, |node| Some(node.record.clone())),
            tokens: OrdMap::clone(&enrolment.tokens),
        }
    }

    pub(super) fn load_into(self, enrolment: &mut Enrolment) {
        enrolment.cas = self.cas;
        enrolment.tokens = self.tokens.into();
        for (_, record) in self.records {
            enrolment.put(record.into());
        }
    }
}

/// What join tokens grant, and what they have granted to nodes.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Granted {
    #[serde(with = "crate::map")]
    tokens: OrdMap<Digest, NodeRights>,
    #[serde(with = "crate::map")]
    nodes: OrdMap<String, NodeRights>,
}

impl Granted {
    pub(super) fn of(enrolment: &Enrolment) -> Self {
        Self {
            tokens: OrdMap::clone(&enrolment.token_rights),
            nodes: collect(enrolment, |node| node.granted.clone()),
        }
    }

    pub(super) fn load_into(self, enrolment: &mut Enrolment) {
        enrolment.token_rights = self.tokens.into();
        for (name, rights) in self.nodes {
            enrolment.annotate(&name, |node| node.granted = Some(rights));
        }
    }
}

/// Defines a section that holds one optional field of each node.
macro_rules! section_of_field {
    ($section:ident, $field:ident: $value:ty) => {
        #[derive(PartialEq, Eq, Serialize, Deserialize)]
        pub(super) struct $section(#[serde(with = "crate::map")] OrdMap<String, $value>);

        impl $section {
            pub(super) fn of(enrolment: &Enrolment) -> Self {
                Self(collect(enrolment, |node| node.$field.clone()))
            }

            pub(super) fn load_into(self, enrolment: &mut Enrolment) {
                for (name, value) in self.0 {
                    enrolment.annotate(&name, |node| node.$field = Some(value));
                }
            }
        }
    };
}

section_of_field!(GivenCas, server_cas: Vec<Digest>);
section_of_field!(EnrolledIds, id: NodeId);
section_of_field!(Contacts, contact: Contact);
section_of_field!(NameConflicts, name_conflict: NameConflict);

fn collect<T: Clone>(
    enrolment: &Enrolment,
    fact: impl Fn(&EnrolledNode) -> Option<T>,
) -> OrdMap<String, T> {
    let nodes = enrolment.nodes.iter();
    nodes
        .filter_map(|(name, node)| Some((name.clone(), fact(node)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use quorate_formats::{pin, samples};

    use super::*;
    use crate::State;
    use crate::codec::Layout;
    use crate::enrolment::{CaLinks, ContactStatus};

    fn sample<T: serde::de::DeserializeOwned>() -> T {
        samples().pop_first().unwrap().1
    }

    #[test]
    fn every_fact_of_a_node_survives_a_snapshot() {
        let mut state = State::default();
        // Without `..`, so that a new field cannot be forgotten.
        state.enrolment.put(EnrolledNode {
            record: sample(),
            id: Some(sample()),
            server_cas: Some(sample()),
            granted: Some(sample()),
            contact: Some(sample()),
            name_conflict: Some(sample()),
        });
        let mut snapshot = Vec::new();
        Layout::Tagged.write(&state, &mut snapshot).unwrap();
        assert_eq!(Layout::Tagged.read(&mut &snapshot[..]).unwrap(), state);
    }

    #[test]
    fn bytes_of_the_given_cas_and_enrolled_ids_are_pinned() {
        pin::<EnrolledIds>("enrolled-ids");
        pin::<GivenCas>("given-cas");
    }

    #[test]
    fn bytes_of_granted_rights_are_pinned() {
        let rights = NodeRights {
            services: vec!["s".to_owned()],
            policies: vec!["p".to_owned()],
            dns: true,
        };
        let granted = Granted {
            tokens: OrdMap::unit([7; 32], NodeRights::default()),
            nodes: OrdMap::unit("n".to_owned(), rights),
        };
        let rest = b"\0\0\0\x01\x01n\x01\x01s\x01\x01p\x01";
        let wanted = [[1].as_slice(), &[7; 32], rest].concat();
        assert_eq!(postcard::to_stdvec(&granted).unwrap(), wanted);
    }

    #[test]
    fn bytes_of_contacts_and_links_are_pinned() {
        let contact = Contact {
            address: [1; 4].into(),
            advertised: [2; 4].into(),
            token: Some([3; 32]),
            checked_ms: Some(4),
            standing: ContactStatus::Changed,
        };
        let contacts = Contacts(OrdMap::unit("n".to_owned(), contact));
        let wanted = [
            b"\x01\x01n\0\x01\x01\x01\x01\0\x02\x02\x02\x02\x01".as_slice(),
            &[3; 32],
            &[1, 4, 2],
        ];
        assert_eq!(postcard::to_stdvec(&contacts).unwrap(), wanted.concat());
        let links = CaLinks(OrdMap::unit(5, vec![6]));
        assert_eq!(postcard::to_stdvec(&links).unwrap(), [1, 5, 1, 6]);
    }

    #[test]
    fn bytes_of_name_conflicts_are_pinned() {
        let newcomers = vec![NodeId::new(2)];
        let id = postcard::to_stdvec(&newcomers).unwrap();
        let conflict = NameConflict {
            owner: vec![1],
            newcomers,
            at_ms: 3,
        };
        let conflicts = NameConflicts(OrdMap::unit("n".to_owned(), conflict));
        let wanted = [b"\x01\x01n\x01\x01".as_slice(), &id, &[3]].concat();
        assert_eq!(postcard::to_stdvec(&conflicts).unwrap(), wanted);
    }
}
