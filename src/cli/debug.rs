//! `debug`: collects an agent's state, metrics, log and profiles in one archive for a bug report.
//!
//! The agent may be unhealthy, so collecting some parts may fail. The command reports those
//! failures and still saves the other parts.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_config::parse_duration;
use quorate_http::Client;
use tokio::time::{sleep, timeout};

use super::connect::AgentOptions;
use super::process::Interrupt;
use super::{Failure, World};

/// Minimum interval between two samples of the metrics. Sampling faster would add load on the agent
/// without showing anything new.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The maximum duration for which an agent records a CPU profile, in seconds.
const PROFILE_SECONDS_MAX: u64 = 600;

/// What can be collected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Target {
    Agent,
    Host,
    #[value(alias = "cluster")]
    Members,
    Metrics,
    Logs,
    Pprof,
}

/// The files that `quorate debug` collects. Each entry holds the `-capture` target, the file name
/// in the archive, and the API endpoint to fetch.
const FILES: [(Target, &str, &str); 9] = [
    (Target::Agent, "agent.json", "/v1/agent/self"),
    (Target::Agent, "why.json", "/v1/agent/why"),
    (Target::Host, "host.json", "/v1/agent/host"),
    (Target::Members, "members.json", "/v1/agent/members"),
    (Target::Metrics, "metrics.json", "/v1/agent/metrics"),
    (Target::Logs, "consul.log", "/v1/agent/monitor"),
    (Target::Pprof, "profile.prof", "/debug/pprof/profile"),
    (Target::Pprof, "heap.prof", "/debug/pprof/heap"),
    (Target::Pprof, "goroutine.prof", "/debug/pprof/goroutine"),
];

/// Collect an agent's state, metrics and log in an archive
///
/// Secrets in the configuration are redacted; names and addresses are not. An interrupt ends the
/// recording early, and saves what was collected.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate debug -duration=1m -capture=logs -capture=metrics")]
pub(super) struct Record {
    /// What to collect; may be repeated [default: everything available]
    #[arg(long, value_name = "TARGET")]
    capture: Vec<Target>,

    /// How long to record logs, metrics and the CPU profile
    #[arg(long, default_value = "5m", value_parser = parse_duration)]
    duration: Duration,

