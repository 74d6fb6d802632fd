//! Determines the subscriptions to search: from the query, else from `ARM_SUBSCRIPTION_ID`, else
//! from this machine's metadata.
//!
//! API: <https://learn.microsoft.com/azure/virtual-machines/instance-metadata-service>, accessed in
//! 2026.

use crate::common::machine::{Cloud, metadata_url};
use crate::{Kind, Lookup, ResolveError, Rest};

use super::identity::TIMEOUT_DIVISOR;
use super::keys::{check_subscriptions, items};

const FIND: &str = "find the subscription";

/// The environment variable that go-discover reads.
const VARIABLE: &str = "ARM_SUBSCRIPTION_ID";

/// Returns the subscriptions to search.
pub(super) async fn find(rest: &Rest<'_>) -> Result<Vec<String>, ResolveError> {
    let lookup: Lookup<'_> = rest.lookup();
    let given = lookup.value("subscription_id");
    let (list, origin) = match (given, lookup.query.value("subscription_id")) {
        (Some(list), Some(_)) => (list, None),
        (Some(list), None) => (list, Some(VARIABLE)),
        (None, _) => (from_metadata(rest).await?, Some("the machine")),
    };
    check_subscriptions(&list).map_err(|why| {
        let source = origin.unwrap_or("`subscription_id`");
        // A metadata service may give a better answer next time.
        let kind = if lookup.value("subscription_id").is_some() {
            Kind::Query
        } else {
            Kind::Answer
        };
        rest.error(kind, FIND)
            .with("cause", &format!("{source} {why}"))
    })?;
    let ids: Vec<String> = items(&list).map(str::to_owned).collect();
    if let Some(origin) = origin {
        let place = format!("subscription {} (from {origin})", ids.join(", "));
        lookup.io.searched(&place);
    }
    Ok(ids)
}

/// The subscription that the machine belongs to.
async fn from_metadata(rest: &Rest<'_>) -> Result<String, ResolveError> {
    let lookup = rest.lookup();
    let server = rest.at(&metadata_url(lookup.io, Cloud::Azure))?.direct();
    let server = server.within(lookup.limits.deadline / TIMEOUT_DIVISOR);
    let call = server
        .get(FIND, "metadata/instance/compute/subscriptionId")
        .header("metadata", "true")
        .query("api-version", "2021-02-01")
        .query("format", "text");
    let outcome = call.send().await;
    let reply = outcome.map_err(|error| {
        let hint = "outside Azure set `subscription_id` or ARM_SUBSCRIPTION_ID";
        error.with("hint", hint)
    })?;
    let text = String::from_utf8(reply.body).unwrap_or_default();
    match text.trim() {
        "" => Err(rest.malformed(FIND, "with an empty body")),
        id => Ok(id.to_owned()),
    }
}
