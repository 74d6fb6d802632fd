//! Reads a server's secret file, and keeps its certificate current (ADR 41).

pub mod history;
pub mod rotation;
mod source;

use std::io;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_base::datadir::DataDir;
use quorate_base::host::Host;
use quorate_base::log::{error, info, warn};
use quorate_base::tls::{Tls, TlsError};
use quorate_cluster::startup::Startup;
use quorate_config::Config;
use quorate_enrol::AgentToken as _;
use quorate_pki::{ClusterSecret, HasSecret as _, SECRET_BYTES_MAX};
use quorate_raft::Raft;
use quorate_state::enrolment::Milestone;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use self::history::HistoryError;
use crate::access::tokens::Tokens;

/// How long `secret_command` may run. Chosen: a cloud's command line tool with a few retries.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the output may stay open after the program has ended, as a child of it keeps it. What
/// the program wrote is in the pipe by then, so any short time would do.
const OUTPUT_GRACE: Duration = Duration::from_millis(500);
/// How often a server signs a new certificate. It costs a millisecond, and leaves nearly the whole
/// validity for clocks that differ.
const RENEWAL_MS: u64 = 3_600_000;

/// Why a server cannot start with its secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The file or the command's output cannot be read, or is not the cluster's. The text has the remedy.
    #[error("{0}")]
    Unusable(String),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Why `secret_command` has given no secret file.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    #[error("secure_join.secret_command is empty")]
    Empty,
    #[error("run secure_join.secret_command {command}: {why}")]
    Failed { command: String, why: RunError },
}

/// What has gone wrong in one run of `secret_command`.
#[derive(Debug, thiserror::Error)]
enum RunError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it did not end within a minute")]
    Timeout,
    #[error("it ended with {0}")]
    Exit(ExitStatus),
    #[error("its output {0}")]
    Output(String),
}

/// Why a running server does not switch to a secret file. The text continues a sentence that names
/// the file.
#[derive(Debug, thiserror::Error)]
enum SwitchError {
    /// The file cannot be read or parsed.
    #[error("{0}")]
    File(String),
    #[error("cannot be fetched: {0}")]
    Command(CommandError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error("cannot be used: {0}")]
    Tls(TlsError),
}

impl SwitchError {
    const fn remedy(&self) -> Option<&'static str> {
        match self {
            Self::History(why) => why.remedy(),
            Self::File(_) | Self::Command(_) | Self::Tls(_) => None,
        }
    }
}

/// Returns the settings with the secret filled in.
pub async fn load(mut config: Config) -> Result<Config, SecretError> {
    if let Some(path) = &config.secret.file {
        let secret = history::read_file(path).and_then(|bytes| ClusterSecret::parse(&bytes));
        let failed = |why: String| format!("the secret file {} {why}", path.display());
        config.secret.content = Some(secret.map_err(failed).map_err(SecretError::Unusable)?);
        if ClusterSecret::is_exposed(path) {
            warn!(target: "agent", file = %path.display(),
                "the secret file is open to all users; run `chmod o-rw`");
        }
    } else if !config.secret.command.0.is_empty() {
        let program = config.secret.command.shown();
        info!(target: "agent", program, "running secure_join.secret_command");
        let secret = run_command(&config).await;
        config.secret.content = Some(secret.map_err(|why| SecretError::Unusable(why.to_string()))?);
    }
    Ok(config)
}

async fn run_command(config: &Config) -> Result<ClusterSecret, CommandError> {
    let command = &config.secret.command;
    let (program, arguments) = command.0.split_first().ok_or(CommandError::Empty)?;
    let output = timeout(COMMAND_TIMEOUT, Box::pin(output_of(program, arguments))).await;
    let secret = output.unwrap_or(Err(RunError::Timeout));
    secret.map_err(|why| CommandError::Failed {
        command: command.shown().to_owned(),
        why,
    })
}

/// The program's own errors go to this process's standard error.
async fn output_of(program: &str, arguments: &[String]) -> Result<ClusterSecret, RunError> {
    let mut command = Command::new(program);
    command.args(arguments).kill_on_drop(true);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut bytes = Vec::new();
    if let Some(output) = child.stdout.take() {
        let mut output = output.take(SECRET_BYTES_MAX + 1);
        let ended = child.wait().then(|_| sleep(OUTPUT_GRACE));
        tokio::select! {
            biased;
            read = output.read_to_end(&mut bytes) => {
                read?;
            }
            () = ended => {}
        }
    }
    let status = child.wait().await?;
    if !status.success() {
        return Err(RunError::Exit(status));
    }
    ClusterSecret::parse(&bytes).map_err(RunError::Output)
}

