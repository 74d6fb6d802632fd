//! Checks over HTTP/2: ping, and the gRPC health checking protocol.

use std::pin::pin;

use bytes::Bytes;
use h2::client::{Connection, SendRequest, handshake};
use hyper::{HeaderMap, Request};
use quorate_definitions::ProbeTls;

use super::socket::dial;
use super::tls::{Connector, Stream};
use super::{Outcome, address};

/// Maximum size of the body of a gRPC response. A health response has seven bytes.
const RESPONSE_BYTES_MAX: usize = 16_384;

/// The names of gRPC's status codes, by number.
const CODES: &str = "OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists \
    PermissionDenied ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented Internal \
    Unavailable DataLoss Unauthenticated";

/// Passing if the ping is answered.
pub(super) async fn ping(address: &str, with: Option<&ProbeTls>, tls: &Connector) -> Outcome {
    let pinging = async {
        let (_keeps_open, mut connection) = open(address, with, tls).await?;
        let mut pings = connection.ping_pong().ok_or("cannot send a ping")?;
        let pong = async { pings.ping(h2::Ping::opaque()).await.map_err(describe) };
        drive(connection, pong).await
    };
    match pinging.await {
        Ok(_pong) => Outcome::passing("HTTP2 ping was successful"),
        Err(error) => Outcome::critical(format!("HTTP2 ping failed: {error}")),
    }
}

/// Runs a gRPC health check, which passes if the server reports `SERVING`. `target` is `host:port`
/// for the whole server, or `host:port/service` for one gRPC service.
pub(super) async fn health(target: &str, with: Option<&ProbeTls>, tls: &Connector) -> Outcome {
    let (address, service) = target.split_once('/').unwrap_or((target, ""));
    let calling = async {
        let (client, connection) = open(address, with, tls).await?;
        drive(connection, call(client, request(address, with)?, service)).await
    };
    match calling.await {
        Ok("SERVING") => Outcome::passing(format!("gRPC check {target}: success")),
        Ok(other) => Outcome::critical(format!("gRPC {target} serving status: {other}")),
        Err(error) => Outcome::critical(format!("gRPC {target}: {error}")),
    }
}

async fn open(
    address: &str,
    with: Option<&ProbeTls>,
    tls: &Connector,
) -> Result<(SendRequest<Bytes>, Connection<Stream>), String> {
    let stream = dial(address, with, Some(b"h2"), tls).await?;
    handshake(stream).await.map_err(describe)
}

/// Runs the connection until `work` is done. No task is spawned, so a timeout closes the socket.
async fn drive<T>(
    connection: Connection<Stream>,
    work: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let mut work = pin!(work);
    let ended = tokio::select! {
        result = &mut work => return result,
        ended = connection => ended,
    };
    // The response may have arrived together with the end of the connection.
    let result = work.await;
    result.map_err(|error| ended.err().map_or(error, describe))
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn describe(error: h2::Error) -> String {
    if error.is_library() {
        format!("the response is not HTTP/2: {error}")
    } else {
        error.to_string()
    }
}

fn request(address: &str, with: Option<&ProbeTls>) -> Result<Request<()>, String> {
    let (host, port) = address::split(address);
    let port = port.parse::<u16>().map(|port| format!(":{port}"));
    let port = port.unwrap_or_default();
    // Proxies route by the authority, so it is the name that the handshake asked for.
    let authority = match with {
        Some(with) if !with.server_name.is_empty() && !with.server_name.contains(':') => {
            with.server_name.clone()
        }
        _ => format!("{}{port}", address::url_host(host)),
    };
    let scheme = if with.is_some() { "https" } else { "http" };
    let url = format!("{scheme}://{authority}/grpc.health.v1.Health/Check");
    let request = Request::post(url)
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    request.body(()).map_err(|error| error.to_string())
}

/// Calls `grpc.health.v1.Health/Check`, and returns the serving status.
async fn call(
    client: SendRequest<Bytes>,
    request: Request<()>,
    service: &str,
) -> Result<&'static str, String> {
    let mut client = client.ready().await.map_err(describe)?;
    let (response, mut sender) = client.send_request(request, false).map_err(describe)?;
    sender.send_data(encode(service), true).map_err(describe)?;
    let (head, mut stream) = response.await.map_err(describe)?.into_parts();
    if !head.status.is_success() && !head.headers.contains_key("grpc-status") {
        return Err(format!("unexpected HTTP status {}", head.status));
    }
    let mut body = Vec::new();
    while let Some(chunk) = stream.data().await {
        body.extend_from_slice(&chunk.map_err(describe)?);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes"));
        }
    }
    // A call that fails at once has its status among the headers.
    let trailers = stream.trailers().await.map_err(describe)?;
    check_status(&trailers.unwrap_or(head.headers))?;
    decode(&body).ok_or_else(|| "the response has no serving status".to_owned())
}

fn check_status(trailers: &HeaderMap) -> Result<(), String> {
    let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
    match text("grpc-status").and_then(|code| code.parse().ok()) {
        Some(0) => Ok(()),
        Some(code) => {
            let name = CODES.split(' ').nth(code).unwrap_or("Unknown");
            let message = text("grpc-message").unwrap_or_default();
            Err(format!("rpc error: code = {name} desc = {message}"))
        }
        None => Err("the response has no gRPC status".to_owned()),
    }
}

/// Encodes gRPC's frame header followed by a `HealthCheckRequest`, whose field 1 is `service`.
fn encode(service: &str) -> Bytes {
    let mut message = Vec::new();
    if !service.is_empty() {
        // postcard writes a string as protobuf does: its length as a varint, then its bytes.
        message = postcard::to_stdvec(&(0x0a_u8, service)).unwrap_or_default();
    }
    let len = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let parts: [&[u8]; 3] = [&[0], &len.to_be_bytes(), &message];
    parts.concat().into()
}

/// Decodes the serving status of a `HealthCheckResponse`; `None` if the message is incomplete.
fn decode(body: &[u8]) -> Option<&'static str> {
    let (head, message) = body.split_at_checked(5)?;
    let len = u32::from_be_bytes(head.get(1..)?.try_into().ok()?);
    let message = message.get(..usize::try_from(len).ok()?)?;
    // `0x08` is the tag of field 1, the serving status. Protobuf omits the field if it is 0.
    Some(match message {
        [0x08, 1, ..] => "SERVING",
        [0x08, 2, ..] => "NOT_SERVING",
        [0x08, 3, ..] => "SERVICE_UNKNOWN",
        _ => "UNKNOWN",
    })
}
