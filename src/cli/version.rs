//! `version`: prints the version.

use quorate_base::types::CONSUL_VERSION;
use serde_json::json;

use super::format::{Format, print_json};
use super::{Failure, World};

/// Version of the program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Show the version of the program
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate version")]
pub(super) struct Version {
    #[command(flatten)]
    format: Format,
}

impl Version {
    /// Prints the version as text or JSON.
    ///
    /// Tools written for Consul check its version. The JSON field `Version` therefore holds the
    /// Consul version that this program is compatible with. If the binary was invoked as `consul`,
    /// the text output starts with that version too.
    pub(super) fn run(&self, as_consul: bool, world: &mut World) -> Result<(), Failure> {
        if self.format.is_json() {
            let version = json!({
                "Version": CONSUL_VERSION,
                "QuorateVersion": VERSION,
                "Revision": "",
                "Prerelease": "",
                // Tools expect a date here. Consul prints this placeholder when its build date is
                // unknown.
                "BuildDate": "1970-01-01T00:00:01Z",
                "RPC": {"Default": 2, "Min": 2, "Max": 3},
            });
            print_json(&version, world)?;
        } else {
            if as_consul {
                world.out.line(format!("Consul v{CONSUL_VERSION}"));
            }
            world.out.line(format!("Quorate v{VERSION}"));
        }
        Ok(())
    }
}
