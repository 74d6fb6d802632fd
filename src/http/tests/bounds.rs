//! Limits for clients, and how the server stops.

use std::time::Duration;

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{get, send};
use crate::testing::serve_fake;

/// Reads until the server closes the connection.
async fn read_all(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).await.unwrap();
    String::from_utf8(bytes).unwrap()
}

#[tokio::test]
async fn value_size_limit_is_exact() {
    let served = serve_fake().await;
    let longest = "x".repeat(512 * 1024);
    let seen = send(&served, "PUT /v1/kv/a", &longest).await;
    assert_eq!((seen.status, seen.body.as_str()), (200, "true"));
    let seen = send(&served, "PUT /v1/kv/a", &format!("{longest}x")).await;
    let text = "Request body(524289 bytes) too large, max size: 524288 bytes. See the setting \
                limits.kv_max_value_size.";
    assert_eq!((seen.status, seen.body.as_str()), (413, text));
    assert_eq!(served.node.calls().len(), 1);
}

#[tokio::test]
async fn chunked_value_is_limited() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let head = "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = format!("10000\r\n{}\r\n", "x".repeat(0x10000));
    for _chunk in 0..9 {
        stream.write_all(chunk.as_bytes()).await.unwrap();
    }
    let mut head = [0; 12];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 413");
    assert!(served.node.calls().is_empty());
}

#[tokio::test]
async fn oversized_content_length_is_rejected_early() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let head = "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999999\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut head = [0; 12];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 413");
}

#[tokio::test]
async fn early_error_reaches_client_that_sends_before_reading() {
    let served = serve_fake().await;
    // More than the buffers of both sockets hold.
    let body = vec![b'x'; 16 << 20];
    for (line, wanted) in [
        ("PUT /v1/kv/a HTTP/1.1", "Connection: close"),
        ("PUT /v1/txn HTTP/1.1", "HTTP/1.1 413"),
        ("PUT /v1/unknown HTTP/1.1", "HTTP/1.1 404"),
        ("PUT /v1/kv/a HTTP/1.1\r\nmalformed", "HTTP/1.1 400"),
    ] {
        let mut stream = TcpStream::connect(served.addr).await.unwrap();
        let head = format!("{line}\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(&body).await.expect(line);
        let response = read_all(&mut stream).await;
        assert!(response.contains(wanted), "{line}: {response}");
    }
}

#[tokio::test]
async fn oversized_head_is_rejected() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let head = format!("GET /v1/kv/{} HTTP/1.1\r\n", "k".repeat(70_000));
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut head = [0; 10];
    stream.read_exact(&mut head).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 4");
}

#[tokio::test(start_paused = true)]
async fn incomplete_head_times_out() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    stream.write_all(b"GET /v1/status/leader HT").await.unwrap();
    let begun = tokio::time::Instant::now();
    read_all(&mut stream).await;
    assert!(begun.elapsed() >= Duration::from_secs(10));
}

#[tokio::test]
async fn client_that_ends_its_input_gets_the_answer() {
    let served = serve_fake().await;
    let requests = [
        "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n",
        "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx",
    ];
    for request in requests.repeat(10) {
        let mut stream = TcpStream::connect(served.addr).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{request}: {answer}");
    }
}

#[tokio::test]
async fn blocking_read_ends_with_the_input_of_its_client() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"GET /v1/kv/a?wait=10m&index=10 HTTP/1.1\r\nHost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    served.node.waits.notified().await;
    stream.shutdown().await.unwrap();
    assert_eq!(stream.read(&mut [0; 12]).await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn idle_connection_is_closed() {
    let served = serve_fake().await;
    let answered = "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n";
    for begin in ["", "P", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", answered] {
        let mut stream = TcpStream::connect(served.addr).await.unwrap();
        stream.write_all(begin.as_bytes()).await.unwrap();
        tokio::time::sleep(Duration::from_secs(125)).await;
        // A paused clock would not wait for the kernel to close the connection.
        tokio::time::resume();
        let mut rest = Vec::new();
        let closing = stream.read_to_end(&mut rest);
        let closed = tokio::time::timeout(Duration::from_secs(5), closing).await;
        assert!(closed.is_ok(), "{begin:?} stays open");
        tokio::time::pause();
    }
}

#[tokio::test(start_paused = true)]
async fn blocking_read_outlasts_idle_timeout() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"GET /v1/kv/a?index=10&wait=10m HTTP/1.1\r\nHost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    served.node.waits.notified().await;
    let mut answer = [0; 12];
    let answering = stream.read_exact(&mut answer);
    let waited = tokio::time::timeout(Duration::from_mins(9), answering).await;
    assert!(waited.is_err(), "{answer:?}");
    served.stop();
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 500");
}

#[tokio::test(start_paused = true)]
async fn incomplete_body_gives_408() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let head = "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nab";
    stream.write_all(head.as_bytes()).await.unwrap();
    assert!(read_all(&mut stream).await.starts_with("HTTP/1.1 408"));
    assert!(served.node.calls().is_empty());
}

