//! Maps a tag to each provider's query keys, and supplies error hints for clouds where
//! `provider=auto` cannot find a group.
//!
//! This module does no I/O.

use crate::machine::Cloud;

/// Keys of a query with their values.
pub(super) type Pairs = Vec<(&'static str, String)>;

/// The `key=value` pairs that make the provider for `cloud` select machines by this tag.
pub(super) fn with_tag(cloud: Cloud, [key, value]: [&str; 2]) -> Pairs {
    let pair = |names: [&'static str; 2]| {
        let [of_key, of_value] = names;
        vec![(of_key, key.to_owned()), (of_value, value.to_owned())]
    };
    // In clouds whose tags are single words, a colon separates name and value by convention.
    let word = |name| vec![(name, format!("{key}:{value}"))];
    let label = |name| vec![(name, format!("{key}={value}"))];
    match cloud {
        Cloud::Azure => pair(["tag_name", "tag_value"]),
        Cloud::Google => pair(["label_key", "label_value"]),
        Cloud::Hetzner | Cloud::Kubernetes => label("label_selector"),
        Cloud::DigitalOcean | Cloud::Ibm | Cloud::Linode | Cloud::Scaleway => word("tag_name"),
        Cloud::Vultr => word("tag"),
        _ => pair(["tag_key", "tag_value"]),
    }
}

/// Returns an error hint if `provider=auto` cannot build a query for this cloud at all.
pub(super) const fn without_provider(cloud: Cloud) -> Option<&'static str> {
    match cloud {
        Cloud::VSphere => Some(
            "a VM cannot detect its vCenter; use `provider=vsphere host=... user=... category_name=... tag_name=...`",
        ),
        Cloud::Proxmox => Some(
            "a VM cannot detect its Proxmox cluster; use `provider=proxmox host=... tag_name=...`",
        ),
        _ => None,
    }
}

/// Returns an error hint if `provider=auto` needs a tag in this cloud, because it cannot determine
/// a machine's instance group there.
pub(super) const fn without_group(cloud: Cloud) -> Option<&'static str> {
    match cloud {
        Cloud::Ecs => Some(
            "an ECS task cannot detect its service; add `tag_key` and `tag_value`, and tag the tasks to match",
        ),
        Cloud::Hetzner => Some(
            "Hetzner Cloud has no groups of machines; add `tag_key` and `tag_value`, and label the servers to match",
        ),
        Cloud::Linode => Some(
            "Linode has no groups of machines; add `tag_key` and `tag_value`, and tag the Linodes to match, as in `role:server`",
        ),
        Cloud::Scaleway => Some(
            "Scaleway has no groups of machines; add `tag_key` and `tag_value`, and tag the instances to match, as in `role:server`",
        ),
        Cloud::Vultr => Some(
            "Vultr has no groups of machines; add `tag_key` and `tag_value`, and tag the instances to match, as in `role:server`",
        ),
        _ => None,
    }
}
