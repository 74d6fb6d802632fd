//! Runs programs with limits on time and output.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;

use super::BoxFuture;

/// A program to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// The program and its arguments. They are not passed through a shell.
    pub argv: Vec<String>,
    /// All variables of its environment.
    pub environment: BTreeMap<String, String>,
    /// After this time the program and all its children are killed.
    pub deadline: Duration,
    /// Maximum size of the program's output in bytes. The limit applies to stdout and stderr
    /// separately.
    pub output_bytes_max: usize,
}

/// The result of a program.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Output {
    /// Its exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    /// Its standard output.
    pub stdout: Vec<u8>,
    /// Its standard error.
    pub stderr: Vec<u8>,
}

/// Why a program has no result.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ExecError {
    /// The program could not be started, or its output could not be read.
    #[error("running {program}")]
    Failed {
        /// The program.
        program: String,
        /// The system's error.
        source: Arc<io::Error>,
    },
    /// The program was killed because it exceeded its time limit.
    #[error("{program} was killed after {deadline:?}")]
    Deadline {
        /// The program.
        program: String,
        /// The time limit.
        deadline: Duration,
    },
    /// The program wrote too much, and was killed.
    #[error("{program} wrote more than {bytes_max} bytes and was killed")]
    TooLarge {
        /// The program.
        program: String,
        /// The limit.
        bytes_max: usize,
    },
    /// The program was not run, because any user could modify or replace it.
    #[error("every user may write to {path}; remove that permission with `chmod o-w`")]
    Unsafe {
        /// The program, or its directory.
        path: String,
    },
}

/// Runs programs.
pub trait Exec: fmt::Debug + Send + Sync {
    /// Runs a program to its end, with `input` on its standard input. After an error, `stderr` has what
    /// the program wrote there. Dropping the future kills the program and all its children.
    fn run<'a>(
        &'a self,
        command: Command,
        input: Option<Vec<u8>>,
        stderr: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Result<Output, ExecError>>;
}

/// Runs real programs.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemExec;

impl Exec for SystemExec {
    fn run<'a>(
        &'a self,
        command: Command,
        input: Option<Vec<u8>>,
        stderr: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Result<Output, ExecError>> {
        Box::pin(run(command, input, stderr))
    }
}

/// Kills the program's process group when dropped.
struct Group {
    child: Child,
}

impl Drop for Group {
    fn drop(&mut self) {
        // `id()` returns `None` once the child has been reaped. Send no signal then, because its
        // pid may belong to another process by now.
        let id = self.child.id().and_then(|id| i32::try_from(id).ok());
        if let Some(pid) = id.and_then(Pid::from_raw) {
            // Ignore the error: the whole process group may have exited already.
            let _gone = kill_process_group(pid, Signal::KILL);
        }
    }
}

/// Fails if the program's file or directory is world-writable, because every user could then change
/// the program. A world-writable directory is accepted if it has the sticky bit.
async fn check_permissions(program: &Path) -> Result<(), ExecError> {
    /// Mode bit: others may write.
    const WRITABLE: u32 = 0o002;
    /// The sticky bit. In a directory with this bit, users cannot replace each other's files.
    const STICKY: u32 = 0o1000;
    // Let a missing file pass the permission check, by treating its mode as 0. Spawning the program
    // reports the missing file later.
    let mode = async |path: &Path| tokio::fs::metadata(path).await.map_or(0, |at| at.mode());
    let refused = |path: &Path| {
        let path = path.display().to_string();
        Err(ExecError::Unsafe { path })
    };
    if mode(program).await & WRITABLE != 0 {
        return refused(program);
    }
    let target = tokio::fs::canonicalize(program).await.unwrap_or_default();
    for folder in [program, &target].into_iter().filter_map(Path::parent) {
        if mode(folder).await & (WRITABLE | STICKY) == WRITABLE {
            return refused(folder);
        }
    }
    Ok(())
}

async fn run(
    command: Command,
    input: Option<Vec<u8>>,
    stderr: &mut Vec<u8>,
) -> Result<Output, ExecError> {
    let program = command.argv.first().cloned().unwrap_or_default();
    let bytes_max = command.output_bytes_max;
    let failed = |source: io::Error| {
        let program = program.clone();
        if source.kind() == io::ErrorKind::FileTooLarge {
            return ExecError::TooLarge { program, bytes_max };
        }
        let source = Arc::new(source);
        ExecError::Failed { program, source }
    };
    check_permissions(Path::new(&program)).await?;
    let mut child = tokio::process::Command::new(&program)
        .args(command.argv.iter().skip(1))
        .env_clear()
        .envs(&command.environment)
        .stdin(input.as_ref().map_or_else(Stdio::null, |_| Stdio::piped()))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(failed)?;
    let stdin = child.stdin.take().zip(input);
    let feed = async move {
        if let Some((mut pipe, input)) = stdin {
            // A program need not read its input.
            let _closed = pipe.write_all(&input).await;
        }
        Ok(())
    };
    let mut group = Group { child };
    let ends = async {
        let mut stdout = Vec::new();
        tokio::try_join!(
            bounded(group.child.stdout.take(), bytes_max, &mut stdout),
            bounded(group.child.stderr.take(), bytes_max, stderr),
            feed
        )?;
        // Read the output before reaping the child. If reading fails or times out, the child's
        // process group must be killed. That is unsafe after reaping, because the pid may have been
        // reused.
        let status = group.child.wait().await?;
        Ok::<_, io::Error>(Output {
            code: status.code(),
            stdout,
            stderr: std::mem::take(stderr),
        })
    };
    match tokio::time::timeout(command.deadline, ends).await {
        Ok(ended) => ended.map_err(failed),
        Err(_elapsed) => Err(ExecError::Deadline {
            program,
            deadline: command.deadline,
        }),
    }
}

