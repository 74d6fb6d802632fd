//! Percent-encodes the characters in a request line that Go's server accepts and hyper refuses, as
//! in `curl '...?filter=Node=="a"'`.
//!
//! Headers and bodies are never changed. To tell them from the next request line, this follows
//! `Content-Length`. After a body of any other kind, the rest of the connection is left alone.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use percent_encoding::percent_encode_byte;
use tokio::io::{AsyncRead, ReadBuf};

/// How much of a header line is looked at: `Content-Length: ` and any length that fits a `u64`.
const LINE_MAX: usize = 40;

/// A connection whose request lines are escaped.
#[derive(Debug)]
pub(super) struct Escaping<S> {
    pub(super) stream: S,
    position: Position,
    /// The beginning of the current header line.
    line: Vec<u8>,
    /// Escaped input that has not been read yet.
    pending: VecDeque<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    BetweenRequests,
    RequestLine,
    /// In the headers, with the length of the body so far known.
    Headers(usize),
    /// In a body, with the number of bytes that remain.
    Body(usize),
    Unknown,
}

impl<S> Escaping<S> {
    pub(super) const fn new(stream: S) -> Self {
        Self {
            stream,
            position: Position::BetweenRequests,
            line: Vec::new(),
            pending: VecDeque::new(),
        }
    }

    pub(super) fn is_between_requests(&self) -> bool {
        self.position == Position::BetweenRequests
    }

    pub(super) const fn is_within_head(&self) -> bool {
        matches!(self.position, Position::RequestLine | Position::Headers(_))
    }

    /// Advances over `input`, and returns the offsets of the bytes to escape.
    fn scan(&mut self, input: &[u8]) -> Vec<usize> {
        let (mut offsets, mut at) = (Vec::new(), 0);
        while let Some(&byte) = input.get(at) {
            let mut step = 1;
            self.position = match (self.position, byte) {
                (Position::Unknown, _) => break,
                (Position::BetweenRequests, b'\r' | b'\n') => Position::BetweenRequests,
                (Position::RequestLine, b'\n') => Position::Headers(0),
                (Position::BetweenRequests | Position::RequestLine, _) => {
                    let text = until_newline(input, at);
                    let is_refused = |byte: &u8| matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..);
                    let refused = (at..).zip(text).filter(|(_, byte)| is_refused(byte));
                    offsets.extend(refused.map(|(offset, _)| offset));
                    step = text.len();
                    Position::RequestLine
                }
                (Position::Headers(len), b'\n') => self.end_header(len),
                (Position::Headers(len), _) => {
                    let text = until_newline(input, at);
                    let wanted = text.get(..LINE_MAX - self.line.len()).unwrap_or(text);
                    self.line.extend_from_slice(wanted);
                    step = text.len();
                    Position::Headers(len)
                }
                (Position::Body(len), _) => {
                    step = len.min(input.len() - at);
                    Position::body(len - step)
                }
            };
            at += step;
        }
        offsets
    }

    fn end_header(&mut self, len: usize) -> Position {
        self.line.make_ascii_lowercase();
        let position = if let Some(value) = self.line.strip_prefix(b"content-length:") {
            let value = str::from_utf8(value).ok();
            let value = value.filter(|_| self.line.len() < LINE_MAX);
            let len = value.and_then(|value| value.trim().parse().ok());
            len.map_or(Position::Unknown, Position::Headers)
        } else if self.line.starts_with(b"transfer-encoding:") {
            Position::Unknown
        } else if matches!(*self.line, [] | [b'\r']) {
            Position::body(len)
        } else {
            Position::Headers(len)
        };
        self.line.clear();
        position
    }
}

/// The bytes from `at` to the next line feed, or else to the end.
fn until_newline(input: &[u8], at: usize) -> &[u8] {
    let rest = input.get(at..).unwrap_or_default();
    let end = memchr::memchr(b'\n', rest);
    end.and_then(|end| rest.get(..end)).unwrap_or(rest)
}

impl Position {
    const fn body(len: usize) -> Self {
        if len == 0 {
            Self::BetweenRequests
        } else {
            Self::Body(len)
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Escaping<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.pending.is_empty() {
            let start = buf.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
            let input = buf.filled().get(start..).unwrap_or_default();
            let offsets = self.scan(input);
            if offsets.is_empty() {
                return Poll::Ready(Ok(()));
            }
            for (at, byte) in input.iter().enumerate() {
                match offsets.binary_search(&at) {
                    Ok(_) => self.pending.extend(percent_encode_byte(*byte).bytes()),
                    Err(_) => self.pending.push_back(*byte),
                }
            }
            buf.set_filled(start);
        }
        let len = self.pending.len().min(buf.remaining());
        buf.put_slice(&self.pending.drain(..len).collect::<Vec<u8>>());
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn only_request_lines_are_escaped_however_the_input_is_split() {
        let text = |mark: &str| {
            format!(
                "PUT /{mark} HTTP/1.1\r\nA: <\r\nContent-LENGTH: 9\r\n\r\n\nGET /< \n\r\n\
                 GET /?{mark} HTTP/1.1\n\n\
                 PUT /{mark} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n<\r\n0\r\n\r\n"
            )
        };
        for piece in [1, 7, 1000] {
            let (mut client, server) = tokio::io::duplex(piece);
            let sent = text("<\">é");
            tokio::spawn(async move { client.write_all(sent.as_bytes()).await });
            let (mut stream, mut read) = (Escaping::new(server), String::new());
            stream.read_to_string(&mut read).await.unwrap();
            assert_eq!(read, text("%3C%22%3E%C3%A9"));
        }
    }
}
