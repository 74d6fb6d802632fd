//! Lists instances zone by zone, as go-discover does. This is used when `zone_pattern` matches few
//! zones, or when the aggregated list of all zones times out.
//!
//! API: <https://cloud.google.com/compute/docs/reference/rest/v1/zones/list> and
//! <https://cloud.google.com/compute/docs/reference/rest/v1/instances/list>, accessed in 2026.

use futures_util::{StreamExt as _, stream};
use reqwest::Method;
use serde::Deserialize;

use crate::common::keys::distance;
use crate::{Kind, ResolveError, Seen};

use super::keys::Settings;
use super::lists::{self, Warning};
use super::machine::{FIELDS, Machine, Members, instance};
use super::session::Session;

const ZONES: &str = "zones.list";
const INSTANCES: &str = "instances.list";

/// Maximum number of zones read concurrently. A project has about 100 zones, and each takes about
/// 100 ms.
const CONCURRENCY: usize = 10;

/// Number of similar zone names to suggest when `zone_pattern` matches no zone.
const SUGGESTIONS_MAX: usize = 3;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Zones {
    items: Vec<Zone>,
    next_page_token: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Zone {
    name: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    kind: String,
    /// The zone's instances. The API omits this field for an empty zone, so it is optional. The
    /// required `kind` field keeps unrelated JSON from parsing as an empty page.
    #[serde(default)]
    items: Vec<Machine>,
    next_page_token: Option<String>,
    warning: Option<Warning>,
}

/// The zones that match the query.
///
/// # Errors
/// Any request error, or [`Kind::Absent`] if no zone matches.
pub(super) async fn wanted(
    session: &Session<'_>,
    settings: &Settings,
) -> Result<Vec<String>, ResolveError> {
    let path = session.path("zones");
    let query = [("fields", "items/name,nextPageToken")];
    let mut names: Vec<String> = Vec::new();
    let add = |page: Zones| {
        names.extend(page.items.into_iter().map(|zone| zone.name));
        Ok(page.next_page_token)
    };
    lists::pages(session, Method::GET, ZONES, &path, &query, add).await?;
    let some: Vec<String> = names
        .iter()
        .filter(|name| settings.includes_zone(name))
        .cloned()
        .collect();
    let pattern = session.rest().lookup().query.value("zone_pattern");
    let Some(pattern) = pattern.filter(|_| some.is_empty()) else {
        return Ok(some);
    };
    let all = names.len();
    names.sort_by_key(|name| distance(pattern, name));
    names.truncate(SUGGESTIONS_MAX);
    let cause = format!(
        "`zone_pattern` matches none of the {all} zones; the most similar are {}",
        names.join(", ")
    );
    let error = session.rest().error(Kind::Absent, ZONES);
    Err(error.with("cause", &cause))
}

/// Adds the instances in `zones` to `seen`. If a zone cannot be read, marks the result as
/// incomplete.
pub(super) async fn read(
    session: &Session<'_>,
    zones: Vec<String>,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    // Give each zone 90% of the remaining time. A slow zone then reports a specific error before
    // the whole lookup times out.
    let part = &session.tenths(9);
    let one = |zone: String| async move {
        let mut partial = Seen::default();
        let outcome = one(part, &zone, settings, members, &mut partial).await;
        (zone, partial, outcome)
    };
    let mut all = stream::iter(zones).map(one).buffered(CONCURRENCY);
    while let Some((zone, partial, outcome)) = all.next().await {
        let error = outcome.err();
        // After a malformed response, discard everything that was read from this zone.
        if error.as_ref().map(ResolveError::kind) != Some(Kind::Answer) {
            seen.instances.extend(partial.instances);
            seen.gaps.extend(partial.gaps);
        }
        if let Some(error) = error {
            seen.gap(format!("zone {zone}"), error);
        }
    }
    Ok(())
}

/// Adds the instances of a zone.
async fn one(
    session: &Session<'_>,
    zone: &str,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let path = session.path(&format!("zones/{}/instances", crate::escape(zone)));
    let fields = format!("kind,nextPageToken,warning,items({FIELDS})");
    let query = [
        ("returnPartialSuccess", "true"),
        ("fields", &fields),
        ("filter", settings.filter.as_deref().unwrap_or_default()),
    ];
    let error = |kind| session.rest().error(kind, INSTANCES);
    let add = |page: Page| {
        if page.kind != "compute#instanceList" {
            return Err(error(Kind::Answer).with("reply", "a list with an unexpected `kind`"));
        }
        if let Some(error) = page.warning.and_then(|warning| warning.error(error)) {
            seen.gap(format!("zone {zone}"), error);
        }
        for machine in page.items {
            seen.add(instance(INSTANCES, machine, zone, settings, members)?);
        }
        Ok(page.next_page_token)
    };
    lists::pages(session, Method::GET, INSTANCES, &path, &query, add).await
}
