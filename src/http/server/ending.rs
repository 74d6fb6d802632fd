//! Notices when a client ends its side of a connection, or stalls within the head of a request.
//!
//! hyper takes the end of the input for a disconnect, and abandons the request that it is serving. But
//! `nc -N` and some health checkers end their input right after the request, and wait for the answer.
//! With hyper's own `half_close`, the blocking query of a client that has gone would wait for minutes.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::http::Uri;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::{Sleep, sleep};

use super::escape::Escaping;

/// Whether the response to a request may take minutes, and so needs a client that stays connected.
pub(super) fn may_wait(uri: &Uri) -> bool {
    let mut parameters = uri.query().unwrap_or_default().split('&');
    uri.path() == "/v1/agent/monitor" || parameters.any(|it| it.starts_with("index="))
}

/// A connection that hides an end of its input after a whole request, and tells `ended` instead.
#[derive(Debug)]
pub(super) struct Watched<'a, S> {
    stream: Escaping<S>,
    ended: &'a Notify,
    head_timeout: Duration,
    /// Runs from the first time that the rest of a head is awaited.
    head_timer: Option<Pin<Box<Sleep>>>,
}

impl<'a, S> Watched<'a, S> {
    pub(super) const fn new(
        stream: Escaping<S>,
        ended: &'a Notify,
        head_timeout: Duration,
    ) -> Self {
        Self {
            stream,
            ended,
            head_timeout,
            head_timer: None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if !self.stream.is_within_head() {
            self.head_timer = None;
        } else if read.is_pending() {
            let limit = self.head_timeout;
            let timer = self
                .head_timer
                .get_or_insert_with(|| Box::pin(sleep(limit)));
            ready!(timer.as_mut().poll(cx));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        ready!(read)?;
        if buf.filled().len() == before && self.stream.is_between_requests() {
            self.ended.notify_one();
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream.stream).poll_shutdown(cx)
    }
}
