//! Reads this machine's identity, location and group from the cloud's metadata service.

use serde_json::Value;

use super::NAME;
use super::identity::{Group, ThisMachine, file, no_group_error};
use super::plan::{google_group, with_tag};
use crate::common::machine::{Cloud, Metadata, disabled_by};
use crate::common::provider::Lookup;
use crate::{Kind, ResolveError, Rest, escape};

/// The tag that AWS puts on the machines of an Auto Scaling group.
const AWS_GROUP: &str = "aws:autoscaling:groupName";

/// The tag that Oracle puts on the machines of an instance pool.
const ORACLE_GROUP: &str = "oci:compute:instancepool";

const OTHER_EXOSCALE_ZONES: &str =
    "one zone (for more, set EXOSCALE_ZONE=ch-gva-2,ch-dk-2 and add `addr=public_v4`)";

/// Reads this machine's identity, location and instance group from the cloud's metadata. Where the
/// metadata allows, also checks whether the machine has `tag`.
pub(super) async fn read(
    lookup: Lookup<'_>,
    cloud: Cloud,
    tag: Option<[&str; 2]>,
) -> Result<ThisMachine, ResolveError> {
    // Format the queried tag as `key:value`, to compare it with the tags in this machine's
    // metadata. Skip UpCloud, where labels and tags are different things: queries match labels, but
    // the metadata lists tags.
    let word = tag
        .filter(|_| cloud != Cloud::UpCloud)
        .map(|[key, value]| format!("{key}:{value}"));
    if cloud == Cloud::Kubernetes {
        return super::pod::read(lookup, tag.is_some()).await;
    }
    let rest = Rest::open(lookup, "http://169.254.169.254").await?;
    if cloud == Cloud::Ecs {
        return super::task::read(&rest, tag.is_some()).await;
    }
    if let Some(variable) = disabled_by(lookup.io, cloud) {
        // With a tag, the cloud's provider finds the region without the metadata service.
        let cause =
            format!("{variable} forbids the metadata service; add `tag_key` and `tag_value`");
        let error = ResolveError::new(Kind::Query, NAME, "find the group of this machine");
        return tag
            .map(|_| ThisMachine::default())
            .ok_or_else(|| error.with("cause", &cause));
    }
    let metadata = Metadata::open(&rest, cloud).await?;
    match cloud {
        Cloud::Aws => aws(&metadata, tag).await,
        Cloud::Azure => azure(&metadata, tag).await,
        Cloud::Google => google(&metadata, tag.is_some()).await,
        Cloud::Alibaba => Ok(ThisMachine {
            group: Group::Tagged("acs:autoscaling:scalingGroupId", ""),
            ..id_and_region(&metadata, "region").await?
        }),
        Cloud::Tencent | Cloud::Ibm => id_and_region(&metadata, "region").await,
        Cloud::Exoscale => exoscale(lookup, &metadata, tag.is_some()).await,
        _ => json(&metadata, cloud, word.as_deref()).await,
    }
}

/// The same tag in another zone may belong to another cluster, so other zones must be asked for.
async fn exoscale(
    lookup: Lookup<'_>,
    metadata: &Metadata<'_>,
    is_tagged: bool,
) -> Result<ThisMachine, ResolveError> {
    let mut local = id_and_region(metadata, "zone").await?;
    if is_tagged {
        match lookup.io.environment().value("EXOSCALE_ZONE") {
            Some(zones) if zones.contains(',') => local.location.clear(),
            _ => lookup.io.searched(OTHER_EXOSCALE_ZONES),
        }
    }
    Ok(local)
}

/// Reads this machine's id and region from the metadata service. `key` is the name of the provider
/// option that will be set to that region: `region` or `zone`, depending on the cloud.
async fn id_and_region(
    metadata: &Metadata<'_>,
    key: &'static str,
) -> Result<ThisMachine, ResolveError> {
    Ok(ThisMachine {
        id: Some(metadata.id().await?),
        location: vec![(key, metadata.region().await?)],
        ..ThisMachine::default()
    })
}

async fn aws(metadata: &Metadata<'_>, tag: Option<[&str; 2]>) -> Result<ThisMachine, ResolveError> {
    let local = id_and_region(metadata, "region").await?;
    // The metadata service lists an instance's tags only if tag access is enabled for the instance.
    let tags = "latest/meta-data/tags/instance";
    if let Some([key, value]) = tag {
        let found = metadata.bytes(&format!("{tags}/{}", escape(key))).await?;
        let has_tag = found.is_some_and(|found| found == value.as_bytes());
        return Ok(ThisMachine { has_tag, ..local });
    }
    let group = match metadata.text(&format!("{tags}/{AWS_GROUP}")).await? {
        Some(name) => Group::Of(vec![("tag_key", AWS_GROUP.to_owned()), ("tag_value", name)]),
        None => Group::Tagged(AWS_GROUP, "*"),
    };
    Ok(ThisMachine { group, ..local })
}

