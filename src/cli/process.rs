//! Helpers for starting child processes and handling signals in long-running commands.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt as _;

use tokio::process::Command;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::Failure;

/// The search path of a systemd service.
pub(super) const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Begins a command that root runs as a service of that user would run: in the root folder, and without
/// the caller's groups and variables.
pub(super) fn command_as(program: impl AsRef<OsStr>, uid: u32, gid: u32) -> std::process::Command {
    let mut command = std::process::Command::new(program);
    command
        .uid(uid)
        .gid(gid)
        .current_dir("/")
        .env_clear()
        .env("PATH", SYSTEM_PATH);
    let user = nix::unistd::User::from_uid(uid.into()).ok().flatten();
    command.envs(user.map(|user| ("HOME", user.dir)));
    command
}

/// Builds a `Command` from `words`: a program name followed by its arguments. If `uses_shell` is
/// true, the words are joined into one shell script.
pub(super) fn program_command(words: &[String], uses_shell: bool) -> Command {
    if uses_shell {
        let mut command = Command::new(quorate_services::shell());
        command.arg("-c").arg(words.join(" "));
        return command;
    }
    let mut words = words.iter();
    let mut command = Command::new(words.next().map_or("", String::as_str));
    command.args(words);
    command
}

/// Listens for SIGINT and SIGTERM. Once an `Interrupt` has been created, these signals no longer
/// terminate the process.
pub(super) struct Interrupt([Signal; 2]);

impl Interrupt {
    pub(super) fn listen() -> Result<Self, Failure> {
        let open = |kind| signal(kind).map_err(Failure::context("Error handling signals"));
        // A handler outlives its listener, so this ignores both signals, as Consul's commands do.
        drop(open(SignalKind::user_defined1())?);
        drop(open(SignalKind::user_defined2())?);
        Ok(Self([
            open(SignalKind::interrupt())?,
            open(SignalKind::terminate())?,
        ]))
    }

    /// Waits for one of the signals.
    pub(super) async fn received(&mut self) {
        let [interrupt, terminate] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    }
}
