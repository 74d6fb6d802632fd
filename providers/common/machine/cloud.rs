//! The clouds that can be recognised.

/// A cloud, container orchestrator or virtualisation platform.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cloud {
    Kubernetes,
    Ecs,
    Aws,
    Azure,
    Google,
    Oracle,
    Alibaba,
    Tencent,
    Ibm,
    DigitalOcean,
    Hetzner,
    Linode,
    Scaleway,
    Vultr,
    Exoscale,
    UpCloud,
    OpenStack,
    VSphere,
    Proxmox,
}

/// Lists each cloud with its short name, as used in `cloud=`, and its display name. The cloud's
/// provider, if any, has the same short name.
///
/// Clouds are detected in this order. The first match wins, so Kubernetes and ECS come before the
/// clouds that host them. Likewise, specific vendors come before platforms such as `OpenStack`.
const NAMES: [(Cloud, &str, &str); 19] = [
    (Cloud::Kubernetes, "k8s", "Kubernetes"),
    (Cloud::Ecs, "ecs", "Amazon ECS"),
    (Cloud::Aws, "aws", "AWS"),
    (Cloud::Azure, "azure", "Azure"),
    (Cloud::Google, "gce", "Google Cloud"),
    (Cloud::Oracle, "oci", "Oracle Cloud"),
    (Cloud::Alibaba, "aliyun", "Alibaba Cloud"),
    (Cloud::Tencent, "tencentcloud", "Tencent Cloud"),
    (Cloud::Ibm, "ibm", "IBM Cloud"),
    (Cloud::DigitalOcean, "digitalocean", "DigitalOcean"),
    (Cloud::Hetzner, "hetzner", "Hetzner Cloud"),
    (Cloud::Linode, "linode", "Linode"),
    (Cloud::Scaleway, "scaleway", "Scaleway"),
    (Cloud::Vultr, "vultr", "Vultr"),
    (Cloud::Exoscale, "exoscale", "Exoscale"),
    (Cloud::UpCloud, "upcloud", "UpCloud"),
    (Cloud::OpenStack, "os", "OpenStack"),
    (Cloud::VSphere, "vsphere", "vSphere"),
    (Cloud::Proxmox, "proxmox", "Proxmox"),
];

impl Cloud {
    /// Every cloud, in the order of detection.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        NAMES.into_iter().map(|(cloud, ..)| cloud)
    }

    /// Parses the value of `cloud=`.
    pub fn from_name(word: &str) -> Option<Self> {
        Self::all().find(|cloud| cloud.word() == word)
    }

    /// The value that names this cloud in `cloud=`.
    pub fn word(self) -> &'static str {
        self.names().1
    }

    /// The cloud's name for display.
    pub fn title(self) -> &'static str {
        self.names().2
    }

    fn names(self) -> (Self, &'static str, &'static str) {
        let mut all = NAMES.into_iter();
        all.find(|(cloud, ..)| *cloud == self)
            .unwrap_or((self, "", ""))
    }
}
