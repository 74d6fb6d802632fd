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
use serde_json::Value;

use crate::message::{Caller, Request};
use crate::response::Reply;
use crate::{Issuer, Server};

/// The follower's side. Returns `None` if the leader does not answer.
pub(crate) async fn relay(
    server: &impl Server,
    leader: SocketAddr,
    enrolment: (&Request, &[u8; 32], &Caller),
) -> Option<Reply> {
    let operation = Operation::Relay(pack(&enrolment).as_str().into());
    let json = server.ask_leader(leader, operation).await?;
    let packed: &str = serde_json::from_str(json.expose()).ok()?;
    Reply::decode(&BASE64.decode(packed.as_bytes()).ok()?).ok()
}

impl Issuer {
    /// The leader's side.
    pub(crate) async fn answer_relayed(
        &self,
        server: &impl Server,
        relayed: &Secret,
    ) -> Result<Value, NodeError> {
        let malformed = || NodeError::Invalid("the relayed enrolment is malformed".to_owned());
        let (request, challenge, caller) = unpack(relayed.expose()).ok_or_else(malformed)?;
        let response = self.respond(server, &request, &challenge, &caller).await;
        Ok(pack(&response).into())
    }
}

fn pack(message: &impl Serialize) -> String {
    // Encoding into a `Vec` cannot fail.
    BASE64.encode(&postcard::to_stdvec(message).unwrap_or_default())
}

fn unpack<T: DeserializeOwned>(text: &str) -> Option<T> {
    postcard::from_bytes(&BASE64.decode(text.as_bytes()).ok()?).ok()
}
