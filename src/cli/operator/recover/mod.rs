//! `operator raft recover`: shows how a server would recover its cluster, and applies that plan.

mod stopped;

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use quorate_api::backups::RecoveryReport;
use quorate_backup::bucket::split;
use quorate_config::parse_switch;
use quorate_http::Client;
use quorate_recovery::disk::{self, Flags};
use tokio::time::{sleep, timeout};

use crate::cli::connect::AgentOptions;
use crate::cli::{Failure, World, snapshot};

const PATH: &str = "/v1/operator/raft/recover";
const FAILED: &str = "Error recovering";
/// How long new servers may take to form the cluster that a file is restored into.
const FORMING_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a plan may take before the command says what it waits for.
const QUIET_TIME: Duration = Duration::from_secs(3);
const WAITING: &str = "Still applying the plan. If it lets a leader object, that takes 20 s";

type Params<'a> = Vec<(&'a str, &'a str)>;

/// Recover a cluster that has lost its quorum or all servers, or settle a split
///
/// Run this on a server. It finds out which case applies, prints a plan, and changes nothing. The
/// last line is the command that applies the plan, which only root on that server may run. Data that
/// is given up stays in the data directory.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  \
    quorate operator raft recover\n  \
    quorate operator raft recover --apply 7c1e42\n  \
    quorate operator raft recover -from=backup.snap\n  \
    quorate operator raft recover -keep=f57747c9-7c7a-4a26-9c93-19eed27dac80\n  \
    quorate operator raft recover -data-dir=/opt/quorate --plan")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(in crate::cli) struct Recover {
    /// The digest that the plan has printed
    #[arg(value_name = "DIGEST", requires = "apply", conflicts_with = "data_dir")]
    digest: Option<String>,

    /// Carry the plan out
    #[arg(long)]
    apply: bool,

    /// Only show the plan, which is the default on a running server
    #[arg(long)]
    plan: bool,

    /// Restore this snapshot file, or the backup with this URL from `snapshot list`
    #[arg(long, value_name = "FILE|URL", group = "data")]
    from: Option<String>,

    /// Start without data
    #[arg(long, group = "data")]
    empty: bool,

    /// Keep the side of a split that has this cluster id. Without an id, go on with the data on these
    /// servers, although a backup or a stopped successor has newer data
    #[arg(long, value_name = "ID", group = "data", num_args = 0..=1, require_equals = true,
        default_missing_value = "true")]
    keep: Option<String>,

    /// Continue from the data directory of a stopped server
    #[arg(long, value_name = "PATH", group = "data")]
    data_dir: Option<PathBuf>,

    /// Drop the recovery that -data-dir or peers.json has stored for this server
    #[arg(long, conflicts_with_all = ["apply", "plan", "from", "empty", "keep", "drill", "force"])]
    cancel: bool,

    /// The bucket or the data directory is a copy, and the original goes on
    #[arg(long)]
    drill: bool,

    /// The store is a copy that takes the original's place
    #[arg(long = "move", conflicts_with = "drill")]
    moves: bool,

    /// The lost cluster, if neither a client nor the store names it
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,

    /// Go on although the old machines exist, or the bucket cannot be read. An objection of the old
    /// leader still stops the recovery
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Recover {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        if self.cancel {
            return self.cancel(world).await;
        }
        let is_unclear = if self.data_dir.is_some() {
            self.plan == self.apply
        } else {
            self.plan && self.apply
        };
        if is_unclear {
            return Err(Failure::misuse(format!(
                "{FAILED}: specify either --plan to preview the recovery, or --apply to perform it"
            )));
        }
        if let Some(dir) = &self.data_dir {
            let flags = Flags {
                is_forced: self.force,
                is_drill: self.drill,
            };
            return stopped::run(dir, self.apply, flags, world);
        }
        if self.apply && self.digest.is_none() {
            return Err(Failure::misuse(format!(
                "{FAILED}: --apply needs the digest that the command prints without it"
            )));
        }
        let client = self.agent.client(&world.env)?;
        let backup = self.from.as_deref().and_then(name_in);
        let file = self.from.as_deref().filter(|_| backup.is_none());
        let file = file.map(Path::new);
        file.map_or(Ok(()), verify)?;
        let (flags, mut params) = self.choices(backup.as_deref());
        let Some(digest) = &self.digest else {
            let report = client.get_json(PATH, &params).await;
            return show(report.map_err(Failure::context(FAILED))?, &flags, world);
        };
        params.push(("apply", digest));
        let mut applying = Box::pin(client.put(PATH, "", &params, Bytes::new()));
        let applied = if let Ok(applied) = timeout(QUIET_TIME, &mut applying).await {
            applied
        } else {
            world.out.problem(WAITING);
            applying.await
        };
        let report = applied.and_then(|response| response.json::<RecoveryReport>());
        world
            .out
            .lines(report.map_err(Failure::context(FAILED))?.lines);
        match file {
            Some(file) => Box::pin(restore(&client, file, world)).await,
            None => Ok(()),
        }
    }

    async fn cancel(&self, world: &mut World) -> Result<(), Failure> {
        let was_stored = if let Some(dir) = &self.data_dir {
            disk::cancel(dir).map_err(|error| stopped::failure(&error))?
        } else {
            let client = self.agent.client(&world.env)?;
            let cancelled = client.put(PATH, "", &[("cancel", "")], Bytes::new()).await;
            let was_stored = cancelled.and_then(|response| response.json::<bool>());
            was_stored.map_err(Failure::context(FAILED))?
        };
        world.out.line(if was_stored {
            "The stored recovery is cancelled. The server stays in its cluster"
        } else {
            "This server has no stored recovery"
        });
        Ok(())
    }

    /// Each flag that chooses a plan, as the command line has it and as a query parameter.
    fn choices<'a>(&'a self, backup: Option<&'a str>) -> (String, Params<'a>) {
        let switch = |is_set: bool, flag, param| is_set.then(|| (format!(" -{flag}"), param));
        let from = self.from.as_deref();
        let from = from.and_then(|from| shlex::try_quote(from).ok());
        let (source, cluster) = (backup.unwrap_or("file"), self.cluster.as_deref());
        let keep = self
            .keep
            .as_deref()
            .and_then(|value| match parse_switch(value) {
                Some(is_set) => switch(is_set, "keep", ("from", "own")),
                None => Some((format!(" -keep={value}"), ("keep", value))),
            });
        let choices = [
            from.map(|from| (format!(" -from={from}"), ("from", source))),
            switch(self.empty, "empty", ("from", "empty")),
            keep,
            switch(self.drill, "drill", ("copy", "drill")),
            switch(self.moves, "move", ("copy", "move")),
            cluster.map(|id| (format!(" -cluster={id}"), ("cluster", id))),
            switch(self.force, "force", ("force", "")),
        ];
        choices.into_iter().flatten().unzip()
    }
}

