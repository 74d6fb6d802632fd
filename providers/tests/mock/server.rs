//! The mock HTTP server's request handling. Checks each request against what the test expects, and
//! sends the prepared response.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::bad::send_bad_response;
use super::exchange::Response;
use super::{Received, State};

pub(super) async fn serve(mut stream: TcpStream, addr: SocketAddr, state: Arc<Mutex<State>>) {
    while let Some(asked) = read_request(&mut stream).await {
        let play = match_request(&mut state.lock().unwrap(), &asked);
        let goes_on = match play {
            Response::Reply {
                status,
                headers,
                body,
            } => {
                let body = body.replace("{addr}", &addr.to_string());
                let mut text = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n", body.len());
                for (name, value) in &headers {
                    write!(
                        text,
                        "{name}: {}\r\n",
                        value.replace("{addr}", &addr.to_string())
                    )
                    .unwrap();
                }
                text = format!("{text}\r\n{body}");
                stream.write_all(text.as_bytes()).await.is_ok()
            }
            Response::BadResponse(bad_response) => {
                send_bad_response(&mut stream, bad_response, &asked).await
            }
        };
        if !goes_on {
            // Dropping is not enough: a process that another test is starting holds a copy of the
            // socket for a moment, in which a paused clock would jump to the client's timeout.
            let _closed = stream.shutdown().await;
            return;
        }
    }
}

fn match_request(state: &mut State, asked: &Received) -> Response {
    let is_next = state
        .exchanges
        .front()
        .is_some_and(|exchange| exchange.target == asked.target);
    let fallback = state.fallback.as_ref().filter(|_| !is_next);
    if let Some(exchange) = fallback.filter(|exchange| asked.target.ends_with(&exchange.target)) {
        return exchange.response.clone();
    }
    state.asked.push(asked.clone());
    if let Some(bad_response) = state.always {
        return Response::BadResponse(bad_response);
    }
    let Some(exchange) = state.exchanges.pop_front() else {
        state.mismatches.push(format!(
            "one request too many: {} {}",
            asked.method, asked.target
        ));
        return unexpected();
    };
    let mut mismatches = Vec::new();
    if (asked.method.as_str(), &asked.target) != (exchange.method, &exchange.target) {
        mismatches.push(format!(
            "asked {} {}, recorded {} {}",
            asked.method, asked.target, exchange.method, exchange.target
        ));
    }
    for (name, value) in &exchange.headers {
        let actual = asked.headers.get(name);
        if actual != Some(value) {
            mismatches.push(format!(
                "{}: header {name} is {actual:?}, not {value}",
                exchange.target
            ));
        }
    }
    if let Some(body) = exchange.body.as_ref().filter(|body| **body != asked.body) {
        mismatches.push(format!(
            "{}: body is {}, not {body}",
            exchange.target, asked.body
        ));
    }
    if mismatches.is_empty() {
        return exchange.response;
    }
    state.mismatches.append(&mut mismatches);
    unexpected()
}

fn unexpected() -> Response {
    Response::Reply {
        status: 418,
        headers: Vec::new(),
        body: "not what was recorded".to_owned(),
    }
}

async fn read_request(stream: &mut TcpStream) -> Option<Received> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?);
    }
    let head = String::from_utf8(head).ok()?;
    let mut lines = head.lines();
    let mut first = lines.next()?.split(' ');
    let (method, target) = (first.next()?.to_owned(), first.next()?.to_owned());
    let pair = |line: &str| {
        let (name, value) = line.split_once(':')?;
        Some((name.to_ascii_lowercase(), value.trim().to_owned()))
    };
    let headers: BTreeMap<String, String> = lines.filter_map(pair).collect();
    let length = headers
        .get("content-length")
        .map_or(0, |text| text.parse().unwrap());
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.ok()?;
    Some(Received {
        method,
        target,
        headers,
        body: String::from_utf8_lossy(&body).into_owned(),
    })
}
