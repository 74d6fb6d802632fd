//! After an empty answer, sets the query beside this machine's own place and tags, which shows a
//! wrong region or a misspelt tag.
//!
//! Only the metadata service is asked, never the cloud's API. What cannot be read is left out.

use std::time::Duration;

use tokio::time::timeout;

use super::endpoints::AWS_VARIABLE;
use super::{Cloud, Metadata, inside, metadata_url};
use crate::{Lookup, Query, ResolveError, Rest, escape};

/// The service answers within milliseconds or not at all, and the empty answer waits for it.
const TIMEOUT: Duration = Duration::from_secs(1);

/// How a provider's query names its place and its tag.
struct Terms {
    cloud: Cloud,
    place: &'static str,
    place_key: &'static str,
    /// `None` if tags have only a value.
    tag_key: Option<&'static str>,
}

const TERMS: &[Terms] = &[
    Terms {
        cloud: Cloud::Aws,
        place: "region",
        place_key: "region",
        tag_key: Some("tag_key"),
    },
    Terms {
        cloud: Cloud::Azure,
        place: "subscription",
        place_key: "subscription_id",
        tag_key: Some("tag_name"),
    },
    Terms {
        cloud: Cloud::Google,
        place: "project",
        place_key: "project_name",
        tag_key: None,
    },
];

/// What has been read about this machine so far.
#[derive(Default)]
struct Own {
    place: Option<String>,
    /// The region, subscription or project, as a query would name it.
    place_value: String,
    /// The key of this machine's tag that the query seems to mean.
    tag_key: Option<String>,
    /// A phrase such as `has the tag role=server`.
    tags: Option<String>,
}

/// Adds the searched place and the comparison to the lookup's notes, within the time that is `left`.
pub(crate) async fn explain_empty(lookup: Lookup<'_>, left: Duration) {
    let query = lookup.query;
    let terms = TERMS
        .iter()
        .find(|terms| terms.cloud.word() == query.provider());
    let (Some(terms), Some(notes)) = (terms, &lookup.io.notes) else {
        return;
    };
    if let Some(named) = query.value(terms.place_key) {
        let place = format!("{} {named}", terms.place);
        if !notes.places().iter().any(|known| known.starts_with(&place)) {
            notes.add_place(&place);
        }
    }
    let key = terms.tag_key.and_then(|key| query.value(key));
    let mut own = Own::default();
    let reading = read(lookup, terms.cloud, key.unwrap_or_default(), &mut own);
    let _best_effort = timeout(TIMEOUT.min(left), reading).await;
    if let Some(remedy) = remedy(query, terms, &own) {
        notes.set_remedy(&remedy);
    }
    let Some(place) = own.place else { return };
    // The tags of a task are not those of its machine.
    let value = query
        .value("tag_value")
        .filter(|_| query.value("service") != Some("ecs"));
    if let Some(value) = value {
        let tag = key.map_or_else(|| value.to_owned(), |key| format!("{key}={value}"));
        notes.add_hint(&format!("the query asks for the tag {tag}"));
    }
    let tags = value
        .and(own.tags)
        .map_or_else(String::new, |tags| format!(", and {tags}"));
    notes.add_hint(&format!("this machine is in {place}{tags}"));
}

/// The value of this machine's tag is never advised, because a client has another than its servers.
fn remedy(query: &Query, terms: &Terms, own: &Own) -> Option<String> {
    let Terms {
        place, place_key, ..
    } = terms;
    let here = &own.place_value;
    let is_here = |named: &str| named == "*" || named.trim().eq_ignore_ascii_case(here);
    if !here.is_empty()
        && query
            .value(place_key)
            .is_some_and(|named| !named.split(',').any(is_here))
    {
        return Some(format!(
            "Set `{place_key}={here}` in the join string, if the servers are in this machine's {place}."
        ));
    }
    let option = terms.tag_key?;
    let (asked, spelt) = (query.value(option)?, own.tag_key.as_deref()?);
    (asked != spelt).then(|| {
        format!("Set `{option}={spelt}` in the join string, as this machine's tag is spelt.")
    })
}

