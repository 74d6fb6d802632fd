//! `operator autopilot`: autopilot's settings and server health.

use quorate_http::{
    AutopilotConfigJson, AutopilotServerJson, AutopilotStateJson, Client, GoDuration,
};

use crate::cli::connect::{ReadOptions, ServerOptions};
use crate::cli::format::Format;
use crate::cli::out::sanitize_line;
use crate::cli::{Failure, World};

const CONFIGURATION: &str = "/v1/operator/autopilot/configuration";

/// Show the autopilot configuration
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator autopilot get-config")]
pub(in crate::cli) struct GetConfig {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

impl GetConfig {
    /// Prints the autopilot configuration. The leader answers the query, unless `-stale` allows any
    /// server to answer.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let config = fetch_config(&client, &self.read.params()).await?;
        self.format.print(&config, shown(&config), world)
    }
}

/// Change the autopilot configuration
///
/// Omitted settings are left unchanged.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator autopilot set-config -min-quorum=3")]
pub(in crate::cli) struct SetConfig {
    /// Remove dead servers from raft when they are replaced or not needed
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
        default_missing_value = "true")]
    cleanup_dead_servers: Option<bool>,

    /// Maximum time without contact with the leader before a server is considered unhealthy
    #[arg(long, value_name = "DURATION")]
    last_contact_threshold: Option<GoDuration>,

    /// Maximum number of log entries that a server may lag before it is considered unhealthy
    #[arg(long, value_name = "COUNT")]
    max_trailing_logs: Option<u64>,

    /// Keep dead servers if fewer voters than this would remain
    #[arg(long, value_name = "COUNT")]
    min_quorum: Option<u64>,

    /// How long a new server has to be healthy before it becomes a voter
    #[arg(long, value_name = "DURATION")]
    server_stabilization_time: Option<GoDuration>,

    /// Name of the node metadata that holds a server's zone. The voters are spread over the zones
    #[arg(long, value_name = "NAME")]
    redundancy_zone_tag: Option<String>,

    /// Consul Enterprise feature: stored but ignored
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    disable_upgrade_migration: Option<bool>,

    /// Consul Enterprise feature: stored but ignored
    #[arg(long, hide = true)]
    upgrade_version_tag: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

impl SetConfig {
    /// Updates the autopilot settings with a read-modify-write. The write fails if someone else has
    /// changed the settings since the read.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let failed = "Error setting Autopilot configuration";
        let client = self.server.agent.client(&world.env)?;
        let mut params = self.server.params();
        let mut config = fetch_config(&client, &params).await?;
        self.change(&mut config);
        let index = config.modify_index.to_string();
        params.push(("cas", &index));
        let body = serde_json::to_vec(&config).map_err(Failure::context(failed))?;
        let response = client.put(CONFIGURATION, "", &params, body.into()).await;
        let written = response.and_then(|got| got.json::<bool>());
        if !written.map_err(Failure::context(failed))? {
            let why = "Configuration could not be atomically updated, please try again";
            return Err(Failure::new(why.to_owned()));
        }
        world.out.line("Configuration updated!");
        Ok(())
    }

    fn change(&self, config: &mut AutopilotConfigJson) {
        fn set<T>(into: &mut T, value: Option<T>) {
            if let Some(value) = value {
                *into = value;
            }
        }
        set(&mut config.cleanup_dead_servers, self.cleanup_dead_servers);
        set(
            &mut config.last_contact_threshold,
            self.last_contact_threshold,
        );
        set(&mut config.max_trailing_logs, self.max_trailing_logs);
        set(&mut config.min_quorum, self.min_quorum);
        set(
            &mut config.redundancy_zone_tag,
            self.redundancy_zone_tag.clone(),
        );
        set(
            &mut config.disable_upgrade_migration,
            self.disable_upgrade_migration,
        );
        set(
            &mut config.upgrade_version_tag,
            self.upgrade_version_tag.clone(),
        );
        let stabilization = self.server_stabilization_time;
        set(&mut config.server_stabilization_time, stabilization);
    }
}

/// Show the health of the servers
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator autopilot state")]
pub(in crate::cli) struct State {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    server: ServerOptions,
}

impl State {
    /// Fetches the autopilot state from the leader, through the agent, and prints it.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.server.agent.client(&world.env)?;
        let path = "/v1/operator/autopilot/state";
        let state = client.get_json(path, &self.server.params()).await;
        let state: AutopilotStateJson =
            state.map_err(Failure::context("Error querying Autopilot state"))?;
        self.format.print(&state, pretty(&state), world)
    }
}

async fn fetch_config(
    client: &Client,
    params: &[(&str, &str)],
) -> Result<AutopilotConfigJson, Failure> {
    let config = client.get_json(CONFIGURATION, params).await;
    config.map_err(Failure::context("Error querying Autopilot configuration"))
}

fn shown(config: &AutopilotConfigJson) -> Vec<String> {
    vec![
        format!("CleanupDeadServers = {}", config.cleanup_dead_servers),
        format!("LastContactThreshold = {}", config.last_contact_threshold),
        format!("MaxTrailingLogs = {}", config.max_trailing_logs),
        format!("MinQuorum = {}", config.min_quorum),
        format!(
            "ServerStabilizationTime = {}",
            config.server_stabilization_time
        ),
        format!("RedundancyZoneTag = {:?}", config.redundancy_zone_tag),
        format!(
            "DisableUpgradeMigration = {}",
            config.disable_upgrade_migration
        ),
        format!("UpgradeVersionTag = {:?}", config.upgrade_version_tag),
    ]
}

fn pretty(state: &AutopilotStateJson) -> Vec<String> {
    let mut lines = vec![
        format!("Healthy:                      {}", state.healthy),
        format!("Failure Tolerance:            {}", state.failure_tolerance),
        format!(
            "Optimistic Failure Tolerance: {}",
            state.optimistic_failure_tolerance
        ),
        format!("Leader:                       {}", state.leader),
        "Voters:".to_owned(),
    ];
    lines.extend(state.voters.iter().map(|id| format!("   {id}")));
    lines.push("Servers:".to_owned());
    lines.extend(state.servers.values().flat_map(server));
    lines
}

fn server(server: &AutopilotServerJson) -> Vec<String> {
    let rows = [
        ("Name:", server.name.clone()),
        ("Address:", server.address.clone()),
        ("Version:", sanitize_line(&server.version)),
        ("Status:", server.status.clone()),
        ("Node Type:", server.node_type.clone()),
        ("Node Status:", server.node_status.clone()),
        ("Healthy:", server.healthy.to_string()),
        ("Last Contact:", server.last_contact.to_string()),
        ("Last Term:", server.last_term.to_string()),
        ("Last Index:", server.last_index.to_string()),
    ];
    let mut lines = vec![format!("   {}", server.id)];
    lines.extend(rows.map(|(name, value)| format!("      {name:<16} {value}")));
    lines.push("      Meta".to_owned());
    let meta = server.meta.iter();
    lines.extend(meta.map(|(name, value)| format!("         {name:?}: {value:?}")));
    lines
}
