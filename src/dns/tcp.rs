//! DNS over TCP: each message is preceded by its length in two bytes (RFC 1035, 4.2.2).

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::host::{OldestFirst, Refused, connection_limit, propagate_panic};
use quorate_base::log::{debug, warn};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::responder::Responder;
use super::stop::finish;
use super::{QUERY_BYTES_MAX, Transport};

/// Maximum number of open TCP connections, which take a few KiB each. A further connection ends the
/// oldest. The number is also capped at 1/12 of the process's file descriptor limit.
pub const CONNECTIONS_MAX: usize = 4_096;
/// The timeout for an idle connection, and for writing a response. The value is an estimate. DNS
/// clients send their query immediately and reconnect when needed, so they should not need longer.
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after a failed `accept`. Such a failure usually means that file descriptors have run
/// out.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Accepts and serves connections until `stopping` is cancelled.
pub(crate) async fn serve(
    listener: Arc<TcpListener>,
    responder: Arc<ArcSwap<Responder>>,
    stopping: CancellationToken,
) {
    let (count, limit) = connection_limit(CONNECTIONS_MAX, 4);
    let mut open = OldestFirst::new(count);
    let mut connections = JoinSet::new();
    let (mut refused, mut over_limit) = (Refused::default(), Refused::default());
    loop {
        let accepted = tokio::select! {
            biased;
            () = stopping.cancelled() => break,
            Some(ended) = connections.join_next() => {
                propagate_panic(ended);
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        let (stream, client) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                if let Some(count) = refused.tell() {
                    warn!(%error, count, "dns accept failed");
                }
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        if open.is_full()
            && let Some(count) = over_limit.tell()
        {
            warn!(addr = %client, count, limit, "oldest dns connections closed: limit reached");
        }
        let (responder, has_to_end) = (Arc::clone(&responder), open.add());
        connections.spawn(async move {
            tokio::select! {
                _ = has_to_end => {}
                served = serve_connection(stream, client.ip(), &responder) => if let Err(error) = served {
                    debug!(addr = %client, %error, "dns connection failed");
                },
            }
        });
        // Lets the oldest close its descriptor before the next one is taken.
        tokio::task::yield_now().await;
    }
    finish(&mut connections).await;
    connections.shutdown().await;
}

/// Answers one query after the other until the client closes the connection.
async fn serve_connection(
    mut stream: TcpStream,
    client: IpAddr,
    responder: &ArcSwap<Responder>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    while let Ok(question) = timeout(IO_TIMEOUT, read(&mut stream, QUERY_BYTES_MAX)).await {
        let Some(answer) = responder
            .load_full()
            .for_client(client)
            .respond(&question?, Transport::Tcp)
            .await
        else {
            break;
        };
        timeout(IO_TIMEOUT, write(&mut stream, &answer)).await??;
    }
    Ok(())
}

/// Reads one length-prefixed DNS message. The buffer grows only as bytes arrive, so a false length
/// prefix cannot force a large allocation.
///
/// # Errors
/// An error of the socket, the end of the stream, or a message longer than `max_bytes` bytes.
pub async fn read(stream: &mut TcpStream, max_bytes: usize) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    if usize::from(length) > max_bytes {
        return Err(io::Error::other("the message is too long"));
    }
    let mut message = Vec::new();
    let read = stream.take(length.into()).read_to_end(&mut message).await?;
    if read < usize::from(length) {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(message)
}

/// Writes one message.
///
/// # Errors
/// An error of the socket, or a message of more than 65,535 bytes.
pub async fn write(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    // Send length and message in one write, because some clients assume that the first TCP segment
    // contains the whole response.
    let framed = [length.to_be_bytes().as_slice(), message].concat();
    stream.write_all(&framed).await
}
