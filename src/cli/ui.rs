//! `ui`: prints a link to the web page, with a token that expires.

use serde_json::{Value, json};

use super::connect::AgentOptions;
use super::{Failure, World};

/// Print a link to the web page, with a token that expires
///
/// Run it with sudo on a server. The token is valid only in this datacenter.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate ui -write -ttl=1h")]
pub(super) struct Ui {
    /// Let the token change everything, and not only read it
    #[arg(long)]
    write: bool,

    /// How long the token lasts
    #[arg(long, value_name = "DURATION", default_value = "8h")]
    ttl: String,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Ui {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let own = client.get_json("/v1/agent/self", &[]).await;
        let own: Value = own.map_err(Failure::context("Error"))?;
        let field = |path| own.pointer(path).unwrap_or(&Value::Null);
        if field("/DebugConfig/ui_config/enabled") == false {
            return Err(Failure::new(
                "Error: this agent serves no web page; start it with -ui",
            ));
        }
        let port = field("/DebugConfig/ports/http")
            .as_u64()
            .filter(|port| *port > 0);
        let port = port.ok_or_else(|| Failure::new("Error: this agent has no fixed HTTP port"))?;
        let mut link = format!("http://127.0.0.1:{port}/ui/");
        let mut rights = None;
        if field("/Stats/consul/acl") == "enabled" {
            let (policy, verb) = if self.write {
                ("global-management", "change")
            } else {
                ("builtin/global-read-only", "read")
            };
            let token = json!({
                "Description": "quorate ui", "Policies": [{"Name": policy}], "Local": true,
                "ExpirationTTL": self.ttl,
            });
            let created = client.put("/v1/acl/token", "", &[], token.to_string().into());
            let created = created.await.and_then(|got| got.json::<Value>());
            let created = created.map_err(Failure::context("Error"))?;
            link += "#token=";
            link += created
                .get("SecretID")
                .and_then(Value::as_str)
                .unwrap_or_default();
            rights = Some(format!(
                "Whoever has this link can {verb} all data for {}.",
                self.ttl
            ));
        }
        let host = field("/Member/Addr").as_str().unwrap_or_default();
        world.out.line(format!(
            "On your computer, run:  ssh -L {port}:127.0.0.1:{port} {host}"
        ));
        world.out.line(format!("Then open:              {link}"));
        world.out.lines(Vec::from_iter(rights));
        Ok(())
    }
}
