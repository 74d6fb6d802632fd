//! Script checks: exit code 0 is passing, 1 a warning, anything else critical.

use std::process::Stdio;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_base::types::{Health, duration};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use super::Outcome;
use super::output::Tail;
use crate::on_drop::OnDrop;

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
    let group = child.id().and_then(|id| i32::try_from(id).ok());
    let kill = OnDrop(group.and_then(Pid::from_raw).map(|group| {
        move || {
            let _mostly_nobody_is_left = kill_process_group(group, Signal::KILL);
        }
    }));
    let out = stream::iter(child.stdout.take()).flat_map(ReaderStream::new);
    let err = stream::iter(child.stderr.take()).flat_map(ReaderStream::new);
    let mut chunks = stream::select(out, err);
    while let Some(chunk) = chunks.next().await {
        // An error, such as a broken pipe, counts as the end of that stream.
        tail.push(&chunk.unwrap_or_default());
    }
    let status = child.wait().await?;
    kill.cancel();
    Ok(status)
}
