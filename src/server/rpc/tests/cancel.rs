//! Requests whose callers have gone.

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::*;

type Answer = oneshot::Sender<Bytes>;

/// Hands each request to the test, which answers it or sees it dropped. Only `read` is cancellable.
struct Relay(mpsc::Sender<Answer>);

impl Dispatch for Relay {
    fn dispatch(self: Arc<Self>, _caller: Caller, payload: Bytes) -> Work {
        let (answer, answered) = oneshot::channel();
        self.0.try_send(answer).unwrap();
        Work {
            reply: answered
                .map(|answer| Ok(answer.unwrap_or_default()))
                .boxed(),
            runtime: None,
            is_cancellable: payload == "read",
            lane: Lane::Ordinary,
        }
    }
}

fn relay() -> (SocketAddr, mpsc::Receiver<Answer>, AbortOnDropHandle<()>) {
    let listener = Listener::bind(&Real, loopback(), agent(1, None).0, Limits::default()).unwrap();
    let (addr, (sender, requests)) = (listener.addr(), mpsc::channel(8));
    let serving = listener.serve(Arc::new(Relay(sender)), std::future::pending());
    (
        addr,
        requests,
        AbortOnDropHandle::new(tokio::spawn(serving)),
    )
}

#[tokio::test]
async fn abandoned_read_is_dropped_and_abandoned_write_goes_on() {
    let (addr, mut requests, _serving) = relay();
    let pool = testing::pool(agent(2, None).0);
    let mut abandon = async |text| {
        tokio::select! {
            answer = pool.call(addr, bytes(text), LONG) => panic!("{answer:?}"),
            request = requests.recv() => request.unwrap(),
        }
    };
    let (write, mut read) = (abandon("write").await, abandon("read").await);
    tokio::time::timeout(LONG, read.closed()).await.unwrap();
    let answer = async { requests.recv().await.unwrap().send(bytes("x")).unwrap() };
    let (answered, ()) = tokio::join!(pool.call(addr, bytes("read"), LONG), answer);
    assert_eq!(answered.unwrap(), "x");
    assert!(!write.is_closed());
}

#[tokio::test]
async fn disconnect_drops_reads_but_not_writes() {
    let (addr, mut requests, _serving) = relay();
    let mut stream = dial_by_hand(addr, &agent(2, None).0).await;
    let frames = [request(1, "write"), request(2, "read")].concat();
    stream.write_all(&frames).await.unwrap();
    let write = requests.recv().await.unwrap();
    let mut read = requests.recv().await.unwrap();
    drop(stream);
    tokio::time::timeout(LONG, read.closed()).await.unwrap();
    assert!(!write.is_closed());
}
