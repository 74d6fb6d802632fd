//! This machine in its cloud: which cloud it is, and the cloud's metadata about the machine.
//!
//! The cloud is recognised by local facts only. Metadata are requested only from a cloud that was
//! recognised, because in another network the same address may belong to anybody.

mod account;
mod cloud;
mod facts;
mod metadata;
mod signs;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use account::{Account, KeyPair};
pub(crate) use cloud::Cloud;
pub(crate) use facts::Facts;
pub(crate) use metadata::Metadata;
pub(crate) use signs::recognise;

use crate::{Lookup, ResolveError, Rest};

/// The metadata service, if this machine is in the given cloud. It supplies defaults such as the
/// region; on other machines these must be configured.
pub(crate) async fn inside<'a>(
    rest: &Rest<'a>,
    cloud: Cloud,
) -> Result<Option<Metadata<'a>>, ResolveError> {
    let facts = Facts::read(rest.lookup().io).await;
    match recognise(&facts) {
        Some((found, _sign)) if found == cloud => Metadata::open(rest, cloud).await.map(Some),
        _ => Ok(None),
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
