//! A second process, which stops the program if `quorate lock` is killed.
//!
//! It reads a pipe that the kernel closes however this process ends. It is a shell script, because
//! the running executable may be another program that embeds these commands.

use std::io::{self, PipeWriter, Write as _};
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// Dropping it makes the watcher stop the program.
pub(super) struct Watcher {
    process: tokio::process::Child,
    pipe: PipeWriter,
}

impl Watcher {
    /// Starts a watcher, and marks the environment of the `program`, which has yet to start.
    pub(super) fn start(program: &mut Command, grace: Duration) -> io::Result<Self> {
        // The name is unique, so that a nested lock keeps the mark of the outer one.
        let mark = format!("LOCK_PROCESS_{:016X}", rand::random::<u64>());
        let (input, pipe) = io::pipe()?;
        let process = Command::new("/bin/sh")
            .args(["-c", "eval \"$SCRIPT\"", "lock-watcher", &mark])
            .arg(grace.as_secs().to_string())
            // On the command line, the script would fill the output of `ps`, and match `pkill -f`.
            .env("SCRIPT", include_str!("watcher.sh"))
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // A signal to this command's group must not reach it.
            .process_group(0)
            .spawn()?;
        program.env(mark, "1");
        Ok(Self { process, pipe })
    }

    /// Names the program's process, or its group with a negative number.
    pub(super) fn watch(&mut self, target: i32) {
        let _told_or_gone = self.pipe.write_all(format!("{target}\n").as_bytes());
    }

    /// Returns once the watcher has stopped the program and its children.
    pub(super) async fn stop_program(mut self) {
        drop(self.pipe);
        drop(self.process.wait().await);
    }

    /// Ends the watcher, which then stops nothing.
    pub(super) async fn dismiss(mut self) {
        drop(self.process.kill().await);
    }
}
