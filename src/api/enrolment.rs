//! What an operator can ask about enrolment. The result is JSON.

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Lists the node CAs, and creates the first one.
    Roots,
    RotateCa,
    Nodes,
    Revoke(String),
    /// Deletes a record, and with it a revocation.
    Forget(String),
    Tokens,
    /// No agent sends this. It keeps the positions of the later variants, by which they are encoded.
    CreateToken {
        ttl: Duration,
        uses: u32,
        /// The node name that it admits, or the beginning of that name.
        name: String,
        is_prefix: bool,
    },
    /// Deletes the join token with this id.
    DeleteToken(String),
    /// Asks whether the node with this name, which has the CAs with these digests, should renew to
    /// get the leader's, or to show which rule admits it.
    HasOtherCas(String, Vec<[u8; 32]>),
    /// Like `CreateToken`, with rights for the nodes that it admits.
    CreateGrantingToken {
        ttl: Duration,
        uses: u32,
        name: String,
        is_prefix: bool,
        rights: quorate_base::acl::NodeRights,
    },
    /// Asks which of these nodes get their gossip keys from the servers.
    GettingKeys(Vec<String>),
    /// Like `Revoke`, and then lets another machine take the name.
    FreeName(String),
    /// Asks the leader how far a rotation of the secret file has come.
    Status,
    /// Asks one server where its own secret file stands.
    Stage,
    /// Deletes some records of nodes that do not run.
    ForgetGone,
    /// Asks one server for digests of its own rules and secret file.
    Digests,
    /// From a leader that cannot reach a platform: asks another server to verify a proof.
    Verify {
        platform: String,
        bearer: quorate_base::acl::Secret,
        challenge: String,
        name: String,
    },
    /// From a server: an enrolment of a client that cannot reach the leader.
    Relay(quorate_base::acl::Secret),
    /// Like `Revoke`, also if the name has no record.
    RevokeName(String),
    /// Lists the rules, both those in the leader's files and the stored groups.
    Groups,
    /// Creates or changes the group with this name. The change is in JSON, and may hold a token.
    Admit(String, quorate_base::acl::Secret),
    DeleteGroup(String),
    /// Like `Status`, with only the servers and their stages, which are public.
    Stages,
    /// Lets a rotation give the new gossip key to all present members.
    ConfirmReview,
    /// Like `Revoke`, and then lets the record's machine enrol with another disk.
    FreeMachine(String),
}

impl Operation {
    /// What a new join token grants.
    pub const fn rights(&self) -> Option<&quorate_base::acl::NodeRights> {
        match self {
            Self::CreateGrantingToken { rights, .. } => Some(rights),
            _ => None,
        }
    }
}
