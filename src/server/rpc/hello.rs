//! The RPC handshake. Each side sends its identity in a hello message. The connecting side goes
//! first.
//!
//! The accepting side sends its identity only after it has read the correct magic bytes, so a port
//! scan reveals no names or ids. A hello's header (magic, version, length) has the same layout in
//! every protocol version. Incompatible agents can therefore still read and report each other's
//! version.

use std::io;

use quorate_base::tls::{self, Fault};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{Identity, PeerIdentity};

/// The magic bytes that start the RPC handshake. The first byte alone tells this protocol apart
/// from Consul's, which starts with 0 to 9, and from TLS, which starts with `0x16`.
const MAGIC: [u8; 4] = *b"qrte";
/// The first magic byte, which distinguishes a plaintext connection from TLS.
pub(super) const FIRST_BYTE: u8 = b'q';
/// The protocol version. Different versions are incompatible.
const VERSION: u16 = 1;
/// Maximum size of a handshake message's body. This is enough for two names of 128 bytes and two
/// ids of up to 19 bytes, with room for future fields.
const BODY_BYTES_MAX: u16 = 1_024;

/// The whole body of the hello by which a full port turns a client away.
const FULL: [u8; 1] = [0];

/// Why the handshake failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    /// The magic bytes do not match, so the peer is not a Quorate agent.
    #[error("the other end is not a quorate agent's server port")]
    Stranger,
    /// The other agent speaks another version of the protocol.
    #[error("it uses protocol version {theirs}, but this agent uses version {VERSION}")]
    Version {
        /// The other agent's protocol version.
        theirs: u16,
    },
    /// The hello is invalid.
    #[error("malformed handshake message: {why}")]
    Malformed {
        /// What is wrong with the message.
        why: &'static str,
    },
    /// The connection was closed or lost during the handshake.
    #[error("the connection ended during the handshake: {0}")]
    Ended(io::ErrorKind),
    /// The hello did not arrive in time.
    #[error("the handshake timed out")]
    Slow,
    /// The TLS handshake failed, or only one side uses TLS.
    #[error("{0}")]
    Tls(Fault),
    /// The server has no connection left for a client.
    #[error("its server port is full; raise that server's limit of open files, or add servers")]
    Full,
}

/// Sends this agent's hello, the handshake message that carries its identity.
///
/// # Errors
///
/// `Ended` if the connection breaks.
pub(super) async fn send(
    to: &mut (impl AsyncWrite + Unpin),
    own: &Identity,
) -> Result<(), HelloError> {
    let malformed = |why| HelloError::Malformed { why };
    let body = postcard::to_stdvec(&own.party())
        .map_err(|_unwritable| malformed("this agent's identity cannot be encoded"))?;
    let length = u16::try_from(body.len())
        .ok()
        .filter(|length| *length <= BODY_BYTES_MAX)
        .ok_or_else(|| malformed("this agent's identity is too long"))?;
    write(to, length, &body).await
}

/// Sends a handshake message with an empty body.
///
/// This is the reply when a peer tries TLS but this agent has no TLS configured. It shows the peer
/// that plaintext is expected, without revealing this agent's identity.
///
/// # Errors
///
/// `Ended` if the connection breaks.
pub(super) async fn send_prelude(to: &mut (impl AsyncWrite + Unpin)) -> Result<(), HelloError> {
    write(to, 0, &[]).await
}

/// Tells a client that the port is full.
///
/// # Errors
///
/// `Ended` if the connection breaks.
pub(super) async fn send_full(to: &mut (impl AsyncWrite + Unpin)) -> Result<(), HelloError> {
    write(to, 1, &FULL).await
}

/// Writes a handshake message. Flushes, because a TLS stream buffers its output.
async fn write(
    to: &mut (impl AsyncWrite + Unpin),
    length: u16,
    body: &[u8],
) -> Result<(), HelloError> {
    let out = [
        &MAGIC[..],
        &VERSION.to_be_bytes(),
        &length.to_be_bytes(),
        body,
    ]
    .concat();
    to.write_all(&out).await.map_err(ended)?;
    to.flush().await.map_err(ended)
}

/// Reads the first byte, which identifies the other side's protocol.
///
/// # Errors
///
/// `Ended`, or `Tls` if the other side refused the certificates.
pub(super) async fn first(from: &mut (impl AsyncRead + Unpin)) -> Result<u8, HelloError> {
    from.read_u8().await.map_err(ended)
}

/// Reads the peer's handshake message. The caller has already read the first byte, and passes it as
/// `first`.
///
/// # Errors
///
/// Any `HelloError` except `Slow`, because the caller enforces the deadline.
pub(super) async fn receive(
    first: u8,
    from: &mut (impl AsyncRead + Unpin),
) -> Result<PeerIdentity, HelloError> {
    if tls::is_alert(first) {
        return Err(HelloError::Tls(Fault::WantsTls));
    }
    if first != FIRST_BYTE {
        return Err(HelloError::Stranger);
    }
    let mut magic = MAGIC;
    let [_first, rest @ ..] = &mut magic;
    from.read_exact(rest).await.map_err(ended)?;
    if magic != MAGIC {
        return Err(HelloError::Stranger);
    }
    let theirs = from.read_u16().await.map_err(ended)?;
    let length = from.read_u16().await.map_err(ended)?;
    if length > BODY_BYTES_MAX {
        return Err(HelloError::Malformed {
            why: "it is too long",
        });
    }
    let mut body = vec![0; usize::from(length)];
    from.read_exact(&mut body).await.map_err(ended)?;
    if theirs != VERSION {
        return Err(HelloError::Version { theirs });
    }
    if body == FULL {
        return Err(HelloError::Full);
    }
    postcard::from_bytes(&body).map_err(|_unreadable| HelloError::Malformed {
        why: "its fields cannot be decoded",
    })
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "map_err hands the error over by value"
)]
fn ended(error: io::Error) -> HelloError {
    Fault::of_io(&error).map_or_else(|| HelloError::Ended(error.kind()), HelloError::Tls)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn identity(party: PeerIdentity) -> Identity {
        let cluster = tokio::sync::watch::channel(party.cluster).1;
        Identity::new(party.node_id, party.name, party.datacenter, cluster)
            .in_life(party.generation)
    }

    #[test]
    fn bytes_of_a_full_port_are_pinned() {
        let mut bytes = Vec::new();
        send_full(&mut bytes).now_or_never().unwrap().unwrap();
        assert_eq!(bytes, b"qrte\x00\x01\x00\x01\x00");
        postcard::from_bytes::<PeerIdentity>(&FULL).unwrap_err();
    }

    #[test]
    fn bytes_of_the_hello_are_pinned() {
        quorate_formats::pin_as("rpc-hello", |party: PeerIdentity| {
            let mut bytes = Vec::new();
            send(&mut bytes, &identity(party))
                .now_or_never()
                .unwrap()
                .unwrap();
            bytes
        });
    }
}
