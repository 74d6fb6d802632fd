//! Peers that are unreachable, shut down, or stop responding.

use super::*;
use crate::rpc::outbound::{Connection, Dialler, Outgoing, Ticket};

#[tokio::test]
async fn disconnect_during_request_is_unknown_outcome() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = testing::pool(agent(2, None).0);
    let peer = async {
        let mut first = greet_by_hand(&socket, &other).await;
        first.read_exact(&mut [0; 30]).await.unwrap();
        drop(first);
        let mut second = greet_by_hand(&socket, &other).await;
        echo_by_hand(&mut second).await;
        second
    };
    let calls = async {
        let error = pool.call(addr, bytes("x"), LONG).await.unwrap_err();
        (error, pool.call(addr, bytes("y"), LONG).await)
    };
    let ((error, answer), _open) = tokio::join!(calls, peer);
    assert!(matches!(error, RpcError::Broken { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert_eq!(answer.unwrap(), "y");
}

#[tokio::test]
async fn closed_port_fails_as_not_sent() {
    // Bound, so that nobody else gets the port, but not listening.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(loopback()).unwrap();
    let addr = socket.local_addr().unwrap();
    let pool = testing::pool(agent(2, None).0);
    let error = pool.call(addr, bytes("x"), LONG).await.unwrap_err();
    assert!(matches!(error, RpcError::Unreachable { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotSent);
}

#[tokio::test]
async fn request_that_comes_after_a_failed_connect_gets_its_error() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(loopback()).unwrap();
    let dialler = Dialler {
        addr: socket.local_addr().unwrap(),
        host: Arc::new(Real),
        identity: agent(2, None).0,
        limits: Limits::default(),
        frames_received: Arc::default(),
        abandoned: Arc::default(),
    };
    let connection = Connection::open(dialler, tokio::sync::broadcast::channel(1).1);
    for is_late in [false, true] {
        assert_eq!(connection.is_closed(), is_late);
        let (reply, answer) = oneshot::channel();
        let request = Outgoing {
            payload: bytes("x"),
            ticket: Ticket::new(),
            reply,
        };
        connection.send(request).await;
        let error = answer.await.unwrap().unwrap_err();
        assert!(matches!(error, RpcError::Unreachable { .. }), "{error}");
    }
}

#[tokio::test]
async fn deadline_closes_connection_to_silent_peer() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = testing::pool(agent(2, None).0);
    let peer = async {
        let silent = greet_by_hand(&socket, &other).await;
        let mut fresh = greet_by_hand(&socket, &other).await;
        echo_by_hand(&mut fresh).await;
        (silent, fresh)
    };
    let calls = async {
        let error = pool.call(addr, bytes("x"), SHORT).await.unwrap_err();
        let answer = pool.call(addr, bytes("y"), LONG).await;
        (error, answer)
    };
    let ((error, answer), _open) = tokio::join!(calls, peer);
    assert!(matches!(error, RpcError::Deadline { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert_eq!(answer.unwrap(), "y");
}

#[tokio::test]
async fn queued_request_is_resent_once_on_new_connection() {
    // A connection that sends nothing, so that all requests stay queued.
    let limits = Limits {
        unsent_bytes: 0,
        ..Limits::default()
    };
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = Pool::new(None, Arc::new(Real), agent(2, None).0, limits);
    let peer = async {
        drop(greet_by_hand(&socket, &other).await);
        drop(greet_by_hand(&socket, &other).await);
    };
    let (answer, ()) = tokio::join!(pool.call(addr, bytes("x"), LONG), peer);
    let error = answer.unwrap_err();
    assert!(matches!(error, RpcError::Broken { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotSent);
    assert!(socket.accept().now_or_never().is_none(), "dialled twice");
}

#[tokio::test]
async fn dial_outlives_the_caller_that_began_it() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = testing::pool(agent(2, None).0);
    let error = pool.call(addr, bytes("x"), SHORT).await.unwrap_err();
    assert!(matches!(error, RpcError::Deadline { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotSent);
    let peer = async {
        let mut stream = greet_by_hand(&socket, &other).await;
        echo_by_hand(&mut stream).await;
        stream
    };
    let (answer, _open) = tokio::join!(pool.call(addr, bytes("y"), LONG), peer);
    assert_eq!(answer.unwrap(), "y", "x was given up and must not be sent");
    assert!(socket.accept().now_or_never().is_none(), "dialled once");
}

#[tokio::test]
async fn address_in_use_is_error() {
    let first = Listener::bind(&Real, loopback(), agent(1, None).0, Limits::default()).unwrap();
    let error =
        Listener::bind(&Real, first.addr(), agent(2, None).0, Limits::default()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
}

#[tokio::test]
async fn dropping_pool_closes_connection() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = testing::pool(agent(2, None).0);
    let call = tokio::spawn(async move { pool.call(addr, bytes("x"), LONG).await });
    let mut stream = greet_by_hand(&socket, &other).await;
    stream.read_exact(&mut [0; 30]).await.unwrap();
    call.abort();
    let rest = read_to_close(&mut stream).await;
    // The connection may close before it has sent the cancellation: a frame of kind 7 for request 0.
    let cancellation = [&[0, 0, 0, 25, 7][..], &[0; 24]].concat();
    assert!(rest.is_empty() || rest == cancellation, "{rest:?}");
}

#[tokio::test]
async fn stopping_peer_finishes_started_requests_only() {
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = testing::pool(agent(2, None).0);
    let peer = async {
        let mut stream = greet_by_hand(&socket, &other).await;
        let mut requests = [0; 60];
        stream.read_exact(&mut requests).await.unwrap();
        // A `Closing` frame (kind 6) with id 1: requests from the second on are not run.
        let mut closing = request(1, "");
        closing[4] = 6;
        stream.write_all(&closing).await.unwrap();
        let (answer, _given_back) = requests.split_at_mut(30);
        answer[4] = 2;
        (stream, answer.to_vec())
    };
    let calls = async {
        let mut taken = Box::pin(pool.call(addr, bytes("x"), LONG));
        let given_back = pool.call(addr, bytes("y"), LONG);
        let error = tokio::select! {
            biased;
            _ = &mut taken => panic!("answered too early"),
            answer = given_back => answer.unwrap_err(),
        };
        (taken, error)
    };
    let ((taken, error), (mut stream, answer)) = tokio::join!(calls, peer);
    assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
    stream.write_all(&answer).await.unwrap();
    assert_eq!(taken.await.unwrap(), "x");
    assert!(read_to_close(&mut stream).await.is_empty());
}
