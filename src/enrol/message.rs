//! The request of an enrolment, and the framing of both messages: a length of four bytes and then
//! postcard.
//!
//! A request comes from anyone who can reach the server port. `tests/fuzz` includes this file.
//! The types have no `Debug`, because they hold secrets.

use std::io;
use std::net::{IpAddr, SocketAddr};

use quorate_base::types::{ClusterId, NodeId, NodeName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// Maximum size of a message, in bytes: twice the largest proof.
const BYTES_MAX: u32 = 64 << 10;

/// What a joiner sends after it has authenticated the server.
#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) name: NodeName,
    pub(crate) node_id: NodeId,
    /// The cluster that it is in already.
    pub(crate) cluster: Option<ClusterId>,
    /// An uncompressed point on the curve P-256.
    pub(crate) public_key: Vec<u8>,
    /// The signature of [`signed_text`] by that key.
    pub(crate) signature: Vec<u8>,
    pub(crate) dns_names: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) proof: Proof,
}

/// The connection and the process that a request comes from. A follower relays it to the leader.
#[derive(Serialize, Deserialize)]
pub(crate) struct Caller {
    /// As the server that accepted the connection saw it. The caller cannot state it.
    pub(crate) addr: SocketAddr,
    /// The generation of the joiner's process.
    pub(crate) generation: Option<u64>,
    /// The public key with which its data directory was enrolled under another name.
    pub(crate) former_key: Option<Vec<u8>>,
    /// Whether it has a new token, address or boot id, so that the leader should compare it with its rule
    /// again.
    pub(crate) wants_review: bool,
    pub(crate) advertised: Option<IpAddr>,
    /// The name that belongs to `former_key`.
    pub(crate) former_name: Option<NodeName>,
    /// Why it shows no token.
    pub(crate) token_fault: Option<TokenFault>,
    /// Whether it has failed to reach the leader.
    #[serde(skip)]
    pub(crate) needs_relay: bool,
}

impl Caller {
    /// The address that it advertises, or else the one that it calls from.
    pub(crate) fn advertised(&self) -> IpAddr {
        self.advertised
            .unwrap_or_else(|| self.addr.ip())
            .to_canonical()
    }
}

/// What is wrong with a joiner's `token_file`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum TokenFault {
    Missing,
    Unreadable,
    OtherContent,
}

pub(crate) async fn receive_request(
    from: &mut (impl AsyncRead + Unpin),
    addr: SocketAddr,
) -> io::Result<(Request, Caller)> {
    let body = receive_body(from).await?;
    let (request, mut rest) = postcard::take_from_bytes(&body).map_err(io::Error::other)?;
    // These follow the request in this order. A server ignores what it does not know, so a new one goes last.
    let caller = Caller {
        addr,
        generation: take_addition(&mut rest),
        advertised: take_addition(&mut rest),
        needs_relay: take_addition(&mut rest).unwrap_or_default(),
        former_key: take_addition(&mut rest).flatten(),
        wants_review: take_addition(&mut rest).unwrap_or_default(),
        former_name: take_addition(&mut rest).flatten(),
        token_fault: take_addition(&mut rest).flatten(),
    };
    Ok((request, caller))
}

/// Takes the next of the values that follow a message, if it is there.
pub(crate) fn take_addition<T: DeserializeOwned>(bytes: &mut &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(std::mem::take(bytes)).ok()?;
    *bytes = rest;
    Some(value)
}

/// Why a joiner should be admitted.
#[derive(Serialize, Deserialize)]
pub(crate) enum Proof {
    /// None but the key, which a record may have.
    Key,
    /// For `auto_encrypt`. May be empty.
    AclToken(String),
    JoinToken([u8; 32]),
    /// For `auto_config`.
    IntroToken(String),
    Platform {
        name: String,
        bearer: String,
    },
}

/// What a joiner signs to show that it has the key, and that it is on this connection.
pub(crate) fn signed_text(challenge: &[u8; 32]) -> Vec<u8> {
    [b"quorate enrolment\0".as_slice(), challenge].concat()
}

pub(crate) async fn send(
    to: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let body = postcard::to_stdvec(message).map_err(io::Error::other)?;
    let length = u32::try_from(body.len()).ok().filter(|it| *it <= BYTES_MAX);
    let length = length.ok_or_else(too_large)?;
    to.write_all(&[&length.to_be_bytes(), &*body].concat())
        .await?;
    to.flush().await
}

pub(crate) async fn receive_body(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    if length > BYTES_MAX {
        return Err(too_large());
    }
    let mut body = Vec::new();
    from.take(length.into()).read_to_end(&mut body).await?;
    Ok(body)
}

fn too_large() -> io::Error {
    io::Error::other("the message is larger than 64 KiB")
}
