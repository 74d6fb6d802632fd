//! An agent process, with its log, its API and its exit code.

mod api;

use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;

use super::{PATIENCE, eventually};

/// The program to test: the absolute path in `QUORATE_PROGRAM`, or else the one built with the tests.
pub(crate) fn our_program() -> &'static str {
    static NAMED: LazyLock<Option<String>> =
        LazyLock::new(|| std::env::var("QUORATE_PROGRAM").ok());
    NAMED.as_deref().unwrap_or(env!("CARGO_BIN_EXE_quorate"))
}

/// A running agent. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Agent {
    addr: Ipv4Addr,
    /// The command line before the flags: an optional wrapper command, then the program.
    words: Vec<String>,
    flags: Vec<String>,
    env: Vec<(String, String)>,
    child: Child,
    log: watch::Receiver<Vec<String>>,
    /// The logs of the processes before the last restart, oldest first.
    earlier_logs: Vec<String>,
    client: reqwest::Client,
}

impl Agent {
    pub(crate) fn start(addr: Ipv4Addr, flags: Vec<String>) -> Self {
        Self::start_program(our_program(), addr, flags)
    }

    /// Starts another program with the same flags, such as Consul for a comparison.
    pub(crate) fn start_program(program: &str, addr: Ipv4Addr, flags: Vec<String>) -> Self {
        Self::launch(vec![program.to_owned()], addr, flags, Vec::new())
    }

    /// Starts with only these environment variables.
    pub(crate) fn start_with(
        addr: Ipv4Addr,
        flags: Vec<String>,
        env: Vec<(String, String)>,
    ) -> Self {
        Self::launch(vec![our_program().to_owned()], addr, flags, env)
    }

    /// Starts an agent through a wrapper that execs it, such as `ip netns exec NAME`.
    pub(crate) fn start_through(through: Vec<String>, addr: Ipv4Addr, flags: Vec<String>) -> Self {
        let mut words = through;
        words.push(our_program().to_owned());
        Self::launch(words, addr, flags, Vec::new())
    }

    /// Starts the command `words`, whose last word is the program.
    pub(crate) fn launch(
        words: Vec<String>,
        addr: Ipv4Addr,
        flags: Vec<String>,
        env: Vec<(String, String)>,
    ) -> Self {
        let (child, log) = spawn(&words, &flags, &env);
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(quorate_http::plain_http().unwrap())
            .no_proxy()
            .timeout(PATIENCE)
            .build()
            .unwrap();
        Self {
            addr,
            words,
            flags,
            env,
            child,
            log,
            earlier_logs: Vec::new(),
            client,
        }
    }

    pub(crate) fn addr(&self) -> Ipv4Addr {
        self.addr
    }

    /// The resident memory of the process in KiB.
    pub(crate) fn resident_kib(&self) -> u64 {
        self.status_kib("VmRSS:")
    }

    /// A size in `/proc/PID/status`, in KiB.
    pub(crate) fn status_kib(&self, name: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap();
        let line = status.lines().find(|line| line.starts_with(name));
        let digits = line.unwrap().split_whitespace().nth(1).unwrap();
        digits.parse().unwrap()
    }

    /// The limit of file descriptors of the process.
    pub(crate) fn descriptors_max(&self) -> u64 {
        let path = format!("/proc/{}/limits", self.child.id().unwrap());
        let limits = std::fs::read_to_string(path).unwrap();
        let line = limits
            .lines()
            .find_map(|line| line.strip_prefix("Max open files"));
        let soft = line.unwrap().split_whitespace().next().unwrap();
        soft.parse().unwrap()
    }

