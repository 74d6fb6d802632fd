//! `version`: prints the version.

use quorate_base::types::CONSUL_VERSION;
use serde_json::json;

use super::format::Format;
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
        let mut lines = Vec::from_iter(as_consul.then(|| format!("Consul v{CONSUL_VERSION}")));
        lines.push(format!("Quorate v{VERSION}"));
        self.format.print(&version, lines, world)
    }
}
