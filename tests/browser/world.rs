//! Real agents on loopback addresses that belong to one test.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};

use tempfile::{NamedTempFile, TempDir};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::eventually::eventually;

/// The addresses and folders of one test.
pub(crate) struct World {
    net: [u8; 2],
    /// Reserves the address range for as long as it stays bound.
    _taken: UdpSocket,
    dir: TempDir,
}

/// A running agent. Dropping it kills the process.
pub(crate) struct Agent {
    addr: Ipv4Addr,
    flags: Vec<String>,
    env: BTreeMap<String, String>,
    child: Child,
    log: NamedTempFile,
}

/// The offset of the address range that this process tries next. No range is used twice, because
/// the killed agents of an earlier test may still hold their ports.
static NEXT: AtomicU32 = AtomicU32::new(0);

impl World {
    pub(crate) fn new() -> Self {
        let begin = std::process::id();
        let free = |_| {
            let [.., a, b] = (begin + NEXT.fetch_add(1, Ordering::Relaxed)).to_be_bytes();
            // Keep the second octet below the range that other test suites use.
            let net = [20 + a % 70, b];
            let last = SocketAddr::from(([127, net[0], net[1], 254], 8399));
            Some((net, UdpSocket::bind(last).ok()?))
        };
        let (net, taken) = (0..10_000).find_map(free).unwrap();
        Self {
            net,
            _taken: taken,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn addr(&self, n: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, self.net[0], self.net[1], n)
    }

    /// Starts the n-th agent with its web page.
    pub(crate) fn agent(&self, n: u8, more: &[&str]) -> Agent {
        let mut more = more.to_vec();
        more.push("-ui");
        self.agent_without_page(n, &more)
    }

    pub(crate) fn agent_without_page(&self, n: u8, more: &[&str]) -> Agent {
        self.agent_in(n, more, &[])
    }

    /// Starts the n-th agent with only these environment variables.
    pub(crate) fn agent_in(&self, n: u8, more: &[&str], env: &[(&str, &str)]) -> Agent {
        let addr = self.addr(n);
        let data = self.dir.path().join(format!("data-{n}"));
        let mut flags = vec![
            "agent".to_owned(),
            format!("-node=n{n}"),
            format!("-bind={addr}"),
            format!("-client={addr}"),
            format!("-data-dir={}", data.display()),
        ];
        flags.extend(more.iter().map(|flag| (*flag).to_owned()));
        let log = NamedTempFile::new().unwrap();
        let owned = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        let env = env.iter().map(owned).collect();
        let child = spawn(&flags, &env, &log);
        Agent {
            addr,
            flags,
            env,
            child,
            log,
        }
    }

    /// Starts a single-server cluster and waits until it is ready.
    pub(crate) async fn alone(&self) -> Agent {
        let agent = self.agent(1, &["-server", "-bootstrap-expect=1"]);
        agent.ready().await;
        agent
    }

    /// The n-th of three servers, which know each other's addresses.
    pub(crate) fn of_three(&self, n: u8) -> Agent {
        let join: Vec<String> = (1..=3)
            .map(|other| format!("-retry-join={}", self.addr(other)))
            .collect();
        let mut flags = vec!["-server", "-bootstrap-expect=3"];
        flags.extend(join.iter().map(String::as_str));
        self.agent(n, &flags)
    }
}

fn spawn(flags: &[String], env: &BTreeMap<String, String>, log: &NamedTempFile) -> Child {
    Command::new(env!("CARGO_BIN_EXE_quorate-for-browser"))
        .args(flags)
        .env_clear()
        .envs(env)
        .stdin(Stdio::null())
        .stdout(log.as_file().try_clone().unwrap())
        .stderr(log.as_file().try_clone().unwrap())
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

impl Drop for Agent {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            println!("--- {:?}\n{log}", self.flags);
        }
    }
}

impl Agent {
    pub(crate) fn api(&self) -> SocketAddr {
        (self.addr, 8500).into()
    }

    /// The URL of a page.
    pub(crate) fn page(&self, path: &str) -> String {
        format!("http://{}/ui/{path}", self.api())
    }

    pub(crate) async fn kill(&mut self) {
        self.child.kill().await.unwrap();
    }

    /// Starts the same command line again.
    pub(crate) fn restart(&mut self) {
        self.child = spawn(&self.flags, &self.env, &self.log);
    }

    pub(crate) async fn ready(&self) {
        eventually("the agent serves", || async {
            let (status, _) = self.try_ask("GET /v1/status/ready", b"").await?;
            (status == 200).then_some(())
        })
        .await;
    }

    /// Sends a request to the API without a browser. Returns status and body.
    pub(crate) async fn ask(&self, request: &str, body: &[u8]) -> (u16, Vec<u8>) {
        self.try_ask(request, body).await.unwrap()
    }

    pub(crate) async fn try_ask(&self, request: &str, body: &[u8]) -> Option<(u16, Vec<u8>)> {
        let mut stream = TcpStream::connect(self.api()).await.ok()?;
        let len = body.len();
        let head = format!("{request} HTTP/1.0\r\nHost: agent\r\nContent-Length: {len}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.ok()?;
        stream.write_all(body).await.ok()?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.ok()?;
        let end = answer.windows(4).position(|four| four == b"\r\n\r\n")?;
        let status = std::str::from_utf8(answer.get(9..12)?).ok()?;
        Some((status.parse().ok()?, answer.split_off(end + 4)))
    }

    pub(crate) async fn put(&self, key: &str, value: &[u8]) {
        let (status, body) = self.ask(&format!("PUT /v1/kv/{key}"), value).await;
        assert_eq!((status, body.as_slice()), (200, &b"true"[..]), "{key}");
    }

    /// The names of all keys.
    pub(crate) async fn keys(&self) -> Vec<String> {
        let (_, body) = self.ask("GET /v1/kv/?keys", b"").await;
        serde_json::from_slice(&body).unwrap()
    }
}