    /// Interval between metrics samples; at least 1s
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_duration)]
    interval: Duration,

    /// Output path, without .tar.gz [default: consul-debug-TIME]
    #[arg(long, value_name = "PATH")]
    output: Option<PathBuf>,

    /// Write a .tar.gz file; if false, a directory
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, num_args = 0..=1,
        default_missing_value = "true", require_equals = true, value_name = "BOOL")]
    archive: bool,

    /// Not supported; Consul uses this option to run the separate program hcdiag
    #[arg(long, hide = true)]
    since: Option<String>,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Record {
    /// Collects debug data from the agent, and prints the path where the data was saved.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        if self.since.is_some() {
            let text = "-since is not supported: for past logs, use `journalctl -u quorate \
                        --since`";
            return Err(Failure::new(text));
        }
        if self.interval < INTERVAL_MIN {
            return Err(Failure::new("-interval is too short; use at least 1s"));
        }
        let client = self.agent.client(&world.env)?;
        let own = client.get("/v1/agent/self", "", &[]).await;
        let own = own.and_then(|got| got.json_or_null());
        let own = own.map_err(Failure::context("Error querying agent"))?;
        let has_profiles = own.pointer("/DebugConfig/enable_debug") == Some(&true.into());
        let dir: PathBuf = match &self.output {
            Some(path) => path.components().collect(),
            None => format!("consul-debug-{}", World::time_of_day().replace(':', "-")).into(),
        };
        let result = if self.archive {
            dir.with_added_extension("tar.gz")
        } else {
            dir.clone()
        };
        if let Some(taken) = [&dir, &result].into_iter().find(|path| path.exists()) {
            let taken = taken.display();
            return Err(Failure::new(format!(
                "{taken} already exists; choose a different -output"
            )));
        }
        let unwritable =
            |error| Failure::new(format!("Error writing {}: {error}", result.display()));
        DirBuilder::new()
            .mode(0o700)
            .create(&dir)
            .map_err(unwritable)?;
        let failed = self.collect_all(&client, &dir, has_profiles, world).await?;
        if self.archive {
            pack(&dir, &result).map_err(unwritable)?;
        }
        world
            .out
            .line(format!("Saved debug archive: {}", result.display()));
        match failed.as_slice() {
            [] => Ok(()),
            lines => Err(Failure::new(lines.join("\n"))),
        }
    }

    /// Concurrently fetches each requested kind of debug data and writes it to a file. Returns an
    /// error message for each file that could not be completed.
    async fn collect_all(
        &self,
        client: &Client,
        dir: &Path,
        has_profiles: bool,
        world: &mut World,
    ) -> Result<Vec<String>, Failure> {
        let is_wanted = |target| match self.capture.as_slice() {
            [] => target != Target::Pprof || has_profiles,
            targets => targets.contains(&target),
        };
        let wanted = FILES.into_iter().filter(|(target, ..)| is_wanted(*target));
        let mut running: FuturesUnordered<_> = wanted
            .map(|(target, name, endpoint)| async move {
                let done = self
                    .collect(client, target, endpoint, &dir.join(name))
                    .await;
                done.map_err(|error| format!("{name} is incomplete: {error}"))
            })
            .collect();
        let mut interrupt = Interrupt::listen()?;
        world.out.line(format!(
            "==> Recording for up to {:?}; Ctrl-C ends it early",
            self.duration
        ));
        let mut failed = Vec::new();
        loop {
            tokio::select! {
                done = running.next() => match done {
                    Some(done) => failed.extend(done.err()),
                    None => return Ok(failed),
                },
                () = interrupt.received() => return Ok(failed),
            }
        }
    }

    async fn collect(
        &self,
        client: &Client,
        target: Target,
        endpoint: &str,
        path: &Path,
    ) -> io::Result<()> {
        let mut file = File::create_new(path)?;
        let sample = async |mut file: &File| {
            let got = client
                .get(endpoint, "", &[])
                .await
                .map_err(io::Error::other)?;
            writeln!(file, "{}", got.text().trim_end())
        };
        match target {
            Target::Agent | Target::Host | Target::Members => sample(&file).await,
            Target::Metrics => {
                let mut left = self.duration;
                while !left.is_zero() {
                    sample(&file).await?;
                    sleep(left.min(self.interval)).await;
                    left = left.saturating_sub(self.interval);
                }
                sample(&file).await
            }
            Target::Logs => {
                let copying = download(client, endpoint, ("loglevel", "debug"), &mut file);
                match timeout(self.duration, copying).await {
                    Ok(ended) => {
                        ended.and_then(|()| Err(io::Error::other("the agent has stopped")))
                    }
                    Err(_time_is_up) => Ok(()),
                }
            }
            Target::Pprof => {
                let seconds = self.duration.as_secs().min(PROFILE_SECONDS_MAX).to_string();
                download(client, endpoint, ("seconds", &seconds), &mut file).await
            }
        }
    }
}

async fn download(
    client: &Client,
    endpoint: &str,
    param: (&str, &str),
    file: &mut File,
) -> io::Result<()> {
    let body = client.stream(endpoint, &[param], None).await;
    body.map_err(io::Error::other)?.copy_to(file).await
}

/// Packs `dir` into a `.tar.gz` archive, then deletes `dir`. Only the archive's owner can read the
/// archive.
fn pack(dir: &Path, archive: &Path) -> io::Result<()> {
    let file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(archive)?;
    let mut tar = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    tar.append_dir_all(dir.file_name().unwrap_or_default(), dir)?;
    tar.into_inner()?.finish()?.sync_all()?;
    fs::remove_dir_all(dir)
}
