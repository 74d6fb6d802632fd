//! `lock`: runs a program while a lock is held, so that only one such program runs in the cluster.
//!
//! A lock is a key that a session holds. The session is renewed while the program runs. If the lock
//! is lost anyway, the program is stopped, because another one may have started.

use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use tokio::time::{Instant, interval, sleep, timeout};

use super::connect::AgentOptions;
use super::{DONE, Failure, NOTHING, World};
use crate::http::{Client, ClientError};
use crate::types::duration;

/// Marks a key as this kind of lock. Consul's clients refuse keys with other flags.
const LOCK_FLAGS: &str = "3304740253564472344";
/// The session's TTL.
const TTL: Duration = Duration::from_secs(15);
/// How long one blocking read of the lock's key waits.
const WAIT: &str = "15000ms";
/// Pause if the lock is free but cannot be acquired, because its lock delay is not over.
const RETRY: Duration = Duration::from_secs(5);
/// How long the program may take to end after the signal.
const GRACE: Duration = Duration::from_secs(5);

/// Run a program while holding a lock
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate lock service/backup ./backup.sh")]
pub(super) struct Lock {
    /// Prefix of the lock's key, then the program and its arguments
    #[arg(
        value_name = "PREFIX PROGRAM",
        trailing_var_arg = true,
        allow_hyphen_values = true
    )]
    args: Vec<String>,

    /// Exit with 2 if the program fails
    #[arg(long)]
    child_exit_code: bool,

    /// Name of the session
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    name: String,

    /// Give the program this command's standard input
    #[arg(long)]
    pass_stdin: bool,

    /// Run the program with a shell
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true)]
    shell: bool,

    /// Longest wait for the lock, such as 30s [default: no limit]
    #[arg(long, value_name = "DURATION", alias = "try")]
    timeout: Option<String>,

    /// Print each step
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Lock {
    /// Acquires the lock, runs the program, and releases the lock. Returns the exit code.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let (prefix, program) = match self.args.split_first() {
            Some((prefix, program)) if !program.is_empty() => (prefix, program),
            _ => {
                return Err(Failure::misuse(
                    "Key prefix and child command must be specified",
                ));
            }
        };
        let patience = match self.timeout.as_deref().map(duration::parse) {
            None => None,
            Some(Some(time)) => Some(time),
            Some(None) => return Err(Failure::new("-timeout takes a duration such as 30s")),
        };
        let key = format!("{}/.lock", prefix.trim_matches('/'));
        let client = self.agent.client(&world.env)?;
        let held = Held::begin(client, key, &self.session_name(program)).await?;
        self.say(world, "Attempting lock acquisition");
        let taken = match patience {
            Some(patience) => timeout(patience, held.take()).await.unwrap_or(Ok(false)),
            None => held.take().await,
        };
        let code = match taken {
            Ok(true) => self.run_program(program, &held, world).await,
            Ok(false) => Err(Failure::new(
                "Shutdown triggered or timeout during lock acquisition",
            )),
            Err(error) => Err(Failure::new(format!("Lock acquisition failed: {error}"))),
        };
        held.end().await;
        code
    }

    fn session_name(&self, program: &[String]) -> String {
        if self.name.is_empty() {
            let program = program.join(" ");
            return format!("Consul lock for '{program}'");
        }
        self.name.clone()
    }

    fn say(&self, world: &mut World, text: &str) {
        if self.verbose {
            world.out.line(text);
        }
    }

    async fn run_program(
        &self,
        program: &[String],
        held: &Held,
        world: &mut World,
    ) -> Result<u8, Failure> {
        let mut command = if self.shell {
            let mut shell = Command::new("/bin/sh");
            shell.arg("-c").arg(program.join(" "));
            shell
        } else {
            let mut words = program.iter();
            let mut command = Command::new(words.next().map_or("", String::as_str));
            command.args(words);
            command
        };
        if !self.pass_stdin {
            command.stdin(Stdio::null());
        }
        command.env("CONSUL_LOCK_HELD", "true").kill_on_drop(true);
        self.say(world, "Starting handler");
        let mut child = command
            .spawn()
            .map_err(|error| Failure::new(format!("Error starting child: {error}")))?;
        let ended = tokio::select! {
            ended = child.wait() => ended,
            () = held.lost() => {
                world.out.problem("Lock lost, killing child");
                end(&mut child).await;
                return Ok(super::FAILED);
            }
        };
        let has_failed = !ended.as_ref().is_ok_and(ExitStatus::success);
        if has_failed {
            let how = ended.map_or_else(|error| error.to_string(), |status| status.to_string());
            world.out.problem(format!("Error running handler: {how}"));
        }
        Ok(if has_failed && self.child_exit_code {
            NOTHING
        } else {
            DONE
        })
    }
}

