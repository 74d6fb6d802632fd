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
use tokio::runtime::Handle;

use super::{Client, ClientError, innermost, read, status_error, unless_missing};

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

    /// Writes the rest of the body to `out`. Writing blocks, which does no harm in a command.
    pub async fn copy_to(mut self, mut out: impl io::Write) -> io::Result<()> {
        while let Some(chunk) = self.next().await.map_err(io::Error::other)? {
            out.write_all(&chunk)?;
        }
        Ok(())
    }

    /// The body for a parser that blocks, and so has to run on another thread than the runtime's.
    pub fn into_reader(self) -> impl io::Read + Send {
        Blocking {
            download: self,
            chunk: Bytes::new(),
            runtime: Handle::current(),
        }
    }
}

struct Blocking {
    download: Download,
    chunk: Bytes,
    runtime: Handle,
}

impl io::Read for Blocking {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            let next = self.runtime.block_on(self.download.next());
            match next.map_err(io::Error::other)? {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let part = self.chunk.split_to(buf.len().min(self.chunk.len()));
        part.as_ref().read(buf)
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
        download(answer).await
    }

    /// Like [`Client::find`], but streams the response and has no timeout.
    pub async fn find_streamed(
        &self,
        endpoint: &str,
        rest: &str,
        params: &[(&str, &str)],
    ) -> Result<Option<Download>, ClientError> {
        let url = self.url(endpoint, rest, params)?;
        let answer = self
            .begin(Method::GET, url, Bytes::new(), TEN_YEARS)
            .await?;
        unless_missing(download(answer).await)
    }
}

async fn download(answer: Response) -> Result<Download, ClientError> {
    let status = answer.status();
    if status == StatusCode::OK {
        return Ok(Download(answer));
    }
    let body = read(answer).await.unwrap_or_else(Bytes::from);
    Err(status_error(status, &body))
}
