//! `maint`: starts and ends the maintenance mode of a node or service.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_base::types::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};

use super::connect::AgentOptions;
use super::status::Check;
use super::{Failure, World};

/// Show or change the maintenance mode of the agent's node and services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate maint -enable -service=web1 -reason='new disk'")]
pub(super) struct Maint {
    /// Enable maintenance mode for the node, or with -service for one service
    #[arg(long)]
    enable: bool,

    /// Disable maintenance mode
    #[arg(long)]
    disable: bool,

    /// Reason for the maintenance
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,

    /// ID of the service
    #[arg(long, value_name = "ID")]
    service: Option<String>,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Maint {
    /// Shows or changes the maintenance mode.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        self.check()?;
        if !self.enable && !self.disable {
            return self.list(world).await;
        }
        let client = self.agent.client(&world.env)?;
        let enable = if self.enable { "true" } else { "false" };
        let mut params = vec![("enable", enable)];
        if self.enable {
            params.push(("reason", &self.reason));
        }
        let state = if self.enable { "enabled" } else { "disabled" };
        let (path, text) = match &self.service {
            Some(id) => (
                "/v1/agent/service/maintenance/",
                format!("Service maintenance is now {state} for {id:?}"),
            ),
            None => (
                "/v1/agent/maintenance",
                format!("Node maintenance is now {state}"),
            ),
        };
        let id = self.service.as_deref().unwrap_or_default();
        let changed = client.put(path, id, &params, Bytes::new()).await;
        changed.map_err(|error| {
            let verb = if self.enable { "enabling" } else { "disabling" };
            Failure::new(format!("Error {verb} maintenance: {error}"))
        })?;
        world.out.line(text);
        Ok(())
    }

    /// Checks for options that exclude each other.
    fn check(&self) -> Result<(), Failure> {
        let text = if self.enable && self.disable {
            "Only one of -enable or -disable may be provided"
        } else if !self.enable && !self.reason.is_empty() {
            "Reason may only be provided with -enable"
        } else if !self.enable && !self.disable && self.service.is_some() {
            "Service requires either -enable or -disable"
        } else {
            return Ok(());
        };
        Err(Failure::new(text))
    }

    async fn list(&self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let checks: Result<BTreeMap<String, Check>, _> =
            client.get_json("/v1/agent/checks", &[]).await;
        let checks = checks.map_err(Failure::context("Error getting checks"))?;
        for check in checks.values() {
            let subject = if check.id == NODE_MAINTENANCE {
                format!("Node:\n  Name:   {}", check.node)
            } else if check.id.starts_with(SERVICE_MAINTENANCE) {
                let (name, id) = (&check.service_name, &check.service_id);
                format!("Service:\n  Name:   {name}\n  ID:     {id}")
            } else {
                continue;
            };
            let notes = &check.notes;
            world.out.line(format!("{subject}\n  Reason: {notes}\n"));
        }
        Ok(())
    }
}
