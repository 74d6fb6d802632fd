//! The place of this instance, the notices for it, and the states of other instances.
//!
//! Notices: <https://cloud.google.com/compute/docs/metadata/getting-live-migration-notice>.

use std::time::Duration;

use serde::Deserialize;

use crate::common::cloud::{one_by_one, parts_of};
use crate::common::machine::{Cloud, own_metadata};
use crate::{
    BoxFuture, Kind, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notice, Place,
    ResolveError, escape,
};

use super::session::Session;

/// The notices name no time. These are the shortest that Google documents.
const PREEMPTION_LEAD: Duration = Duration::from_secs(30);
const MAINTENANCE_LEAD: Duration = Duration::from_mins(1);

const INSTANCE: &str = "computeMetadata/v1/instance";

#[derive(Debug)]
pub(super) struct Instances;

impl Machines for Instances {
    fn permissions(&self) -> &'static str {
        "`compute.instances.get`, for servers"
    }

    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let metadata = own_metadata(lookup, Cloud::Google).await?;
            // Such as `projects/123/zones/us-central1-a`.
            let zone = metadata.needed(&format!("{INSTANCE}/zone")).await?;
            let zone = zone.rsplit('/').next().unwrap_or_default();
            let region = zone.rsplit_once('-').unwrap_or_default().0;
            (place.region, place.zone) = (region.to_owned(), zone.to_owned());
            let project = metadata
                .needed("computeMetadata/v1/project/project-id")
                .await?;
            let name = metadata.needed(&format!("{INSTANCE}/name")).await?;
            place.machine = MachineId {
                id: metadata.needed(&format!("{INSTANCE}/id")).await?,
                scope: format!("{project}/{zone}/{name}"),
            };
            Ok(())
        })
    }

    fn notice_interval(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    fn notices<'a>(
        &'a self,
        lookup: Lookup<'a>,
        _place: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let metadata = own_metadata(lookup, Cloud::Google).await?;
            let preempted = metadata.text(&format!("{INSTANCE}/preempted")).await?;
            if preempted.as_deref() == Some("TRUE") {
                found.push(Notice::new("preemption", PREEMPTION_LEAD, true));
            }
            let event = metadata
                .text(&format!("{INSTANCE}/maintenance-event"))
                .await?;
            if event.as_deref() == Some("TERMINATE_ON_HOST_MAINTENANCE") {
                // An instance with a GPU has an hour.
                found.push(Notice::new(
                    "stop for host maintenance",
                    MAINTENANCE_LEAD,
                    false,
                ));
            }
            Ok(())
        })
    }

    fn states<'a>(
        &'a self,
        lookup: Lookup<'a>,
        _own: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>> {
        Box::pin(async move {
            let session = Session::open(lookup).await?;
            one_by_one(machines.iter().map(|it| state(&session, it)).collect()).await
        })
    }
}

/// The status does not matter: Google calls a stopped instance `TERMINATED`.
async fn state(session: &Session<'_>, machine: &MachineId) -> MachineAnswer {
    #[derive(Deserialize)]
    struct Instance {
        id: String,
    }
    let parts = parts_of(session.rest().lookup(), machine, |it| it.len() == 3)?;
    let kinds = ["projects", "zones", "instances"].into_iter().zip(parts);
    let path: Vec<_> = kinds
        .map(|(kind, name)| format!("{kind}/{}", escape(name)))
        .collect();
    let path = format!("compute/v1/{}", path.join("/"));
    let asked = session.request(|rest| rest.get("instances.get", &path).query("fields", "id"));
    let found = match asked.await {
        Ok(Instance { id }) => Some(id),
        Err(error) if error.kind() == Kind::Absent => None,
        Err(error) => return Err(error),
    };
    Ok(MachineState::by_name(machine, found.as_deref()))
}
