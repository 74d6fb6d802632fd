//! Checks over HTTP/2: ping, and the gRPC health checking protocol.
//!
//! The few frames that these checks need are encoded by hand (RFC 9113; RFC 7541 for header
//! fields). The headers of a response are ignored, since the health status is in the body.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::Outcome;
use super::socket::dial;
use super::tls::{Connector, Stream};
use crate::definition::ProbeTls;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The largest frame payload that a peer may send by default.
const PAYLOAD_MAX: usize = 16_384;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

/// Marks a `DATA` or `HEADERS` frame as the last frame of its stream.
const END_STREAM: u8 = 0x1;
/// Marks a `SETTINGS` or `PING` frame as an acknowledgement.
const ACK: u8 = 0x1;
/// Flag of `HEADERS`: no further header frames follow.
const END_HEADERS: u8 = 0x4;

/// The content of the ping.
const PAYLOAD: &[u8] = b"quorate!";

struct Frame {
    kind: u8,
    flags: u8,
    payload: Vec<u8>,
}

/// Passing if the ping is answered.
pub(super) async fn ping(address: &str, with: Option<&ProbeTls>, tls: &Connector) -> Outcome {
    let pinging = async {
        let mut stream = open(address, with, tls).await?;
        send(&mut stream, PING, 0, 0, PAYLOAD).await?;
        loop {
            let frame = next(&mut stream).await?;
            if frame.kind == PING && frame.payload == PAYLOAD {
                return Ok::<(), String>(());
            }
        }
    };
    match pinging.await {
        Ok(()) => Outcome::passing("HTTP2 ping was successful"),
        Err(why) => Outcome::critical(format!("HTTP2 ping failed: {why}")),
    }
}

/// Runs a gRPC health check, which passes if the server reports `SERVING`. `target` is `host:port`
/// for the whole server, or `host:port/service` for one gRPC service.
pub(super) async fn health(target: &str, with: Option<&ProbeTls>, tls: &Connector) -> Outcome {
    let (address, service) = target.split_once('/').unwrap_or((target, ""));
    let asking = async {
        let mut stream = open(address, with, tls).await?;
        let headers = request_headers(address, with.is_some());
        send(&mut stream, HEADERS, END_HEADERS, 1, &headers).await?;
        send(&mut stream, DATA, END_STREAM, 1, &question(service)).await?;
        let mut body = Vec::new();
        loop {
            let frame = next(&mut stream).await?;
            match frame.kind {
                DATA => body.extend_from_slice(&frame.payload),
                RST_STREAM => return Err("the server reset the stream".to_owned()),
                _ => {}
            }
            let is_over = matches!(frame.kind, DATA | HEADERS) && frame.flags & END_STREAM != 0;
            if let Some(state) = state(&body) {
                return Ok(state);
            }
            if is_over || body.len() > PAYLOAD_MAX {
                let text = "the response has no serving status; check that the server implements \
                    grpc.health.v1.Health for the requested service";
                return Err(text.to_owned());
            }
        }
    };
    match asking.await {
        Ok("SERVING") => Outcome::passing(format!("gRPC check {target}: success")),
        Ok(other) => Outcome::critical(format!("gRPC {target} serving status: {other}")),
        Err(why) => Outcome::critical(format!("gRPC {target}: {why}")),
    }
}

async fn open(address: &str, with: Option<&ProbeTls>, tls: &Connector) -> Result<Stream, String> {
    let mut stream = dial(address, with, Some(b"h2"), tls).await?;
    let sent = stream.write_all(PREFACE).await;
    sent.map_err(|error| error.to_string())?;
    send(&mut stream, SETTINGS, 0, 0, &[]).await?;
    Ok(stream)
}

async fn send(
    to: &mut Stream,
    kind: u8,
    flags: u8,
    stream: u32,
    payload: &[u8],
) -> Result<(), String> {
    let len = u32::try_from(payload.len()).unwrap_or(u32::MAX);
    let [_, high, middle, low] = len.to_be_bytes();
    let mut frame = vec![high, middle, low, kind, flags];
    frame.extend_from_slice(&stream.to_be_bytes());
    frame.extend_from_slice(payload);
    let sending = async {
        to.write_all(&frame).await?;
        to.flush().await
    };
    sending.await.map_err(|error| error.to_string())
}

