//! The place of this virtual machine, its scheduled events, and the states of other machines.
//!
//! APIs: <https://learn.microsoft.com/azure/virtual-machines/instance-metadata-service> and
//! <https://learn.microsoft.com/azure/virtual-machines/linux/scheduled-events>.

use std::time::Duration;

use serde::Deserialize;

use crate::common::cloud::{one_by_one, parts_of};
use crate::common::machine::{Cloud, own_metadata};
use crate::{
    BoxFuture, Lookup, MachineAnswer, MachineId, MachineState, Machines, Notice, Place,
    ResolveError,
};

use super::session::Session;
use super::{keys, machines};

const COMPUTE: &str = "metadata/instance/compute?api-version=2021-08-01";
const EVENTS: &str = "metadata/scheduledevents?api-version=2020-07-01";

/// The codes with which Azure says that a machine, its scale set or its resource group is deleted.
const DELETED: [&str; 4] = [
    "NotFound",
    "ParentResourceNotFound",
    "ResourceGroupNotFound",
    "ResourceNotFound",
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Compute {
    location: String,
    #[serde(default)]
    zone: String,
    name: String,
    resource_id: String,
    vm_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Schedule {
    events: Vec<Event>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    #[serde(rename = "EventType")]
    kind: String,
    resources: Vec<String>,
    /// Empty once the event has started.
    #[serde(default)]
    not_before: String,
}

#[derive(Debug)]
pub(super) struct VirtualMachines;

impl Machines for VirtualMachines {
    fn permissions(&self) -> &'static str {
        "`Microsoft.Compute/virtualMachines/read` and `Microsoft.Compute/virtualMachineScaleSets/virtualMachines/read`, for servers"
    }

    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let own: Compute = own_metadata(lookup, Cloud::Azure)
                .await?
                .json(COMPUTE)
                .await?;
            // Some regions are spelt like `CanadaCentral` here, and in lower case everywhere else.
            let region = own.location.to_lowercase();
            if !own.zone.is_empty() {
                place.zone = format!("{region}-{}", own.zone);
            }
            (place.region, place.name) = (region, own.name);
            (place.machine.scope, place.machine.id) = (own.resource_id, own.vm_id);
            Ok(())
        })
    }

    fn notice_interval(&self) -> Option<Duration> {
        // As Azure recommends, because a spot machine has only 30 s.
        Some(Duration::from_secs(1))
    }

    fn notices<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let metadata = own_metadata(lookup, Cloud::Azure).await?;
            let schedule = metadata.dated::<Schedule>(EVENTS).await?;
            let (schedule, now) =
                schedule.ok_or_else(|| metadata.malformed(EVENTS, "no events"))?;
            for event in schedule.events {
                // The neighbours' events are delivered too.
                let is_own = |name: &String| name.eq_ignore_ascii_case(&place.name);
                let is_final = match event.kind.as_str() {
                    _ if !event.resources.iter().any(is_own) => continue,
                    "Preempt" | "Terminate" => true,
                    "Reboot" | "Redeploy" => false,
                    _ => continue,
                };
                let time = match event.not_before.as_str() {
                    "" => now,
                    text => httpdate::parse_http_date(text)
                        .map_err(|_other| metadata.malformed(EVENTS, "an unknown time"))?,
                };
                let what = format!("scheduled event ({})", event.kind);
                let left = time.duration_since(now).unwrap_or_default();
                found.push(Notice::new(&what, left, is_final));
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
            let environment = lookup.query.value("environment").unwrap_or_default();
            let session = Session::open(lookup, keys::cloud(environment));
            session.log_in().await?;
            one_by_one(
                machines
                    .iter()
                    .map(|it| state(&session, lookup, it))
                    .collect(),
            )
            .await
        })
    }
}

async fn state(session: &Session, lookup: Lookup<'_>, machine: &MachineId) -> MachineAnswer {
    #[derive(Deserialize)]
    struct Resource {
        properties: Properties,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Properties {
        vm_id: String,
    }
    let is_machine = |parts: &[&str]| {
        let kinds: Vec<_> = parts
            .iter()
            .step_by(2)
            .map(|it| it.to_lowercase())
            .collect();
        let kinds = kinds.join("/");
        let kind = kinds.strip_prefix("subscriptions/resourcegroups/providers/");
        parts.len().is_multiple_of(2)
            && matches!(
                kind,
                Some("virtualmachines" | "virtualmachinescalesets/virtualmachines")
            )
    };
    let path = parts_of(lookup, machine, is_machine)?.join("/");
    let url = session.url(&path, machines::VERSION).await?;
    let is_deleted = |code: &str| DELETED.contains(&code);
    let found = match session
        .json::<Resource>("virtual machines, get", &url)
        .await
    {
        Err(error) if error.is_not_found() && error.detail("code").is_some_and(is_deleted) => None,
        found => Some(found?.properties.vm_id),
    };
    Ok(MachineState::by_name(machine, found.as_deref()))
}
