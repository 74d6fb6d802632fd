//! Lets `object_store` send its requests through the providers' HTTP client (ADR 9).

use std::sync::Arc;

use async_trait::async_trait;
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use quorate_discovery::{Io, Reply, Request, Route, xml_element};
use reqwest::StatusCode;

use super::error::{Cause, NoConditions, Refusal};
use super::transfer::PART_BYTES;

/// How much of a store's error is shown. AWS names the policy that refuses last, after three ARNs.
const MESSAGE_CHARS_MAX: usize = 1_500;

#[derive(Debug, Clone)]
pub(super) struct Transport {
    pub(super) io: Io,
    pub(super) route: Arc<Route>,
}

impl HttpConnector for Transport {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, req: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = req.into_parts();
        let is_conditional = head.headers.contains_key("if-none-match");
        let url = head.uri.to_string().parse();
        let sent = self.io.http().send(Request {
            method: head.method,
            url: url.map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?,
            headers: head.headers,
            body: body.collect().await?.to_bytes().into(),
            body_bytes_max: usize::try_from(PART_BYTES).unwrap_or(usize::MAX),
            route: Arc::clone(&self.route),
        });
        let reply = sent.await.map_err(|error| {
            let kind = match error {
                quorate_discovery::HttpError::Connect { .. } => HttpErrorKind::Connect,
                quorate_discovery::HttpError::Broken { .. }
                | quorate_discovery::HttpError::Cut { .. } => HttpErrorKind::Interrupted,
                _ => HttpErrorKind::Unknown,
            };
            HttpError::new(kind, error)
        })?;
        if is_conditional && reply.status == 501 {
            return Err(HttpError::new(HttpErrorKind::Unknown, NoConditions));
        }
        // The library's own error would drop the code and the headers.
        if let Some(refusal) = refusal(&reply) {
            return Err(HttpError::new(HttpErrorKind::Unknown, refusal));
        }
        // rclone sends a range with the status of a whole object.
        let is_range = reply.status == 200 && reply.headers.contains_key("content-range");
        let status = if is_range { 206 } else { reply.status }.try_into();
        let status = status.map_err(|error| HttpError::new(HttpErrorKind::Decode, error))?;
        let mut response = HttpResponse::new(match reply.status {
            ..300 => reply.body.into(),
            _ => message(&reply.body).into(),
        });
        (*response.status_mut(), *response.headers_mut()) = (status, reply.headers);
        Ok(response)
    }
}

fn refusal(reply: &Reply) -> Option<Refusal> {
    let status = StatusCode::from_u16(status_in_batch(reply).unwrap_or(reply.status))
        .ok()
        .filter(|status| !status.is_success())?;
    let code = xml_element(&reply.body, "Code").unwrap_or_default();
    let named = xml_element(&reply.body, "Region");
    let region = reply.header("x-amz-bucket-region").or(named.as_deref());
    Some(Refusal {
        cause: Cause::of(status.as_u16(), &code, region)?,
        text: format!("{status}: {}", message(&reply.body)),
    })
}

/// Azure deletes in a batch, which succeeds even if its only request is refused.
fn status_in_batch(reply: &Reply) -> Option<u16> {
    let body = (reply.status == 202).then_some(&reply.body)?;
    let (_, rest) = str::from_utf8(body).ok()?.split_once("\nHTTP/1.1 ")?;
    rest.get(..3)?.parse().ok()
}

/// The code, message and details of a refusal. The rest can repeat the request with its session token.
pub(super) fn message(body: &[u8]) -> String {
    let parts = ["Code", "Message", "Details"].map(|name| xml_element(body, name));
    let first_lines = parts
        .iter()
        .flatten()
        .filter_map(|part| part.lines().next());
    let text = first_lines.collect::<Vec<_>>().join(": ");
    let shown = text.chars().filter(|c| !c.is_control());
    shown.take(MESSAGE_CHARS_MAX).collect()
}
