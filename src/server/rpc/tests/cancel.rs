//! Requests whose callers have gone.

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::*;

type Answer = oneshot::Sender<Bytes>;

/// Hands each request to the test, which answers it or sees it dropped. Only `read` is cancellable.
struct Relay(mpsc::Sender<Answer>);

impl Dispatch for Relay {
    fn dispatch(self: Arc<Self>, _caller: Caller, _certified: Certified, payload: Bytes) -> Work {
        let (answer, answered) = oneshot::channel();
        self.0.try_send(answer).unwrap();
        Work {
            reply: answered
                .map(|answer| Ok(answer.unwrap_or_default()))
                .boxed(),
            runtime: None,
            is_cancellable: payload == "read",
        }
    }
}

fn relay() -> (SocketAddr, mpsc::Receiver<Answer>, AbortOnDropHandle<()>) {
    let listener = Listener::bind(&Real, loopback(), agent(1, None).0).unwrap();
    let (addr, (sender, requests)) = (listener.addr(), mpsc::channel(8));
    let serving = listener.dispatch(Arc::new(Relay(sender)), std::future::pending());
    (
        addr,
        requests,
        AbortOnDropHandle::new(tokio::spawn(serving)),
    )
}

#[tokio::test]
async fn abandoned_read_is_dropped_and_abandoned_write_goes_on() {
    let (addr, mut requests, _serving) = relay();
    let pool = Pool::new(agent(2, None).0);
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

#[tokio::test]
async fn listener_of_an_earlier_release_gets_no_cancel_frame() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let (pool, other) = (Pool::new(agent(2, None).0), agent(1, None).0);
    let receive = async {
        let mut stream = greet_by_hand(&socket, &other).await;
        stream.read_exact(&mut [0; 30]).await.unwrap();
        stream
    };
    let mut stream = tokio::select! {
        answer = pool.call(addr, bytes("x"), LONG) => panic!("{answer:?}"),
        stream = receive => stream,
    };
    for text in ["y", "z"] {
        let call = pool.call(addr, bytes(text), LONG);
        let (answer, ()) = tokio::join!(call, echo_by_hand(&mut stream));
        assert_eq!(answer.unwrap(), text);
    }
}
