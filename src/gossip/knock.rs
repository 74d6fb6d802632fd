//! A knock tests the way to a gossip port, without a key and without joining (ADR 61).
//!
//! The agent that answers changes no state. A datagram's answer is no larger than the knock, and is
//! no knock itself, so it can neither amplify traffic nor start a loop.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::host::Datagrams;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

/// The third byte is the protocol's version in all other messages, so earlier agents drop these.
pub(super) const KNOCK: [u8; 4] = *b"QG\0?";
pub(super) const ANSWER: [u8; 4] = *b"QG\0!";

/// Chosen: together they allow for several lost packets and a busy machine.
const DATAGRAM_TRIES: usize = 6;
const DATAGRAM_TIMEOUT: Duration = Duration::from_millis(500);

/// What an agent answers over TCP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Greeting {
    /// Its wall clock.
    pub now_ms: u64,
    /// `None` for a client.
    pub server_port: Option<u16>,
}

impl Greeting {
    pub(super) fn encode(self) -> Vec<u8> {
        let port = self.server_port.unwrap_or(0).to_be_bytes();
        [ANSWER.as_slice(), &self.now_ms.to_be_bytes(), &port].concat()
    }
}

/// Knocks on an open connection. Sets no timeout.
pub async fn by_stream(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<Greeting> {
    stream.write_all(&KNOCK).await?;
    if stream.read_u32().await?.to_be_bytes() != ANSWER {
        return Err(io::ErrorKind::InvalidData.into());
    }
    Ok(Greeting {
        now_ms: stream.read_u64().await?,
        server_port: Some(stream.read_u16().await?).filter(|port| *port != 0),
    })
}

/// Returns whether an answer came. The socket must serve only this knock, because a machine with
/// several addresses may answer from another one.
pub async fn by_datagram(socket: &dyn Datagrams, to: SocketAddr) -> bool {
    let mut answer = [0; ANSWER.len()];
    for _try in 0..DATAGRAM_TRIES {
        let _may_be_lost = socket.send(to, &KNOCK);
        let _answered_or_silent = timeout(DATAGRAM_TIMEOUT, socket.receive(&mut answer)).await;
        if answer == ANSWER {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn knock_and_greeting_keep_their_bytes() {
        let bytes: &[u8] = b"QG\0!\0\0\0\0\0\0\x01\x02\x20\x6c";
        let mut sent = Vec::new();
        let greeting = by_stream(tokio::io::join(bytes, &mut sent)).await.unwrap();
        assert_eq!(sent, b"QG\0?");
        assert_eq!((greeting.now_ms, greeting.server_port), (258, Some(8300)));
        assert_eq!(greeting.encode(), bytes);
    }
}