/// Loads the certificates of the server port and of the API.
pub fn load_tls(config: &Config, now_ms: u64) -> Result<(Tls, Tls), SecretError> {
    let settings = config.tls_of_rpc();
    let https = config.load_https()?;
    let secret = config.secret.content.as_ref();
    let signed = secret.map(|secret| secret.sign_server(&settings.server_name, now_ms));
    let tls = Tls::load_signed(&settings, signed.transpose()?)?;
    if let Some(secret) = secret {
        sign(&tls, &https, secret.clone(), now_ms)?;
        show_chain([&tls, &https], secret.chain())?;
    }
    Ok((tls, https))
}

fn sign(tls: &Tls, https: &Tls, secret: ClusterSecret, now_ms: u64) -> Result<(), TlsError> {
    let signed = secret.sign_server(&tls.server_name(), now_ms)?;
    https.set_issued(signed.clone())?;
    tls.set_secret(secret, signed, now_ms)
}

/// Lets whoever knows only an earlier CA verify this server.
fn show_chain(ports: [&Tls; 2], chain: impl Iterator<Item = Vec<u8>>) -> Result<(), TlsError> {
    let chain: Vec<_> = chain.collect();
    ports
        .into_iter()
        .try_for_each(|tls| tls.set_ca_links(chain.clone()))
}

/// Takes a starting server to the step of a rotation at which it has stopped.
pub async fn resume(startup: &Startup, https: &Tls) -> Result<(), SecretError> {
    let tls = &startup.tls;
    let now_ms = startup.host.now_ms();
    let Some(file) = tls.secret() else {
        return Ok(());
    };
    let resumed = startup.dir.work(move |dir| {
        let resumed = history::resume(dir, &file);
        let resumed = resumed.map_err(|why| history::refusal_at_start(dir, &why))?;
        history::record(dir, &resumed).map_err(|why| format!("the secret file {why}"))?;
        Ok(resumed)
    });
    let resumed = resumed.await.map_err(SecretError::Unusable)?;
    Ok(sign(tls, https, resumed, now_ms)?)
}

/// Everything on a running server that follows from its secret file.
pub(crate) struct SecretInUse {
    /// The certificates of the server port, which also hold the file.
    pub tls: Tls,
    /// The certificates of the API.
    pub https: Tls,
    pub tokens: Arc<Tokens>,
    pub dir: DataDir,
    pub host: Arc<dyn Host>,
}

impl SecretInUse {
    /// Makes a running server use another file, or another step of the same.
    async fn switch_to(&self, file: ClusterSecret) -> Result<(), SwitchError> {
        let recorded = file.clone();
        self.dir
            .work(move |dir| history::record(dir, &recorded))
            .await?;
        let token = file.in_use().server_token.clone();
        let step = file.step();
        let Self { tls, https, .. } = self;
        // The chain comes first, because no other server knows the new CA yet.
        let switched = show_chain([tls, https], file.chain())
            .and_then(|()| sign(tls, https, file, self.host.now_ms()));
        switched.map_err(SwitchError::Tls)?;
        self.tokens.set_issued(Some(token));
        info!(target: "agent", ?step, "took a step in the rotation of the secret file");
        Ok(())
    }

    /// Signs a new certificate every hour, and after the clock has jumped. Once the rotation after a theft
    /// is complete, it hides the signature of the stolen CA, so that old digests and tokens stop working.
    fn refresh_certificate(&self, raft: &Raft) {
        let Self { tls, https, .. } = self;
        let Some(file) = tls.secret() else {
            return;
        };
        let now_ms = self.host.now_ms();
        let is_complete =
            || raft.shared_state().rotation_to(&file.active.digest()) == Some(Milestone::Completed);
        let mut refreshed = Ok(());
        if file.previous_was_stolen && is_complete() {
            refreshed = show_chain([tls, https], std::iter::empty());
        }
        if now_ms.abs_diff(tls.signed_ms()) >= RENEWAL_MS {
            refreshed = sign(tls, https, ClusterSecret::clone(&file), now_ms);
        }
        if let Err(error) = refreshed {
            error!(target: "agent", %error, "cannot renew this server's certificate");
        }
    }
}
