//! This machine in its cloud: which cloud it is, and the cloud's metadata about the machine.
//!
//! The cloud is recognised by local facts only. Metadata are requested only from a cloud that was
//! recognised, because in another network the same address may belong to anybody.

mod account;
mod cloud;
mod facts;
pub(crate) mod group;
mod metadata;
mod signs;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use account::{Account, KeyPair};
pub(crate) use cloud::Cloud;
pub(crate) use facts::Facts;
pub(crate) use metadata::Metadata;
pub(crate) use signs::recognise;

use crate::{Kind, Lookup, ResolveError, Rest};

/// The metadata service, if this machine is in the given cloud. It supplies defaults such as the
/// region; on other machines these must be configured.
pub(crate) async fn inside<'a>(
    rest: &Rest<'a>,
    cloud: Cloud,
) -> Result<Option<Metadata<'a>>, ResolveError> {
    let facts = Facts::read(rest.lookup().io).await;
    if signs::is_in(&facts, cloud) {
        Metadata::open(rest, cloud).await.map(Some)
    } else {
        Ok(None)
    }
}

/// The region to search: the query's `key`, else that of this machine, else the key's variable.
/// Many machines have another region in their environment, for the tools of their owner.
pub(crate) async fn region(
    rest: &Rest<'_>,
    cloud: Cloud,
    key: &str,
) -> Result<String, ResolveError> {
    let lookup = rest.lookup();
    let wrong = |cause: String| {
        rest.error(Kind::Query, "find the region")
            .with("cause", &cause)
    };
    let region = if let Some(given) = lookup.query.value(key) {
        given.to_owned()
    } else if let Some(metadata) = inside(rest, cloud).await? {
        let own = metadata.region().await?;
        lookup
            .io
            .searched(&format!("{key} {own} (from the instance)"));
        own
    } else {
        let missing = || {
            wrong(format!(
                "give `{key}`: this machine is not in {}",
                cloud.title()
            ))
        };
        let named = lookup.value(key).ok_or_else(missing)?;
        searched(lookup, key, &named);
        named
    };
    // The region becomes part of the host name to which the credentials are sent.
    if region
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || c == '-')
    {
        Ok(region)
    } else {
        Err(wrong(format!(
            "`{key}` takes letters, digits and hyphens, not `{region}`"
        )))
    }
}

/// Records a place that the query does not name, and where its name came from.
pub(crate) fn searched(lookup: Lookup<'_>, key: &str, place: &str) {
    if lookup.query.value(key).is_some() {
        return;
    }
    let variable = lookup.query.key(key).and_then(|key| key.variable);
    let variable = variable.filter(|name| lookup.io.environment().value(name).is_some());
    let origin = variable.unwrap_or("the instance");
    let what = key.split('_').next().unwrap_or(key);
    lookup
        .io
        .searched(&format!("{what} {place} (from {origin})"));
}
