//! Minimal HTTP and DNS clients. They share CPUs with the servers, so the overhead of a full client
//! library would mask differences between the programs under test.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Header lines with tokens. Each request takes the next one; blocking queries keep that of their
/// connection.
pub(crate) static TOKENS: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

fn next_token() -> String {
    let mut tokens = TOKENS.lock().unwrap();
    let next = tokens.pop_front();
    tokens.extend(next.clone());
    next.unwrap_or_default()
}

/// Sends one request at a time, and panics unless it succeeds.
pub(crate) trait Client {
    async fn connect(agent: Ipv4Addr) -> Self;
    async fn call(&mut self, request: &[u8]);
}

/// One HTTP/1.1 connection.
pub(crate) struct Http {
    stream: TcpStream,
    answer: Vec<u8>,
    /// The length of the answer's head, once it has arrived.
    head_len: usize,
    token: String,
}

impl Http {
    pub(crate) fn request(method: &str, path: &str, body: &str) -> Vec<u8> {
        Self::request_with(&next_token(), method, path, body)
    }

    fn request_with(token: &str, method: &str, path: &str, body: &str) -> Vec<u8> {
        let length = body.len();
        format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{token}Content-Length: {length}\r\n\r\n{body}"
        )
        .into_bytes()
    }

    pub(crate) async fn send(&mut self, request: &[u8]) {
        self.stream.write_all(request).await.unwrap();
    }

    /// Reads one answer, which must have this status.
    pub(crate) async fn receive(&mut self, status: &str) {
        self.read_answer().await.unwrap();
        assert_eq!(self.status(), status, "{}", self.text());
    }

    /// Sends a request, and returns whether it succeeded.
    pub(crate) async fn try_call(&mut self, request: &[u8]) -> bool {
        self.stream.write_all(request).await.is_ok()
            && self.read_answer().await.is_ok()
            && self.status() == "200"
    }

    /// A blocking query at the index of the last answer.
    pub(crate) fn blocking(&self, path: &str) -> Vec<u8> {
        let index = self.header("X-Consul-Index: ").unwrap_or(0);
        Self::request_with(&self.token, "GET", &format!("{path}?index={index}"), "")
    }

    /// The last answer, with its head.
    pub(crate) fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.answer)
    }

    /// A numeric header of the last answer; `name` includes the colon and the space.
    fn header(&self, name: &str) -> Option<usize> {
        let mut lines = self.head().lines();
        lines.find_map(|line| line.strip_prefix(name)?.parse().ok())
    }

    fn head(&self) -> &str {
        str::from_utf8(&self.answer[..self.head_len]).unwrap()
    }

    fn status(&self) -> &str {
        self.head().split(' ').nth(1).unwrap()
    }

    async fn read_answer(&mut self) -> io::Result<()> {
        self.answer.clear();
        self.head_len = 0;
        while self.head_len == 0 {
            self.read_more().await?;
            let end = self.answer.windows(4).position(|it| it == b"\r\n\r\n");
            self.head_len = end.map_or(0, |at| at + 4);
        }
        let len = self.header("Content-Length: ").map(|it| self.head_len + it);
        let is_complete = |answer: &[u8]| match len {
            Some(len) => answer.len() >= len,
            None => answer.ends_with(b"\r\n0\r\n\r\n"),
        };
        while !is_complete(&self.answer) {
            self.read_more().await?;
        }
        Ok(())
    }

    async fn read_more(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.answer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

impl Client for Http {
    async fn connect(agent: Ipv4Addr) -> Self {
        let stream = TcpStream::connect((agent, 8500)).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let answer = Vec::with_capacity(1024);
        Self {
            stream,
            answer,
            head_len: 0,
            token: next_token(),
        }
    }

    async fn call(&mut self, request: &[u8]) {
        self.send(request).await;
        self.receive("200").await;
    }
}

/// One UDP socket.
pub(crate) struct Dns(UdpSocket);

impl Dns {
    /// A query for the addresses of a name.
    pub(crate) fn request(name: &str) -> Vec<u8> {
        let mut message = Message::query();
        message.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
        message.to_vec().unwrap()
    }
}

impl Client for Dns {
    async fn connect(agent: Ipv4Addr) -> Self {
        let socket = UdpSocket::bind((agent, 0)).await.unwrap();
        socket.connect((agent, 8600)).await.unwrap();
        Self(socket)
    }

    async fn call(&mut self, request: &[u8]) {
        let mut answer = [0; 512];
        self.0.send(request).await.unwrap();
        let received = tokio::time::timeout(Duration::from_secs(10), self.0.recv(&mut answer));
        received.await.unwrap().unwrap();
        assert_ne!(answer[6..8], [0, 0], "the answer has no records");
    }
}

/// The result of [`drive`].
#[derive(Default)]
pub(crate) struct Load {
    time: Duration,
    latencies_ms: Vec<f64>,
}

impl Load {
    /// Adds the requests of a further load.
    pub(crate) fn add(&mut self, other: Self) {
        self.time += other.time;
        self.latencies_ms.extend(other.latencies_ms);
    }

    pub(crate) fn per_second(&self) -> f64 {
        f64::from(u32::try_from(self.latencies_ms.len()).unwrap()) / self.time.as_secs_f64()
    }

    pub(crate) fn p99_ms(&self) -> f64 {
        crate::rows::quantile(&self.latencies_ms, 0.99)
    }
}

/// Sends requests over several connections. `request` gets the number of the request and the time
/// since the first one, and returns `None` to end the load.
pub(crate) async fn drive<C: Client>(
    agent: Ipv4Addr,
    connections: usize,
    request: impl Fn(u32, Duration) -> Option<Vec<u8>>,
) -> Load {
    let mut clients = join_all((0..connections).map(|_| C::connect(agent))).await;
    let (sent, began) = (Cell::new(0), Instant::now());
    let send_all = async |client: &mut C| {
        let mut latencies = Vec::new();
        while let Some(request) = request(sent.get(), began.elapsed()) {
            sent.set(sent.get() + 1);
            let asked = Instant::now();
            client.call(&request).await;
            latencies.push(millis_since(asked));
        }
        latencies
    };
    let latencies = join_all(clients.iter_mut().map(send_all)).await;
    Load {
        time: began.elapsed(),
        latencies_ms: latencies.concat(),
    }
}

pub(crate) fn millis_since(instant: Instant) -> f64 {
    instant.elapsed().as_secs_f64() * 1e3
}
