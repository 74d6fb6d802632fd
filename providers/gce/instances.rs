//! Lists Compute Engine instances, across all zones at once or zone by zone.

use crate::{Kind, ResolveError, Seen};

use super::keys::Settings;
use super::lists::{self, List};
use super::machine::{FIELDS, Members, instance};
use super::session::Session;
use super::zones;

/// The API operation that lists instances across all zones.
const OPERATION: &str = "instances.aggregatedList";

/// If `zone_pattern` matches at most this many zones, each is queried separately. Otherwise the
/// provider first tries to list all zones' instances at once. A region has three or four zones.
const ZONES_MAX: usize = 10;

/// The all-zones instance listing may take 70% of the remaining time. In very large projects that
/// listing times out, and the other 30% is used to query each zone separately.
const TIMEOUT_TENTHS: u32 = 7;

/// Adds the matching instances.
pub(super) async fn read(
    session: &Session<'_>,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    if settings.has_pattern() {
        match zones::wanted(session, settings).await {
            Ok(zones) if zones.len() <= ZONES_MAX => {
                let io = session.rest().lookup().io;
                io.searched(&format!("zones {} (by `zone_pattern`)", zones.join(", ")));
                return zones::read(session, zones, settings, members, seen).await;
            }
            Err(error) if error.kind() == Kind::Query => return Err(error),
            // The zones were listed, and none matches.
            Err(error) if error.kind() == Kind::Absent && !error.is_not_found() => {
                return Err(error);
            }
            // Fall back to listing instances across all zones. Either too many zones match, or the
            // request for zone names failed. That request needs a permission of its own.
            Ok(_) | Err(_) => {}
        }
    }
    let known = seen.instances.len();
    let outcome = read_aggregated(&session.tenths(TIMEOUT_TENTHS), settings, members, seen).await;
    match outcome {
        Err(error) if error.kind() == Kind::Timeout && seen.instances.len() == known => {
            let zones = zones::wanted(session, settings).await;
            let zones = zones.map_err(|_less_specific| error)?;
            zones::read(session, zones, settings, members, seen).await
        }
        outcome => outcome,
    }
}

/// Adds instances to `seen` using `instances.aggregatedList`, which covers all zones at once.
async fn read_aggregated(
    session: &Session<'_>,
    settings: &Settings,
    members: Option<&Members>,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let list = List {
        operation: OPERATION,
        name: "instances",
        fields: FIELDS,
        filter: settings.filter.as_deref(),
        kind: "compute#instanceAggregatedList",
    };
    lists::read(session, list, settings, seen, |scope, found, seen| {
        let zone = scope.strip_prefix("zones/").unwrap_or(scope);
        for machine in found.instances {
            seen.add(instance(OPERATION, machine, zone, settings, members)?);
        }
        Ok(())
    })
    .await
}