/// Asks a program to end, and kills it if it does not.
async fn end(child: &mut Child) {
    let pid = child.id().and_then(|id| i32::try_from(id).ok());
    if let Some(pid) = pid.and_then(rustix::process::Pid::from_raw) {
        // It may have ended already.
        let _sent_or_gone = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
    }
    if timeout(GRACE, child.wait()).await.is_err() {
        drop(child.kill().await);
    }
}

/// A session, and the lock that it wants or holds.
#[derive(Debug)]
struct Held {
    client: Client,
    key: String,
    session: String,
}

impl Held {
    async fn begin(client: Client, key: String, name: &str) -> Result<Self, Failure> {
        let body = json!({"Name": name, "TTL": duration::format(TTL)});
        let made = client
            .put("/v1/session/create", "", &[], Bytes::from(body.to_string()))
            .await;
        let made: Result<Value, _> = made.and_then(|got| got.json());
        let made = made.map_err(|error| Failure::new(format!("Lock setup failed: {error}")))?;
        let session = made.get("ID").and_then(Value::as_str).unwrap_or_default();
        Ok(Self {
            client,
            key,
            session: session.to_owned(),
        })
    }

    /// Waits until this session holds the lock, and renews the session meanwhile.
    async fn take(&self) -> Result<bool, ClientError> {
        tokio::select! {
            taken = self.try_to_take() => taken,
            error = self.renew() => Err(error),
        }
    }

    async fn try_to_take(&self) -> Result<bool, ClientError> {
        loop {
            let params = [("acquire", self.session.as_str()), ("flags", LOCK_FLAGS)];
            let taken = self.client.put("/v1/kv/", &self.key, &params, Bytes::new());
            if taken.await?.json()? {
                return Ok(true);
            }
            let (mut index, began) = (String::new(), Instant::now());
            while self.holder(&mut index).await?.is_some() {}
            if began.elapsed() < RETRY {
                sleep(RETRY).await;
            }
        }
    }

    /// The session that holds the lock. Waits for a change since `index`, but not for ever.
    async fn holder(&self, index: &mut String) -> Result<Option<String>, ClientError> {
        let mut params = vec![("consistent", ""), ("wait", WAIT)];
        params.extend((!index.is_empty()).then_some(("index", index.as_str())));
        let got = self.client.wait("/v1/kv/", &self.key, &params).await?;
        let found: Value = got.json_or_null()?;
        *index = got.index().to_string();
        let holder = found.pointer("/0/Session").and_then(Value::as_str);
        Ok(holder.map(str::to_owned))
    }

    /// Renews the session until that fails.
    async fn renew(&self) -> ClientError {
        let mut tick = interval(TTL / 2);
        let mut failed_since: Option<Instant> = None;
        loop {
            tick.tick().await;
            let renewed = self
                .client
                .put("/v1/session/renew/", &self.session, &[], Bytes::new())
                .await;
            match renewed {
                Ok(_renewed) => failed_since = None,
                Err(error @ ClientError::Status { status: 404, .. }) => return error,
                Err(error) => {
                    let since = *failed_since.get_or_insert_with(Instant::now);
                    if since.elapsed() > TTL {
                        return error;
                    }
                }
            }
        }
    }

    /// Returns when this session no longer holds the lock, or this has been unknown for too long.
    async fn lost(&self) {
        let watching = async {
            let mut index = String::new();
            let mut failures = 0;
            while failures < 3 {
                match self.holder(&mut index).await {
                    Ok(Some(holder)) if holder == self.session => failures = 0,
                    Ok(_another_or_none) => return,
                    Err(_passing) => {
                        failures += 1;
                        sleep(Duration::from_secs(1)).await;
                    }
                }
            }
        };
        tokio::select! {
            () = watching => {}
            _gone = self.renew() => {}
        }
    }

    /// Releases the lock, deletes its key if no other session has acquired it, and ends the
    /// session.
    async fn end(&self) {
        let params = [("release", self.session.as_str()), ("flags", LOCK_FLAGS)];
        drop(
            self.client
                .put("/v1/kv/", &self.key, &params, Bytes::new())
                .await,
        );
        let ended = self
            .client
            .put("/v1/session/destroy/", &self.session, &[], Bytes::new());
        drop(ended.await);
        if let Some(index) = self.free_since().await {
            let params = [("cas", index.as_str())];
            drop(self.client.delete("/v1/kv/", &self.key, &params).await);
        }
    }

    /// The index of the key's last change, if the key exists and no session holds it.
    async fn free_since(&self) -> Option<String> {
        let got = self
            .client
            .wait("/v1/kv/", &self.key, &[("consistent", "")]);
        let found: Value = got.await.ok()?.json_or_null().ok()?;
        let is_held = found.pointer("/0/Session").is_some();
        let index = found.pointer("/0/ModifyIndex").filter(|_| !is_held)?;
        Some(index.to_string())
    }
}
