//! A proxy that forwards requests below a path prefix, and removes the prefix.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// A running proxy.
pub(crate) struct Proxy {
    addr: SocketAddr,
    prefix: &'static str,
}

impl Proxy {
    pub(crate) async fn start(prefix: &'static str, to: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(pass(stream, prefix, to));
            }
        });
        Self { addr, prefix }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{}/{path}", self.addr, self.prefix)
    }
}

/// Forwards a request and its answer. Like nginx by default, it changes the header `Host`.
async fn pass(mut from: TcpStream, prefix: &str, to: SocketAddr) -> Option<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(from.read_u8().await.ok()?);
    }
    let head = String::from_utf8(head).ok()?;
    let (method, rest) = head.split_once(' ')?;
    let Some(rest) = rest.strip_prefix(prefix) else {
        // Without a body, Chromium would show an error page of its own.
        let answer = b"HTTP/1.0 404 Not Found\r\nContent-Type: text/html\r\n\r\n<p>Not found</p>";
        return from.write_all(answer).await.ok();
    };
    let lines = rest.split("\r\n").filter(|line| {
        let line = line.to_ascii_lowercase();
        !line.starts_with("connection:") && !line.starts_with("host:")
    });
    let (first, others) = lines
        .collect::<Vec<_>>()
        .split_first()
        .map(|(first, others)| (*first, others.join("\r\n")))?;
    let mut stream = TcpStream::connect(to).await.ok()?;
    let head = format!("{method} {first}\r\nHost: upstream\r\nConnection: close\r\n{others}");
    stream.write_all(head.as_bytes()).await.ok()?;
    tokio::io::copy_bidirectional(&mut from, &mut stream)
        .await
        .ok()?;
    Some(())
}
