//! Messages to a service manager: systemd's notify protocol (`sd_notify(3)`).
//!
//! A unit of `Type=notify` counts as started once the agent's API responds, so a machine finishes
//! booting even if the other servers are missing. Readiness is reported separately, in the unit's
//! status and at `/v1/status/ready`. The main loop pings the watchdog only while the readiness loop
//! (see [`Why::is_live`]) is running, so systemd restarts an agent that hangs.

use std::collections::VecDeque;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Mutex;
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::log::debug;
use quorate_health::status::Why;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};

/// If systemd's socket is full, a notification is retried after this delay. Even when busy, systemd
/// reads from the socket again within a second. A longer delay would hold up the agent's start.
const RESEND_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of queued messages. Beyond this limit, the oldest are dropped.
const QUEUE_MAX: usize = 32;
/// Maximum length of the status, in bytes. systemd accepts messages of 4 KiB.
const STATUS_BYTES_MAX: usize = 2048;

/// Reads an environment variable.
type Variables<'a> = dyn Fn(&str) -> Option<String> + 'a;

/// The service manager, if there is one.
#[derive(Debug)]
pub(crate) struct Manager {
    to: Option<(UnixDatagram, SocketAddr)>,
    /// Interval between watchdog pings; `None` if the watchdog is disabled.
    watchdog_interval: Option<Duration>,
    /// Messages that could not be sent yet, oldest first.
    queue: Mutex<VecDeque<String>>,
    /// Wakes the retry loop when a message to systemd could not be sent.
    queued: Notify,
}

impl Manager {
    /// The service manager that the environment variable `NOTIFY_SOCKET` points to.
    pub(crate) fn of_process() -> Self {
        Self::named(&|name| std::env::var(name).ok(), std::process::id())
    }

    fn named(variable: &Variables<'_>, own_pid: u32) -> Self {
        let named = variable("NOTIFY_SOCKET").filter(|name| !name.is_empty());
        let opened = named.map(|name| {
            let to = address(&name)?;
            let socket = UnixDatagram::unbound()?;
            // Never block the agent, even if systemd stops reading from the socket.
            socket.set_nonblocking(true)?;
            Ok::<_, io::Error>((socket, to))
        });
        let to = opened.and_then(|opened| {
            opened
                .inspect_err(|error| debug!(target: "agent", %error, "cannot connect to the service manager"))
                .ok()
        });
        let number = |name: &str| variable(name)?.parse::<u64>().ok();
        let is_ours = number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(own_pid));
        let limit = number("WATCHDOG_USEC").filter(|limit| is_ours && *limit > 0);
        Self {
            to,
            // Half of the watchdog's timeout, as `sd_watchdog_enabled(3)` recommends.
            watchdog_interval: limit.map(|limit| Duration::from_micros(limit.div_ceil(2))),
            queue: Mutex::default(),
            queued: Notify::new(),
        }
    }

    /// Tells the service manager what the start is waiting for.
    pub(crate) fn waiting(&self, why: &str) {
        self.notify(format!("STATUS={}", one_line(why)));
    }

    /// Notifies the service manager that the agent's API is listening.
    pub(crate) fn started(&self) {
        self.notify("READY=1".to_owned());
    }

    /// Keeps the unit's status in sync with the agent's readiness, and pings the watchdog. Never
    /// returns.
    pub(crate) async fn keep_updated(&self, why: Why) {
        if self.to.is_none() {
            return std::future::pending().await;
        }
        tokio::join!(
            self.report_status(&why),
            self.ping_watchdog(&why),
            self.resend()
        );
    }

    async fn report_status(&self, why: &Why) {
        let mut changes = why.watch();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            self.notify(format!("STATUS={}", one_line(&why.report().line())));
        }
    }

    #[expect(clippy::infinite_loop, reason = "the main loop drops it")]
    async fn ping_watchdog(&self, why: &Why) {
        let Some(every) = self.watchdog_interval else {
            return;
        };
        let mut tick = interval(every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            if why.is_live() {
                // Do not queue a failed watchdog ping for retry: the next ping follows soon.
                let _taken = self.send("WATCHDOG=1");
            }
        }
    }

    /// Resends the notifications that were queued because systemd's socket was full. Never returns.
    #[expect(clippy::infinite_loop, reason = "the main loop drops it")]
    async fn resend(&self) {
        loop {
            if lock(&self.queue).is_empty() {
                self.queued.notified().await;
            }
            tokio::time::sleep(RESEND_DELAY).await;
            self.flush(&mut lock(&self.queue));
        }
    }

    /// Tells the service manager that a reload has started.
    pub(crate) fn reloading(&self) {
        let now = clock_gettime(ClockId::Monotonic);
        let micros = i128::from(now.tv_sec) * 1_000_000 + i128::from(now.tv_nsec) / 1_000;
        self.notify(format!("RELOADING=1\nMONOTONIC_USEC={micros}"));
    }

    /// Tells the service manager that the reload is over, with or without changes.
    pub(crate) fn reloaded(&self) {
        self.notify("READY=1".to_owned());
    }

    /// Tells the service manager that the agent is about to exit.
    pub(crate) fn stopping(&self, why: &str) {
        self.notify(format!("STOPPING=1\nSTATUS={}", one_line(why)));
    }

    /// Queues a message and flushes the queue. If the manager's socket is full, the message is
    /// retried later.
    fn notify(&self, message: String) {
        if self.to.is_none() {
            return;
        }
        let mut queue = lock(&self.queue);
        // Only the newest status matters.
        queue.retain(|old| !(old.starts_with("STATUS=") && message.starts_with("STATUS=")));
        queue.push_back(message);
        if queue.len() > QUEUE_MAX {
            queue.pop_front();
        }
        self.flush(&mut queue);
        if !queue.is_empty() {
            self.queued.notify_one();
        }
    }

    /// Sends queued messages until the manager's socket is full.
    fn flush(&self, queue: &mut VecDeque<String>) {
        while queue.front().is_some_and(|message| self.send(message)) {
            queue.pop_front();
        }
    }

    /// Sends a message. Returns false if the socket is full and the message should be retried.
    fn send(&self, message: &str) -> bool {
        let Some((socket, to)) = &self.to else {
            return true;
        };
        let Err(error) = socket.send_to_addr(message.as_bytes(), to) else {
            return true;
        };
        debug!(target: "agent", %error, "cannot send to the service manager");
        error.kind() != io::ErrorKind::WouldBlock
    }
}

