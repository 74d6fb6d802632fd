//! Reads paginated lists, including the aggregated lists that span all zones and regions.
//!
//! If a zone or region cannot be read, the response has a warning, and the list continues
//! (`returnPartialSuccess`). Each such warning is recorded as a [`crate::Gap`], a missing part of
//! the result.

use std::collections::BTreeMap;

use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::{Kind, Pages, ResolveError, Seen};

use super::keys::Settings;
use super::machine::Machine;
use super::session::Session;

/// The highest `maxResults` that the API accepts.
const PAGE_SIZE: &str = "500";

/// Parameters of an aggregated list request, which covers all zones and regions.
#[derive(Debug, Clone, Copy)]
pub(super) struct List<'a> {
    pub(super) operation: &'static str,
    /// The name of the collection, such as `instances`.
    pub(super) name: &'static str,
    /// The requested fields of one element.
    pub(super) fields: &'static str,
    pub(super) filter: Option<&'a str>,
    /// The expected `kind` field of the response.
    pub(super) kind: &'static str,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    kind: String,
    /// The entries, keyed by zone or region. The API omits this field for an empty list, so it is
    /// optional. The required `kind` field keeps unrelated JSON from parsing as an empty page.
    #[serde(default)]
    items: BTreeMap<String, Scope>,
    next_page_token: Option<String>,
    #[serde(default)]
    unreachables: Vec<String>,
    warning: Option<Warning>,
}

/// The entries of one zone or region within a page.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Scope {
    #[serde(default)]
    pub(super) instances: Vec<Machine>,
    #[serde(default)]
    pub(super) instance_group_managers: Vec<Manager>,
    warning: Option<Warning>,
}

/// A managed instance group.
#[derive(Debug, Deserialize)]
pub(super) struct Manager {
    pub(super) name: String,
}

/// An API warning: either part of the list could not be read, or the page is empty.
#[derive(Debug, Deserialize)]
pub(super) struct Warning {
    code: String,
    #[serde(default)]
    message: String,
}

impl Warning {
    /// Converts this warning to an error. Returns `None` if the warning only reports an empty page.
    pub(super) fn error(&self, of: impl Fn(Kind) -> ResolveError) -> Option<ResolveError> {
        (self.code != "NO_RESULTS_ON_PAGE").then(|| {
            of(Kind::Unavailable)
                .with("code", &self.code)
                .with("message", &self.message)
        })
    }
}

/// Fetches a list page by page. The callback `each` receives a page and returns the next page's
/// token.
pub(super) async fn pages<P: DeserializeOwned>(
    session: &Session<'_>,
    method: Method,
    operation: &'static str,
    path: &str,
    query: &[(&str, &str)],
    mut each: impl FnMut(P) -> Result<Option<String>, ResolveError>,
) -> Result<(), ResolveError> {
    let mut pages = Pages::new(session.rest(), operation);
    let mut token = String::new();
    loop {
        let page: P = session
            .request(|rest| {
                let call = rest.call(method.clone(), operation, path);
                let call = call.query("maxResults", PAGE_SIZE);
                let all = query.iter().copied().chain([("pageToken", token.as_str())]);
                let given = all.filter(|(_, value)| !value.is_empty());
                given.fold(call, |call, (name, value)| call.query(name, value))
            })
            .await?;
        token = each(page)?.unwrap_or_default();
        if token.is_empty() {
            return Ok(());
        }
        pages.turn(&token)?;
    }
}

/// Reads every page of a list that spans all zones and regions. Calls `each` with the name and
/// entries of each zone or region. A name looks like `zones/europe-west1-b`.
pub(super) async fn read(
    session: &Session<'_>,
    list: List<'_>,
    settings: &Settings,
    seen: &mut Seen,
    mut each: impl FnMut(&str, Scope, &mut Seen) -> Result<(), ResolveError>,
) -> Result<(), ResolveError> {
    let path = session.path(&format!("aggregated/{}", list.name));
    let fields = format!(
        "kind,nextPageToken,unreachables,warning,items/*/warning,items/*/{}({})",
        list.name, list.fields
    );
    let query = [
        ("returnPartialSuccess", "true"),
        ("fields", &fields),
        ("filter", list.filter.unwrap_or_default()),
    ];
    let error = |kind| session.rest().error(kind, list.operation);
    let add = |page: Page| {
        if page.kind != list.kind {
            return Err(error(Kind::Answer).with("reply", "a list with an unexpected `kind`"));
        }
        record_gaps(&page, settings, seen, error);
        for (name, scope) in page.items {
            each(&name, scope, seen)?;
        }
        Ok(page.next_page_token)
    };
    pages(session, Method::GET, list.operation, &path, &query, add).await
}

/// Marks the result as incomplete for each zone or region that `page` reports as unreadable.
fn record_gaps(
    page: &Page,
    settings: &Settings,
    seen: &mut Seen,
    error: impl Fn(Kind) -> ResolveError,
) {
    let to_error = |warning: &Option<Warning>| warning.as_ref()?.error(&error);
    let mut gaps = Vec::new();
    for (name, scope) in &page.items {
        gaps.extend(to_error(&scope.warning).map(|error| (name.as_str(), error)));
    }
    for name in &page.unreachables {
        let unreachable = error(Kind::Unavailable).with("cause", "unreachable");
        gaps.push((name.as_str(), unreachable));
    }
    // A page-level `UNREACHABLE` warning only summarises the failed zones and regions. Skip it if
    // `gaps` already lists them.
    let is_summary = page
        .warning
        .as_ref()
        .is_some_and(|warning| warning.code == "UNREACHABLE");
    if !is_summary || gaps.is_empty() {
        gaps.extend(to_error(&page.warning).map(|error| ("the list", error)));
    }
    for (name, error) in gaps {
        let part = part(name);
        let is_wanted = part
            .strip_prefix("zone ")
            .is_none_or(|zone| settings.includes_zone(zone));
        if is_wanted && !seen.gaps.iter().any(|gap| gap.part == part) {
            seen.gap(part, error);
        }
    }
}

/// Converts `zones/x`, alone or at the end of a URL, to `zone x`.
fn part(name: &str) -> String {
    let mut parts = name.rsplit('/');
    match (parts.next(), parts.next()) {
        (Some(place), Some("zones")) => format!("zone {place}"),
        (Some(place), Some("regions")) => format!("region {place}"),
        _ => name.to_owned(),
    }
}
