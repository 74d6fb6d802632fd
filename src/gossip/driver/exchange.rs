//! The client side of a TCP exchange: one request and one response.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::host::Stream;
use quorate_base::log::debug;
use quorate_base::types::NodeId;
use tokio::io::BufWriter;
use tokio::time::{Instant, timeout_at};

use super::Driver;
use crate::call::Partner;
use crate::error::{CONNECTING, GossipError};
use crate::key::Fingerprint;
use crate::machine::{Machine, PushPull};
use crate::wire::{
    Encryption, Header, Lineage, Malformed, Message, Mismatch, Side, StreamError, malformed,
    read_body, read_header, write_message,
};

/// Joins the agent at `addr` by exchanging member lists with it.
///
/// Unlike [`exchange`], this never sets the received list aside during startup. The operator chose
/// `addr`, directly or through a setting such as `retry_join`, so the address is assumed to belong
/// to the right cluster.
pub(crate) async fn join(driver: &Driver, addr: SocketAddr) -> Result<Partner, GossipError> {
    if driver.trust.forbids(addr.ip()) {
        return Err(GossipError::NotAllowed { addr });
    }
    // Even if nothing answers yet, that machine may join this one later.
    driver.trust.name(addr.ip());
    let answer = request(driver, addr, driver.tuning.join_deadline, Machine::list).await;
    finish(driver, addr, |step| step.handle_response(addr, answer?))
}

/// Exchanges member lists with the agent at `addr` (a push/pull). If `wanted` is set, it must match
/// that agent's node id.
pub(crate) async fn exchange(
    driver: &Driver,
    addr: SocketAddr,
    wanted: Option<NodeId>,
    limit: Duration,
) -> Result<Partner, GossipError> {
    let list = |machine: &Machine| Some(machine.list()?.to(wanted));
    let answer = request(driver, addr, limit, list).await;
    finish(driver, addr, |step| step.handle_or_defer(addr, answer?))
}

/// Checks over TCP whether the member `node_id` answers at `addr`.
pub(crate) async fn ping(
    driver: &Driver,
    addr: SocketAddr,
    node_id: NodeId,
) -> Result<Partner, GossipError> {
    let limit = driver.tuning.confirmation;
    let answer = request(driver, addr, limit, |machine| machine.ping(node_id)).await;
    finish(driver, addr, |step| step.handle_or_defer(addr, answer?))
}

/// Asks the agent at `addr` which clusters its own replaces.
pub(crate) async fn lineage(driver: &Driver, addr: SocketAddr) -> Option<Lineage> {
    let limit = driver.tuning.confirmation;
    match request(driver, addr, limit, |_| Some(Message::AskPredecessors)).await {
        Ok(Message::Predecessors(lineage)) => Some(lineage),
        _ => None,
    }
}

