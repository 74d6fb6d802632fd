//! Size limits, concurrency limits and timeouts.

use super::*;

#[tokio::test]
async fn oversized_frame_closes_connection() {
    let served = serve(agent(1, None).0);
    let mut stream = dial_by_hand(served.addr, &agent(2, None).0).await;
    stream.write_all(&[0xff; 9]).await.unwrap();
    assert_eq!(read_to_close(&mut stream).await, b"");
}

#[tokio::test]
async fn request_above_the_bound_is_not_sent() {
    let limits = Limits {
        payload_bytes: 3,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let pool = Pool::new(None, Arc::new(Real), agent(2, None).0, limits);
    pool.call(served.addr, bytes("abc"), LONG).await.unwrap();
    let error = pool.call(served.addr, bytes("abcd"), LONG).await;
    assert!(matches!(error, Err(RpcError::Large { bytes: 4, .. })));
}

#[tokio::test]
async fn requests_above_limit_get_busy_and_are_not_run() {
    let limits = Limits {
        running: 1,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let pool = testing::pool(agent(2, None).0);
    let first = pool.call(served.addr, bytes("wait"), LONG);
    let second = async {
        served.script.begun_one.notified().await;
        let second = pool.call(served.addr, bytes("x"), LONG).await;
        served.script.go_on.notify_one();
        second
    };
    let (first, second) = tokio::join!(first, second);
    first.unwrap();
    assert!(matches!(second, Err(RpcError::Busy { .. })));
    assert_eq!(served.script.begun.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn connection_limit_is_enforced_and_slots_are_reused() {
    let limits = Limits {
        connections: 1,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let (one, two) = (agent(2, None).0, agent(3, None).0);
    let pool = testing::pool(one);
    pool.call(served.addr, bytes("x"), LONG).await.unwrap();
    let late = testing::pool(two);
    let error = late.call(served.addr, bytes("x"), LONG).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotSent);
    drop(pool);
    // The listener notices the freed slot asynchronously.
    let place = async {
        while late.call(served.addr, bytes("x"), LONG).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LONG, place).await.unwrap();
}

#[tokio::test]
async fn caller_closes_idle_connection_and_reconnects() {
    let limits = Limits {
        idle: SHORT,
        ..Limits::default()
    };
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let other = agent(1, None).0;
    let pool = Pool::new(None, Arc::new(Real), agent(2, None).0, limits);
    for _ in 0..2 {
        let peer = async {
            let mut stream = greet_by_hand(&socket, &other).await;
            echo_by_hand(&mut stream).await;
            assert_eq!(read_to_close(&mut stream).await, b"");
        };
        let (answer, ()) = tokio::join!(pool.call(addr, bytes("x"), LONG), peer);
        answer.unwrap();
    }
}

#[tokio::test]
async fn hung_request_does_not_block_shutdown() {
    let limits = Limits {
        drain: SHORT,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let pool = testing::pool(agent(2, None).0);
    let call = pool.call(served.addr, bytes("wait"), LONG);
    let stop = async {
        served.script.begun_one.notified().await;
        served.stop.send(()).unwrap();
        served.task.await.unwrap();
    };
    let (answer, ()) = tokio::join!(call, stop);
    assert_eq!(answer.unwrap_err().outcome(), Outcome::Unknown);
}

#[tokio::test]
async fn oversized_response_is_error_and_reason_is_truncated() {
    let limits = Limits {
        payload_bytes: 99,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let pool = testing::pool(agent(2, None).0);
    let refusal = async |request| match pool.call(served.addr, bytes(request), LONG).await {
        Err(RpcError::Refused { source, .. }) => source.reason,
        other => panic!("{other:?}"),
    };
    let reason = refusal("answer at length").await;
    assert_eq!(reason, "the answer of 100 bytes is too long");
    assert_eq!(refusal("refuse at length").await, "é".repeat(2_048));
}

#[tokio::test]
async fn blocking_reads_take_no_room_and_renewals_pass_a_full_lane() {
    let limits = Limits {
        running: 1,
        running_total: 1,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let pool = testing::pool(agent(2, None).0);
    let mut waiting = Vec::new();
    for payload in ["block", "block", "wait"] {
        let mut call = Box::pin(pool.call(served.addr, bytes(payload), LONG));
        tokio::select! {
            ended = &mut call => panic!("{ended:?}"),
            () = served.script.begun_one.notified() => waiting.push(call),
        }
    }
    let ordinary = pool.call(served.addr, bytes("x"), LONG).await;
    assert!(matches!(ordinary, Err(RpcError::Busy { .. })));
    pool.call(served.addr, bytes("renew"), LONG).await.unwrap();
}

#[tokio::test]
async fn requests_of_all_connections_share_one_limit() {
    let limits = Limits {
        running_total: 1,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let (one, two) = (
        testing::pool(agent(2, None).0),
        testing::pool(agent(3, None).0),
    );
    let first = one.call(served.addr, bytes("wait"), LONG);
    let second = async {
        served.script.begun_one.notified().await;
        let second = two.call(served.addr, bytes("x"), LONG).await;
        served.script.go_on.notify_one();
        second
    };
    let (first, second) = tokio::join!(first, second);
    first.unwrap();
    assert!(matches!(second, Err(RpcError::Busy { .. })));
    two.call(served.addr, bytes("x"), LONG).await.unwrap();
}

#[tokio::test]
async fn reading_pauses_at_byte_limit() {
    let limits = Limits {
        running_bytes: 4,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let mut stream = dial_by_hand(served.addr, &agent(2, None).0).await;
    let requests = [request(1, "wait"), request(2, "x")].concat();
    stream.write_all(&requests).await.unwrap();
    let mut answer = [0; 33];
    let early = tokio::time::timeout(SHORT, stream.read_exact(&mut answer)).await;
    assert!(early.is_err(), "the second request was run");
    served.script.go_on.notify_one();
    stream.read_exact(&mut answer).await.unwrap();
    assert!(answer.ends_with(b"wait"));
    stream.read_exact(&mut answer[..30]).await.unwrap();
    assert_eq!(answer[29], b'x');
}

#[tokio::test]
async fn listener_closes_idle_connection() {
    let limits = Limits {
        idle: SHORT,
        ..Limits::default()
    };
    let served = serve_at(loopback(), agent(1, None).0, limits);
    let mut stream = dial_by_hand(served.addr, &agent(2, None).0).await;
    assert_eq!(read_to_close(&mut stream).await, b"");
}

#[tokio::test]
async fn missing_hello_times_out() {
    let limits = Limits {
        hello: SHORT,
        ..Limits::default()
    };
    let socket = TcpListener::bind(loopback()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    let pool = Pool::new(None, Arc::new(Real), agent(2, None).0, limits);
    let error = pool.call(addr, bytes("x"), LONG).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotSent);
    match error {
        RpcError::Hello { source, .. } => assert_eq!(source, HelloError::Slow),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn unresponsive_address_times_out() {
    // A full backlog drops new connections, as a firewall would.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(loopback()).unwrap();
    let socket = socket.listen(1).unwrap();
    let addr = socket.local_addr().unwrap();
    let mut waiting = Vec::new();
    while let Ok(stream) = tokio::time::timeout(SHORT * 4, TcpStream::connect(addr)).await {
        waiting.push(stream.unwrap());
    }
    let limits = Limits {
        connect: SHORT,
        ..Limits::default()
    };
    let pool = Pool::new(None, Arc::new(Real), agent(2, None).0, limits);
    match pool.call(addr, bytes("x"), LONG).await.unwrap_err() {
        RpcError::Unreachable { source, .. } => {
            assert_eq!(source.kind(), io::ErrorKind::TimedOut);
        }
        other => panic!("{other:?}"),
    }
}
