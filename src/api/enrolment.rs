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
    /// get the leader's, or to show which rule admits it. Since version 0.4.
    HasOtherCas(String, Vec<[u8; 32]>),
    /// Like `CreateToken`, with rights for the nodes that it admits. Since version 0.4.
    CreateGrantingToken {
        ttl: Duration,
        uses: u32,
        name: String,
        is_prefix: bool,
        rights: quorate_base::acl::NodeRights,
    },
    /// Asks which of these nodes get their gossip keys from the servers. Since version 0.5.
    GettingKeys(Vec<String>),
    /// Like `Revoke`, and then lets another machine take the name. Since version 0.5.
    FreeName(String),
    /// Asks the leader how far a rotation of the secret file has come. Since version 0.5.
    Status,
    /// Asks one server where its own secret file stands. Since version 0.5.
    Stage,
    /// Deletes some records of nodes that do not run. Since version 0.5.
    ForgetGone,
    /// Asks one server for digests of its own rules and secret file. Since version 0.5.
    Digests,
    /// From a leader that cannot reach a platform: asks another server to verify a proof. Since
    /// version 0.5.
    Verify {
        platform: String,
        bearer: quorate_base::acl::Secret,
        challenge: String,
        name: String,
    },
    /// From a server: an enrolment of a client that cannot reach the leader. Since version 0.5.
    Relay(quorate_base::acl::Secret),
    /// Like `Revoke`, also if the name has no record. Since version 0.8.
    RevokeName(String),
}

impl Operation {
    /// The result where enrolment does not exist: no CAs, and otherwise an error.
    pub fn unsupported(&self, reason: &str) -> Result<serde_json::Value, super::NodeError> {
        match self {
            Self::Roots => {
                Ok(serde_json::json!({ "ActiveRootID": "", "TrustDomain": "", "Roots": [] }))
            }
            _ => Err(super::NodeError::Failed(reason.to_owned())),
        }
    }

    /// What a new join token grants.
    pub const fn rights(&self) -> Option<&quorate_base::acl::NodeRights> {
        match self {
            Self::CreateGrantingToken { rights, .. } => Some(rights),
            _ => None,
        }
    }

    pub const fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::Roots
                | Self::Nodes
                | Self::Tokens
                | Self::HasOtherCas(..)
                | Self::GettingKeys(_)
                | Self::Status
                | Self::Stage
                | Self::Digests
                | Self::Verify { .. }
                | Self::Relay(_)
        )
    }
}
