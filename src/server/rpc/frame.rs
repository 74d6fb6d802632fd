//! Encodes and decodes frames.
//!
//! The read buffer grows only as data arrives. The declared length is never used to allocate, so a
//! peer cannot exhaust memory by declaring a large frame.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_base::types::ClusterId;
use tokio_util::codec::Decoder;

/// Size of a frame's length field, in bytes.
const LENGTH_BYTES: usize = 4;
/// Size of a frame's header, in bytes: length, kind, request id and cluster id.
pub(super) const HEAD_BYTES: usize = LENGTH_BYTES + 1 + 8 + 16;
/// Initial size of a connection's read buffer, in bytes. One read can fetch many small frames, such
/// as heartbeats and writes of a few hundred bytes.
pub(super) const READ_BYTES: usize = 16 << 10;
/// A connection replaces its read buffer after receiving a payload larger than this. Otherwise the
/// buffer would stay as big as the largest frame ever received.
const KEEP_BYTES: usize = 1 << 20;

/// The type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A request. Its id is unique within the connection.
    Request,
    /// The response to the request with the same id.
    Answer,
    /// The request handler refused the request. The payload is the reason, as text.
    Refusal,
    /// The request was not run, because the two agents are in different clusters. This frame
    /// carries the cluster id of the agent that refused the request.
    Conflict,
    /// The listener is at its limit of concurrent requests, so the request was not run.
    Busy,
    /// The agent that accepted the connection is shutting down. It still answers requests whose id
    /// is below this frame's id, but will not run any others.
    Closing,
    /// Nobody awaits the response to the request with this id any more.
    Cancel,
}

impl Kind {
    const fn code(self) -> u8 {
        match self {
            Self::Request => 1,
            Self::Answer => 2,
            Self::Refusal => 3,
            Self::Conflict => 4,
            Self::Busy => 5,
            Self::Closing => 6,
            Self::Cancel => 7,
        }
    }

    const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Request),
            2 => Some(Self::Answer),
            3 => Some(Self::Refusal),
            4 => Some(Self::Conflict),
            5 => Some(Self::Busy),
            6 => Some(Self::Closing),
            7 => Some(Self::Cancel),
            _ => None,
        }
    }
}

/// A protocol violation. The connection is closed, because the rest of the stream cannot be parsed.
fn violation(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: Kind,
    /// The id of the request that the frame belongs to.
    pub(super) id: u64,
    /// The sender's cluster, if it has joined one.
    pub(super) cluster: Option<ClusterId>,
    pub(super) payload: Bytes,
}

impl Frame {
    /// Writes the frame's header.
    pub(super) fn put_head(&self, out: &mut BytesMut) {
        let length = HEAD_BYTES - LENGTH_BYTES + self.payload.len();
        // The fallback to `u32::MAX` is never used, because payloads are limited to far below 4
        // GiB. The receiver would reject such a length anyway.
        out.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        out.put_u8(self.kind.code());
        out.put_u64(self.id);
        out.put_u128(self.cluster.map_or(0, ClusterId::bits));
    }
}

/// Splits a byte stream into frames.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameDecoder {
    /// The largest payload accepted, in bytes.
    pub(super) payload_bytes: usize,
}

impl FrameDecoder {
    /// Reads and validates the next frame's length. The length does not count the length field
    /// itself. Returns `None` until all four bytes of the field have arrived.
    fn length(self, mut front: &[u8]) -> io::Result<Option<usize>> {
        if front.len() < LENGTH_BYTES {
            return Ok(None);
        }
        let claimed = usize::try_from(front.get_u32()).unwrap_or(usize::MAX);
        let min = HEAD_BYTES - LENGTH_BYTES;
        let max = min.saturating_add(self.payload_bytes);
        if (min..=max).contains(&claimed) {
            Ok(Some(claimed))
        } else {
            let why = format!("frame length {claimed} is not between {min} and {max}");
            Err(violation(why))
        }
    }
}

impl Decoder for FrameDecoder {
    type Item = Frame;
    type Error = io::Error;

