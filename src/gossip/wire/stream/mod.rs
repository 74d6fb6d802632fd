//! The frame of a TCP message: a header, then chunks that are encrypted separately.
//!
//! Header: magic (2 bytes), version (1), mode (1), cluster id (16, zero if the sender has no
//! cluster). Chunk: length (4 bytes, big-endian, highest bit set on the last chunk), then the data.
//!
//! Each encrypted chunk also authenticates the header, the sending side and the chunk's position.
//! An attacker therefore cannot reorder chunks, drop them, or echo them back to the sender.
//!
//! An agent that cannot decrypt a message replies with only a header. The mode byte of that header
//! gives the reason.

#[cfg(test)]
mod tests;

use std::io;

use quorate_base::types::ClusterId;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{MAGIC, Malformed, VERSION};
use crate::key::{Key, OVERHEAD_BYTES};
use crate::keys::{Decrypted, Keys};

/// Maximum message size in bytes; enough for the longest allowed member list.
const MESSAGE_BYTES_MAX: usize = 32 * 1_024 * 1_024;

/// Maximum chunk size before encryption, in bytes.
const CHUNK_BYTES_MAX: usize = 16 * 1_024;

const HEADER_BYTES: usize = 20;
const LAST: u32 = 1 << 31;

const MODE_PLAIN: u8 = 0;
const MODE_ENCRYPTED: u8 = 1;
const MODE_WRONG_KEY: u8 = 2;
const MODE_UNENCRYPTED: u8 = 3;
const MODE_NO_KEY: u8 = 4;

/// How a message's encryption fails to match the receiver's gossip keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error("the message is encrypted with a key that this agent does not have")]
    WrongKey,
    #[error("the message is not encrypted, and this agent requires encryption")]
    Unencrypted,
    #[error("the message is encrypted, and this agent has no key")]
    NoKey,
}

/// Which end of a TCP connection sent a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    /// The agent that opened the connection.
    Caller,
    /// The agent that accepted the connection.
    Listener,
}

/// The header that precedes every TCP message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    mode: u8,
    /// The sender's cluster id; `None` if it has no cluster yet.
    pub(crate) cluster: Option<ClusterId>,
}

/// Why a message could not be sent or received. The stream is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StreamError {
    /// The connection failed or was closed early.
    #[error("{operation} a stream")]
    Io {
        /// What was being done.
        operation: &'static str,
        /// The I/O error.
        source: io::Error,
    },
    /// The data does not follow the protocol, or exceeds a size limit.
    #[error(transparent)]
    Malformed(Malformed),
    /// The received message's encryption does not match this agent's keys.
    #[error(transparent)]
    Unreadable(Mismatch),
    /// The remote agent rejected the message, because the two agents' encryption keys or settings
    /// do not match.
    #[error("the other agent cannot decrypt the message")]
    Rejected(Mismatch),
    /// The operating system failed to provide random bytes for a nonce.
    #[error("failed to generate a random nonce")]
    Randomness,
}

impl Header {
    const fn new(key: Option<&Key>, cluster: Option<ClusterId>) -> Self {
        let mode = if key.is_some() {
            MODE_ENCRYPTED
        } else {
            MODE_PLAIN
        };
        Self { mode, cluster }
    }

    pub(crate) const fn is_encrypted(self) -> bool {
        self.mode == MODE_ENCRYPTED
    }

    fn encode(self) -> Vec<u8> {
        let cluster = self.cluster.unwrap_or_default().bits().to_be_bytes();
        [MAGIC.as_slice(), &[VERSION, self.mode], &cluster].concat()
    }

    fn parse(bytes: [u8; HEADER_BYTES]) -> Result<Self, StreamError> {
        let [a, b, version, mode, cluster @ ..] = bytes;
        if [a, b] != MAGIC || version != VERSION {
            return Err(malformed("stream"));
        }
        let bits = u128::from_be_bytes(cluster);
        Ok(Self {
            mode,
            cluster: (bits != 0).then_some(ClusterId::new(bits)),
        })
    }

    /// Checks the mode against this agent's keys.
    fn check(self, keys: Option<&Keys>) -> Result<(), StreamError> {
        match (self.mode, keys) {
            (MODE_PLAIN, None) | (MODE_ENCRYPTED, Some(_)) => Ok(()),
            (MODE_PLAIN, Some(_)) => Err(StreamError::Unreadable(Mismatch::Unencrypted)),
            (MODE_ENCRYPTED, None) => Err(StreamError::Unreadable(Mismatch::NoKey)),
            (MODE_WRONG_KEY, _) => Err(StreamError::Rejected(Mismatch::WrongKey)),
            (MODE_UNENCRYPTED, _) => Err(StreamError::Rejected(Mismatch::Unencrypted)),
            (MODE_NO_KEY, _) => Err(StreamError::Rejected(Mismatch::NoKey)),
            (_, _) => Err(malformed("stream")),
        }
    }

