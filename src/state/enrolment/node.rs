//! All that the cluster knows about one enrolled node.

use std::net::IpAddr;

use quorate_base::acl::NodeRights;
use quorate_base::types::NodeId;
use serde::{Deserialize, Serialize};

use super::{Digest, Record};
use crate::State;

/// [`codec`](crate::codec) stores this in several sections. Its own encoding only serves to estimate its size.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct EnrolledNode {
    pub record: Record,
    /// The id with which it has last enrolled, if that is known.
    pub id: Option<NodeId>,
    /// The digests of the operator's CAs that it was given, if that is known.
    pub server_cas: Option<Vec<Digest>>,
    /// What its join token has granted. It keeps these rights, because it renews without that token.
    pub granted: Option<NodeRights>,
    /// Backups omit this. A node without one is asked to renew, which writes it.
    pub contact: Option<Contact>,
    /// Backups omit this, because it counts only for minutes.
    pub name_conflict: Option<NameConflict>,
}

impl From<Record> for EnrolledNode {
    fn from(record: Record) -> Self {
        Self {
            record,
            id: None,
            server_cas: None,
            granted: None,
            contact: None,
            name_conflict: None,
        }
    }
}

/// What the leader last saw of a node. With it, any later leader can compare the node with its rule, and
/// needs no help from the node.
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

/// The machines that have asked for a name while its owner was running. Every later leader has to know
/// them, because servers and clients reboot in the same night.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameConflict {
    /// The public key of the name's owner.
    pub owner: Vec<u8>,
    pub newcomers: Vec<NodeId>,
    /// When the owner last answered while one of them asked.
    pub at_ms: u64,
}

impl State {
    /// See [`EnrolledNode::id`].
    pub fn enrolled_id(&self, name: &str) -> Option<NodeId> {
        self.enrolment.node(name)?.id
    }

    /// See [`EnrolledNode::server_cas`].
    pub fn server_cas_of(&self, name: &str) -> Option<&[Digest]> {
        self.enrolment.node(name)?.server_cas.as_deref()
    }

    /// See [`EnrolledNode::granted`].
    pub fn granted(&self, name: &str) -> Option<&NodeRights> {
        self.enrolment.node(name)?.granted.as_ref()
    }

    pub fn contact(&self, name: &str) -> Option<&Contact> {
        self.enrolment.node(name)?.contact.as_ref()
    }

    /// The conflict about a name, unless the name has passed to another key since.
    pub fn name_conflict(&self, name: &str) -> Option<&NameConflict> {
        let node = self.enrolment.node(name)?;
        let conflict = node.name_conflict.as_ref()?;
        (conflict.owner == node.record.public_key).then_some(conflict)
    }
}