async fn read(
    lookup: Lookup<'_>,
    cloud: Cloud,
    key: &str,
    own: &mut Own,
) -> Result<(), ResolveError> {
    let mut io = lookup.io.clone();
    // Throttling by the metadata service must not count as that of the API.
    io.notes = None;
    if io.environment().value(AWS_VARIABLE).is_some() {
        io.assumed_cloud = Some(Cloud::Aws.word());
    }
    let rest = Rest::open(Lookup { io: &io, ..lookup }, &metadata_url(&io, cloud)).await?;
    let Some(metadata) = inside(&rest, cloud).await? else {
        return Ok(());
    };
    match cloud {
        Cloud::Aws => aws(&metadata, key, own).await,
        Cloud::Azure => azure(&metadata, key, own).await,
        _ => google(&metadata, own).await,
    }
}

async fn aws(metadata: &Metadata<'_>, key: &str, own: &mut Own) -> Result<(), ResolveError> {
    const TAGS: &str = "latest/meta-data/tags/instance";
    own.place_value = metadata.region().await?;
    own.place = Some(own.place_value.clone());
    let Some(names) = metadata.bytes(TAGS).await? else {
        own.tags =
            Some("its metadata shows no tags (see the option InstanceMetadataTags)".to_owned());
        return Ok(());
    };
    let names = String::from_utf8_lossy(&names);
    let names: Vec<&str> = names.lines().collect();
    own.tags = Some(match nearest(&names, key) {
        Some(name) => {
            own.tag_key = Some(name.to_owned());
            let value = metadata.needed(&format!("{TAGS}/{}", escape(name))).await?;
            format!("has the tag {name}={value}")
        }
        None => listed("tag keys", &names),
    });
    Ok(())
}

async fn azure(metadata: &Metadata<'_>, key: &str, own: &mut Own) -> Result<(), ResolveError> {
    let compute = metadata.azure_machine().await?;
    let set = compute.vm_scale_set_name.filter(|set| !set.is_empty());
    let set = set.map_or_else(String::new, |set| format!(", scale set {set}"));
    own.place = Some(format!(
        "subscription {}, resource group {}{set}",
        compute.subscription_id, compute.resource_group_name
    ));
    let tags = compute.tags_list.unwrap_or_default();
    let names: Vec<&str> = tags.iter().map(|tag| tag.name.as_str()).collect();
    let name = nearest(&names, key);
    own.tag_key = name.map(str::to_owned);
    own.place_value = compute.subscription_id;
    own.tags = Some(match tags.iter().find(|tag| name == Some(&tag.name)) {
        Some(tag) => format!("has the tag {}={}", tag.name, tag.value),
        None => listed("tag names", &names),
    });
    Ok(())
}

/// Google's metadata has no labels.
async fn google(metadata: &Metadata<'_>, own: &mut Own) -> Result<(), ResolveError> {
    let project = metadata
        .needed("computeMetadata/v1/project/project-id")
        .await?;
    let zone = metadata.needed("computeMetadata/v1/instance/zone").await?;
    let zone = zone.rsplit('/').next().unwrap_or_default();
    own.place = Some(format!("project {project}, zone {zone}"));
    own.place_value = project;
    let tags: Vec<String> = metadata.json("computeMetadata/v1/instance/tags").await?;
    let tags: Vec<&str> = tags.iter().map(String::as_str).collect();
    own.tags = Some(listed("network tags", &tags));
    Ok(())
}

/// The name that `key` means, allowing for capitals and one typo. Only that tag's value is shown,
/// because others may hold secrets.
fn nearest<'a>(names: &[&'a str], key: &str) -> Option<&'a str> {
    let typos = |name: &str| strsim::osa_distance(&name.to_lowercase(), &key.to_lowercase());
    let similar = names.iter().copied().filter(|name| typos(name) <= 1);
    similar.min_by_key(|name| strsim::osa_distance(name, key))
}