/// Parses a unix socket address. `@name` denotes a socket in Linux's abstract namespace; anything
/// else is a path.
fn address(name: &str) -> io::Result<SocketAddr> {
    match name.strip_prefix('@') {
        None => SocketAddr::from_pathname(name),
        #[cfg(target_os = "linux")]
        Some(name) => {
            use std::os::linux::net::SocketAddrExt as _;
            SocketAddr::from_abstract_name(name)
        }
        #[cfg(not(target_os = "linux"))]
        Some(_) => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Shortens a status to one line.
fn one_line(text: &str) -> String {
    let mut line = text.replace(char::is_control, " ");
    line.truncate(line.ceil_char_boundary(STATUS_BYTES_MAX));
    line
}

#[cfg(test)]
mod tests {
    use quorate_autojoin::why::{Diagnosis, Readiness};
    use quorate_base::types::Reason;

    use super::*;

    /// A manager at a path in `dir`, and the socket that receives its messages.
    fn manager(dir: &std::path::Path, more: &[(&str, &str)]) -> (Manager, UnixDatagram) {
        let path = dir.join("notify");
        let received = UnixDatagram::bind(&path).unwrap();
        received.set_nonblocking(true).unwrap();
        let variable = |name: &str| match name {
            "NOTIFY_SOCKET" => Some(path.to_str().unwrap().to_owned()),
            name => {
                let found = more.iter().find(|(known, _)| *known == name);
                found.map(|(_, value)| (*value).to_owned())
            }
        };
        (Manager::named(&variable, 7), received)
    }

    fn received(at: &UnixDatagram) -> Vec<String> {
        let mut all = Vec::new();
        let mut buffer = [0; 4096];
        while let Ok(len) = at.recv(&mut buffer) {
            all.push(String::from_utf8(buffer[..len].to_vec()).unwrap());
        }
        all
    }

    fn diagnosis(readiness: Readiness) -> Diagnosis {
        Diagnosis {
            readiness,
            findings: Vec::new(),
        }
    }

    fn why() -> Why {
        let (_statuses, seen) = tokio::sync::watch::channel(Vec::new());
        Why::new(
            seen,
            quorate_api::warnings::Warnings::default(),
            tokio::sync::watch::Sender::new(false),
            0,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn ready_is_sent_before_serving_and_status_has_reason() {
        let dir = tempfile::tempdir().unwrap();
        let (manager, at) = manager(dir.path(), &[]);
        let why = why();
        manager.started();
        assert_eq!(received(&at), ["READY=1"]);
        let telling = async {
            for reason in [Reason::NoLeader, Reason::Ready, Reason::QuorumLost] {
                why.publish(diagnosis(Readiness::plain(reason)), false, 0);
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            () = telling => {}
            () = manager.keep_updated(why.clone()) => {}
        }
        manager.stopping("leaving:\nthe agent is on its way out");
        let status = |reason: Reason| format!("STATUS={reason}: {}", reason.prose());
        assert_eq!(
            received(&at),
            [
                status(Reason::NoLeader),
                status(Reason::Ready),
                status(Reason::QuorumLost),
                "STOPPING=1\nSTATUS=leaving: the agent is on its way out".to_owned(),
            ]
        );
    }

    #[test]
    fn reloading_carries_monotonic_timestamp() {
        let dir = tempfile::tempdir().unwrap();
        let (manager, at) = manager(dir.path(), &[]);
        let micros = || {
            manager.reloading();
            let sent = received(&at).remove(0);
            let time = sent.strip_prefix("RELOADING=1\nMONOTONIC_USEC=");
            time.unwrap().parse::<u64>().unwrap()
        };
        let before = micros();
        std::thread::yield_now();
        assert!(micros() >= before && before > 0);
        manager.reloaded();
        assert_eq!(received(&at), ["READY=1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn queued_notifications_are_resent_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let (manager, at) = manager(dir.path(), &[]);
        let why = why();
        // Fill the queue of the socket.
        while manager.send("STATUS=noise") {}
        manager.started();
        manager.reloading();
        manager.reloaded();
        let updating = async {
            why.publish(diagnosis(Readiness::plain(Reason::NoLeader)), false, 0);
            tokio::time::sleep(RESEND_DELAY * 3).await;
            let noise = received(&at);
            assert!(noise.iter().all(|message| message == "STATUS=noise"));
            tokio::time::sleep(RESEND_DELAY * 2).await;
            received(&at)
        };
        let sent = tokio::select! {
            sent = updating => sent,
            () = manager.keep_updated(why.clone()) => unreachable!(),
        };
        let kinds: Vec<&str> = sent
            .iter()
            .map(|message| message.split('=').next().unwrap())
            .collect();
        assert_eq!(kinds, ["READY", "RELOADING", "READY", "STATUS"]);
    }

    #[tokio::test(start_paused = true)]
    async fn watchdog_stops_when_main_loop_hangs() {
        let dir = tempfile::tempdir().unwrap();
        let (manager, at) = manager(dir.path(), &[("WATCHDOG_USEC", "2000000")]);
        let why = why();
        let fed = |at: &UnixDatagram| received(at).iter().filter(|w| *w == "WATCHDOG=1").count();
        let turning = async {
            let mut while_turning = 0;
            for _ in 0..20 {
                why.publish(diagnosis(Readiness::plain(Reason::NoLeader)), false, 0);
                tokio::time::sleep(Duration::from_secs(1)).await;
                while_turning += fed(&at);
            }
            // The readiness loop hangs.
            tokio::time::sleep(Duration::from_secs(6)).await;
            fed(&at);
            tokio::time::sleep(Duration::from_secs(20)).await;
            (while_turning, fed(&at))
        };
        tokio::select! {
            () = manager.keep_updated(why.clone()) => {}
            (while_turning, after) = turning => {
                assert!((19..=21).contains(&while_turning), "{while_turning}");
                assert_eq!(after, 0);
            }
        }
    }

    #[test]
    fn status_is_one_line_of_bounded_length() {
        assert_eq!(one_line("a\nb\tc\u{7f}d"), "a b c d");
        let long = one_line(&"é".repeat(5_000));
        assert!((STATUS_BYTES_MAX..STATUS_BYTES_MAX + 4).contains(&long.len()));
    }

    #[test]
    fn unread_notify_socket_does_not_block() {
        let dir = tempfile::tempdir().unwrap();
        let (manager, at) = manager(dir.path(), &[]);
        let (done, is_done) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            for _ in 0..10_000 {
                manager.stopping("on its way out");
            }
            done.send(lock(&manager.queue).len()).unwrap();
        });
        let queue = is_done.recv_timeout(Duration::from_secs(20)).unwrap();
        assert_eq!(queue, QUEUE_MAX);
        assert!(received(&at).len() < 10_000);
    }

    #[test]
    fn watchdog_of_another_process_is_not_fed() {
        let dir = tempfile::tempdir().unwrap();
        for (pid, is_ours) in [("7", true), ("8", false)] {
            let more = [("WATCHDOG_USEC", "2000000"), ("WATCHDOG_PID", pid)];
            let (manager, _at) = manager(dir.path(), &more);
            std::fs::remove_file(dir.path().join("notify")).unwrap();
            let every = is_ours.then_some(Duration::from_secs(1));
            assert_eq!(manager.watchdog_interval, every, "{pid}");
        }
    }
}
