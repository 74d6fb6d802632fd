//! Google Compute Engine instances, by network tag, label, filter or managed instance group.
//!
//! API: Compute Engine v1, `instances.aggregatedList`
//! (<https://cloud.google.com/compute/docs/reference/rest/v1/instances/aggregatedList>, accessed in
//! 2026). One call per page of 500 covers all zones. If `zone_pattern` matches only a few zones,
//! those zones are read one by one. The API does the filtering. Only selected fields are requested,
//! because the metadata of an instance may take half a mebibyte. Keys and filters are
//! go-discover's.
//!
//! - Credentials: `credentials_file` or `GOOGLE_APPLICATION_CREDENTIALS`, `gcloud`'s credentials
//!   file, or the metadata server. Google's library handles the files; this crate asks the metadata
//!   server itself, with time and size limits and without a proxy.
//! - Permissions: `compute.instances.list`; with `instance_group` also
//!   `compute.instanceGroupManagers.list` and `.get`; for `zone_pattern` `compute.zones.list`
//!   helps. The scope `compute.readonly` is sufficient.
//! - Rate limits: list requests per project and minute; a lookup retries within its timeout.
//! - Address kinds: internal and external IPv4 and IPv6 of each interface; those of the second and
//!   further interfaces only if `network=` selects them.

mod credentials;
mod groups;
mod instances;
mod keys;
mod lists;
mod machine;
mod metadata;
mod own;
mod project;
mod sdk;
mod session;
#[cfg(test)]
mod tests;
mod zones;

use std::sync::Arc;

use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Lookup, Pace, ResolveError, Seen,
};

use keys::Settings;
use session::Session;

const NAME: &str = "gce";

const ABOUT: About = About {
    finds: "running Compute Engine instances by network tag, label, filter or managed instance group, in all zones",
    credentials: "the file of `credentials_file` or `GOOGLE_APPLICATION_CREDENTIALS` (service account, user, workload identity, impersonation); gcloud's `application_default_credentials.json`; the metadata server",
    permissions: "`compute.instances.list`; with `instance_group` also `compute.instanceGroupManagers.list` and `compute.instanceGroupManagers.get`; with `zone_pattern`, the optional `compute.zones.list` avoids reading the other zones; a VM also needs the access scope `compute.readonly`",
    link: "https://cloud.google.com/compute/docs/reference/rest/v1/instances/aggregatedList",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &[AddressKind::PrivateV4, AddressKind::PrivateV6],
    check: |query| Settings::from_query(query).map(drop),
    // The quota differs between projects, so this is the pace of EC2.
    pace: |_| Pace::every(1),
    machines: || Some(Arc::new(own::Instances)),
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let mut settings =
        Settings::from_query(lookup.query).map_err(|error| ResolveError::query(NAME, error))?;
    if lookup.io.keeps_stopped {
        settings.states.clear();
    }
    let session = Session::open(lookup).await?;
    let members = match &settings.group {
        Some(group) => Some(groups::members(&session, group, &settings, seen).await?),
        None => None,
    };
    if members.as_ref().is_some_and(machine::Members::is_empty) {
        return Ok(());
    }
    instances::read(&session, &settings, members.as_ref(), seen).await
}

pub(crate) const STORAGE_TOKEN: crate::StorageToken = |lookup| Box::pin(storage_token(lookup));

/// Fetches a token that may write to Cloud Storage. A machine's token has the machine's scopes.
async fn storage_token(lookup: Lookup<'_>) -> Result<crate::Secret, ResolveError> {
    let rest = crate::Rest::open(lookup, "https://storage.googleapis.com").await?;
    let source = credentials::Source::find(lookup).await?;
    source.token(&rest, sdk::STORAGE_SCOPE).await
}
