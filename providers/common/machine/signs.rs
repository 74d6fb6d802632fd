//! Detects the cloud by matching rules against the machine's [`Facts`].
//!
//! This module does no I/O. The rules come from cloud-init (`tools/ds-identify`), systemd
//! (`hwdb.d/40-imds.hwdb`) and the vendors' own tools, all accessed in 2026. If the exact firmware
//! string is known, the rule compares the whole string, because a substring match would place a
//! "Google Search Appliance" in Google's cloud.
//!
//! A VM nested inside a cloud VM has its own firmware strings, so no cloud is detected. That is
//! intended, because the metadata service would describe the outer VM.

use super::{Cloud, Facts};

/// A rule for detecting which cloud this machine runs in. The first field names the entry of
/// [`Facts`] to test: a firmware string, a file or an environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    /// The entry exists, with any value.
    Present(&'static str),
    /// The entry equals the second field.
    Is(&'static str, &'static str),
    /// The entry starts with the second field.
    Begins(&'static str, &'static str),
    /// The entry contains the second field.
    Has(&'static str, &'static str),
    /// Matches if the named firmware string, file or variable contains the given word. Words are
    /// separated by whitespace.
    Word(&'static str, &'static str),
}

/// The rules that detect that this machine runs in `cloud`.
const fn signs(cloud: Cloud) -> &'static [Sign] {
    match cloud {
        Cloud::Kubernetes => &[Sign::Present("KUBERNETES_SERVICE_HOST")],
        Cloud::Ecs => &[Sign::Present("ECS_CONTAINER_METADATA_URI_V4")],
        Cloud::Aws => &[
            Sign::Is("bios_vendor", "Amazon EC2"),
            Sign::Is("board_vendor", "Amazon EC2"),
            Sign::Is("sys_vendor", "Amazon EC2"),
            // Instance types based on Xen.
            Sign::Begins("/sys/hypervisor/uuid", "ec2"),
            // Such as `4.2.amazon`. In a container the file above may be hidden.
            Sign::Has("product_version", ".amazon"),
        ],
        // This asset tag encodes `MSFT AZURE VM` in decimal ASCII. Matching the vendor `Microsoft
        // Corporation` instead would also match Hyper-V machines outside Azure.
        Cloud::Azure => &[Sign::Is(
            "chassis_asset_tag",
            "7783-7084-3265-9085-8269-3286-77",
        )],
        Cloud::Google => &[
            Sign::Is("product_name", "Google Compute Engine"),
            Sign::Is("product_name", "Google"),
        ],
        Cloud::Oracle => &[Sign::Is("chassis_asset_tag", "OracleCloud.com")],
        Cloud::Alibaba => &[
            Sign::Is("product_name", "Alibaba Cloud ECS"),
            Sign::Is("sys_vendor", "Alibaba Cloud"),
        ],
        Cloud::Tencent => &[Sign::Is("sys_vendor", "Tencent Cloud")],
        Cloud::Ibm => &[
            Sign::Begins("chassis_vendor", "IBM:Cloud Compute Server"),
            Sign::Has("chassis_asset_tag", "ibmcloud"),
        ],
        Cloud::DigitalOcean => &[Sign::Is("sys_vendor", "DigitalOcean")],
        // This matches only Hetzner's cloud servers. Its dedicated servers report the motherboard
        // maker as `sys_vendor`.
        Cloud::Hetzner => &[Sign::Is("sys_vendor", "Hetzner")],
        Cloud::Linode => &[
            Sign::Is("sys_vendor", "Linode"),
            Sign::Is("sys_vendor", "Akamai"),
        ],
        Cloud::Scaleway => &[
            Sign::Is("sys_vendor", "Scaleway"),
            Sign::Word("/proc/cmdline", "scaleway"),
            Sign::Present("/var/run/scaleway"),
        ],
        Cloud::Vultr => &[
            Sign::Is("sys_vendor", "Vultr"),
            // Vultr's dedicated servers.
            Sign::Word("/proc/cmdline", "vultr"),
            Sign::Present("/etc/vultr"),
        ],
        Cloud::Exoscale => &[Sign::Begins("product_name", "Exoscale")],
        Cloud::UpCloud => &[Sign::Is("sys_vendor", "UpCloud")],
        Cloud::OpenStack => &[
            Sign::Is("product_name", "OpenStack Nova"),
            Sign::Is("product_name", "OpenStack Compute"),
            Sign::Is("chassis_asset_tag", "OpenStack Nova"),
            Sign::Is("chassis_asset_tag", "OpenStack Compute"),
            Sign::Is("chassis_asset_tag", "HUAWEICLOUD"),
            Sign::Is("chassis_asset_tag", "OpenTelekomCloud"),
            Sign::Is("chassis_asset_tag", "SAP CCloud VM"),
            Sign::Is("chassis_asset_tag", "Samsung Cloud Platform"),
        ],
        Cloud::VSphere => &[
            Sign::Begins("product_name", "VMware"),
            Sign::Begins("sys_vendor", "VMware"),
        ],
        // Proxmox can be detected only with UEFI. With SeaBIOS the firmware reports just `QEMU`.
        Cloud::Proxmox => &[Sign::Is("bios_vendor", "Proxmox distribution of EDK II")],
    }
}

/// Returns the first of `Cloud::all` that is detected, and the rule that matched.
pub fn recognise(facts: &Facts) -> Option<(Cloud, Sign)> {
    Cloud::all().find_map(|cloud| Some((cloud, matching(facts, cloud)?)))
}

/// Returns the first detection rule for `cloud` that matches. Several clouds can match: a pod on an
/// EC2 machine is in both Kubernetes and AWS.
pub(super) fn matching(facts: &Facts, cloud: Cloud) -> Option<Sign> {
    signs(cloud).iter().copied().find(|sign| sign.is_in(facts))
}

impl Sign {
    fn is_in(self, facts: &Facts) -> bool {
        let text = facts.text(self.fact());
        text.is_some_and(|text| match self {
            Self::Present(_) => true,
            Self::Is(_, whole) => text == whole,
            Self::Begins(_, beginning) => text.starts_with(beginning),
            Self::Has(_, part) => text.contains(part),
            Self::Word(_, word) => text.split_whitespace().any(|one| one == word),
        })
    }

    /// Returns the text that the rule looks for, quoted for display. Messages show this text
    /// instead of the machine's actual value, because that value could be a kernel command line
    /// containing secrets.
    pub fn value(self) -> String {
        match self {
            Self::Present(_) => String::new(),
            Self::Is(_, text)
            | Self::Begins(_, text)
            | Self::Has(_, text)
            | Self::Word(_, text) => format!(" \"{text}\""),
        }
    }

    /// The name of the firmware string, file or variable that the rule tests.
    pub const fn fact(self) -> &'static str {
        match self {
            Self::Present(fact)
            | Self::Is(fact, _)
            | Self::Begins(fact, _)
            | Self::Has(fact, _)
            | Self::Word(fact, _) => fact,
        }
    }
}
