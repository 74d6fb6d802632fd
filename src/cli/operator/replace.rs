//! `operator raft replace-cluster`: names a new cluster as the successor of a lost one.

use bytes::Bytes;

use crate::cli::connect::AgentOptions;
use crate::cli::{Failure, World};

/// Name this server's cluster as the successor of one whose servers are all lost
///
/// Run this on one new server. The new servers stop waiting for the lost cluster, and its clients
/// follow with their services. No data is deleted. If a server's data has survived, use `recover`.
/// Servers with `backup.url` first restore that cluster's newest backup.
/// Where a warning asks for it, the command also keeps this server's data after a copy or a revert.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  \
    quorate operator raft replace-cluster a8dafaeb-17ed-4e05-8678-ebd1aaf06481\n  \
    quorate operator raft replace-cluster -hold-clients a8dafaeb-17ed-4e05-8678-ebd1aaf06481")]
pub(in crate::cli) struct ReplaceCluster {
    /// ID of the lost cluster, as `info -why` shows it
    #[arg(value_name = "CLUSTER_ID")]
    old: String,

    /// Keep the clients out until this command is run without the flag, to restore a backup first
    #[arg(long)]
    hold_clients: bool,

    /// With `backup.url`: restore this backup instead of the newest
    #[arg(long, value_name = "URL")]
    backup: Option<String>,

    /// With `backup.url`: go on although the cloud still has the old machines
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl ReplaceCluster {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let mut params = vec![("id", self.old.as_str())];
        params.extend(self.hold_clients.then_some(("hold-clients", "")));
        params.extend(self.force.then_some(("force", "")));
        let backup = self.backup.as_deref().map(name_in).transpose()?;
        params.extend(backup.as_deref().map(|it| ("backup", it)));
        let path = "/v1/operator/raft/replace-cluster";
        let response = client.put(path, "", &params, Bytes::new()).await;
        let response = response.map_err(Failure::context("Error replacing the cluster"))?;
        let response: serde_json::Value = response.json().unwrap_or_default();
        if let Some(message) = response.get("Message").and_then(|text| text.as_str()) {
            world.out.line(message);
            return Ok(());
        }
        if let Some(url) = response.get("Backup").and_then(|url| url.as_str()) {
            world.out.line(format!(
                "Cluster {} will be replaced unless its leader objects within 20 s. The servers restore \
                 {url} after that, and let its clients in. `quorate info -why` shows how far they are",
                self.old
            ));
            return Ok(());
        }
        let clients = if self.hold_clients {
            "Unless they were let in before, its clients wait until you run this command without \
             -hold-clients"
        } else {
            "Its clients follow once this cluster has a leader"
        };
        world
            .out
            .line(format!("Cluster {} is replaced. {clients}", self.old));
        Ok(())
    }
}

/// The name of the backup that a URL, or the end of one, points to.
fn name_in(url: &str) -> Result<String, Failure> {
    let mut parts = url.split('?').next().unwrap_or_default().rsplit('/');
    let name = parts.next().zip(parts.next());
    let name = name.map(|(file, cluster)| format!("{cluster}/{file}"));
    name.filter(|it| it.parse::<quorate_backup::Name>().is_ok())
        .ok_or_else(|| Failure::new("-backup needs a URL that `quorate snapshot list` shows"))
}
