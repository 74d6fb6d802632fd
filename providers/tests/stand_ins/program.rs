//! Runs an external program for a test on its own address, captures its output, and stops it.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use tempfile::TempDir;

use crate::eventually::within;

/// On a busy machine, kube-apiserver takes over 40 s to start.
const START_TIMEOUT: Duration = Duration::from_mins(3);

/// The environment variable that names the directory of the programs.
const FOLDER: &str = "QUORATE_STAND_INS";

/// How many log lines a failed test shows.
const LINES: usize = 20;

static SANDBOXES: AtomicU8 = AtomicU8::new(0);

/// Returns the path of an installed program, and fails the test if it is missing.
pub(crate) fn program(name: &str) -> PathBuf {
    let Some(folder) = std::env::var_os(FOLDER) else {
        panic!("run `just stand-ins`, or name the programs' folder in {FOLDER}");
    };
    let path = Path::new(&folder).join(name);
    assert!(path.exists(), "there is no {}", path.display());
    path
}

/// A loopback address and a directory for one test.
///
/// The address is computed from the process id and a counter, so that no other process can take a
/// port between the check that it is free and the program's start.
#[derive(Debug)]
pub(crate) struct Sandbox {
    ip: Ipv4Addr,
    folder: TempDir,
}

impl Sandbox {
    pub(crate) fn new() -> Self {
        let process = u8::try_from(std::process::id() % 90).unwrap();
        let sandbox = SANDBOXES.fetch_add(1, Ordering::Relaxed);
        Self {
            // Agents in other tests use 127.100 and above.
            ip: Ipv4Addr::new(127, process + 2, sandbox, 1),
            folder: folder(),
        }
    }

    /// Uses 127.0.0.1, for programs that listen only on configured addresses.
    pub(crate) fn on_localhost() -> Self {
        let (ip, folder) = (Ipv4Addr::LOCALHOST, folder());
        Self { ip, folder }
    }

    /// A port that is free for TCP and UDP.
    pub(crate) fn port(&self) -> SocketAddrV4 {
        let free = || {
            let tcp = TcpListener::bind((self.ip, 0)).ok()?;
            let port = tcp.local_addr().ok()?.port();
            UdpSocket::bind((self.ip, port)).ok()?;
            Some(SocketAddrV4::new(self.ip, port))
        };
        std::iter::repeat_with(free)
            .take(100)
            .flatten()
            .next()
            .unwrap()
    }

    /// A path in the directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a file into the directory.
    pub(crate) fn write(&self, name: &str, content: &str) -> String {
        std::fs::write(self.path(name), content).unwrap();
        self.text(name)
    }

    /// A path in the directory, as a string.
    pub(crate) fn text(&self, name: &str) -> String {
        self.path(name).to_str().unwrap().to_owned()
    }
}

/// A directory whose name does not begin with a dot, because some programs ignore such folders.
fn folder() -> TempDir {
    tempfile::Builder::new()
        .prefix("stand-in-")
        .tempdir()
        .unwrap()
}

/// A running program. It is stopped when dropped.
#[derive(Debug)]
pub(crate) struct Program {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Program {
    /// Starts a program, and waits until the readiness check `is_ready` returns `true`.
    pub(crate) async fn start<F>(
        path: &Path,
        sandbox: &Sandbox,
        args: &[String],
        is_ready: impl FnMut() -> F,
    ) -> Self
    where
        F: Future<Output = bool>,
    {
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let log = sandbox.path(&format!("{name}.log"));
        let file = File::create(&log).unwrap();
        let child = Command::new(path)
            .args(args)
            .current_dir(sandbox.path(""))
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn()
            .unwrap();
        let mut program = Self { name, child, log };
        program.wait(is_ready).await;
        program
    }

    async fn wait<F: Future<Output = bool>>(&mut self, mut is_ready: impl FnMut() -> F) {
        let what = format!("{} answers", self.name);
        let Self { name, child, .. } = self;
        let ready = within(START_TIMEOUT, &what, || {
            let ended = child.try_wait().unwrap();
            let answer = is_ready();
            async move {
                match ended {
                    Some(status) => Some(Err(status)),
                    None => answer.await.then_some(Ok(())),
                }
            }
        });
        if let Err(status) = ready.await {
            panic!("{name} exited unexpectedly with {status}");
        }
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // Killing is safe: until the child is reaped, its process id cannot be reused.
        let _killed = self.child.kill();
        let _status = self.child.wait();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            let first = log.lines().count().saturating_sub(LINES);
            let last: Vec<&str> = log.lines().skip(first).collect();
            println!("last log lines of {}:\n{}", self.name, last.join("\n"));
        }
    }
}
