//! `event`: sends a short message to all agents.

use serde_json::Value;

use super::connect::ServerOptions;
use super::values::filled;
use super::{Failure, World};

/// Send an event to the agents of the cluster
///
/// PAYLOAD is a string of at most 512 bytes.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate event -name=deploy -service=web 1609030")]
pub(super) struct Event {
    #[arg(value_name = "PAYLOAD")]
    payload: Vec<String>,

    /// Name of the event
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Deliver only to nodes whose names match this regular expression
    #[arg(long, value_name = "PATTERN", value_parser = filled)]
    node: Option<String>,

    /// Deliver only to nodes with services whose names match this regular expression
    #[arg(long, value_name = "PATTERN", value_parser = filled)]
    service: Option<String>,

    /// With -service, also require a tag that matches this regular expression
    #[arg(long, value_name = "PATTERN", value_parser = filled)]
    tag: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

impl Event {
    /// Sends the event and prints its id.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let name = self.name.as_deref().filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| Failure::misuse("Event name must be specified"))?;
        if self.tag.is_some() && self.service.is_none() {
            let text = "Cannot provide tag filter without service filter.";
            return Err(Failure::new(text));
        }
        let payload = match self.payload.as_slice() {
            [] => String::new(),
            [payload] => payload.clone(),
            _ => return Err(Failure::misuse("Too many command line arguments.")),
        };
        let client = self.server.agent.client(&world.env)?;
        let mut params = self.server.params();
        params.extend(self.node.as_deref().map(|pattern| ("node", pattern)));
        params.extend(self.service.as_deref().map(|pattern| ("service", pattern)));
        params.extend(self.tag.as_deref().map(|pattern| ("tag", pattern)));
        let sent = client.put("/v1/event/fire/", name, &params, payload.into());
        let fired = sent.await.and_then(|got| got.json::<Value>());
        let fired = fired.map_err(Failure::context("Error firing event"))?;
        let id = fired.get("ID").and_then(Value::as_str).unwrap_or_default();
        world.out.line(format!("Event ID: {id}"));
        Ok(())
    }
}
