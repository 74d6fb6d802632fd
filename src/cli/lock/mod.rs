//! `lock`: runs a program while holding a cluster-wide lock. With `-n COUNT`, the lock is a
//! semaphore that admits up to `COUNT` holders.
//!
//! If the lock is lost, the program is stopped, because another holder may already be running.

mod child;
mod contender;
mod watcher;

use std::time::Duration;

use quorate_config::parse_duration;
use tokio::time::sleep;

use self::child::Child;
use self::contender::{Contender, LockError, RETRY};
use super::connect::ServerOptions;
use super::process::{Interrupt, program_command};
use super::{DONE, Failure, World};

/// The exit code of `lock` if the child program failed.
const CHILD_FAILED: u8 = 2;

/// Run a program while holding a lock
///
/// If the lock is lost, the program gets SIGTERM, and SIGKILL five seconds later. Another holder
/// may already run during that time. With `cloud.enabled`, the program is stopped in the same way
/// 30 seconds before the cloud ends the machine, and only then is the lock released.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate lock service/backup ./backup.sh")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(super) struct Lock {
    /// Prefix of the lock's key, then the program and its arguments
    #[arg(value_name = "PREFIX PROGRAM")]
    args: Vec<String>,

    /// Exit with code 2 if the program fails
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true)]
    child_exit_code: bool,

    /// Maximum number of concurrent lock holders; all holders must use the same value
    #[arg(
        short = 'n',
        value_name = "COUNT",
        default_value_t = 1,
        allow_negative_numbers = true
    )]
    limit: i64,

    /// Number of times to retry a failed lock check, one second apart, before the lock is
    /// considered lost
    #[arg(long, value_name = "COUNT", default_value_t = 3)]
    monitor_retry: u32,

    /// Name of the session
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Pass standard input to the program
    #[arg(long)]
    pass_stdin: bool,

    /// Run the program with a shell
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true)]
    shell: bool,

    /// Maximum time to wait for the lock, such as 30s [default: no limit]
    #[arg(long, value_name = "DURATION", alias = "try", value_parser = parse_duration)]
    timeout: Option<Duration>,

    /// Print each step
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    server: ServerOptions,
}

impl Lock {
    /// Acquires the lock, runs the program, and releases the lock. Returns the exit code.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        // With an empty prefix, unrelated jobs would share one lock. An empty program would succeed.
        let is_filled = |(prefix, program): &(&String, &[String])| {
            !prefix.trim_matches('/').is_empty() && !program.concat().trim().is_empty()
        };
        let Some((prefix, program)) = self.args.split_first().filter(is_filled) else {
            let text = "Key prefix and child command must be specified";
            return Err(Failure::misuse(text));
        };
        let limit = usize::try_from(self.limit).ok().filter(|limit| *limit > 0);
        let limit = limit.ok_or_else(|| Failure::new("Lock holder limit must be positive"))?;
        let client = self.server.agent.client(&world.env)?;
        let mut interrupt = Interrupt::listen()?;
        let name = match self.name.as_deref().unwrap_or_default() {
            "" => format!("Consul lock for '{}' at '{prefix}'", program.join(" ")),
            name => name.to_owned(),
        };
        let contender = Contender::open(client, self.server.clone(), prefix, limit, &name).await;
        let contender = contender.map_err(Failure::context("Lock setup failed"))?;
        self.log(world, "Attempting lock acquisition");
        let code = match self.acquire(&contender, &mut interrupt).await {
            Ok(()) => {
                self.supervise(program, &contender, &mut interrupt, world)
                    .await
            }
            Err(failure) => Err(failure),
        };
        let mut released = contender.release().await;
        let code = code?;
        // The agent may be restarting, and the next holder would otherwise wait for the session's end.
        for _ in 0..self.monitor_retry {
            if released.is_ok() {
                break;
            }
            sleep(RETRY).await;
            released = contender.release().await;
        }
        released.map_err(Failure::context("Lock release failed"))?;
        Ok(code)
    }

    async fn acquire(
        &self,
        contender: &Contender,
        interrupt: &mut Interrupt,
    ) -> Result<(), Failure> {
        // As in Consul, zero means no limit.
        let timeout = self.timeout.filter(|time| !time.is_zero());
        let acquiring = async {
            // Try once before starting the timer, so that a free lock is acquired even with a very
            // short `-timeout`.
            if contender.try_acquire().await? {
                return Ok(true);
            }
            tokio::select! {
                acquired = contender.acquire() => acquired.map(|()| true),
                () = sleep(timeout.unwrap_or(Duration::MAX)) => Ok(false),
            }
        };
        let acquired = tokio::select! {
            acquired = acquiring => acquired,
            () = interrupt.received() => Ok(false),
        };
        match acquired {
            Ok(true) => Ok(()),
            Ok(false) => Err(Failure::new(
                "Shutdown triggered or timeout during lock acquisition",
            )),
            Err(error) => Err(Failure::new(format!("Lock acquisition failed: {error}"))),
        }
    }

    /// Runs the program until it exits, the lock is lost, or this command is interrupted.
    async fn supervise(
        &self,
        program: &[String],
        contender: &Contender,
        interrupt: &mut Interrupt,
        world: &mut World,
    ) -> Result<u8, Failure> {
        self.log(world, "Starting handler");
        let mut child = Child::start(program_command(program, self.shell), self.pass_stdin)
            .map_err(Failure::context("Error starting handler"))?;
        let ended = tokio::select! {
            // Ctrl-C reaches the program too, whose end is then no failure.
            biased;
            () = interrupt.received() => {
                self.log(world, "Shutdown triggered, killing child");
                child.stop().await;
                return Ok(DONE);
            }
            ended = child.wait() => ended,
            cause = contender.lost(self.monitor_retry) => {
                child.stop().await;
                return Err(Failure::new(match cause {
                    LockError::MachineEnding => {
                        format!("Lock given up, the program was stopped: {cause}")
                    }
                    _ => format!("Lock lost, the program was stopped: {cause}"),
                }));
            }
        };
        child.finish(ended.as_ref().ok()).await;
        self.log(world, "Child terminated, releasing lock");
        let how = match ended {
            Ok(status) if status.success() => return Ok(DONE),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        world.out.problem(format!("Error running handler: {how}"));
        Ok(if self.child_exit_code {
            CHILD_FAILED
        } else {
            DONE
        })
    }

    fn log(&self, world: &mut World, text: &str) {
        if self.verbose {
            world.out.line(text);
        }
    }
}
