//! Runs the child process of `quorate lock`. Stopping the child also stops any processes that the
//! child spawned.

use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::watcher::Watcher;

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
    /// `None` on a machine without a shell.
    watcher: Option<Watcher>,
}

impl Child {
    pub(super) fn start(mut command: Command, passes_stdin: bool) -> io::Result<Self> {
        if !passes_stdin {
            command.stdin(Stdio::null());
        }
        // A group is the surest way to reach all children. But at a terminal, a new group would be in
        // the background, where it can read no answer and misses Ctrl-Z.
        let has_own_group = File::open("/dev/tty").is_err();
        let mut watcher = match Watcher::start(&mut command, GRACE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            started => Some(started?),
        };
        if has_own_group {
            command.process_group(0);
        }
        let process = command
            .env("CONSUL_LOCK_HELD", "true")
            .kill_on_drop(true)
            .spawn()?;
        let pid = process.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let pid = pid.ok_or_else(|| io::Error::other("the process has no id"))?;
        if let Some(watcher) = &mut watcher {
            let id = pid.as_raw_nonzero().get();
            watcher.watch(if has_own_group { -id } else { id });
        }
        Ok(Self {
            process,
            pid,
            has_own_group,
            watcher,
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

    /// Cleans up after the child has exited. What it has left running stays, unless a signal ended it.
    pub(super) async fn finish(self, status: Option<&ExitStatus>) {
        if status.is_none_or(|status| status.signal().is_some()) {
            self.stop().await;
        } else if let Some(watcher) = self.watcher {
            watcher.dismiss().await;
        }
    }

    /// Stops the child and its children. Sends SIGTERM first, then SIGKILL if any of those processes
    /// outlives [`GRACE`].
    pub(super) async fn stop(mut self) {
        if let Some(watcher) = self.watcher.take_if(|_| !self.has_own_group) {
            watcher.stop_program().await;
        }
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
        if let Some(watcher) = self.watcher {
            watcher.dismiss().await;
        }
    }

    fn send(&self, signal: Signal) {
        let _sent_or_gone = if self.has_own_group {
            kill_process_group(self.pid, signal)
        } else if self.process.id().is_some() {
            kill_process(self.pid, signal)
        } else {
            // The child was reaped, so its id may be another process's.
            Ok(())
        };
    }
}
