//! `provider=auto`: finds the other machines of this machine's instance group, in any cloud.
//!
//! The lookup first recognises the cloud from local information such as firmware strings, without
//! using the network. It then asks that cloud's metadata service for the machine's location and
//! group. From these it builds and runs an ordinary query, such as `provider=aws region=...`. It
//! also reports that query, so that users can copy it.
//!
//! Unless the user gives a tag, the group consists of the machines created from the same template,
//! such as an Auto Scaling group. If there is no such group, the error suggests a query to use
//! instead. The lookup never falls back to all machines of an account.

mod delegate;
mod identity;
mod metadata;
mod plan;
mod pod;
mod task;
#[cfg(test)]
mod tests;

use crate::common::machine::{Cloud, Facts, group, recognise};
use crate::common::options::ENDPOINT_TYPE;
use crate::{ADDRESS_KEYS, About, Definition, Key, Kind, Lookup, Pace, ResolveError, Seen};

const NAME: &str = "auto";

const ABOUT: About = About {
    finds: "the machines of this machine's own group, or those with a tag, in the cloud that it is in",
    credentials: "those of the cloud's own provider: the machine's identity in AWS, Azure, Google Cloud, Kubernetes, Oracle, Alibaba, Tencent and IBM; elsewhere a token, by that provider's variable",
    permissions: "those of the cloud's own provider",
    link: "",
};

const KEYS: &[Key] = &[
    Key::optional(
        "cloud",
        "cloud of this machine, if it cannot be detected; default: detected",
    )
    .choices(&[
        "k8s",
        "ecs",
        "aws",
        "azure",
        "gce",
        "oci",
        "aliyun",
        "tencentcloud",
        "digitalocean",
        "hetzner",
        "linode",
        "scaleway",
        "vultr",
        "exoscale",
        "upcloud",
        "ibm",
        "os",
    ]),
    ENDPOINT_TYPE,
    Key::optional(
        "tag_key",
        "key of a tag or label, in lower case; default: the machine's own group",
    ),
    Key::optional("tag_value", "value of that tag"),
];

const RECOGNISE: &str = "recognise the cloud";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    check: |query| query.pair("tag_key", "tag_value").map(drop),
    // The cloud is known only during the lookup, so this is the pace of most large clouds.
    pace: |_| Pace::every(1),
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let cloud = cloud(lookup).await?;
    let mut io = lookup.io.clone();
    io.assumed_cloud = Some(cloud.word());
    let outcome = siblings(Lookup { io: &io, ..lookup }, cloud, seen).await;
    outcome.map_err(|error| error.with("recognised", cloud.title()))
}

/// Returns the cloud named by the query's `cloud` key, or else detects it.
async fn cloud(lookup: Lookup<'_>) -> Result<Cloud, ResolveError> {
    if let Some(configured) = lookup.query.value("cloud").and_then(Cloud::from_name) {
        lookup.io.step(&format!(
            "assuming {}, as set by `cloud`",
            configured.title()
        ));
        return Ok(configured);
    }
    let facts = Facts::read(lookup.io).await;
    if let Some((cloud, sign)) = recognise(&facts) {
        let (title, value) = (cloud.title(), sign.value());
        lookup
            .io
            .step(&format!("recognised {title} by {}{value}", sign.fact()));
        return Ok(cloud);
    }
    let rendered = format!("no cloud was detected on this machine ({})", facts.shown());
    let error = ResolveError::new(Kind::Query, NAME, RECOGNISE).with("cause", &rendered);
    let error = match metadata::cloud_init_name(lookup).await {
        Some(name) => error.with("cloud-init reports", &name),
        None => error,
    };
    Err(error.with(
        "hint",
        "set `cloud`, use the cloud's own provider, or use `dns`, `file` or `static`",
    ))
}

/// Adds the machines that have the query's tag to `seen`. If the query has no tag, adds the members
/// of this machine's instance group.
async fn siblings(lookup: Lookup<'_>, cloud: Cloud, seen: &mut Seen) -> Result<(), ResolveError> {
    if let Some(advice) = plan::without_provider(cloud) {
        let error = ResolveError::new(Kind::Query, NAME, RECOGNISE);
        return Err(error.with("cause", advice));
    }
    let value = |key| lookup.query.value(key);
    let tag = value("tag_key").zip(value("tag_value")).map(<[_; 2]>::from);
    // In some clouds the machine's group cannot be detected, so the query must give a tag. Check
    // this before sending any request.
    if let Some(advice) = plan::without_group(cloud).filter(|_advice| tag.is_none()) {
        let error = ResolveError::new(Kind::Query, NAME, "find the group of this machine");
        return Err(error.with("cause", advice));
    }
    let local = metadata::read(lookup, cloud, tag).await?;
    if !local.label().is_empty() {
        lookup
            .io
            .step(&format!("this machine is {}", local.label()));
    }
    let pairs = match (tag, &local.group) {
        (Some(tag), _) => plan::with_tag(cloud, tag),
        (None, identity::Group::ById) => vec![(group::KEY, local.label())],
        (None, identity::Group::Of(pairs)) => pairs.clone(),
        (None, identity::Group::Tagged(key, any)) => {
            let value = delegate::local_tag(lookup, cloud, &local, [key, any]).await?;
            plan::with_tag(cloud, [key, &value])
        }
    };
    let query = delegate::query(lookup, cloud, &local, pairs)?;
    lookup.io.step(&format!("asks {query}"));
    for (key, location) in &local.location {
        if matches!(*key, "region" | "zone" | "ecs_cluster") {
            lookup
                .io
                .searched(&format!("{key} {location} only (that of this machine)"));
        }
    }
    delegate::run(lookup, &query, seen).await?;
    // As a sanity check, require this machine to appear in the result. Skip the check if this
    // machine might lack the queried tag, for example if it is a client searching for
    // `role=server`.
    let must_be_there = tag.is_none() || local.has_tag;
    if must_be_there && seen.gaps.is_empty() && !local.is_among(&seen.instances) {
        let count = seen.instances.len();
        let error = ResolveError::new(Kind::Answer, NAME, "find this machine in the answer");
        let reply = format!("{count} machines, and not this one ({})", local.label());
        let hint = if query.provider() == "dns" {
            "the pod may have just started, or its Service lacks `publishNotReadyAddresses: true`"
        } else {
            "it may have just started, the credentials may belong to another project, or a permission may be missing"
        };
        return Err(error.with("reply", &reply).with("hint", hint));
    }
    Ok(())
}