    /// The id of the process.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id().unwrap()
    }

    /// Whether every thread of the process is stopped, as by SIGSTOP.
    fn is_stopped(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid())).unwrap();
        threads
            // A thread may exit between the listing and the read.
            .filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("stat")).ok())
            .all(|stat| stat.rsplit(") ").next().unwrap().starts_with('T'))
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) async fn kill(&mut self) {
        self.child.kill().await.unwrap();
    }

    /// Sends a signal by name, such as `TERM`.
    ///
    /// For `STOP` it also waits until the process has stopped. Linux delivers the signal to one
    /// thread, and the other threads keep serving requests until that thread is scheduled.
    pub(crate) async fn signal(&self, name: &str) {
        let pid = self.child.id().unwrap().to_string();
        let sent = Command::new("kill")
            .args([format!("-{name}"), pid])
            .status()
            .await
            .unwrap();
        assert!(sent.success());
        if name == "STOP" {
            eventually("the process stops", || async {
                self.is_stopped().then_some(())
            })
            .await;
        }
    }

    /// Waits for the process to exit and for its log to be read, and returns its exit code.
    pub(crate) async fn ended(&mut self) -> Option<i32> {
        let ending = async {
            let status = self.child.wait().await;
            while self.log.changed().await.is_ok() {}
            status
        };
        let status = tokio::time::timeout(PATIENCE, ending).await;
        status
            .unwrap_or_else(|_| panic!("still runs:\n{}", self.log_text()))
            .unwrap()
            .code()
    }

    /// Starts the same command line again.
    pub(crate) fn restart(&mut self) {
        self.earlier_logs.push(self.log_text());
        (self.child, self.log) = spawn(&self.words, &self.flags, &self.env);
    }

    /// Starts another program with the same flags, as in an upgrade.
    pub(crate) fn restart_as(&mut self, program: &str) {
        self.words = vec![program.to_owned()];
        self.restart();
    }

    /// Waits until the log since the last start has a line with the text, and returns the line.
    pub(crate) async fn logged(&self, text: &str) -> String {
        let mut log = self.log.clone();
        let find = |lines: &Vec<String>| lines.iter().any(|line| line.contains(text));
        let seen = tokio::time::timeout(PATIENCE, log.wait_for(find)).await;
        match seen {
            Ok(Ok(lines)) => lines
                .iter()
                .find(|line| line.contains(text))
                .unwrap()
                .clone(),
            _ => panic!("no log line with `{text}`:\n{}", self.log_text()),
        }
    }

    /// The time of day in the first log line since the last start that has all these texts.
    pub(crate) fn logged_at(&self, texts: &[&str]) -> Option<Duration> {
        let log = self.log.borrow();
        let mut lines = log.iter();
        let line = lines.find(|line| texts.iter().all(|text| line.contains(text)))?;
        Some(time_of_day(line.split_once('Z')?.0))
    }

    /// The log since the last start.
    pub(crate) fn log_text(&self) -> String {
        self.log.borrow().join("\n")
    }
}

/// The time of day of a date and time such as `2026-01-31T10:20:30.456`.
pub(crate) fn time_of_day(text: &str) -> Duration {
    let (_, time) = text.split_once('T').unwrap();
    let parts: Vec<f64> = time.split(':').map(|part| part.parse().unwrap()).collect();
    Duration::from_secs_f64(parts[0].mul_add(3_600.0, parts[1].mul_add(60.0, parts[2])))
}

/// The time from one time of day to a later one, which may be on the next day. Zero if the second
/// one is slightly earlier.
pub(crate) fn from_to(from: Duration, to: Duration) -> Duration {
    let day = Duration::from_hours(24);
    let passed = (to + day).saturating_sub(from).as_secs_f64() % day.as_secs_f64();
    let passed = Duration::from_secs_f64(passed);
    if passed > day / 2 {
        Duration::ZERO
    } else {
        passed
    }
}

/// Prints the logs of the agents if the test fails.
impl Drop for Agent {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for log in &self.earlier_logs {
                println!("--- {}, before a restart\n{log}", self.addr);
            }
            println!("--- {} {:?}\n{}", self.addr, self.flags, self.log_text());
        }
    }
}

fn spawn(
    words: &[String],
    flags: &[String],
    env: &[(String, String)],
) -> (Child, watch::Receiver<Vec<String>>) {
    let mut child = Command::new(&words[0])
        .args(&words[1..])
        .args(flags)
        .env_clear()
        .envs(env.iter().cloned())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let (lines, log) = watch::channel(Vec::new());
    let lines = Arc::new(lines);
    follow(child.stdout.take().unwrap(), Arc::clone(&lines));
    follow(child.stderr.take().unwrap(), lines);
    (child, log)
}

fn follow(from: impl AsyncRead + Unpin + Send + 'static, to: Arc<watch::Sender<Vec<String>>>) {
    tokio::spawn(async move {
        let mut from = BufReader::new(from).lines();
        while let Ok(Some(line)) = from.next_line().await {
            to.send_modify(|log| log.push(line));
        }
    });
}
