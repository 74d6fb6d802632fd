//! The server side of a TCP exchange.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::Stream;
use quorate_base::log::debug;
use quorate_base::types::Announcement;
use tokio::io::{AsyncReadExt, AsyncWriteExt as _};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::exchange::{exchange, read, write};
use super::{Driver, keyring};
use crate::call::Partner;
use crate::error::GossipError;
use crate::knock::{Greeting, KNOCK};
use crate::table::Table;
use crate::wire::{
    Header, Lineage, Message, Mismatch, Side, StreamError, malformed, read_header, write_mismatch,
};

/// How long the remote peer may take to send its header.
const HEADER_DEADLINE: Duration = Duration::from_secs(2);

/// Timeout for reading a request and responding, once its header has arrived (memberlist's
/// `TCPTimeout`).
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// If a peer uses the wrong encryption key, its request is read and discarded, within these time
/// and size limits. Closing the socket with unread data would reset the connection, and the peer
/// would miss the error response.
const DRAIN_DEADLINE: Duration = Duration::from_secs(1);
const DRAIN_BYTES_MAX: u64 = 1_024 * 1_024;

/// How many servers a [`Lineage`] names: all voters of a usual cluster.
const SERVERS_NAMED: usize = 5;

/// Serves one accepted connection in its turn, unless it is `evicted` before its header arrives.
pub(super) async fn serve(
    driver: &Arc<Driver>,
    mut stream: Stream,
    addr: SocketAddr,
    evicted: oneshot::Receiver<()>,
    turns: &Semaphore,
) {
    let serving = async {
        let header = tokio::select! {
            biased;
            header = timeout(HEADER_DEADLINE, header_unless_knock(driver, &mut stream)) => header,
            _ = evicted => return Ok(()),
        };
        let header = header.map_err(|_elapsed| malformed("stream without a header"))??;
        let Some(header) = header else { return Ok(()) };
        let _permit = turns.acquire().await;
        let answered = timeout(RESPONSE_TIMEOUT, answer(driver, &mut stream, addr, header)).await;
        answered.map_err(|elapsed| StreamError::Io {
            operation: "answering",
            source: elapsed.into(),
        })?
    };
    let Err(error) = serving.await else { return };
    driver.step(|machine, _| machine.report.was_called = true);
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
        // Ignore a failure to tell the peer about the key mismatch. This agent has already logged
        // the mismatch.
        let _drained = timeout(DRAIN_DEADLINE, rejecting).await;
    }
}

/// Reads the header of a request. Returns `None` after answering a knock, which has none.
async fn header_unless_knock(
    driver: &Driver,
    stream: &mut Stream,
) -> Result<Option<Header>, StreamError> {
    let failed = |operation| move |source| StreamError::Io { operation, source };
    let mut start = [0; KNOCK.len()];
    stream
        .read_exact(&mut start)
        .await
        .map_err(failed("reading from"))?;
    if start != KNOCK {
        return read_header(&mut start.as_slice().chain(stream))
            .await
            .map(Some);
    }
    let greeting = Greeting {
        now_ms: driver.host.now_ms(),
        server_port: driver.step(|machine, _| Some(machine.own().server()?.rpc_addr.port())),
    };
    stream
        .write_all(&greeting.encode())
        .await
        .map_err(failed("writing to"))?;
    Ok(None)
}

async fn answer(
    driver: &Arc<Driver>,
    stream: &mut Stream,
    addr: SocketAddr,
    header: Header,
) -> Result<(), StreamError> {
    let (encryption, own) = driver.step(|it, _| (it.encryption().clone(), it.own().node_id));
    let answer = match read(driver, stream, addr, header, &encryption, Side::Caller).await? {
        _ if !driver.admits(addr.ip()) => Message::NotAllowed(addr.ip().to_canonical()),
        (Message::ListFor(id, _) | Message::Keyring(id, _), _) if id != own => Message::WrongNode,
        (Message::Keyring(_, request), _) => Message::Keys(keyring::answer(driver, request).await),
        (Message::AskPredecessors, _) => Message::Predecessors(driver.with_table(lineage)),
        (Message::List(list), Some(_)) if !has_our_key(driver, &list.from.info).await => {
            return Err(StreamError::Unreadable(Mismatch::WrongKey));
        }
        (Message::List(list), _) => {
            check_claim(driver, &list.from.info).await;
            driver.step(|machine, now| machine.answer(now, *list))
        }
        (Message::ListFor(_, list), _) => {
            check_claim(driver, &list.from.info).await;
            driver.step(|machine, now| machine.answer_addressed(now, *list))
        }
        _ => return Err(malformed("request")),
    };
    driver.step(|machine, _| machine.report.was_called |= answer != Message::Own);
    write(driver, stream, &encryption, Side::Listener, &answer).await
}

fn lineage(table: &mut Table) -> Lineage {
    let alive = table.list.servers().filter(|entry| !entry.is_down());
    let servers = alive.filter_map(|entry| {
        let info = &entry.info;
        Some((info.node_id, info.gossip_addr, info.server()?.rpc_addr))
    });
    let servers = servers.take(SERVERS_NAMED).collect();
    (table.list.predecessors.clone(), servers)
}

/// Connects back to a joining peer to check that the peer can decrypt this agent's messages.
///
/// A peer that encrypts with a different key may lack this agent's key. Such a peer would join,
/// miss every probe and be marked failed, over and over.
async fn has_our_key(driver: &Driver, caller: &Announcement) -> bool {
    let limit = driver.tuning.confirmation;
    let ended = exchange(driver, caller.gossip_addr, Some(caller.node_id), limit).await;
    !matches!(ended, Err(GossipError::KeyMismatch { .. }))
}

/// Handles a `caller` that has the node id of a live member, but a different address (ADR 11).
///
/// This contacts the member's known address. If nothing listens there, the member has moved, and
/// `caller` is admitted immediately. If the member still responds, `caller` must be running on a
/// copy of the member's data directory, and is refused.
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
