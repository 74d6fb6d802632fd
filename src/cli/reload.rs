//! `reload`: tells an agent to reload its settings.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use quorate_agent::{RELOAD_OUTCOME, RUNTIME_DIRECTORY};
use quorate_http::Client;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::connect::AgentOptions;
use super::{DONE, Failure, World};

/// The exit code with `-pid`. The units take 1 for a success, because the agent stops with it.
const FAILED_IN_UNIT: u8 = 2;

/// Tell the agent to reload its settings
///
/// Reloadable settings take effect immediately. The agent logs any changed settings that need a
/// restart. If the configuration has an error, nothing is applied. A server says how many running nodes
/// lose rights by its new enrolment rules.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate reload")]
pub(super) struct Reload {
    /// For a systemd unit with a `RuntimeDirectory`: signal this process instead of using the API
    #[arg(long, value_name = "PID")]
    pid: Option<i32>,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Reload {
    /// Asks the agent to reload its configuration, and waits for the result.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        if let Some(pid) = self.pid {
            let Err(error) = by_signal(pid).await else {
                return Ok(DONE);
            };
            world.out.problem(format!("Error reloading: {error}"));
            return Ok(FAILED_IN_UNIT);
        }
        let client = self.agent.client(&world.env)?;
        let response = client.put("/v1/agent/reload", "", &[], Bytes::new()).await;
        response.map_err(Failure::context("Error reloading"))?;
        world.out.line("Configuration reload triggered");
        if let Some(count) = nodes_losing_rights(&client).await {
            world.out.problem(format!(
                "Warning: {count} of the running nodes will lose rights once most servers have these \
                 rules. If you did not intend that, put the old rule back, and reload."
            ));
        }
        Ok(DONE)
    }
}

/// Sends SIGHUP, and waits for the outcome that the agent records.
async fn by_signal(pid: i32) -> Result<(), String> {
    /// Less than systemd's default timeout.
    const TIMEOUT: Duration = Duration::from_mins(1);
    const POLL_INTERVAL: Duration = Duration::from_millis(20);
    let dir = std::env::var_os(RUNTIME_DIRECTORY);
    let dir = dir.ok_or("-pid works only in a systemd unit with a RuntimeDirectory")?;
    let path = Path::new(&dir).join(RELOAD_OUTCOME);
    let _absent_before_the_first_reload = std::fs::remove_file(&path);
    let process = Pid::from_raw(pid.max(0)).ok_or("-pid is no process id")?;
    kill_process(process, Signal::HUP)
        .map_err(|error| format!("cannot signal process {pid}: {error}"))?;
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        match std::fs::read_to_string(&path) {
            Ok(error) if error.is_empty() => return Ok(()),
            Ok(error) => return Err(error),
            Err(_not_yet) => sleep(POLL_INTERVAL).await,
        }
    }
    Err("the agent has not said whether it has reloaded; restart it".to_owned())
}

async fn nodes_losing_rights(client: &Client) -> Option<String> {
    let agent: Value = client.get_json("/v1/agent/self", &[]).await.ok()?;
    let count = agent.pointer("/Stats/quorate/nodes_reduced_by_reload")?;
    count.as_str().map(str::to_owned)
}
