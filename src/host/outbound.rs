//! A connection to another agent, which sends nothing long after it was closed.
//!
//! The system goes on retransmitting the data of a closed socket for minutes. So a write that had
//! failed during a network cut would arrive when the cut heals, and overwrite a later one.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

#[derive(Debug)]
pub(super) struct Outbound(pub(super) TcpStream);

#[cfg(target_os = "linux")]
impl Drop for Outbound {
    /// Discards data that has been unacknowledged for a second. Unlike a reset, this leaves an
    /// ordinary close as it is.
    fn drop(&mut self) {
        use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
        let _closes_anyway = setsockopt(&self.0, TcpUserTimeout, &1_000);
    }
}

impl AsyncRead for Outbound {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Outbound {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::AsFd as _;

    use nix::sys::socket::{getsockopt, sockopt::TcpUserTimeout};

    use super::*;

    #[tokio::test]
    async fn retransmissions_are_limited_only_once_the_connection_is_closed() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let connecting = TcpStream::connect(listener.local_addr().unwrap());
        let outbound = Outbound(connecting.await.unwrap());
        let socket = outbound.0.as_fd().try_clone_to_owned().unwrap();
        assert_eq!(getsockopt(&socket, TcpUserTimeout), Ok(0));
        drop(outbound);
        assert_eq!(getsockopt(&socket, TcpUserTimeout), Ok(1_000));
    }
}
