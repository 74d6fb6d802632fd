//! Finds the scale sets that have a tag.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::keys::{Wanted, check_name};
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
}

/// The resource group and the name of each scale set below `scope` that has the wanted tag.
pub(super) async fn tagged(
    session: &Session,
    scope: &str,
    wanted: &Wanted,
) -> Result<Vec<(String, String)>, ResolveError> {
    let path = format!("{scope}/providers/Microsoft.Compute/virtualMachineScaleSets");
    let mut sets: Vec<Set> = Vec::new();
    nics::read(session, OPERATION, &path, machines::VERSION, &mut sets).await?;
    sets.retain(|set| join::has_tag(&set.tags, wanted));
    let names = sets.iter().filter_map(|set| {
        // Both names become part of a path.
        let name = |part: &str| check_name(part).is_ok().then(|| part.to_owned());
        let mut parts = set.id.split('/');
        Some((name(parts.nth(4)?)?, name(parts.next_back()?)?))
    });
    Ok(names.collect())
}
