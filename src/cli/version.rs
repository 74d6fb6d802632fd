//! `version`: prints the version.

use serde_json::json;

use super::format::{Format, print_json};
use super::{Failure, World};
use crate::types::CONSUL_VERSION;

/// Version of the program.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Show the version of the program
#[derive(Debug, clap::Args)]
pub(super) struct Version {
    #[command(flatten)]
    format: Format,
}

impl Version {
    /// Prints the version as a line or as JSON. In the JSON, `Version` is the version of Consul
    /// whose API and configuration this program supports, because tools check it.
    ///
    /// If the program was called as `consul`, it prints Consul's line first, for the same reason.
    pub(super) fn run(&self, as_consul: bool, world: &mut World) -> Result<(), Failure> {
        if self.format.is_json() {
            let version = json!({
                "Version": CONSUL_VERSION,
                "QuorateVersion": VERSION,
                "Revision": "",
                "Prerelease": "",
                // What Consul prints if the date is unknown; tools expect a date here.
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
