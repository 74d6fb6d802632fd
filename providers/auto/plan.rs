//! Per-cloud rules for `provider=auto`: how to select machines by tag, and what to tell the user
//! when the machine's group cannot be found.
//!
//! This module does no I/O.

use crate::common::machine::Cloud;

/// Keys of a query with their values.
pub(super) type Pairs = Vec<(&'static str, String)>;

/// Returns the query keys that select machines by tag in `cloud`. For example, Azure uses
/// `tag_name` and `tag_value`.
pub(super) fn with_tag(cloud: Cloud, [key, value]: [&str; 2]) -> Pairs {
    let pair = |names: [&'static str; 2]| {
        let [of_key, of_value] = names;
        vec![(of_key, key.to_owned()), (of_value, value.to_owned())]
    };
    // In some clouds a tag is a single string. By convention it is written `key:value`.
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

/// Returns advice for the user if `provider=auto` cannot detect instance groups in `cloud`. In such
/// a cloud, the query must give a tag.
pub(super) const fn without_group(cloud: Cloud) -> Option<&'static str> {
    match cloud {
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

/// Returns the `key=value` pairs that select a Google managed instance group. `manager` is the
/// group's path, such as `projects/1/zones/europe-west1-b/instanceGroupManagers/web`.
///
/// The pairs include `zone_pattern`, because group names are unique only within a zone or region.
pub(super) fn google_group(manager: &str) -> Option<Pairs> {
    let parts: Vec<&str> = manager.split('/').collect();
    let ["projects", _, kind, location, "instanceGroupManagers", name] = parts.as_slice() else {
        return None;
    };
    let zones = match *kind {
        "zones" => (*location).to_owned(),
        "regions" => format!("{location}-.*"),
        _ => return None,
    };
    Some(vec![
        ("instance_group", (*name).to_owned()),
        ("zone_pattern", zones),
    ])
}
