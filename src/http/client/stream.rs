//! Streaming requests, for responses that are endless, too large for memory, or very slow.

use std::fs::{File, Metadata};
use std::io::{self, BufRead as _, BufReader};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use quorate_api::limits::WARNING_HEADER;
use reqwest::{Body, Method, Response, StatusCode};

use super::{Client, ClientError, innermost, read, status_error};

/// A timeout that in practice never expires. It is needed because reqwest lets a request replace
/// the client's timeout, but not disable it.
const TEN_YEARS: Duration = Duration::from_hours(10 * 365 * 24);

/// The streamed body of a successful (200) response.
#[derive(Debug)]
pub struct Download(Response);

impl Download {
    /// The agent's warning for the operator.
    pub fn warning(&self) -> Option<&str> {
        self.0.headers().get(WARNING_HEADER)?.to_str().ok()
    }

    /// The next bytes; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let chunk = self.0.chunk().await;
        chunk.map_err(|error| innermost(&error, None))
    }
}

/// A file as a request body. Reading blocks, which does no harm in a command.
struct Upload(BufReader<File>);

impl hyper::body::Body for Upload {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let chunk = Bytes::copy_from_slice(self.0.fill_buf()?);
        self.0.consume(chunk.len());
        Poll::Ready((!chunk.is_empty()).then(|| Ok(Frame::data(chunk))))
    }

    /// The length of the whole file, which becomes `Content-Length`. A pipe has none.
    fn size_hint(&self) -> SizeHint {
        let file = self.0.get_ref().metadata().ok().filter(Metadata::is_file);
        file.map_or_else(SizeHint::new, |file| SizeHint::with_exact(file.len()))
    }
}

impl Client {
    /// Sends a request without a timeout, and streams the response. Uses PUT if there is a file to
    /// upload, and GET otherwise.
    pub async fn stream(
        &self,
        endpoint: &str,
        params: &[(&str, &str)],
        upload: Option<BufReader<File>>,
    ) -> Result<Download, ClientError> {
        let url = self.url(endpoint, "", params)?;
        let method = upload.as_ref().map_or(Method::GET, |_| Method::PUT);
        let body = upload.map_or_else(|| Bytes::new().into(), |file| Body::wrap(Upload(file)));
        let answer = self.begin(method, url, body, TEN_YEARS).await?;
        let status = answer.status();
        if status == StatusCode::OK {
            return Ok(Download(answer));
        }
        let body = read(answer).await.unwrap_or_else(Bytes::from);
        Err(status_error(status, &body))
    }
}
