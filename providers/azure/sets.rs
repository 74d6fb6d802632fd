//! Finds the scale sets that have a tag.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::keys::{Wanted, check_name};
use super::machines::{ScaleSet, SetProperties};
use super::session::Session;
use super::{join, machines, nics};
use crate::ResolveError;

const OPERATION: &str = "virtual machine scale sets, list";

#[derive(Debug, Deserialize)]
struct Set {
    /// `/subscriptions/<id>/resourceGroups/<group>/providers/<type>/<name>`.
    id: String,
    #[serde(default)]
    tags: BTreeMap<String, String>,
    properties: Option<SetProperties>,
}

/// The scale sets below `scope` that have the wanted tag.
pub(super) async fn tagged(
    session: &Session,
    scope: &str,
    wanted: &Wanted,
) -> Result<Vec<ScaleSet>, ResolveError> {
    let path = format!("{scope}/providers/Microsoft.Compute/virtualMachineScaleSets");
    let mut sets: Vec<Set> = Vec::new();
    nics::read(session, OPERATION, &path, machines::VERSION, &mut sets).await?;
    sets.retain(|set| join::has_tag(&set.tags, wanted));
    let found = sets.iter().filter_map(|set| {
        // Both names become part of a path.
        let name = |part: &str| check_name(part).is_ok().then(|| part.to_owned());
        let mut parts = set.id.split('/');
        Some(ScaleSet {
            group: name(parts.nth(4)?)?,
            name: name(parts.next_back()?)?,
            mode: set.properties.as_ref().map(SetProperties::mode),
        })
    });
    Ok(found.collect())
}