fn finish(
    driver: &Driver,
    addr: SocketAddr,
    take: impl FnOnce(PushPull<'_>) -> Result<Partner, GossipError>,
) -> Result<Partner, GossipError> {
    let taken = driver.step(|machine, now| machine.push_pull(now, take));
    taken.inspect_err(|error| {
        debug!(%addr, %error, "push/pull failed");
        driver.step(|machine, _| machine.report.exchange_failed(error));
        if matches!(error, GossipError::KeyMismatch { .. }) {
            driver.step(|machine, _| machine.doubt_keys(addr));
        }
    })
}

/// Sends a request and returns the response. `make` builds the request once the connection is open,
/// so that the request is up to date.
pub(super) async fn request(
    driver: &Driver,
    addr: SocketAddr,
    limit: Duration,
    make: impl FnOnce(&Machine) -> Option<Message>,
) -> Result<Message, GossipError> {
    let deadline = Instant::now() + limit;
    let late = |step| move |_elapsed| GossipError::Timeout { addr, step };
    let mut stream = timeout_at(deadline, driver.host.connect(addr))
        .await
        .map_err(late(CONNECTING))?
        .map_err(|source| GossipError::Connect { addr, source })?;
    let (request, encryption) = driver.step(|it, _| (make(it), it.encryption().clone()));
    let request = request.ok_or(GossipError::Stopped)?;
    let writing = write(driver, &mut stream, &encryption, Side::Caller, &request);
    let written = timeout_at(deadline, writing)
        .await
        .map_err(late("writing to"))?;
    // Read the response even if the write failed. If the encryption keys do not match, the peer
    // sends an error and may close the connection before we finish writing.
    let reading = async {
        let header = read_header(&mut stream).await?;
        read(
            driver,
            &mut stream,
            addr,
            header,
            &encryption,
            Side::Listener,
        )
        .await
    };
    let answer = timeout_at(deadline, reading).await;
    match (answer.map_err(late("reading from"))?, written) {
        (Ok((answer, _)), _) => Ok(answer),
        (Err(error @ StreamError::Rejected(_)), _) | (Err(error), Ok(())) | (_, Err(error)) => {
            Err(to_gossip_error(addr, &encryption, error))
        }
    }
}

pub(super) async fn write(
    driver: &Driver,
    stream: &mut Stream,
    encryption: &Encryption,
    side: Side,
    message: &Message,
) -> Result<(), StreamError> {
    let cluster = match message.list() {
        // The cluster id in the message header must match the id in the member list. Copy the id
        // from the list, because this agent may have joined a cluster after the list was built.
        Some(list) => list.from.info.cluster,
        None => driver.step(|machine, _| machine.own().cluster),
    };
    let frame = match encryption.keys() {
        Some(keys) if message.is_secret() => (Some(keys.own()), cluster),
        _ => (encryption.key(), cluster),
    };
    write_message(&mut BufWriter::new(stream), frame, side, &message.encode()).await
}

/// Reads a message. If the sender encrypted it with one of this agent's secondary keys, also
/// reports which key.
pub(super) async fn read(
    driver: &Driver,
    stream: &mut Stream,
    addr: SocketAddr,
    header: Header,
    encryption: &Encryption,
    side: Side,
) -> Result<(Message, Option<Fingerprint>), StreamError> {
    let keys = encryption.keys_for(header.is_encrypted());
    let body = read_body(stream, header, keys, side).await?;
    let message = Message::parse(&body.text).map_err(StreamError::Malformed)?;
    if message.is_secret() && !header.is_encrypted() {
        return Err(StreamError::Unreadable(Mismatch::Unencrypted));
    }
    let sender = message.list().map(|list| &list.from.info);
    if let Some(key) = body.by {
        let from = sender.map_or(addr, |info| info.gossip_addr);
        driver.step(|machine, now| machine.report.key_used(now, from, key));
    }
    if sender.is_some_and(|info| info.cluster != header.cluster) {
        return Err(malformed("message (inconsistent cluster ids)"));
    }
    Ok((message, body.by))
}

/// Converts a stream error on an outgoing connection to a [`GossipError`].
fn to_gossip_error(addr: SocketAddr, encryption: &Encryption, error: StreamError) -> GossipError {
    use StreamError::{Rejected, Unreadable};
    match (error, encryption.keys()) {
        (StreamError::Io { operation, source }, _) => GossipError::Stream {
            addr,
            operation,
            source,
        },
        (StreamError::Malformed(Malformed { what }), _) => GossipError::Malformed { addr, what },
        (StreamError::Randomness, _) => GossipError::Randomness { addr },
        (Rejected(Mismatch::WrongKey) | Unreadable(Mismatch::WrongKey), Some(keys)) => {
            let mine = keys.own().fingerprint();
            GossipError::KeyMismatch { addr, mine }
        }
        (Rejected(Mismatch::NoKey) | Unreadable(Mismatch::Unencrypted), _) => {
            GossipError::KeyAbsentThere { addr }
        }
        (Rejected(_) | Unreadable(_), _) => GossipError::KeyMissing { addr },
    }
}
