//! Checks against real sockets and programs.

mod docker;
mod http;
mod http2;
mod tls;

use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_definitions::{HttpProbe, ProbeTls};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, UdpSocket};
use tokio_rustls::LazyConfigAcceptor;

use super::http::run as run_http;
use super::http2::{health, ping};
use super::output::Tail;
use super::tls::Connector;
use super::*;

/// A time limit that only a hang reaches.
const LIMIT: Duration = Duration::from_secs(30);

/// Serves one connection with a fixed answer, and returns the address.
async fn answering(answer: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut question = [0; 1024];
        assert_ne!(stream.read(&mut question).await.unwrap(), 0);
        stream.write_all(&answer).await.unwrap();
        // Wait until the client closes the connection.
        while stream.read(&mut question).await.is_ok_and(|read| read > 0) {}
    });
    address
}

/// An address that no process listens on.
async fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    listener.local_addr().unwrap().to_string()
}

#[tokio::test]
async fn http_status_determines_health() {
    for (status, health) in [
        ("200 OK", Health::Passing),
        ("204 No Content", Health::Passing),
        ("429 Too Many Requests", Health::Warning),
        ("500 Internal Server Error", Health::Critical),
    ] {
        let answer = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
        let address = answering(answer.into_bytes()).await;
        let http = HttpProbe {
            url: format!("http://user:secret@{address}/health"),
            ..HttpProbe::default()
        };
        let outcome = run_http(&http, &Connector::default(), LIMIT, 100).await;
        assert_eq!(outcome.health, health, "{outcome:?}");
        let shown = format!("HTTP GET http://user:***@{address}/health: {status} Output: ");
        assert_eq!(outcome.output, shown);
    }
}

#[tokio::test]
async fn refused_connection_is_critical_with_consul_text() {
    let tls = Connector::default();
    let address = nobody().await;
    let http = HttpProbe {
        url: format!("http://{address}/"),
        ..HttpProbe::default()
    };
    let datagrams = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let silent = datagrams.local_addr().unwrap().to_string();
    let time_limit = Duration::from_millis(50);
    assert_eq!(
        socket::udp(&silent, time_limit).await.health,
        Health::Passing
    );
    drop(datagrams);
    for outcome in [
        run_http(&http, &tls, LIMIT, 100).await,
        socket::tcp(&address, None, &tls).await,
        socket::udp(&silent, Duration::from_secs(10)).await,
        ping(&address, None, &tls).await,
        health(&address, None, &tls).await,
    ] {
        assert_eq!(outcome.health, Health::Critical, "{outcome:?}");
        assert!(outcome.output.contains("connection refused"), "{outcome:?}");
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let outcome = socket::tcp(&address, None, &tls).await;
    assert_eq!(
        outcome,
        Outcome::passing(format!("TCP connect {address}: Success"))
    );
}

#[tokio::test]
async fn only_http2_checks_offer_an_application_protocol() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let offered = async || {
        let (stream, _) = listener.accept().await.unwrap();
        let acceptor = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream);
        let handshake = acceptor.await.unwrap();
        let hello = handshake.client_hello();
        let protocols = hello.alpn().into_iter().flatten();
        protocols.map(<[u8]>::to_vec).collect::<Vec<_>>()
    };
    let with = ProbeTls {
        server_name: String::new(),
        skips_verify: true,
    };
    let tls = Connector::default();
    let (protocols, _) = tokio::join!(offered(), ping(&address, Some(&with), &tls));
    assert_eq!(protocols, [b"h2".to_vec()]);
    let (protocols, _) = tokio::join!(offered(), socket::tcp(&address, Some(&with), &tls));
    assert!(protocols.is_empty(), "{protocols:?}");
}

#[test]
fn udp_check_is_critical_if_name_resolution_hangs() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime
        .enable_all()
        .start_paused(true)
        .max_blocking_threads(1);
    runtime.build().unwrap().block_on(async {
        // Occupy the only thread on which names are resolved.
        let (_release, released) = std::sync::mpsc::channel::<()>();
        let _busy = tokio::task::spawn_blocking(move || released.recv());
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = format!("localhost:{}", server.local_addr().unwrap().port());
        let mut check = Box::pin(socket::udp(&address, UDP_TIMEOUT));
        assert_eq!(check.as_mut().now_or_never(), None);
        tokio::time::advance(SOCKET_TIMEOUT * 2).await;
        let expected = format!("dial udp {address}: name resolution timed out");
        assert_eq!(check.await, Outcome::critical(expected));
    });
}

async fn script(text: &str, time_limit: Duration) -> Outcome {
    let args = ["/bin/sh", "-c", text].map(str::to_owned);
    script::run(&args, time_limit, 8).await
}

#[tokio::test]
async fn exit_code_of_a_program_is_the_state() {
    let rows = [
        ("echo fine", Health::Passing, "fine\n"),
        ("echo so >&2; exit 1", Health::Warning, "so\n"),
        ("exit 2", Health::Critical, ""),
        ("kill $$", Health::Critical, ""),
        (
            "printf 0123456789",
            Health::Passing,
            "Captured 8 of 10 bytes\n...\n23456789",
        ),
    ];
    for (text, health, output) in rows {
        let output = output.to_owned();
        let found = script(text, Duration::from_secs(30)).await;
        assert_eq!(found, Outcome { health, output }, "{text}");
    }
    let none = script::run(&["/no/such".to_owned()], Duration::from_secs(30), 8).await;
    assert_eq!(none.health, Health::Critical);
}

#[tokio::test]
async fn timeout_kills_program_and_children() {
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("fifo");
    let made = std::process::Command::new("mkfifo").arg(&fifo).status();
    assert!(made.unwrap().success());
    // The process that reads the pipe is a child of the check, and the pipe closes when it ends.
    let text = format!("cat {0} & exec sleep 3600 > {0}", fifo.display());
    let found = script(&text, Duration::from_millis(300)).await;
    assert_eq!(found, Outcome::critical("Timed out (300ms) running check"));
    let writing = tokio::net::unix::pipe::OpenOptions::new();
    let gone = async {
        // Opening the pipe for writing fails once no process reads it.
        while writing.open_sender(&fifo).is_ok() {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(30), gone).await.unwrap();
}

#[tokio::test]
async fn background_job_outlives_a_check_or_handler_that_ends_normally() {
    for is_handler in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let fifo = dir.path().join("fifo");
        // The job waits until the pipe has a reader, which it gets only after the program's end.
        let text = "mkfifo $0; (echo alive >$0) >/dev/null 2>&1 &";
        let args = ["/bin/sh", "-c", text, fifo.to_str().unwrap()].map(str::to_owned);
        if is_handler {
            let handler = quorate_definitions::Handler::Program(args.into());
            run_handler(&handler, 1, &1.into()).await.unwrap();
        } else {
            assert_eq!(script::run(&args, LIMIT, 8).await, Outcome::passing(""));
        }
        let pipe = tokio::net::unix::pipe::OpenOptions::new().open_receiver(&fifo);
        let first = timeout(LIMIT, pipe.unwrap().read_u8()).await;
        assert_eq!(first.unwrap().unwrap(), b'a');
    }
}

#[test]
fn output_keeps_only_its_tail() {
    let mut tail = Tail::new(4);
    tail.push(b"123");
    assert_eq!(tail.text_with_count(), "123");
    tail.push(b"456");
    assert_eq!(tail.text(), "3456");
    tail.push(b"abcdefgh");
    assert_eq!(tail.text_with_count(), "Captured 4 of 14 bytes\n...\nefgh");
}