async fn azure(
    metadata: &Metadata<'_>,
    tag: Option<[&str; 2]>,
) -> Result<ThisMachine, ResolveError> {
    let local = metadata.azure_machine().await?;
    let set = local.vm_scale_set_name.filter(|set| !set.is_empty());
    let group = match (set, tag) {
        (Some(set), None) => vec![
            ("resource_group", local.resource_group_name),
            ("vm_scale_set", set),
        ],
        (None, None) => return Err(no_group_error("scale set", &local.resource_id)),
        _ => Vec::new(),
    };
    let mut tags = local.tags_list.into_iter().flatten();
    let has_tag = tag.is_some_and(|[key, value]| {
        tags.any(|found| found.name.eq_ignore_ascii_case(key) && found.value == value)
    });
    // The metadata service does not always use the documented case.
    let is_local = |name: &&str| {
        local
            .az_environment
            .as_ref()
            .is_some_and(|local| local.eq_ignore_ascii_case(name))
    };
    let environment = ["AzureUSGovernmentCloud", "AzureChinaCloud"]
        .into_iter()
        .find(is_local);
    let mut location = vec![("subscription_id", local.subscription_id)];
    location.extend(environment.map(|name| ("environment", name.to_owned())));
    Ok(ThisMachine {
        has_tag,
        id: Some(local.resource_id),
        location,
        group: Group::Of(group),
        ..ThisMachine::default()
    })
}

async fn google(metadata: &Metadata<'_>, is_tagged: bool) -> Result<ThisMachine, ResolveError> {
    let id = metadata.needed("computeMetadata/v1/instance/id").await?;
    let project = "computeMetadata/v1/project/project-id";
    let project = metadata.needed(project).await?;
    let manager = "computeMetadata/v1/instance/attributes/created-by";
    let manager = if is_tagged {
        None
    } else {
        metadata.text(manager).await?
    };
    let group = match manager.as_deref().and_then(google_group) {
        Some(pairs) => pairs,
        None if is_tagged => Vec::new(),
        None => return Err(no_group_error("managed instance group", &id)),
    };
    Ok(ThisMachine {
        id: Some(id),
        location: vec![("project_name", project)],
        group: Group::Of(group),
        ..ThisMachine::default()
    })
}

/// Reads this machine's metadata, in clouds where the metadata is one JSON document. `word` is the
/// query's tag in the form `key:value`.
async fn json(
    metadata: &Metadata<'_>,
    cloud: Cloud,
    word: Option<&str>,
) -> Result<ThisMachine, ResolveError> {
    let (path, id, location): (_, _, &[(&'static str, &str)]) = match cloud {
        Cloud::Oracle => (
            "opc/v2/instance/",
            "/id",
            &[
                ("region", "/canonicalRegionName"),
                ("compartment_id", "/compartmentId"),
            ],
        ),
        Cloud::DigitalOcean => ("metadata/v1.json", "/droplet_id", &[("region", "/region")]),
        Cloud::UpCloud => ("metadata/v1.json", "/instance_id", &[]),
        Cloud::Linode => ("v1/instance", "/id", &[("region", "/region")]),
        Cloud::Scaleway => ("conf?format=json", "/id", &[("project", "/project")]),
        Cloud::Vultr => (
            "v1.json",
            "/instance-v2-id",
            &[("region", "/region/regioncode")],
        ),
        Cloud::OpenStack => (
            "openstack/latest/meta_data.json",
            "/uuid",
            &[("project_id", "/project_id")],
        ),
        // Hetzner serves its metadata as YAML, so request only the machine's id. The query needs no
        // project, because a Hetzner API token belongs to a single project.
        _ => {
            let id = metadata.id().await?;
            return Ok(ThisMachine {
                id: Some(id),
                ..ThisMachine::default()
            });
        }
    };
    let document: Value = metadata.json(path).await?;
    let text = |at: &str| match document.pointer(at) {
        Some(Value::String(text)) => Some(text.clone()),
        Some(Value::Number(number)) => Some(number.to_string()),
        _ => None,
    };
    let Some(id) = text(id) else {
        let error = ResolveError::new(Kind::Answer, NAME, "read the machine's metadata");
        return Err(error.with("reply", "without the machine's id"));
    };
    let location = location.iter().filter_map(|(key, at)| {
        // Vultr's metadata has uppercase region codes (`EWR`), but its API uses `ewr`.
        let value = text(at)?;
        let is_code = cloud == Cloud::Vultr;
        Some((*key, if is_code { value.to_lowercase() } else { value }))
    });
    let tags = document.pointer("/tags").and_then(Value::as_array);
    let is_wanted = |tag: &Value| word.is_some() && tag.as_str() == word;
    Ok(ThisMachine {
        id: Some(id),
        location: location.collect(),
        group: group_in(cloud, &document),
        has_tag: tags.is_some_and(|tags| tags.iter().any(is_wanted)),
        ..ThisMachine::default()
    })
}

/// The group that a cloud's metadata document names, if any.
fn group_in(cloud: Cloud, document: &Value) -> Group {
    let pool = document.pointer(&format!("/freeformTags/{ORACLE_GROUP}"));
    match (cloud, pool.and_then(Value::as_str)) {
        (Cloud::Oracle, Some(pool)) => Group::Of(with_tag(cloud, [ORACLE_GROUP, pool])),
        (Cloud::Oracle, None) => Group::Tagged(ORACLE_GROUP, ""),
        _ => Group::ById,
    }
}

/// Returns the name of the cloud that cloud-init detected. Use it only in error messages: it may be
/// stale if cloud-init's data was baked into the machine image.
pub(super) async fn cloud_init_name(lookup: Lookup<'_>) -> Option<String> {
    let text = file(lookup, "/run/cloud-init/instance-data.json").await?;
    let document: Value = serde_json::from_str(&text).ok()?;
    let name = document.pointer("/v1/cloud_name")?.as_str()?;
    Some(name.to_owned())
}
