//! `leave` and `force-leave`: tells an agent to leave, or marks a failed member as left.

use std::time::Duration;

use bytes::Bytes;
use quorate_base::types::Reason;
use quorate_http::{Client, ClientError, MemberJson, WhyJson};

use super::connect::AgentOptions;
use super::{Failure, World};

/// How often a leaving agent is polled for its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Tell the agent to leave its cluster and stop
///
/// The other agents see it as left, not as failed. A server also gives up its vote, and shows its
/// progress. It refuses to leave if the remaining servers would have no quorum.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate leave")]
pub(super) struct Leave {
    /// Leave even if the remaining servers would lose quorum
    #[arg(long)]
    force: bool,

    #[arg(hide = true)]
    extra: Vec<String>,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Leave {
    /// Asks the agent to leave, and waits until it has.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        if !self.extra.is_empty() {
            let extra = self.extra.join(" ");
            let text = format!("Error found unexpected args: [{extra}]");
            return Err(Failure::misuse(text));
        }
        let client = self.agent.client(&world.env)?;
        let stages = self.stages(&client, world).await;
        stages.map_err(Failure::context("Error leaving"))?;
        world.out.line("Graceful leave complete");
        Ok(())
    }

    /// Asks the agent to leave the cluster, and prints each completed step on standard error.
    /// Progress is polled while the request is pending. The final response also lists the steps, so
    /// none is missed.
    async fn stages(&self, client: &Client, world: &mut World) -> Result<(), ClientError> {
        let mut params = vec![("stages", "")];
        params.extend(self.force.then_some(("force", "")));
        let leaving = client.put("/v1/agent/leave", "", &params, Bytes::new());
        tokio::pin!(leaving);
        let mut printed = 0;
        loop {
            let (stages, ended) = tokio::select! {
                ended = &mut leaving => (ended?.text().lines().map(str::to_owned).collect(), true),
                seen = seen_stages(client) => (seen, false),
            };
            for stage in stages.iter().skip(printed) {
                world.out.problem(stage);
            }
            printed = printed.max(stages.len());
            if ended {
                return Ok(());
            }
        }
    }
}

/// Sleeps for one poll interval, then asks the leaving agent which steps it has completed.
async fn seen_stages(client: &Client) -> Vec<String> {
    tokio::time::sleep(POLL_INTERVAL).await;
    let why: Option<WhyJson> = client.get_json("/v1/agent/why", &[]).await.ok();
    let line = why.filter(|why| why.code == Reason::Leaving.code());
    let line = line.map_or_default(|why| why.line);
    let (_, stages) = line.split_once(": ").unwrap_or_default();
    stages
        .split(" > ")
        .filter(|s| !s.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Mark a failed member as left
///
/// The servers then remove it from the catalog and from raft. The command fails if the member
/// still answers. A member that starts again rejoins automatically.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate force-leave -prune web1")]
pub(super) struct ForceLeave {
    /// Name of the member
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    /// Remove the member from the member list instead of listing it as left
    #[arg(long)]
    prune: bool,

    /// Forget the failed server NODE.DATACENTER, or with *.DATACENTER remove that datacenter
    #[arg(long)]
    wan: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl ForceLeave {
    /// Sends the request to the agent.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let [name] = self.names.as_slice() else {
            let text = "A single node name must be specified to force leave.";
            return Err(Failure::misuse(text));
        };
        let mut params = Vec::from_iter(self.prune.then_some(("prune", "")));
        params.extend(self.wan.then_some(("wan", "1")));
        let client = self.agent.client(&world.env)?;
        // If a failed member has the name too, the command is about that one.
        let was_running = !self.wan && is_running(&client, name).await?;
        let response = client
            .put("/v1/agent/force-leave/", name, &params, Bytes::new())
            .await;
        response.map_err(Failure::context("Error force leaving"))?;
        if was_running && is_running(&client, name).await? {
            return Err(Failure::new(format!(
                "Error force leaving: {name} still answers, so it stays a member. Stop its agent first"
            )));
        }
        Ok(())
    }
}

/// Whether the agent lists members with this name, and all of them as alive. The command also works
/// with a token that may not read them, so this fails only if the agent hangs.
async fn is_running(client: &Client, name: &str) -> Result<bool, Failure> {
    const ALIVE: u8 = 1;
    let mut named: Vec<MemberJson> = match client.get_json("/v1/agent/members", &[]).await {
        Err(error @ ClientError::Silent { .. }) => {
            return Err(Failure::context("Error force leaving")(error));
        }
        members => members.unwrap_or_default(),
    };
    named.retain(|member| member.name == name);
    Ok(!named.is_empty() && named.iter().all(|member| member.status == ALIVE))
}
