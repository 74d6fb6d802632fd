//! `ui`: prints a link to the web page, with a token that expires.

use quorate_base::acl::template;
use serde_json::{Value, json};

use super::connect::AgentOptions;
use super::secrets::SecretOutput;
use super::values::lifetime;
use super::{Failure, World};

/// Print a link to the web page, with a token that expires
///
/// Run it with sudo on a server. The token is valid only in this datacenter.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate ui -write -ttl=1h")]
pub(super) struct Ui {
    /// Let the token change everything; by default it only reads what the web UI shows
    #[arg(long)]
    write: bool,

    /// How long the token lasts
    #[arg(long, value_name = "DURATION", default_value = "8h", value_parser = lifetime)]
    ttl: String,

    #[command(flatten)]
    output: SecretOutput,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Ui {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        self.output.check()?;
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
            let (field, link_to, may) = if self.write {
                (
                    "Policies",
                    json!({"Name": "global-management"}),
                    "change all data",
                )
            } else {
                let reader = json!({"TemplateName": template::UI});
                ("TemplatedPolicies", reader, "read what the web UI shows")
            };
            let token = json!({
                "Description": "quorate ui", field: [link_to], "Local": true,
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
            rights = Some(format!("Whoever has this link can {may} for {}.", self.ttl));
        }
        if self.output.divert(&link, world)? {
            link = format!(
                "the link in {}",
                self.output.destination().unwrap_or_default()
            );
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