    fn decode(&mut self, src: &mut BytesMut) -> io::Result<Option<Frame>> {
        let Some(length) = self.length(src)? else {
            return Ok(None);
        };
        if src.len() - LENGTH_BYTES < length {
            return Ok(None);
        }
        src.advance(LENGTH_BYTES);
        let code = src.get_u8();
        let id = src.get_u64();
        let cluster = Some(src.get_u128()).filter(|bits| *bits != 0);
        let unknown = || violation(format!("unknown frame kind {code}"));
        let kind = Kind::from_code(code).ok_or_else(unknown)?;
        let payload_bytes = length - (HEAD_BYTES - LENGTH_BYTES);
        let payload = if payload_bytes == src.len() && payload_bytes > KEEP_BYTES {
            std::mem::replace(src, BytesMut::with_capacity(READ_BYTES))
        } else {
            src.split_to(payload_bytes)
        };
        Ok(Some(Frame {
            kind,
            id,
            cluster: cluster.map(ClusterId::new),
            payload: payload.freeze(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Takes payloads of up to 1 KiB.
    fn decode(from: &mut BytesMut) -> io::Result<Option<Frame>> {
        let payload_bytes = 1 << 10;
        FrameDecoder { payload_bytes }.decode(from)
    }

    fn written(frame: &Frame) -> BytesMut {
        let mut out = BytesMut::new();
        frame.put_head(&mut out);
        out.extend_from_slice(&frame.payload);
        out
    }

    fn frame(payload: &'static [u8]) -> Frame {
        Frame {
            kind: Kind::Request,
            id: 0x0102_0304_0506_0708,
            cluster: Some(ClusterId::new(9)),
            payload: Bytes::from_static(payload),
        }
    }

    #[test]
    fn frame_bytes_match_documented_layout() {
        let mut expected = vec![0, 0, 0, 27, 1, 1, 2, 3, 4, 5, 6, 7, 8];
        expected.extend([0; 15]);
        expected.extend([9, b'h', b'i']);
        assert_eq!(written(&frame(b"hi")), expected);
    }

    #[test]
    fn kinds_of_frames_are_pinned() {
        let line = |code| {
            Some(format!(
                "{:?} {code:02x}\n",
                Kind::from_code(code).filter(|kind| kind.code() == code)?
            ))
        };
        let lines: String = (0..=u8::MAX).filter_map(line).collect();
        quorate_formats::pin_lines("rpc-frame-kind", &lines);
    }

    #[test]
    fn frame_decodes_only_when_complete() {
        let whole = written(&frame(b"hi"));
        let mut from = BytesMut::new();
        for (index, byte) in whole.iter().enumerate() {
            from.put_u8(*byte);
            let got = decode(&mut from).unwrap();
            assert_eq!(got.is_some(), index + 1 == whole.len(), "{index}");
        }
        assert!(from.is_empty());
    }

    #[test]
    fn oversized_length_prefix_is_rejected() {
        let max = u32::try_from(HEAD_BYTES - LENGTH_BYTES + (1 << 10)).unwrap();
        let ask = |claim: u32| decode(&mut BytesMut::from(&claim.to_be_bytes()[..]));
        assert!(ask(max).unwrap().is_none());
        for claim in [max + 1, u32::MAX, 0, 24] {
            assert_eq!(
                ask(claim).unwrap_err().kind(),
                io::ErrorKind::InvalidData,
                "{claim}"
            );
        }
    }

    #[test]
    fn length_prefix_allocates_nothing() {
        let mut from = BytesMut::from(&(60_u32 << 20).to_be_bytes()[..]);
        let mut decoder = FrameDecoder {
            payload_bytes: 64 << 20,
        };
        let before = from.capacity();
        assert!(decoder.decode(&mut from).unwrap().is_none());
        assert_eq!(from.capacity(), before);
    }

    #[test]
    fn large_payload_buffer_is_released() {
        let mut decoder = FrameDecoder {
            payload_bytes: 64 << 20,
        };
        let large = Frame {
            payload: Bytes::from(vec![7; KEEP_BYTES + 1]),
            ..frame(b"")
        };
        let mut from = written(&large);
        assert_eq!(decoder.decode(&mut from).unwrap(), Some(large));
        // The payload has been dropped, so `reserve` would reclaim the large buffer if it were
        // still shared.
        from.reserve(READ_BYTES);
        assert!(from.capacity() < KEEP_BYTES, "{}", from.capacity());
    }

    proptest! {
        #[test]
        fn frames_round_trip(
            id: u64, cluster: u128, payload in prop::collection::vec(any::<u8>(), 0..1024)
        ) {
            let cluster = Some(cluster).filter(|bits| *bits != 0).map(ClusterId::new);
            let frame = Frame { kind: Kind::Answer, id, cluster, payload: payload.into() };
            let mut from = written(&frame);
            from.put_u8(0);
            prop_assert_eq!(decode(&mut from).unwrap(), Some(frame));
            prop_assert_eq!(from.len(), 1);
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..256), small in any::<bool>()
        ) {
            let mut from = BytesMut::from(&bytes[..]);
            if small && from.len() > 3 {
                // Lengths that random bytes would hardly hit.
                from[..3].fill(0);
            }
            while let Ok(Some(_)) = decode(&mut from) {}
        }
    }
}
