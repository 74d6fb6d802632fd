//! What the leader last saw of each enrolled node. With it, any later leader can compare the node with
//! its rule, and needs no help from the node.
//!
//! Backups omit this table. A node without an entry is asked to renew, which writes one.

use std::net::IpAddr;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Digest;
use crate::State;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contact {
    /// The address from which the node has called.
    pub address: IpAddr,
    /// The address that it advertised then. The two differ behind NAT.
    pub advertised: IpAddr,
    /// The digest of the token that it has shown.
    pub token: Option<Digest>,
    /// When its proof or its address last met its rule, if that is known.
    pub checked_ms: Option<u64>,
    pub standing: ContactStatus,
}

/// What is left to do about a contact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContactStatus {
    Checked,
    /// The node has renewed with another address or token, or after a reboot.
    Unchecked,
    /// A check has changed the node's group or machine, which the node learns when it renews.
    Changed,
}

/// By node name in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contacts(#[serde(with = "crate::map")] pub(super) OrdMap<String, Contact>);

impl State {
    pub fn contact(&self, name: &str) -> Option<&Contact> {
        self.contacts.0.get(&name.to_lowercase())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::enrolment::CaLinks;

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
}
