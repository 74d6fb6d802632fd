//! The server side of a TCP exchange.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::time::timeout;
use tracing::debug;

use super::exchange::{exchange, read, write};
use super::slots::Slot;
use super::{Driver, keyring};
use crate::gossip::call::Partner;
use crate::gossip::error::GossipError;
use crate::gossip::wire::{
    Header, Message, Mismatch, Side, StreamError, malformed, read_header, write_mismatch,
};
use crate::host::Stream;
use crate::types::Announcement;

/// How long the remote peer may take to send its header.
const HEADER_DEADLINE: Duration = Duration::from_secs(2);

/// Timeout for reading a request and responding, once its header has arrived (memberlist's
/// `TCPTimeout`).
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time and size limits for discarding a peer's request after an encryption key mismatch. The
/// request has to be read, because closing a socket with unread data resets the connection. The
/// peer would then miss the error response.
const DRAIN_DEADLINE: Duration = Duration::from_secs(1);
const DRAIN_BYTES_MAX: u64 = 1_024 * 1_024;

/// Serves one accepted connection.
pub(super) async fn serve(driver: &Arc<Driver>, mut stream: Stream, addr: SocketAddr, slot: Slot) {
    let serving = async {
        let header = timeout(HEADER_DEADLINE, read_header(&mut stream)).await;
        let header = header.map_err(|_elapsed| malformed("stream without a header"))??;
        let _permit = slot.acquire_permit().await;
        let answered = timeout(RESPONSE_TIMEOUT, answer(driver, &mut stream, addr, header)).await;
        answered.map_err(|elapsed| StreamError::Io {
            operation: "answering",
            source: elapsed.into(),
        })?
    };
    let Err(error) = serving.await else { return };
    debug!(%addr, %error, "failed to serve a gossip connection");
    if let StreamError::Malformed(_) = error {
        driver.step(|machine, _| machine.report.counters.turned_malformed += 1);
    } else if let StreamError::Unreadable(mismatch) = error {
        driver.step(|machine, now| machine.key_mismatch(now, addr, mismatch));
        let cluster = driver.step(|machine, _| machine.own().cluster);
        let rejecting = async {
            write_mismatch(&mut stream, cluster, mismatch).await.ok()?;
            let mut rest = stream.take(DRAIN_BYTES_MAX);
            tokio::io::copy(&mut rest, &mut tokio::io::sink())
                .await
                .ok()
        };
        // Best effort: the mismatch is already logged locally, even if the peer never reads the
        // response.
        let _drained = timeout(DRAIN_DEADLINE, rejecting).await;
    }
}

async fn answer(
    driver: &Arc<Driver>,
    stream: &mut Stream,
    addr: SocketAddr,
    header: Header,
) -> Result<(), StreamError> {
    let (encryption, own) = driver.step(|it, _| (it.encryption().clone(), it.own().node_id));
    let answer = match read(driver, (stream, addr), header, (&encryption, Side::Caller)).await? {
        (Message::ListFor(id, _) | Message::Keyring(id, _), _) if id != own => Message::WrongNode,
        (Message::Keyring(_, request), _) => Message::Keys(keyring::answer(driver, request).await),
        (Message::List(list), Some(_)) if !has_our_key(driver, &list.from.says).await => {
            return Err(StreamError::Unreadable(Mismatch::WrongKey));
        }
        (Message::List(list) | Message::ListFor(_, list), _) => {
            check_claim(driver, &list.from.says).await;
            driver.step(|machine, now| machine.answer(now, *list))
        }
        _ => return Err(malformed("request")),
    };
    write(driver, stream, (&encryption, Side::Listener), &answer).await
}

/// Checks that a peer can decrypt this agent's messages, by connecting back to the peer. This is
/// needed if the peer encrypts with a different primary key. Without our key, the peer would join,
/// miss every probe and be marked failed, over and over.
async fn has_our_key(driver: &Driver, caller: &Announcement) -> bool {
    let limit = driver.tuning.confirmation;
    let ended = exchange(driver, caller.gossip_addr, Some(caller.node_id), limit).await;
    !matches!(ended, Err(GossipError::KeyMismatch { .. }))
}

/// Decides whether `caller` is a known member that changed its address, or a clone of that member
/// (ADR 11).
///
/// If a live member at another address has the same node id, this contacts the old address. If
/// nothing listens there, the member has moved, and `caller` is admitted immediately. If the member
/// still responds, `caller` must be running on a copy of the member's data directory, and is
/// refused.
async fn check_claim(driver: &Driver, caller: &Announcement) {
    let Some(holder) = driver.with_table(|table| table.claimed(caller)) else {
        return;
    };
    let is_gone = match exchange(driver, holder.addr, None, driver.tuning.confirmation).await {
        Ok(Partner::Other(node_id)) if node_id == holder.node_id => return,
        Err(GossipError::LeavingThere { .. }) => return,
        Ok(Partner::Other(_) | Partner::Own) => true,
        Err(GossipError::Connect { source, .. }) => {
            source.kind() == io::ErrorKind::ConnectionRefused
        }
        Err(_) => false,
    };
    debug!(node = %caller.name, addr = %holder.addr, is_gone, "member is not at its old address");
    if is_gone {
        driver.with_table(|table| table.mark_down(&holder));
    } else {
        driver.with_table(|table| table.suspect(&holder));
    }
}
