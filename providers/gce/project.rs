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

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Project {
    pub(super) id: String,
    /// Where the project id was found, such as the credentials file. Shown to the user. `None` if
    /// the query sets it.
    pub(super) origin: Option<&'static str>,
}

pub(super) async fn find(rest: &Rest<'_>, source: &Source) -> Result<Project, ResolveError> {
    let lookup = rest.lookup();
    if let Some(id) = lookup.query.value("project_name") {
        return Ok(Project {
            id: id.to_owned(),
            origin: None,
        });
    }
    let make = |id, origin| Project {
        id,
        origin: Some(origin),
    };
    let variable = lookup.io.environment().value(VARIABLE);
    let fallback = match (variable, source.project()) {
        // If the access token comes from the metadata server, take the project id only from there
        // too. A fallback would not help, because the lookup fails without that server.
        _ if matches!(source, Source::Machine) => None,
        (Some(id), _) => Some(make(id, VARIABLE)),
        (None, Some(id)) => Some(make(id.to_owned(), "the credentials file")),
        (None, None) => None,
    };
    let Some(fallback) = fallback else {
        let id = metadata::project(rest).await?;
        return Ok(make(id, "the machine"));
    };
    let machine = metadata::project(&rest.clone().within(METADATA_TIMEOUT)).await;
    Ok(machine.map_or(fallback, |id| make(id, "the machine")))
}
