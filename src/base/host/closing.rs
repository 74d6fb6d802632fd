//! Ends connections with clients: those that stop reading, and those that are still sending.

use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::Stream;

/// How often a blocked write is tried again. Linux reports a socket as writable only when a third
/// of its buffer is free, so a slow reader would otherwise look like one that has stopped.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How long [`drain`] reads at most: as long as a request body may take.
const DRAIN_MAX: Duration = Duration::from_secs(30);
/// The pause after which [`drain`] stops reading: a few intercontinental round trips.
const DRAIN_PAUSE_MAX: Duration = Duration::from_secs(2);

type Timer = Pin<Box<Sleep>>;

/// A socket whose writes fail with `TimedOut` once the peer has accepted nothing for a while.
#[derive(Debug)]
pub struct WriteTimeout<S> {
    socket: S,
    limit: Duration,
    /// While a write is blocked: since when, and the timer of the next attempt.
    blocked: Option<(Instant, Timer)>,
}

impl<S: AsFd> WriteTimeout<S> {
    pub const fn new(socket: S, limit: Duration) -> Self {
        Self {
            socket,
            limit,
            blocked: None,
        }
    }

    fn poll_retry(
        &mut self,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let start = || (Instant::now(), Box::pin(sleep(RETRY_EVERY)));
        let (since, timer) = self.blocked.get_or_insert_with(start);
        loop {
            ready!(timer.as_mut().poll(cx));
            match rustix::io::writev(&self.socket, parts) {
                Err(rustix::io::Errno::AGAIN) if since.elapsed() >= self.limit => {
                    return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
                }
                Err(rustix::io::Errno::AGAIN) => timer.as_mut().reset(Instant::now() + RETRY_EVERY),
                written => return Poll::Ready(written.map_err(io::Error::from)),
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + AsFd + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = match Pin::new(&mut self.socket).poll_write_vectored(cx, bufs) {
            Poll::Ready(written) => written,
            Poll::Pending => ready!(self.poll_retry(cx, bufs)),
        };
        self.blocked = None;
        Poll::Ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

/// Ends the output and discards what the peer still sends. Closing a socket with unread input
/// resets the connection, and a client that is still sending would never read the response.
pub async fn drain(stream: &mut Stream) {
    let draining = async {
        // The peer may have closed already, which ends the loop below.
        drop(stream.shutdown().await);
        let mut unread = Vec::with_capacity(16 << 10);
        while let Ok(Ok(1..)) = timeout(DRAIN_PAUSE_MAX, stream.read_buf(&mut unread)).await {
            unread.clear();
        }
    };
    let _closed_either_way = timeout(DRAIN_MAX, draining).await;
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn write_fails_only_after_reader_stops() {
        let (near, mut far) = UnixStream::pair().unwrap();
        let (mut near, bytes) = (
            WriteTimeout::new(near, Duration::from_secs(30)),
            vec![0; 16 << 20],
        );
        let begun = Instant::now();
        let reading = async {
            for _ in 0..5 {
                sleep(Duration::from_secs(20)).await;
                far.read_exact(&mut vec![0; 64 << 10]).await.unwrap();
            }
        };
        let (written, ()) = tokio::join!(near.write_all(&bytes), reading);
        assert_eq!(written.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!((130..135).contains(&begun.elapsed().as_secs()));
    }
}
