//! DNS over UDP.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::FutureExt as _;
use hickory_proto::op::ResponseCode;
use quorate_base::host::{OldestFirst, Refused, lock, propagate_panic};
use quorate_base::log::{debug, warn};
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::datagrams::{Datagrams, ReplyPath};
use super::responder::Responder;
use super::stop::finish;
use super::{QUERY_BYTES_MAX, Transport, request};

/// Maximum number of queries that may wait on a cluster server or an upstream DNS server. A further
/// one ends the oldest with SERVFAIL, so queries that hang take no room from those that are answered.
/// Upstream servers can fill only half of it.
const WAITING_MAX: usize = 2 * super::recursors::IN_FLIGHT_MAX;
/// Maximum number of tasks that read one socket. More would mostly wake each other.
const READERS_MAX: usize = 4;
/// Backoff after a failed receive, so that a persistent error doesn't cause a busy loop.
const RECEIVE_BACKOFF: Duration = Duration::from_millis(100);

/// Returns the tasks that answer queries on a socket: one for each thread, up to
/// [`READERS_MAX`]. They end after `stopping`.
pub(super) fn readers(
    socket: Arc<Datagrams>,
    responder: &Arc<ArcSwap<Responder>>,
    stopping: &CancellationToken,
) -> impl Iterator<Item = impl Future<Output = ()> + use<>> {
    let slots = Arc::new(Mutex::new(OldestFirst::new(WAITING_MAX)));
    let threads = Handle::current().metrics().num_workers().min(READERS_MAX);
    (0..threads).map(move |_| {
        read(
            Arc::clone(&socket),
            Arc::clone(&slots),
            Arc::clone(responder),
            stopping.child_token(),
        )
    })
}

/// Queries that need no waiting are answered inline. A task is spawned only if a query has to wait
/// on a cluster server or an upstream DNS server.
async fn read(
    socket: Arc<Datagrams>,
    slots: Arc<Mutex<OldestFirst>>,
    responder: Arc<ArcSwap<Responder>>,
    stopping: CancellationToken,
) {
    let mut stopped = std::pin::pin!(stopping.cancelled());
    let mut waiting = JoinSet::new();
    let mut failed = Refused::default();
    let mut buffer = vec![0; QUERY_BYTES_MAX];
    loop {
        let received = tokio::select! {
            biased;
            () = &mut stopped => break,
            Some(ended) = waiting.join_next() => {
                propagate_panic(ended);
                continue;
            }
            received = socket.receive(&mut buffer) => received,
        };
        let (question, reply_path) = match received {
            Ok((length, reply_path)) => {
                let question = buffer.get(..length).unwrap_or_default();
                (Bytes::copy_from_slice(question), reply_path)
            }
            Err(error) => {
                if let Some(count) = failed.tell() {
                    warn!(%error, count, "dns receive failed");
                }
                tokio::time::sleep(RECEIVE_BACKOFF).await;
                continue;
            }
        };
        let (asked, responder) = (question.clone(), responder.load_full());
        let client = reply_path.client.ip();
        let mut answering = async move {
            responder
                .for_client(client)
                .respond(&asked, Transport::Udp)
                .await
        }
        .boxed();
        let first = poll_fn(|context| Poll::Ready(answering.poll_unpin(context))).await;
        if let Poll::Ready(answer) = first {
            send(&socket, &reply_path, answer).await;
            continue;
        }
        let (socket, has_to_end) = (Arc::clone(&socket), lock(&slots).add());
        waiting.spawn(async move {
            let answer = tokio::select! {
                biased;
                answer = answering => answer,
                _ = has_to_end => failure(&question),
            };
            send(&socket, &reply_path, answer).await;
        });
    }
    finish_or_fail(waiting, &slots).await;
}

/// Queries that do not finish in time get SERVFAIL, so that their resolvers need not wait for a timeout.
async fn finish_or_fail(mut waiting: JoinSet<()>, slots: &Mutex<OldestFirst>) {
    finish(&mut waiting).await;
    while lock(slots).end_oldest(|()| true) {}
    finish(&mut waiting).await;
    waiting.shutdown().await;
}

/// SERVFAIL with the question, without which a resolver would ignore it and wait.
fn failure(question: &[u8]) -> Option<Vec<u8>> {
    let mut answer = request::answer(&request::read(question).ok()?);
    answer.metadata.response_code = ResponseCode::ServFail;
    answer.to_vec().ok()
}

async fn send(socket: &Datagrams, reply_path: &ReplyPath, answer: Option<Vec<u8>>) {
    if let Some(answer) = answer
        && let Err(error) = socket.send(&answer, reply_path).await
    {
        debug!(addr = %reply_path.client, %error, "failed to send dns response");
    }
}