fn listed(what: &str, names: &[&str]) -> String {
    if names.is_empty() {
        format!("has no {what}")
    } else {
        format!("has the {what} {}", names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Network;
    use super::*;
    use crate::{Answer, FakeFiles, Key, Limits, read_pairs};

    const KEYS: &[Key] = &[
        Key::optional("region", ""),
        Key::optional("tag_key", ""),
        Key::optional("tag_name", ""),
        Key::optional("tag_value", ""),
    ];
    const AZURE: &str = r#"{"subscriptionId": "s", "resourceGroupName": "g", "vmScaleSetName": "",
        "resourceId": "/vm",
        "tagsList": [{"name": "pin", "value": "hush"}, {"name": "role", "value": "server"}]}"#;
    const WRONG: &str = "provider=aws region=eu-west-1 tag_key=Role tag_value=server";

    fn network() -> Network {
        let mut network =
            Network::default().with("PUT http://169.254.169.254/latest/api/token", 200, "token");
        for (path, body) in [
            ("latest/meta-data/placement/region", "eu-central-1"),
            ("latest/meta-data/tags/instance", "Name\nrole"),
            ("latest/meta-data/tags/instance/role", "server"),
            ("metadata/instance/compute?api-version=2021-08-01", AZURE),
            ("computeMetadata/v1/project/project-id", "p"),
            ("computeMetadata/v1/instance/zone", "projects/1/zones/z"),
            ("computeMetadata/v1/instance/tags", r#"["ssh", "server"]"#),
        ] {
            network = network.with(&format!("GET http://169.254.169.254/{path}"), 200, body);
        }
        network
    }

    async fn explained(network: &Network, text: &str, is_inside: bool) -> String {
        let keys: crate::Keys = &[KEYS];
        let tables = ["aws", "azure", "gce"].map(|name| (name, keys));
        let query = Query::from_pairs(read_pairs(text).unwrap(), &tables).unwrap();
        let mut io = network.io(&FakeFiles::default(), &[]);
        io.assumed_cloud = is_inside.then_some(query.provider());
        let lookup = Lookup {
            query: &query,
            io: &io,
            limits: &Limits::default(),
        };
        explain_empty(lookup, TIMEOUT).await;
        Answer::default().why_empty(&network.notes).unwrap()
    }

    #[tokio::test]
    async fn empty_answer_is_compared_with_this_machine() {
        for (text, wanted) in [
            (
                WRONG,
                "nothing was found in region eu-west-1; the query asks for the tag Role=server; \
                 this machine is in eu-central-1, and has the tag role=server",
            ),
            (
                "provider=aws tag_key=job tag_value=server",
                "and has the tag keys Name, role",
            ),
            (
                "provider=azure tag_name=role tag_value=srv",
                "in subscription s, resource group g, and has the tag role=server",
            ),
            (
                "provider=gce tag_value=srv",
                "in project p, zone z, and has the network tags ssh, server",
            ),
        ] {
            let why = explained(&network(), text, true).await;
            assert!(why.ends_with(wanted), "{why}");
        }
    }

    #[tokio::test]
    async fn remedy_corrects_the_place_or_the_key_and_never_the_value() {
        for (text, wanted) in [
            (WRONG, Some("region=eu-central-1")),
            (
                "provider=aws region=eu-central-1 tag_key=Role tag_value=server",
                Some("tag_key=role"),
            ),
            ("provider=aws tag_key=role tag_value=other", None),
        ] {
            let network = network();
            explained(&network, text, true).await;
            let remedy = network.notes.remedy().unwrap_or_default();
            assert_eq!(remedy.split('`').nth(1), wanted, "{text}");
        }
    }

    #[tokio::test]
    async fn unreadable_tags_leave_the_place() {
        let tags = "GET http://169.254.169.254/latest/meta-data/tags/instance";
        for (status, wanted) in [(404, "InstanceMetadataTags)"), (403, "is in eu-central-1")] {
            let why = explained(&network().with(tags, status, ""), WRONG, true).await;
            assert!(why.ends_with(wanted), "{why}");
        }
    }

    #[tokio::test]
    async fn machine_outside_the_cloud_asks_no_metadata() {
        let network = network();
        let why = explained(&network, WRONG, false).await;
        assert_eq!(why, "nothing was found in region eu-west-1");
        assert_eq!(network.requests(), [""; 0]);
    }
}
