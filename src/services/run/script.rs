//! Script checks: exit code 0 is passing, 1 a warning, anything else critical.

use std::process::Stdio;
use std::time::Duration;

use quorate_base::host::ProcessGroup;
use quorate_base::types::{Health, duration};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::Outcome;
use super::output::Tail;

/// Runs a program to completion. On timeout, kills its whole process group.
pub(super) async fn run(args: &[String], time_limit: Duration, max: usize) -> Outcome {
    let Some((program, rest)) = args.split_first() else {
        return Outcome::critical("no command specified");
    };
    let group = match ProcessGroup::spawn(Command::new(program).args(rest).stdin(Stdio::null())) {
        Ok(group) => group,
        Err(error) => return Outcome::critical(format!("exec {program:?}: {error}")),
    };
    let mut tail = Tail::new(max);
    let Ok(ended) = timeout(time_limit, finish(group, &mut tail)).await else {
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

/// Copies the child's stdout and stderr into `tail` until both are closed, then waits for the child
/// to exit.
///
/// If the future is dropped before that, the child's process group is killed. After a normal end,
/// what the child started in the background keeps running: a handler may restart a program.
pub(super) async fn finish(
    mut group: ProcessGroup,
    tail: &mut Tail,
) -> std::io::Result<std::process::ExitStatus> {
    let child = &mut group.child;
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
    child.wait().await
}

/// Reads from a pipe and returns the number of bytes read. An error, such as a broken pipe, counts
/// as the end of the stream and returns 0.
async fn read(from: &mut Option<impl AsyncRead + Unpin>, into: &mut [u8]) -> usize {
    match from {
        Some(from) => from.read(into).await.unwrap_or(0),
        None => 0,
    }
}
