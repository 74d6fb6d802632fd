//! The instances of a managed instance group.
//!
//! API:
//! <https://cloud.google.com/compute/docs/reference/rest/v1/instanceGroupManagers/listManagedInstances>
//! and its regional equivalent, accessed in 2026. The list of group members has no addresses, so
//! addresses are read from the list of instances.

use reqwest::Method;
use serde::Deserialize;

use crate::{Kind, ResolveError, Seen, escape};

use super::keys::{Settings, quoted};
use super::lists::{self, List};
use super::machine::Members;
use super::session::Session;

const FIND: &str = "instanceGroupManagers.aggregatedList";
const LIST: &str = "instanceGroupManagers.listManagedInstances";

/// A page of a managed instance group's members. All fields are optional, because the API returns
/// `{}` for an empty group. Rejecting unknown fields keeps unrelated JSON from parsing as an empty
/// group.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Page {
    #[serde(default)]
    managed_instances: Vec<Managed>,
    next_page_token: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Managed {
    /// The instance's URL, which ends with `zones/<zone>/instances/<name>`. It is missing until the
    /// instance is created.
    #[serde(default)]
    instance: String,
}

impl Managed {
    /// Zone and name from the URL.
    fn zone_and_name(&self) -> Option<(String, String)> {
        let mut parts = self.instance.rsplit('/');
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(name), Some("instances"), Some(zone), Some("zones")) => {
                Some((zone.to_owned(), name.to_owned()))
            }
            _ => None,
        }
    }
}

/// Lists the instances of all groups named `group`. Names are unique only within a zone or region.
pub(super) async fn members(
    session: &Session<'_>,
    group: &str,
    settings: &Settings,
    seen: &mut Seen,
) -> Result<Members, ResolveError> {
    let filter = format!("name={}", quoted(group));
    let list = List {
        operation: FIND,
        name: "instanceGroupManagers",
        fields: "name",
        filter: Some(&filter),
        kind: "compute#instanceGroupManagerAggregatedList",
    };
    let mut scopes = Vec::new();
    lists::read(session, list, settings, seen, |scope, found, _seen| {
        let mut managers = found.instance_group_managers.iter();
        if managers.any(|manager| manager.name == group) {
            scopes.push(scope.to_owned());
        }
        Ok(())
    })
    .await?;
    if scopes.is_empty() && seen.gaps.is_empty() {
        let error = session.rest().error(Kind::Absent, FIND);
        return Err(error
            .with("instance_group", group)
            .with("cause", "there is no managed instance group with this name"));
    }
    let mut members = Members::default();
    for scope in &scopes {
        add(session, scope, group, &mut members).await?;
    }
    Ok(members)
}

/// Adds the instances of the managed instance group `group` to `members`. `scope` is the group's
/// location, as `zones/<name>` or `regions/<name>`.
async fn add(
    session: &Session<'_>,
    scope: &str,
    group: &str,
    members: &mut Members,
) -> Result<(), ResolveError> {
    let invalid = |what: &str| session.rest().malformed(LIST, what);
    let place = match scope.split_once('/') {
        Some((kind @ ("zones" | "regions"), name)) => format!("{kind}/{}", escape(name)),
        _ => return Err(invalid("a group that is in no zone or region")),
    };
    let group = escape(group);
    let path = format!("{place}/instanceGroupManagers/{group}/listManagedInstances");
    let path = session.path(&path);
    let query = [("fields", "managedInstances/instance,nextPageToken")];
    let add = |page: Page| {
        let created = page.managed_instances.into_iter();
        for managed in created.filter(|managed| !managed.instance.is_empty()) {
            let member = managed
                .zone_and_name()
                .ok_or_else(|| invalid("an instance without a zone"))?;
            members.insert(member);
        }
        Ok(page.next_page_token)
    };
    lists::pages(session, Method::POST, LIST, &path, &query, add).await
}