    /// The additional authenticated data of a chunk.
    fn context(self, side: Side, number: u32, last: bool) -> Vec<u8> {
        let mut context = self.encode();
        context.push(u8::from(side == Side::Listener));
        context.push(u8::from(last));
        context.extend_from_slice(&number.to_be_bytes());
        context
    }
}

/// Writes a message, header first.
pub(crate) async fn write_message<W: AsyncWrite + Unpin>(
    stream: &mut W,
    (key, cluster): (Option<&Key>, Option<ClusterId>),
    side: Side,
    message: &[u8],
) -> Result<(), StreamError> {
    let header = Header::new(key, cluster);
    write(stream, &header.encode()).await?;
    let chunks = message.chunks(CHUNK_BYTES_MAX);
    let last_number = chunks.len().saturating_sub(1);
    for (number, chunk) in (0_u32..).zip(chunks) {
        let last = usize::try_from(number) == Ok(last_number);
        let mut bytes = Vec::with_capacity(CHUNK_BYTES_MAX);
        match key {
            Some(key) => key
                .encrypt(&header.context(side, number, last), chunk, &mut bytes)
                .ok_or(StreamError::Randomness)?,
            None => bytes.extend_from_slice(chunk),
        }
        let len = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let prefix = if last { len | LAST } else { len };
        write(stream, &prefix.to_be_bytes()).await?;
        write(stream, &bytes).await?;
    }
    stream.flush().await.map_err(io_error("writing to"))
}

/// Writes a header-only response that reports a key mismatch to the remote agent.
pub(crate) async fn write_mismatch<W: AsyncWrite + Unpin>(
    stream: &mut W,
    cluster: Option<ClusterId>,
    mismatch: Mismatch,
) -> Result<(), StreamError> {
    let mode = match mismatch {
        Mismatch::WrongKey => MODE_WRONG_KEY,
        Mismatch::Unencrypted => MODE_UNENCRYPTED,
        Mismatch::NoKey => MODE_NO_KEY,
    };
    write(stream, &Header { mode, cluster }.encode()).await
}

/// Reads the header of a message.
pub(crate) async fn read_header<R: AsyncRead + Unpin>(
    stream: &mut R,
) -> Result<Header, StreamError> {
    let mut bytes = [0; HEADER_BYTES];
    read(stream, &mut bytes).await?;
    Header::parse(bytes)
}

/// Reads the message after a header.
pub(crate) async fn read_body<R: AsyncRead + Unpin>(
    stream: &mut R,
    header: Header,
    keys: Option<&Keys>,
    side: Side,
) -> Result<Decrypted, StreamError> {
    header.check(keys)?;
    let (mut message, mut by) = (Vec::new(), None);
    for number in 0_u32.. {
        let mut prefix = [0; 4];
        read(stream, &mut prefix).await?;
        let prefix = u32::from_be_bytes(prefix);
        let (len, last) = (prefix & !LAST, prefix & LAST != 0);
        let bytes = read_chunk(stream, len).await?;
        match keys {
            Some(keys) => {
                let decrypted = keys.decrypt(&header.context(side, number, last), &bytes);
                let decrypted = decrypted
                    .map_err(|_undecryptable| StreamError::Unreadable(Mismatch::WrongKey))?;
                message.extend_from_slice(&decrypted.text);
                by = decrypted.by;
            }
            None => message.extend_from_slice(&bytes),
        }
        if last {
            break;
        }
        if bytes.is_empty() || message.len() > MESSAGE_BYTES_MAX {
            return Err(malformed("message without an end"));
        }
    }
    Ok(Decrypted { text: message, by })
}

/// Reads a chunk of `len` bytes. The peer chose `len`, so the buffer is not allocated up front; it
/// grows as data arrives.
async fn read_chunk<R: AsyncRead + Unpin>(
    stream: &mut R,
    len: u32,
) -> Result<Vec<u8>, StreamError> {
    let wanted = usize::try_from(len).unwrap_or(usize::MAX);
    if wanted > CHUNK_BYTES_MAX.saturating_add(OVERHEAD_BYTES) {
        return Err(malformed("chunk"));
    }
    let fail = io_error("reading from");
    let mut bytes = Vec::new();
    let mut limited = stream.take(u64::from(len));
    limited.read_to_end(&mut bytes).await.map_err(&fail)?;
    if bytes.len() == wanted {
        Ok(bytes)
    } else {
        Err(fail(io::ErrorKind::UnexpectedEof.into()))
    }
}

async fn read<R: AsyncRead + Unpin>(stream: &mut R, bytes: &mut [u8]) -> Result<(), StreamError> {
    let done = stream.read_exact(bytes).await;
    done.map(drop).map_err(io_error("reading from"))
}

async fn write<W: AsyncWrite + Unpin>(stream: &mut W, bytes: &[u8]) -> Result<(), StreamError> {
    let done = stream.write_all(bytes).await;
    done.map_err(io_error("writing to"))
}

fn io_error(operation: &'static str) -> impl Fn(io::Error) -> StreamError {
    move |source| StreamError::Io { operation, source }
}

pub(crate) const fn malformed(what: &'static str) -> StreamError {
    StreamError::Malformed(Malformed { what })
}
