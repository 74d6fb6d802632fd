//! Collects local evidence of which cloud this machine runs in, without using the network.
//!
//! The evidence consists of world-readable firmware (DMI) strings, the kernel's command line,
//! vendor-specific files, and environment variables that orchestrators set in containers.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::join_all;

use crate::Io;

/// The directory in which Linux shows the firmware strings.
const DMI: &str = "/sys/class/dmi/id/";

/// The firmware (DMI) files used to detect the cloud. The serial numbers and `product_uuid` are
/// left out, because only root can read them.
pub(super) const STRINGS: [&str; 7] = [
    "bios_vendor",
    "board_vendor",
    "chassis_asset_tag",
    "chassis_vendor",
    "product_name",
    "product_version",
    "sys_vendor",
];

/// Other files that identify a cloud.
pub(super) const FILES: [&str; 4] = [
    "/etc/vultr",
    "/proc/cmdline",
    "/sys/hypervisor/uuid",
    "/var/run/scaleway",
];

/// Environment variables that identify an orchestrator.
pub(super) const VARIABLES: [&str; 2] =
    ["ECS_CONTAINER_METADATA_URI_V4", "KUBERNETES_SERVICE_HOST"];

/// Size limit for each file read to detect the cloud. One such file is the kernel command line,
/// which is at most 4 KiB.
const BYTES_MAX: usize = 4 << 10;

/// The firmware strings, file contents and environment variables that reveal this machine's cloud.
/// Each key is a name from `STRINGS`, `FILES` or `VARIABLES`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Facts(BTreeMap<&'static str, String>);

impl Facts {
    /// Reads the firmware strings, files and variables, skipping any that cannot be read.
    pub async fn read(io: &Io) -> Self {
        let file = async |name: &'static str, path: String| {
            let found = io.files().read(Path::new(&path), BYTES_MAX).await.ok()?;
            let text = String::from_utf8_lossy(&found.bytes).trim().to_owned();
            Some((name, text))
        };
        let strings = STRINGS.map(|name| file(name, format!("{DMI}{name}")));
        let files = FILES.map(|path| file(path, path.to_owned()));
        let found = join_all(strings.into_iter().chain(files)).await;
        let variable = |name| Some((name, io.environment().value(name)?));
        let variables = VARIABLES.into_iter().filter_map(variable);
        Self(found.into_iter().flatten().chain(variables).collect())
    }

    /// Facts for tests.
    #[cfg(test)]
    pub(crate) fn of(facts: &[(&'static str, &str)]) -> Self {
        let owned = |(name, text): &(&'static str, &str)| (*name, (*text).to_owned());
        Self(facts.iter().map(owned).collect())
    }

    /// The value of a firmware string, file or variable; `None` if it is absent.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The vendor and product names of the machine, for errors.
    pub fn shown(&self) -> String {
        let rendered = |name| Some(format!("{name} \"{}\"", self.text(name)?));
        let all: Vec<String> = ["sys_vendor", "product_name"]
            .into_iter()
            .filter_map(rendered)
            .collect();
        if all.is_empty() {
            "no firmware strings".to_owned()
        } else {
            all.join(", ")
        }
    }
}