/// Prints the plan, and the command that applies it.
fn show(report: RecoveryReport, flags: &str, world: &mut World) -> Result<(), Failure> {
    world.out.lines(report.lines);
    if let Some(obstacle) = report.obstacle {
        return Err(Failure::new(format!("{FAILED}: {obstacle}")));
    }
    if let Some(digest) = report.digest {
        let command = format!("quorate operator raft recover{flags} --apply {digest}");
        world.out.line(format!("Run: {command}"));
    }
    Ok(())
}

/// The name of the backup that a URL points to.
fn name_in(url: &str) -> Option<String> {
    let (_folder, name) = split(url.split('?').next()?)?;
    Some(name.to_string())
}

/// No server may give up its data for a file that cannot be restored.
fn verify(file: &Path) -> Result<(), Failure> {
    let loaded = quorate_http::archive::load(snapshot::open(file)?);
    loaded.map(drop).map_err(Failure::context(FAILED))
}

/// A survivor is about to restart. It may count as ready for up to a second after the loss of its
/// quorum, but it has no leader.
async fn successor_serves(client: &Client) -> bool {
    let leader = client.get_json::<String>("/v1/status/leader", &[]).await;
    leader.is_ok_and(|address| !address.is_empty())
        && client.get("/v1/status/ready", "", &[]).await.is_ok()
}

/// Restores the file once the successor serves. The server then lets the clients in.
async fn restore(client: &Client, file: &Path, world: &mut World) -> Result<(), Failure> {
    let ready = async {
        while !successor_serves(client).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    world.out.line("Waiting for the new cluster");
    let restored = match timeout(FORMING_TIMEOUT, ready).await {
        Ok(()) => snapshot::upload(client, &[], snapshot::open(file)?, world).await,
        Err(_elapsed) => Err(Failure::new(format!("{FAILED}: no cluster has formed yet"))),
    };
    if restored.is_err() {
        world
            .out
            .problem("The clients wait until `quorate snapshot restore` has restored the file");
    }
    restored
}
