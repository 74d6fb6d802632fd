//! Determines the project to search: from the query, else from this machine's metadata, as in
//! go-discover.
//!
//! `GOOGLE_CLOUD_PROJECT` and the credentials file are used only outside Google Cloud: a key file
//! often belongs to a central project that has no instances.

use std::time::Duration;

use crate::{ResolveError, Rest};

use super::credentials::Source;
use super::metadata;

/// The environment variable that Google's tools read.
const VARIABLE: &str = "GOOGLE_CLOUD_PROJECT";

/// How long to wait for the metadata server's project id before using the id from the environment
/// or credentials file. The server normally responds within milliseconds.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn find(rest: &Rest<'_>, source: &Source) -> Result<String, ResolveError> {
    let lookup = rest.lookup();
    if let Some(id) = lookup.query.value("project_name") {
        return Ok(id.to_owned());
    }
    let fallback = match (lookup.io.environment().value(VARIABLE), source.project()) {
        // If the access token comes from the metadata server, take the project id only from there
        // too. A fallback would not help, because the lookup fails without that server.
        _ if matches!(source, Source::Machine) => None,
        (Some(id), _) => Some((id, VARIABLE)),
        (None, id) => id.map(|id| (id.to_owned(), "the credentials file")),
    };
    let (id, origin) = match fallback {
        None => (metadata::project(rest).await?, "the machine"),
        Some(fallback) => {
            let machine = metadata::project(&rest.clone().within(METADATA_TIMEOUT)).await;
            machine.map_or(fallback, |id| (id, "the machine"))
        }
    };
    lookup.io.searched(&format!("project {id} (from {origin})"));
    Ok(id)
}
