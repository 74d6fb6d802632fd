//! A connection's write queue. Frames are batched into vectored writes without copying payloads.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::frame::{Frame, HEAD_BYTES};

/// The number of frame headers to allocate space for at a time.
const HEADS: usize = 64;

/// A connection starts to batch its writes when this many requests are in flight. Raft traffic
/// alone stays below this threshold, with at most two requests in flight.
const BUSY_FROM: usize = 4;

/// How many frames or responses a connection's task handles in a row, before it turns to its other
/// work. That takes about a millisecond.
pub(super) const BATCH_MAX: usize = 64;

/// Yields to the scheduler if the connection has many requests in flight. Other tasks can then
/// queue their frames, and a single write sends them all.
///
/// Queueing a frame wakes the writer task, and tokio runs a newly woken task first. Without the
/// yield, the writer would therefore make one system call per frame.
pub(super) async fn let_others_queue(open_requests: usize) {
    if open_requests >= BUSY_FROM {
        tokio::task::yield_now().await;
    }
}

/// A queue of frames waiting to be written.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// The queued frame headers and payloads, in order. No chunk is empty. The first chunk may
    /// already be partly written.
    chunks: VecDeque<Bytes>,
    /// The total length of `chunks`, in bytes.
    bytes: usize,
    /// The time of the last progress: either bytes were written, or a frame was added to an empty
    /// queue. The timeout for a stalled connection counts from this time.
    last_progress: Option<Instant>,
    /// Whether written bytes may still be buffered in a TLS stream.
    is_unflushed: bool,
    /// Preallocated space for encoding frame headers.
    heads: BytesMut,
}

impl Outbox {
    /// Appends a frame to the queue.
    pub(super) fn push(&mut self, frame: Frame) {
        if self.bytes == 0 {
            self.last_progress = Some(Instant::now());
        }
        if self.heads.capacity() < HEAD_BYTES {
            self.heads.reserve(HEAD_BYTES * HEADS);
        }
        frame.put_head(&mut self.heads);
        let head = self.heads.split().freeze();
        for chunk in [head, frame.payload] {
            self.bytes += chunk.len();
            if !chunk.is_empty() {
                self.chunks.push_back(chunk);
            }
        }
    }

    /// Whether there is anything to write or flush.
    pub(super) const fn has_work(&self) -> bool {
        self.bytes > 0 || self.is_unflushed
    }

    /// Writes some of the queued bytes to `to` in a single write. At least one byte is written,
    /// unless the queue is empty. Once the queue is drained, `to` is flushed, because a TLS stream
    /// buffers its output.
    ///
    /// # Errors
    ///
    /// The connection's error, or `TimedOut` after no progress for `stall`.
    ///
    /// # Cancel safety
    ///
    /// Safe: unwritten bytes stay in the outbox, a pending flush is remembered, and the stall timer
    /// keeps running.
    pub(super) async fn write_some(
        &mut self,
        to: &mut (impl AsyncWrite + Unpin),
        stall: Duration,
    ) -> io::Result<()> {
        let since = self.last_progress.unwrap_or_else(Instant::now);
        let progress = timeout_at(since + stall, self.step(to)).await;
        progress.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
    }

    async fn step(&mut self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        if self.bytes > 0 {
            if to.write_buf(self).await? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.last_progress = Some(Instant::now());
            self.is_unflushed = true;
        }
        if self.bytes == 0 {
            to.flush().await?;
            self.is_unflushed = false;
        }
        Ok(())
    }
}

impl Buf for Outbox {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'a>(&'a self, dst: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slot, chunk) in dst.iter_mut().zip(&self.chunks) {
            *slot = IoSlice::new(chunk);
            filled += 1;
        }
        filled
    }

    fn advance(&mut self, mut cnt: usize) {
        self.bytes = self.bytes.saturating_sub(cnt);
        while let Some(front) = self.chunks.front_mut() {
            if cnt < front.len() {
                front.advance(cnt);
                return;
            }
            cnt -= front.len();
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::frame::Kind;
    use super::*;

    fn outbox(payloads: &[&'static [u8]]) -> (Outbox, Vec<u8>) {
        let mut outbox = Outbox::default();
        let mut plain = BytesMut::new();
        for (id, payload) in (0..).zip(payloads) {
            let frame = Frame {
                kind: Kind::Request,
                id,
                cluster: None,
                payload: Bytes::from_static(payload),
            };
            frame.put_head(&mut plain);
            plain.extend_from_slice(payload);
            outbox.push(frame);
        }
        (outbox, plain.to_vec())
    }

    #[test]
    fn partial_writes_keep_byte_order() {
        for step in [1, 2, 7, 29, 30, 31, 1000] {
            let (mut outbox, plain) = outbox(&[b"one", b"", b"three"]);
            let mut got = Vec::new();
            while outbox.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 8];
                let filled = outbox.chunks_vectored(&mut slices);
                let filled = slices[..filled].iter();
                let take: Vec<u8> = filled.flat_map(|slice| slice.to_vec()).collect();
                assert_eq!(take.len(), outbox.remaining());
                let count = step.min(take.len());
                got.extend_from_slice(&take[..count]);
                outbox.advance(count);
            }
            assert_eq!(got, plain, "{step}");
        }
    }

    #[test]
    fn payload_is_not_copied() {
        let payload = Bytes::from(vec![1; 100]);
        let mut outbox = Outbox::default();
        outbox.push(Frame {
            kind: Kind::Answer,
            id: 1,
            cluster: None,
            payload: payload.clone(),
        });
        assert_eq!(outbox.chunks[1].as_ptr(), payload.as_ptr());
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_writer_times_out_despite_cancellation() {
        let (mut outbox, _plain) = outbox(&[b"12345678"]);
        let (mut near, _far) = tokio::io::duplex(4);
        let stall = Duration::from_secs(30);
        outbox.write_some(&mut near, stall).await.unwrap();
        for _ in 0..4 {
            tokio::select! {
                written = outbox.write_some(&mut near, stall) => panic!("{written:?}"),
                () = tokio::time::sleep(Duration::from_secs(7)) => {}
            }
        }
        let late = tokio::time::sleep(Duration::from_secs(7));
        let error = tokio::select! {
            written = outbox.write_some(&mut near, stall) => written.unwrap_err(),
            () = late => panic!("given up after 35 s only"),
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn buffered_tls_output_is_flushed() {
        let (mut outbox, plain) = outbox(&[b"one"]);
        let (near, mut far) = tokio::io::duplex(1024);
        let mut near = tokio::io::BufWriter::new(near);
        while outbox.has_work() {
            let stall = Duration::from_secs(30);
            outbox.write_some(&mut near, stall).await.unwrap();
        }
        let mut got = vec![0; plain.len()];
        tokio::io::AsyncReadExt::read_exact(&mut far, &mut got)
            .await
            .unwrap();
        assert_eq!(got, plain);
    }
}
