//! gRPC and ping checks.

use super::*;

const DATA: u8 = 0;
const HEADERS: u8 = 1;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let len = u8::try_from(payload.len()).unwrap();
    let head = [0, 0, len, kind, flags, 0, 0, 0, stream];
    [&head, payload].concat()
}

/// The header `:status: 200`.
fn head() -> Vec<u8> {
    frame(HEADERS, 0x4, 1, &[0x88])
}

fn message(status: u8) -> Vec<u8> {
    frame(DATA, 0, 1, &[0, 0, 0, 0, 2, 8, status])
}

fn trailers(before: &[u8], code: &str) -> Vec<u8> {
    let len = [u8::try_from(code.len()).unwrap()];
    let fields = [before, b"\0\x0bgrpc-status", &len, code.as_bytes()];
    frame(HEADERS, 0x5, 1, &fields.concat())
}

/// Serves one call with these frames once the request for `web`, or for no service, is complete.
async fn grpc_server(frames: Vec<Vec<u8>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let bodies: [&[u8]; 2] = [b"\0\0\0\0\x05\x0a\x03web", &[0; 5]];
        let ends = bodies.map(|body| frame(DATA, 0x1, 1, body));
        let mut request = Vec::new();
        while !ends.iter().any(|end| request.ends_with(end)) {
            request.push(stream.read_u8().await.unwrap());
        }
        let response = [frame(4, 0, 0, &[]), frames.concat()].concat();
        stream.write_all(&response).await.unwrap();
        drop(stream.read_to_end(&mut request).await);
    });
    address
}

/// The address of a server that reports `SERVING` once.
pub(super) async fn serving() -> String {
    grpc_server(vec![head(), message(1), trailers(&[], "0")]).await
}

#[tokio::test]
async fn grpc_check_passes_only_with_serving_and_status_ok() {
    let ok = || trailers(&[], "0");
    let padded = frame(DATA, 0x8, 1, &[2, 0, 0, 0, 0, 2, 8, 1, 0, 0]);
    let graceful_goaway = frame(7, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 0]);
    let http1 = b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec();
    let rows = [
        (vec![head(), message(1), ok()], "success"),
        (vec![head(), padded, ok()], "success"),
        (vec![graceful_goaway, head(), message(1), ok()], "success"),
        (vec![head(), message(2), ok()], "status: NOT_SERVING"),
        (vec![head(), message(1), trailers(&[], "14")], "Unavailable"),
        (vec![trailers(&[0x88], "12")], "code = Unimplemented"),
        (vec![head(), ok()], "has no serving status"),
        (vec![frame(3, 0, 1, &[0, 0, 0, 7])], "refused stream"),
        (vec![http1], "not HTTP/2"),
    ];
    for (frames, text) in rows {
        let target = format!("{}/web", grpc_server(frames).await);
        let outcome = health(&target, None, &Connector::default()).await;
        assert_eq!(outcome.health == Health::Passing, text == "success");
        assert!(outcome.output.contains(text), "{text}: {outcome:?}");
    }
}

#[tokio::test]
async fn ping_check_passes_against_an_http2_server() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(stream).await.unwrap();
        drop(connection.accept().await);
    });
    let outcome = ping(&address, None, &Connector::default()).await;
    assert_eq!(outcome, Outcome::passing("HTTP2 ping was successful"));
}
