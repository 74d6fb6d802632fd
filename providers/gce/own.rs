//! The place of this instance, the notices for it, and the states of other instances.
//!
//! Notices: <https://cloud.google.com/compute/docs/metadata/getting-live-migration-notice>.

use std::time::{Duration, SystemTime};

use serde::Deserialize;
use time::UtcDateTime;
use time::format_description::well_known::Rfc3339;

use crate::common::cloud::{one_by_one, parts_of};
use crate::common::machine::{Cloud, Metadata, own_metadata};
use crate::{
    BoxFuture, Kind, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notice, Place,
    ResolveError, escape,
};

use super::session::Session;

/// For notices that name no time: the shortest that Google documents.
const PREEMPTION_LEAD: Duration = Duration::from_secs(30);
const MAINTENANCE_LEAD: Duration = Duration::from_mins(1);

const INSTANCE: &str = "computeMetadata/v1/instance";

#[derive(Debug)]
pub(super) struct Instances;

impl Machines for Instances {
    fn permissions(&self) -> &'static str {
        "`compute.instances.get` and the scope `compute.readonly`, for servers"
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
                let mut notice = Notice::new("preemption", PREEMPTION_LEAD, true);
                notice.has_time = false;
                found.push(notice);
            }
            let event = metadata
                .text(&format!("{INSTANCE}/maintenance-event"))
                .await?;
            if event.as_deref() == Some("TERMINATE_ON_HOST_MAINTENANCE") {
                let left = until_maintenance(&metadata).await;
                let lead = left.unwrap_or(MAINTENANCE_LEAD);
                let mut notice = Notice::new("stop for host maintenance", lead, false);
                notice.has_time = left.is_some();
                found.push(notice);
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

/// The time until the maintenance window, which may be days. Only some kinds of machine learn it.
async fn until_maintenance(metadata: &Metadata<'_>) -> Option<Duration> {
    #[derive(Deserialize)]
    struct Upcoming {
        #[serde(alias = "windowStartTime")]
        window_start_time: String,
    }
    let path = format!("{INSTANCE}/upcoming-maintenance?alt=json");
    let (upcoming, now) = metadata.dated::<Upcoming>(&path).await.ok()??;
    let start = UtcDateTime::parse(&upcoming.window_start_time, &Rfc3339).ok()?;
    Some(
        SystemTime::from(start)
            .duration_since(now)
            .unwrap_or_default(),
    )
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
