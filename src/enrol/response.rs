//! What a server answers to an enrolment. The types have no `Debug`, because they hold secrets.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::gossip::Keys;

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Granted(Box<Grant>),
    /// Only the leader enrols, and this is its server port.
    Redirect(SocketAddr),
    NoLeader,
    /// The proof could not be checked now.
    Unavailable(String),
    Refused(String),
    /// Like `Refused`, with a name that a rule would admit. Since version 0.4.
    OtherName(crate::types::NodeName, String),
}

/// What an enrolled node receives.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Grant {
    /// In DER.
    pub(crate) certificate: Vec<u8>,
    pub(crate) lifetime_ms: u64,
    /// The CAs of the servers, in DER.
    pub(crate) server_cas: Vec<Vec<u8>>,
    /// The gossip addresses of the servers.
    pub(crate) servers: Vec<SocketAddr>,
    pub(crate) gossip_keys: Option<Keys>,
    /// The secret of an ACL token with this node's identity.
    pub(crate) token: Option<String>,
}