#[tokio::test]
async fn header_case_matches_go() {
    let served = serve_fake().await;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"GET /v1/kv/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let head = read_all(&mut stream).await;
    for line in [
        "X-Consul-Index: 10\r\n",
        "X-Consul-Knownleader: true\r\n",
        "X-Consul-Lastcontact: 3\r\n",
        "X-Consul-Effective-Consistency: leader\r\n",
        "X-Consul-Default-Acl-Policy: allow\r\n",
        "Vary: Accept-Encoding\r\n",
    ] {
        assert!(head.contains(line), "{line}: {head}");
    }
}

#[tokio::test]
async fn connections_per_client_are_limited() {
    let served = serve_fake().await;
    let mut open = Vec::new();
    for _connection in 0..200 {
        open.push(TcpStream::connect(served.addr).await.unwrap());
    }
    let mut refused = TcpStream::connect(served.addr).await.unwrap();
    let answer = read_all(&mut refused).await;
    assert!(answer.starts_with("HTTP/1.1 429"), "{answer}");
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.contains(&format!("Content-Length: {}", body.len())));

    // Silent connections belong to no token, so each of these counts for a client with room.
    for key in 0..200 {
        let mut waiting = TcpStream::connect(served.addr).await.unwrap();
        let blocked = served.node.waits.notified();
        let request = format!("GET /v1/kv/{key}?index=10 HTTP/1.1\r\nHost: a\r\n\r\n");
        waiting.write_all(request.as_bytes()).await.unwrap();
        tokio::select! {
            () = blocked => {}
            answer = read_all(&mut waiting) => panic!("{answer}"),
        }
        open.push(waiting);
    }

    // A program with the same token goes on, except for requests that hold a connection.
    for (request, is_refused) in [
        ("GET /v1/kv/a?index=10", true),
        ("GET /v1/snapshot", true),
        ("GET /v1/kv/a?index=10&wait=1ms&token=other", false),
        ("GET /v1/kv/a", false),
        ("PUT /v1/session/renew/a", false),
        ("PUT /v1/agent/check/pass/a", false),
        ("GET /v1/agent/why", false),
    ] {
        let mut spare = TcpStream::connect(served.addr).await.unwrap();
        let head = format!("{request} HTTP/1.1\r\nHost: a\r\n\r\n");
        spare.write_all(head.as_bytes()).await.unwrap();
        let answer = read_all(&mut spare).await;
        assert!(answer.starts_with("HTTP/1.1 "), "{request}");
        assert_eq!(answer.ends_with(body), is_refused, "{answer}");
    }
}

#[tokio::test]
async fn stop_completes_blocking_reads_and_ends_server() {
    let served = serve_fake().await;
    let waiting = get(&served, "/v1/kv/a?index=10&wait=10m");
    let blocked = served.node.waits.notified();
    let ((), seen) = tokio::join!(blocked.map(|()| served.stop()), waiting);
    assert_eq!(seen.status, 500);
    assert_eq!(seen.header("x-consul-reason"), "stopping");
    served.server.await.unwrap();
    assert!(TcpStream::connect(served.addr).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn stop_closes_idle_connection_immediately() {
    let served = serve_fake().await;
    let mut idle = TcpStream::connect(served.addr).await.unwrap();
    let request = b"GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n";
    idle.write_all(request).await.unwrap();
    let mut head = [0; 12];
    idle.read_exact(&mut head).await.unwrap();
    let begun = tokio::time::Instant::now();
    served.stop();
    served.server.await.unwrap();
    assert_eq!(begun.elapsed(), Duration::ZERO);
    read_all(&mut idle).await;
}

#[tokio::test(start_paused = true)]
async fn stop_waits_five_seconds_for_a_request_and_no_longer() {
    let served = serve_fake().await;
    *served.node.leave_is_held.lock().unwrap() = true;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"PUT /v1/agent/leave HTTP/1.1\r\nHost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    served.node.left.notified().await;
    let begun = tokio::time::Instant::now();
    served.stop();
    served.server.await.unwrap();
    let took = begun.elapsed();
    assert!(
        (Duration::from_secs(5)..Duration::from_secs(6)).contains(&took),
        "{took:?}"
    );
}

#[tokio::test]
async fn leave_completes_after_client_disconnects() {
    let served = serve_fake().await;
    *served.node.leave_is_held.lock().unwrap() = true;
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"PUT /v1/agent/leave HTTP/1.1\r\nHost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    served.node.left.notified().await;
    drop(stream);
    // The server stops only after its last connection ends, which proves that it saw the close.
    served.stop();
    served.server.await.unwrap();
    served.node.may_leave.notify_one();
    served.node.left.notified().await;
    assert_eq!(served.node.calls(), ["leave begun", "leave ended"]);
}

#[tokio::test]
async fn panic_behind_an_endpoint_ends_the_server() {
    let served = serve_fake().await;
    assert_eq!(get(&served, "/v1/agent/version").await.status, 200);
    // With no members, the simulated agent panics when asked to describe itself.
    served.node.members.lock().unwrap().clear();
    let mut stream = TcpStream::connect(served.addr).await.unwrap();
    let request = b"GET /v1/agent/version HTTP/1.1\r\nHost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    assert!(served.server.await.unwrap_err().is_panic());
}
