//! What a server answers to an enrolment. The types have no `Debug`, because they hold secrets.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use quorate_gossip::Keys;
use quorate_state::enrolment::{ListedMachine, Method};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::message::{self, take_addition};

/// How often a server tells a joiner that it is still working.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// After this long without a heartbeat, a joiner takes the server for dead. TCP resends a packet
/// four times meanwhile, and the other servers elect a leader.
const SILENCE: Duration = Duration::from_secs(8);

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Granted(Box<Grant>),
    /// Only the leader enrols, and this is its server port.
    Redirect(SocketAddr),
    NoLeader,
    /// The proof could not be checked now.
    Unavailable(String),
    Refused(String),
    /// A refusal, with a name that a rule would admit.
    OtherName(quorate_base::types::NodeName, String),
    /// A heartbeat: the response is yet to come.
    Pending,
}

/// A response, and what follows it. A joiner ignores what it does not know, so a new field goes to the end.
#[derive(Serialize)]
pub(super) struct Reply {
    pub(super) response: Response,
    /// The remedy for a refusal.
    pub(super) remedy: Option<String>,
    /// What a provider's list says about the admitted machine.
    pub(super) machine: Option<ListedMachine>,
    /// When to come back, because the leader waits for a provider or a platform.
    pub(super) retry_after: Option<Duration>,
    pub(super) details: Option<Details>,
    /// Whether [`Response::Unavailable`] is due to a cloud that throttles the servers.
    pub(super) is_throttled: bool,
}

/// What an admitted node stores beside its [`Grant`], whose format is released.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Details {
    /// How it was admitted, which decides the advice for a missing grant.
    pub(super) method: Option<Method>,
    /// The certificates by which earlier node CAs vouch for later ones, the latest first.
    pub(super) ca_links: Vec<Vec<u8>>,
}

impl Reply {
    pub(super) fn decode(bytes: &[u8]) -> io::Result<Self> {
        let (response, mut rest) = postcard::take_from_bytes(bytes).map_err(io::Error::other)?;
        Ok(Self {
            response,
            remedy: take_addition(&mut rest).flatten(),
            machine: take_addition(&mut rest).flatten(),
            retry_after: take_addition(&mut rest).flatten(),
            details: take_addition(&mut rest).flatten(),
            is_throttled: take_addition(&mut rest).unwrap_or_default(),
        })
    }
}

impl From<Response> for Reply {
    fn from(response: Response) -> Self {
        Self {
            response,
            remedy: None,
            machine: None,
            retry_after: None,
            details: None,
            is_throttled: false,
        }
    }
}

/// What an enrolled node receives.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Grant {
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

/// Sends the response once it is decided, and until then heartbeats.
pub(super) async fn send(
    to: &mut (impl AsyncWrite + Unpin),
    decision: impl Future<Output = Reply>,
) -> io::Result<()> {
    let mut decision = pin!(decision);
    loop {
        if let Ok(response) = timeout(HEARTBEAT, &mut decision).await {
            return message::send(to, &response).await;
        }
        // The decision goes on, because its write may be under way and should be logged.
        let _joiner_may_be_gone = message::send(to, &Response::Pending).await;
    }
}

/// Receives the response, unless the server falls silent.
pub(super) async fn receive(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Reply> {
    let silent = |_elapsed| io::Error::new(io::ErrorKind::TimedOut, "the server fell silent");
    loop {
        let received = timeout(SILENCE, message::receive_body(from)).await;
        let reply = Reply::decode(&received.map_err(silent)??)?;
        if !matches!(reply.response, Response::Pending) {
            return Ok(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[test]
    fn reply_is_pinned_and_may_end_after_any_field() {
        let reply = Reply {
            response: Response::Refused("a".to_owned()),
            remedy: Some("b".to_owned()),
            machine: Some(ListedMachine {
                provider: "p".to_owned(),
                id: "i".to_owned(),
                zone: "z".to_owned(),
            }),
            retry_after: Some(Duration::from_secs(4)),
            details: Some(Details {
                method: Some(Method::JoinToken),
                ca_links: vec![vec![7]],
            }),
            is_throttled: true,
        };
        let bytes = postcard::to_stdvec(&reply).unwrap();
        assert_eq!(
            bytes,
            b"\x04\x01a\x01\x01b\x01\x01p\x01i\x01z\x01\x04\0\x01\x01\x01\x01\x01\x07\x01"
        );
        assert_eq!(Reply::decode(&bytes).unwrap().machine, reply.machine);
        assert_eq!(Reply::decode(&bytes[..6]).unwrap().remedy, reply.remedy);
        assert_eq!(Reply::decode(&bytes).unwrap().remedy, reply.remedy);
        assert!(matches!(
            postcard::from_bytes(&bytes),
            Ok(Response::Refused(_))
        ));
        assert_eq!(Reply::decode(b"\x04\x01a").unwrap().remedy, None);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_server_is_awaited() {
        let (mut server, mut joiner) = tokio::io::duplex(1_024);
        let slow = async {
            sleep(SILENCE * 3).await;
            Reply::from(Response::NoLeader)
        };
        let (sent, received) = tokio::join!(send(&mut server, slow), receive(&mut joiner));
        sent.unwrap();
        assert!(matches!(received.unwrap().response, Response::NoLeader));
    }

    #[tokio::test(start_paused = true)]
    async fn server_that_falls_silent_is_given_up_within_ten_seconds() {
        let (mut server, mut joiner) = tokio::io::duplex(1_024);
        message::send(&mut server, &Response::Pending)
            .await
            .unwrap();
        let began = Instant::now();
        let error = receive(&mut joiner).await.err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(began.elapsed() < Duration::from_secs(10));
    }
}
