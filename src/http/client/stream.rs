//! Streaming requests, for responses that are endless, too large for memory, or very slow.

use std::time::Duration;

use bytes::Bytes;
use reqwest::{Method, Response, StatusCode};

use super::{Client, ClientError, innermost, read, status_error};

/// A timeout that in practice never expires. It is needed because reqwest lets a request replace
/// the client's timeout, but not disable it.
const TEN_YEARS: Duration = Duration::from_hours(10 * 365 * 24);

/// The streamed body of a successful (200) response.
#[derive(Debug)]
pub(crate) struct Download(Response);

impl Download {
    /// The next bytes; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let chunk = self.0.chunk().await;
        chunk.map_err(|error| innermost(&error, None))
    }
}

impl Client {
    /// Sends a request without a timeout, and streams the response. Uses PUT if there is a body to
    /// upload, and GET otherwise.
    pub(crate) async fn stream(
        &self,
        endpoint: &str,
        params: &[(&str, &str)],
        upload: Option<Bytes>,
    ) -> Result<Download, ClientError> {
        let url = self.url(endpoint, "", params)?;
        let method = upload.as_ref().map_or(Method::GET, |_| Method::PUT);
        let body = upload.unwrap_or_default();
        let answer = self.begin(method, url, body, TEN_YEARS).await?;
        let status = answer.status();
        if status == StatusCode::OK {
            return Ok(Download(answer));
        }
        let body = read(answer).await.unwrap_or_else(Bytes::from);
        Err(status_error(status, &body))
    }
}
