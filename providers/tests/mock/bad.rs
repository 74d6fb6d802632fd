//! Faulty HTTP responses for tests. A provider must turn each of them into an error.

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::Received;

use crate::Kind;

/// A bad response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BadResponse {
    /// No response.
    Hang,
    /// Starts to send a body, but never finishes it.
    Endless,
    /// Sends a `content-length` that exceeds the client's size limit.
    Announced,
    /// Sends a body that exceeds the client's size limit. The body is chunked, so no
    /// `content-length` reveals its size in advance.
    Oversize,
    /// The connection is closed before the response.
    Reset,
    /// The connection is closed within the body.
    HalfBody,
    /// Status 200 and incomplete JSON.
    HalfJson,
    /// Status 200 and no body.
    Empty,
    /// Status 200 and a login page in HTML.
    LoginPage,
    /// Responds with status 200 and valid JSON that has the wrong structure.
    OtherShape,
    /// A redirect to another host.
    Elsewhere,
    /// A redirect to itself.
    Circle,
    /// Status 500.
    Broken,
    /// Responds with status 503, and asks the client to retry in an hour.
    Busy,
    /// Status 401.
    Unknown,
    /// Status 403.
    Forbidden,
    /// Status 429.
    TooMany,
}

impl BadResponse {
    /// Returns the error kind that a provider must report for this response. A provider that
    /// interprets vendor-specific error codes may differ.
    pub(crate) const fn kind(self) -> Kind {
        match self {
            Self::Hang | Self::Endless => Kind::Timeout,
            Self::Reset | Self::Broken => Kind::Unavailable,
            Self::Busy | Self::TooMany => Kind::Throttled,
            Self::Unknown => Kind::Credentials,
            Self::Forbidden => Kind::Denied,
            _ => Kind::Answer,
        }
    }

    /// Every kind of bad response.
    pub(crate) const ALL: [Self; 17] = [
        Self::Hang,
        Self::Endless,
        Self::Announced,
        Self::Oversize,
        Self::Reset,
        Self::HalfBody,
        Self::HalfJson,
        Self::Empty,
        Self::LoginPage,
        Self::OtherShape,
        Self::Elsewhere,
        Self::Circle,
        Self::Broken,
        Self::Busy,
        Self::Unknown,
        Self::Forbidden,
        Self::TooMany,
    ];
}

/// Sends the faulty response that `bad_response` describes. Returns `true` if the connection stays open.
pub(super) async fn send_bad_response(
    stream: &mut TcpStream,
    bad_response: BadResponse,
    asked: &Received,
) -> bool {
    let json = "content-type: application/json\r\n";
    let whole = |status: u16, headers: &str, body: &str| {
        format!(
            "HTTP/1.1 {status} -\r\n{headers}content-length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    let text = match bad_response {
        BadResponse::Hang => std::future::pending().await,
        BadResponse::Reset => return false,
        BadResponse::Endless | BadResponse::Oversize => {
            return write_chunks(stream, bad_response).await;
        }
        BadResponse::Announced => {
            format!("HTTP/1.1 200 -\r\n{json}content-length: 99999999999\r\n\r\n[")
        }
        BadResponse::HalfBody => {
            let half = format!("HTTP/1.1 200 -\r\n{json}content-length: 1000\r\n\r\n[{{\"a\":");
            let _sent = stream.write_all(half.as_bytes()).await;
            return false;
        }
        BadResponse::HalfJson => whole(200, json, "[{\"a\":"),
        BadResponse::Empty => whole(200, json, ""),
        BadResponse::LoginPage => whole(200, "content-type: text/html\r\n", "<html>Log in</html>"),
        BadResponse::OtherShape => whole(200, json, "{\"hello\":\"world\"}"),
        BadResponse::Elsewhere => whole(302, "location: http://127.0.0.2:9/list\r\n", ""),
        BadResponse::Circle => whole(302, &format!("location: {}\r\n", asked.target), ""),
        BadResponse::Broken => whole(500, json, "{\"message\":\"oops\"}"),
        BadResponse::Busy => whole(503, "retry-after: 3600\r\n", ""),
        BadResponse::Unknown => whole(401, json, "{\"message\":\"who are you\"}"),
        BadResponse::Forbidden => whole(403, json, "{\"message\":\"not you\"}"),
        BadResponse::TooMany => whole(429, json, "{\"message\":\"slow down\"}"),
    };
    stream.write_all(text.as_bytes()).await.is_ok()
}

/// Sends a chunked response whose body never finishes. `BadResponse::Endless` sends one chunk and then
/// hangs forever. `BadResponse::Oversize` keeps sending chunks until the client closes the connection.
/// The return value is always `false`, meaning that the connection cannot be reused.
async fn write_chunks(stream: &mut TcpStream, bad_response: BadResponse) -> bool {
    let head =
        "HTTP/1.1 200 -\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n";
    let chunk = format!("10000\r\n{}\r\n", " ".repeat(0x1_0000));
    let mut is_read = stream.write_all(head.as_bytes()).await.is_ok();
    while is_read {
        is_read = stream.write_all(chunk.as_bytes()).await.is_ok();
        if bad_response == BadResponse::Endless {
            std::future::pending::<()>().await;
        }
    }
    false
}
