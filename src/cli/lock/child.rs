//! Runs the child process of `quorate lock`. Stopping the child also stops any processes that the
//! child spawned.

use std::io::{self, IsTerminal as _};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

/// How long to wait after SIGTERM before killing the child process. Consul uses the same delay.
const GRACE: Duration = Duration::from_secs(5);
/// How often to poll whether all processes in the child's process group have exited. Polling is
/// needed because the group may contain grandchildren, and `wait` works only on direct children.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// A running program.
pub(super) struct Child {
    process: tokio::process::Child,
    pid: Pid,
    has_own_group: bool,
}

impl Child {
    pub(super) fn start(mut command: Command, passes_stdin: bool) -> io::Result<Self> {
        if !passes_stdin {
            command.stdin(Stdio::null());
        }
        // Give the child its own process group, unless the child needs to read from the terminal. A
        // new group would be in the background, and only the foreground group can read from a
        // terminal.
        let has_own_group = !(passes_stdin && io::stdin().is_terminal());
        if has_own_group {
            command.process_group(0);
        }
        let process = command
            .env("CONSUL_LOCK_HELD", "true")
            .kill_on_drop(true)
            .spawn()?;
        let pid = process.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let pid = pid.ok_or_else(|| io::Error::other("the process has no id"))?;
        Ok(Self {
            process,
            pid,
            has_own_group,
        })
    }

    /// Waits for the child to exit, and forwards SIGHUP to it meanwhile. Without this forwarding,
    /// closing the terminal would kill only `quorate lock`, and the child would keep running
    /// without the lock.
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let mut hangup = signal(SignalKind::hangup())?;
        loop {
            tokio::select! {
                ended = self.process.wait() => return ended,
                Some(()) = hangup.recv() => self.send(Signal::HUP),
            }
        }
    }

    /// Stops the child. If the child has its own process group, stops the whole group. Sends
    /// SIGTERM first, then SIGKILL if any of those processes outlives [`GRACE`].
    pub(super) async fn stop(mut self) {
        self.send(Signal::TERM);
        let ending = async {
            drop(self.process.wait().await);
            while self.has_own_group && test_kill_process_group(self.pid).is_ok() {
                sleep(CHECK_EVERY).await;
            }
        };
        if timeout(GRACE, ending).await.is_err() {
            self.send(Signal::KILL);
            drop(self.process.wait().await);
        }
    }

    fn send(&self, signal: Signal) {
        let _sent_or_gone = if self.has_own_group {
            kill_process_group(self.pid, signal)
        } else {
            kill_process(self.pid, signal)
        };
    }
}
