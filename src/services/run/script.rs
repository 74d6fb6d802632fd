//! Script checks: exit code 0 is passing, 1 a warning, anything else critical.

use std::process::Stdio;
use std::time::Duration;

use quorate_base::types::{Health, duration};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::Outcome;
use super::output::Tail;

/// Runs a program to completion. On timeout, kills its whole process group.
pub(super) async fn run(args: &[String], time_limit: Duration, max: usize) -> Outcome {
    let Some((program, rest)) = args.split_first() else {
        return Outcome::critical("no command specified");
    };
    let mut child = match command(program, rest).stdin(Stdio::null()).spawn() {
        Ok(child) => child,
        Err(error) => return Outcome::critical(format!("exec {program:?}: {error}")),
    };
    let mut tail = Tail::new(max);
    let Ok(ended) = timeout(time_limit, finish(&mut child, &mut tail)).await else {
        let time = duration::format(time_limit);
        let captured = tail.text_with_count();
        let gap = if captured.is_empty() { "" } else { "\n\n" };
        return Outcome::critical(format!("Timed out ({time}) running check{gap}{captured}"));
    };
    let health = match ended {
        Ok(status) => health_of(status.code().map(i64::from)),
        Err(error) => return Outcome::critical(format!("wait for {program:?}: {error}")),
    };
    let output = tail.text_with_count();
    Outcome { health, output }
}

/// The state that a program's exit code stands for. A program that was killed has no code.
pub(super) const fn health_of(code: Option<i64>) -> Health {
    match code {
        Some(0) => Health::Passing,
        Some(1) => Health::Warning,
        _ => Health::Critical,
    }
}

/// Builds a command that runs a program in its own process group and captures its output.
pub(super) fn command(program: &str, args: &[String]) -> Command {
    let mut command = Command::new(program);
    command.args(args).process_group(0).kill_on_drop(true);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Copies the child's stdout and stderr into `tail` until both are closed, then waits for the child
/// to exit.
///
/// If the future is dropped before that, the child's process group is killed. After a normal end,
/// what the child started in the background keeps running: a handler may restart a program.
pub(super) async fn finish(
    child: &mut Child,
    tail: &mut Tail,
) -> std::io::Result<std::process::ExitStatus> {
    let mut group = ProcessGroup(child.id());
    let (mut out, mut err) = (child.stdout.take(), child.stderr.take());
    let (mut from_out, mut from_err) = ([0; 1024], [0; 1024]);
    while out.is_some() || err.is_some() {
        tokio::select! {
            read = read(&mut out, &mut from_out), if out.is_some() => {
                match from_out.get(..read).filter(|bytes| !bytes.is_empty()) {
                    Some(bytes) => tail.push(bytes),
                    None => out = None,
                }
            }
            read = read(&mut err, &mut from_err), if err.is_some() => {
                match from_err.get(..read).filter(|bytes| !bytes.is_empty()) {
                    Some(bytes) => tail.push(bytes),
                    None => err = None,
                }
            }
        }
    }
    let status = child.wait().await?;
    group.0 = None;
    Ok(status)
}

/// Reads from a pipe and returns the number of bytes read. An error, such as a broken pipe, counts
/// as the end of the stream and returns 0.
async fn read(from: &mut Option<impl AsyncRead + Unpin>, into: &mut [u8]) -> usize {
    match from {
        Some(from) => from.read(into).await.unwrap_or(0),
        None => 0,
    }
}

/// A guard that kills a program's process group when dropped.
struct ProcessGroup(Option<u32>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        let id = self.0.and_then(|id| i32::try_from(id).ok());
        if let Some(group) = id.and_then(Pid::from_raw) {
            let _mostly_nobody_is_left = kill_process_group(group, Signal::KILL);
        }
    }
}