/// Reads a child's stdout or stderr to the end. Fails with `FileTooLarge` as soon as the output
/// exceeds `bytes_max`.
///
/// Failing lets the caller stop at once. If this returned truncated output from one pipe, the
/// caller would keep reading the other pipe, which the child may never close.
async fn bounded(
    from: Option<impl AsyncRead + Unpin>,
    bytes_max: usize,
    bytes: &mut Vec<u8>,
) -> io::Result<()> {
    let Some(from) = from else { return Ok(()) };
    let one_more = u64::try_from(bytes_max)
        .unwrap_or(u64::MAX)
        .saturating_add(1);
    let mut from = from.take(one_more);
    from.read_to_end(bytes).await?;
    if bytes.len() > bytes_max {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(())
}

/// A fake for tests that returns a preset output for each known command. Any other command is
/// reported as not found.
#[derive(Debug, Clone, Default)]
pub struct FakeExec {
    programs: BTreeMap<Vec<String>, Output>,
}

impl FakeExec {
    /// Makes the command line `argv` return `output`.
    #[must_use]
    pub fn with(mut self, argv: &[&str], output: Output) -> Self {
        let argv = argv.iter().map(|word| (*word).to_owned()).collect();
        self.programs.insert(argv, output);
        self
    }
}

impl Exec for FakeExec {
    fn run<'a>(
        &'a self,
        command: Command,
        _input: Option<Vec<u8>>,
        _stderr: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Result<Output, ExecError>> {
        let found = self.programs.get(&command.argv).cloned();
        let program = command.argv.into_iter().next().unwrap_or_default();
        let source = Arc::new(io::Error::from(io::ErrorKind::NotFound));
        let found = found.ok_or(ExecError::Failed { program, source });
        Box::pin(std::future::ready(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn run_real(command: Command) -> Result<Output, ExecError> {
        SystemExec.run(command, None, &mut Vec::new()).await
    }

    fn shell(script: &str) -> Command {
        Command {
            argv: ["/bin/sh", "-c", script].map(str::to_owned).into(),
            environment: BTreeMap::from([("ONLY".to_owned(), "this".to_owned())]),
            deadline: Duration::from_secs(20),
            output_bytes_max: 1_000,
        }
    }

    #[tokio::test]
    async fn program_gets_only_given_variables() {
        let output = run_real(shell("echo $ONLY$HOME; echo e >&2; exit 3"));
        let output = output.await.unwrap();
        assert_eq!(output.code, Some(3));
        assert_eq!(
            (&*output.stdout, &*output.stderr),
            (&b"this\n"[..], &b"e\n"[..])
        );
    }

    #[tokio::test]
    async fn world_writable_program_is_rejected() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = std::env::temp_dir().join(format!("quorate-exec-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let program = folder.join("peers");
        std::fs::write(&program, "").unwrap();
        let set = |path: &Path, mode| {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        let mut outcomes = Vec::new();
        for (of_folder, of_program) in [
            (0o755, 0o757),
            (0o777, 0o755),
            (0o1777, 0o755),
            (0o755, 0o755),
        ] {
            set(&folder, of_folder);
            set(&program, of_program);
            outcomes.push(check_permissions(&program).await);
        }
        let safe = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(&program, safe.path().join("link")).unwrap();
        set(&folder, 0o777);
        outcomes.push(check_permissions(&safe.path().join("link")).await);
        std::fs::remove_dir_all(&folder).unwrap();
        let refused: Vec<bool> = outcomes.iter().map(Result::is_err).collect();
        assert_eq!(refused, [true, true, false, false, true], "{outcomes:?}");
    }

    #[tokio::test]
    async fn hung_program_is_killed_with_children() {
        let mut command = shell("sleep 300 & sleep 300");
        command.deadline = Duration::from_millis(300);
        let error = run_real(command).await.unwrap_err();
        assert!(matches!(error, ExecError::Deadline { .. }), "{error}");
    }

    #[tokio::test]
    async fn endless_output_kills_program() {
        let error = run_real(shell("while :; do echo yes; done")).await;
        assert!(
            matches!(error, Err(ExecError::TooLarge { .. })),
            "{error:?}"
        );
        // Its standard error is full, and its standard output stays open.
        let deaf = shell("trap '' PIPE; while :; do head -c 4096 /dev/zero >&2; done");
        let error = run_real(deaf).await;
        assert!(
            matches!(error, Err(ExecError::TooLarge { .. })),
            "{error:?}"
        );
        let absent = Command {
            argv: vec!["/no/such/program".to_owned()],
            ..shell("")
        };
        let error = run_real(absent).await;
        assert!(matches!(error, Err(ExecError::Failed { .. })), "{error:?}");
    }
}
