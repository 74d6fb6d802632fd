//! Takes an enrolment to a leader that the client cannot reach.
//!
//! A proof is bound to the challenge of the client's connection, so the follower sends that along.

use std::net::SocketAddr;

use data_encoding::BASE64;
use quorate_api::NodeError;
use quorate_api::enrolment::Operation;
use quorate_base::acl::Secret;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Admissions;
use crate::Server;
use crate::message::{Caller, Request};
use crate::response::Reply;

/// The follower's side. Returns `None` if the leader does not answer.
pub(super) async fn relay(
    server: &impl Server,
    leader: SocketAddr,
    enrolment: (&Request, &[u8; 32], &Caller),
) -> Option<Reply> {
    let operation = Operation::Relay(pack(&enrolment).as_str().into());
    let packed: String = server.ask_leader(leader, operation).await?;
    Reply::decode(&BASE64.decode(packed.as_bytes()).ok()?).ok()
}

impl Admissions {
    /// The leader's side.
    pub(crate) async fn answer_relayed(
        &self,
        server: &impl Server,
        relayed: &Secret,
    ) -> Result<String, NodeError> {
        let malformed = || NodeError::Invalid("the relayed enrolment is malformed".to_owned());
        let (request, challenge, caller) = unpack(relayed.expose()).ok_or_else(malformed)?;
        let response = self.respond(server, &request, &challenge, &caller).await;
        Ok(pack(&response))
    }
}

fn pack(message: &impl Serialize) -> String {
    // Encoding into a `Vec` cannot fail.
    BASE64.encode(&postcard::to_stdvec(message).unwrap_or_default())
}

fn unpack<T: DeserializeOwned>(text: &str) -> Option<T> {
    postcard::from_bytes(&BASE64.decode(text.as_bytes()).ok()?).ok()
}