/// Reads the next frame. Acknowledges any `SETTINGS` or `PING` request from the peer.
async fn next(from: &mut Stream) -> Result<Frame, String> {
    let mut head = [0; 9];
    let read = from.read_exact(&mut head).await;
    read.map_err(|error| error.to_string())?;
    let [high, middle, low, kind, flags, ..] = head;
    let len = u32::from_be_bytes([0, high, middle, low]);
    let len = usize::try_from(len).unwrap_or(usize::MAX);
    if len > PAYLOAD_MAX {
        return Err("the response is not HTTP/2".to_owned());
    }
    let mut payload = vec![0; len];
    let read = from.read_exact(&mut payload).await;
    read.map_err(|error| error.to_string())?;
    let is_answer = flags & ACK != 0;
    match kind {
        SETTINGS if !is_answer => send(from, SETTINGS, ACK, 0, &[]).await?,
        PING if !is_answer => send(from, PING, ACK, 0, &payload).await?,
        GOAWAY => return Err("the server closed the connection".to_owned()),
        _ => {}
    }
    // If the peer sent a ping of its own, callers could mistake that frame for the reply to our
    // ping. Report the peer's ping as a `SETTINGS` frame, because callers ignore those.
    let kind = if kind == PING && !is_answer {
        SETTINGS
    } else {
        kind
    };
    Ok(Frame {
        kind,
        flags,
        payload,
    })
}

/// The header fields of a gRPC call, uncompressed.
fn request_headers(authority: &str, uses_tls: bool) -> Vec<u8> {
    // `:method: POST` and `:scheme`, each encoded as an index into HPACK's static table.
    let mut block = vec![0x83, if uses_tls { 0x87 } else { 0x86 }];
    // Encode the `:path`, `:authority` and `content-type` headers. Each name is an index into
    // HPACK's static table, and each value is a string literal.
    block.push(0x04);
    put_text(&mut block, "/grpc.health.v1.Health/Check");
    block.push(0x01);
    put_text(&mut block, authority);
    block.extend_from_slice(&[0x0f, 0x10]);
    put_text(&mut block, "application/grpc");
    // `te` is not in HPACK's static table, so both its name and its value are literals.
    block.push(0x00);
    put_text(&mut block, "te");
    put_text(&mut block, "trailers");
    block
}

/// Appends an HPACK string literal: the length as an integer with a 7-bit prefix, then the bytes.
fn put_text(block: &mut Vec<u8>, text: &str) {
    const PREFIX_MAX: usize = 127;
    put_varint(block, text.len().min(PREFIX_MAX));
    if let Some(rest) = text.len().checked_sub(PREFIX_MAX) {
        put_varint(block, rest);
    }
    block.extend_from_slice(text.as_bytes());
}

/// Appends a number in groups of seven bits, lowest first, as both HPACK and protobuf do.
fn put_varint(block: &mut Vec<u8>, mut number: usize) {
    let byte = |number: usize| u8::try_from(number).unwrap_or(u8::MAX);
    while number >= 128 {
        block.push(byte(number % 128 + 128));
        number /= 128;
    }
    block.push(byte(number));
}

/// Encodes the body of a gRPC health request. The body is gRPC's frame header followed by a
/// `HealthCheckRequest`, whose field 1 is `service`.
fn question(service: &str) -> Vec<u8> {
    let mut message = Vec::new();
    if !service.is_empty() {
        message.push(0x0a);
        put_varint(&mut message, service.len());
        message.extend_from_slice(service.as_bytes());
    }
    let mut framed = vec![0];
    let len = u32::try_from(message.len()).unwrap_or(u32::MAX);
    framed.extend_from_slice(&len.to_be_bytes());
    framed.extend_from_slice(&message);
    framed
}

/// Decodes the serving status of a `HealthCheckResponse`; `None` while the message is incomplete.
fn state(body: &[u8]) -> Option<&'static str> {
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
