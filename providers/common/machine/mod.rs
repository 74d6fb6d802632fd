//! Detects which cloud this machine is in, and reads the machine's metadata.
//!
//! Detection uses only local information. A metadata service is contacted only after the cloud has
//! been detected. Outside that cloud, any host could be listening at the service's IP address.

mod account;
mod cloud;
mod comparison;
mod endpoints;
mod facts;
pub mod group;
mod metadata;
mod signs;
pub mod testing;
#[cfg(test)]
mod tests;

pub use account::{Account, KeyPair};
pub use cloud::Cloud;
pub(crate) use comparison::explain_empty;
pub use endpoints::{AZURE_VARIABLE, GOOGLE_VARIABLE, disabled_by, metadata_url};
pub use facts::Facts;
pub use metadata::Metadata;
pub use signs::recognise;

use crate::{Io, Kind, Lookup, ResolveError, Rest};

/// Whether this machine runs in `cloud`.
pub async fn is_inside(io: &Io, cloud: Cloud) -> bool {
    io.assumed_cloud == Some(cloud.word())
        || signs::matching(&Facts::read(io).await, cloud).is_some()
}

/// Returns a client for the metadata service if this machine runs in `cloud`. Providers use the
/// client to fill in defaults such as the region. Outside `cloud`, returns `None`, and the user
/// must configure those values.
pub async fn inside<'a>(
    rest: &Rest<'a>,
    cloud: Cloud,
) -> Result<Option<Metadata<'a>>, ResolveError> {
    let io = rest.lookup().io;
    if is_inside(io, cloud).await && disabled_by(io, cloud).is_none() {
        Metadata::open(rest, cloud).await.map(Some)
    } else {
        Ok(None)
    }
}

/// Returns a client for the metadata service of `cloud`, in which this machine is known to be.
pub async fn own_metadata(lookup: Lookup<'_>, cloud: Cloud) -> Result<Metadata<'_>, ResolveError> {
    if let Some(variable) = disabled_by(lookup.io, cloud) {
        let error = lookup.error(Kind::Query, "ask the machine's metadata service");
        return Err(error.with("cause", &format!("{variable} forbids it")));
    }
    let rest = Rest::open(lookup, &metadata_url(lookup.io, cloud)).await?;
    Metadata::open(&rest, cloud).await
}

/// Returns the cloud region to search. `key` names the `provider=...` option that sets the region.
///
/// If that option is absent, uses this machine's region. The vendor's environment variable is the
/// last resort, because it is often set to a different region for other tools.
pub async fn region(rest: &Rest<'_>, cloud: Cloud, key: &str) -> Result<String, ResolveError> {
    let lookup = rest.lookup();
    let region = if let Some(given) = lookup.query.value(key) {
        given.to_owned()
    } else if let Some(metadata) = inside(rest, cloud).await? {
        let local = metadata.region().await?;
        lookup
            .io
            .searched(&format!("{key} {local} (from the instance)"));
        local
    } else {
        let cause = format!("give `{key}`: this machine is not in {}", cloud.title());
        let missing = || region_error(rest, &cause);
        let named = lookup.value(key).ok_or_else(missing)?;
        searched(lookup, key, &named);
        named
    };
    check_region(rest, key, &region)?;
    Ok(region)
}

/// Rejects a region with unexpected characters. The region becomes part of the API's host name, so
/// a bad value could send the credentials to another host.
pub fn check_region(rest: &Rest<'_>, key: &str, region: &str) -> Result<(), ResolveError> {
    if region
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || c == '-')
    {
        return Ok(());
    }
    let cause = format!("`{key}` takes letters, digits and hyphens, not `{region}`");
    Err(region_error(rest, &cause))
}

fn region_error(rest: &Rest<'_>, cause: &str) -> ResolveError {
    rest.error(Kind::Query, "find the region")
        .with("cause", cause)
}

/// Records that the option `key`, such as `region`, defaulted to the value `place`. If the lookup
/// finds nothing, the user is told which default was used and where it came from. Does nothing if
/// the user set the option in the `provider=...` string.
pub fn searched(lookup: Lookup<'_>, key: &str, place: &str) {
    if lookup.query.value(key).is_some() {
        return;
    }
    let origin = lookup
        .variable(key)
        .map_or("the instance", |(name, _)| name);
    let what = key.split('_').next().unwrap_or(key);
    lookup
        .io
        .searched(&format!("{what} {place} (from {origin})"));
}
