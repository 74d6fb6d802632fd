//! Virtual machines and scale sets, through the Azure SDK: names, tags, zones and power states.

use std::time::Duration;

use azure_mgmt_compute::package_2024_07_01::models;
use serde::Deserialize;
use serde_json::Value;

use crate::{Instance, Kind, ResolveError, Seen};

use super::join::{Machines, Resources};
use super::keys::{Settings, Wanted};
use super::session::Session;
use super::{NAME, nics, transport};

const ALL: &str = "virtual machines, list all";
const IN_GROUP: &str = "virtual machines, list";
const IN_SET: &str = "virtual machines of a scale set, list";

const GET_SET: &str = "virtual machine scale sets, get";

/// How long an empty scale set is not read again. Chosen so that 100 agents stay within Azure's 12
/// reads a minute. A set that is deleted meanwhile may look empty for that long.
const MODE_KEPT: Duration = Duration::from_mins(10);

/// The compute API version for the requests that bypass the Azure SDK. It matches the version
/// that the SDK uses.
pub(super) const VERSION: &str = "2024-07-01";

/// Azure's error codes for a missing scale set or resource group. Status 404 alone is ambiguous:
/// Azure also returns it for a missing or inaccessible subscription.
const ABSENT: [&str; 2] = ["ResourceNotFound", "ResourceGroupNotFound"];

/// Whether the error means that the subscription does not have the scale set or resource group.
pub(super) fn is_absent(error: &ResolveError) -> bool {
    error.operation() == GET_SET && ABSENT.contains(&error.detail("code").unwrap_or_default())
}

/// The error if no subscription has the scale set.
pub(super) fn absent(settings: &Settings) -> ResolveError {
    let set = match &settings.wanted {
        Wanted::Set { group, set } => format!("{group}/{set}"),
        Wanted::Tag { .. } => String::new(),
    };
    ResolveError::new(Kind::Absent, NAME, GET_SET)
        .with("cause", "there is no such scale set in the subscriptions")
        .with("vm_scale_set", &set)
}

/// Lists a subscription's machines with their tags. `add_power` fetches their power states.
pub(super) async fn all(session: &Session, subscription: &str) -> Result<Machines, ResolveError> {
    let client = transport::client(session, ALL).await?;
    let list = client.virtual_machines_client().list_all(subscription);
    let list = list.into_stream();
    let mut machines = Machines::new();
    transport::pages(session, ALL, list, |page| {
        machines.extend(page.value.into_iter().filter_map(machine));
    })
    .await?;
    Ok(machines)
}

/// Adds the power states of a subscription's machines.
pub(super) async fn add_power(
    session: &Session,
    subscription: &str,
    machines: &mut Machines,
) -> Result<(), ResolveError> {
    let client = transport::client(session, ALL).await?;
    let list = client.virtual_machines_client().list_all(subscription);
    let list = list.status_only("true").into_stream();
    transport::pages(session, ALL, list, |page| {
        for (id, reported) in page.value.into_iter().filter_map(machine) {
            if let Some(known) = machines.get_mut(&id) {
                known.state = reported.state;
            }
        }
    })
    .await
}

/// Marks the result as incomplete after a request to Azure's compute API failed.
///
/// Ignores a permission error if a network interface already matched the query (`has_nic_match`).
/// Credentials created for go-discover may lack permission to read anything but interfaces.
pub(super) fn record_error(
    part: String,
    error: ResolveError,
    has_nic_match: bool,
    seen: &mut Seen,
) {
    if !has_nic_match || error.kind() != Kind::Denied {
        seen.gap(part, error);
    }
}

#[derive(Debug, Deserialize)]
struct Set {
    properties: SetProperties,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SetProperties {
    /// The scale set's mode, uniform or flexible. Old scale sets omit it and are uniform.
    orchestration_mode: Option<String>,
}

impl SetProperties {
    pub(super) fn mode(&self) -> Mode {
        match self.orchestration_mode.as_deref() {
            Some("Flexible") => Mode::Flexible,
            _ => Mode::Uniform,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Uniform,
    Flexible,
}

/// A scale set in a known subscription.
#[derive(Debug)]
pub(super) struct ScaleSet {
    pub(super) group: String,
    pub(super) name: String,
    /// `None` while the mode is unknown.
    pub(super) mode: Option<Mode>,
}

/// Lists the interfaces and machines of a scale set. In flexible orchestration mode, the members
/// are ordinary VMs, and Azure lists no interfaces under the scale set itself.
///
/// All agents together may read the scale set itself only 12 times a minute. So an unknown mode
/// follows from the list that has members, and the set is read only if neither list has any.
/// Both lists are asked even if that read is remembered, because a set can be replaced by one of the
/// other mode.
pub(super) async fn in_scale_set(
    session: &Session,
    subscription: &str,
    set: &ScaleSet,
    seen: &mut Seen,
) -> Result<Resources, ResolveError> {
    let ScaleSet { group, name, .. } = set;
    let prefix = format!("subscriptions/{subscription}/resourceGroups/{group}/providers");
    let path = format!("{prefix}/Microsoft.Compute/virtualMachineScaleSets/{name}");

    let mut nics = Ok(Vec::new());
    if set.mode != Some(Mode::Flexible) {
        let list = format!("{path}/networkInterfaces");
        nics = nics::list(session, &list, nics::SET_VERSION, seen).await;
    }
    let mut mode = shown_mode(nics.as_ref().map(Vec::len), Mode::Uniform)?.or(set.mode);
    let mut members = Ok(Machines::new());
    if mode != Some(Mode::Uniform) {
        members = in_flexible_set(session, subscription, group, &path).await;
        mode = shown_mode(members.as_ref().map(Machines::len), Mode::Flexible)?.or(mode);
    }
    if mode.is_none() {
        let url = session.url(&path, VERSION).await?;
        // If Azure refuses other lists than before, the set or the agent's role has changed.
        let refusals = [nics.as_ref().err(), members.as_ref().err()];
        let refusals = format!("{:?}", refusals.map(|error| error.map(ResolveError::kind)));
        let read: Set = session
            .remembered(GET_SET, &url, &refusals, MODE_KEPT)
            .await?;
        mode = Some(read.properties.mode());
    }

    if mode == Some(Mode::Flexible) {
        let members = members?;
        let list = format!("{prefix}/Microsoft.Network/networkInterfaces");
        let nics = nics::list(session, &list, nics::VERSION, seen).await?;
        let public = format!("{prefix}/Microsoft.Network/publicIPAddresses");
        let mut resources = Resources::new(nics, public);
        resources.machines = members;
        resources.only_known_machines = true;
        return Ok(resources);
    }
    let nics = nics?;
    let has_nics = !nics.is_empty();
    let mut resources = Resources::new(nics, format!("{path}/publicipaddresses"));
    match in_uniform_set(&session.share(2), subscription, group, name).await {
        Ok(machines) => resources.machines = machines,
        Err(error) => {
            let part = format!("virtual machines of scale set {name}");
            record_error(part, error, has_nics, seen);
        }
    }
    Ok(resources)
}

/// Returns `mode` if the list of that mode has members. Azure refuses the list of the other mode, so
/// only a passing failure is an error here. Going on would hide it, with the pause that it asks for.
fn shown_mode(
    count: Result<usize, &ResolveError>,
    mode: Mode,
) -> Result<Option<Mode>, ResolveError> {
    match count {
        Ok(count) => Ok((count > 0).then_some(mode)),
        Err(error) if matches!(error.kind(), Kind::Absent | Kind::Answer | Kind::Denied) => {
            Ok(None)
        }
        Err(error) => Err(error.clone()),
    }
}

async fn in_flexible_set(
    session: &Session,
    subscription: &str,
    group: &str,
    path: &str,
) -> Result<Machines, ResolveError> {
    let id = format!("/{path}");
    let client = transport::client(session, IN_GROUP).await?;
    let list = client
        .virtual_machines_client()
        .list(group, subscription)
        .filter(format!("'virtualMachineScaleSet/id' eq '{id}'"))
        .expand("instanceView")
        .into_stream();
    let mut machines = Machines::new();
    transport::pages(session, IN_GROUP, list, |page| {
        // Check membership again, because other implementations of the API may ignore the filter.
        let is_member = |machine: &models::VirtualMachine| {
            let properties = machine.properties.as_ref();
            let set = properties.and_then(|all| all.virtual_machine_scale_set.as_ref());
            let set = set.and_then(|set| set.id.as_deref());
            set.is_some_and(|set| set.eq_ignore_ascii_case(&id))
        };
        let members = page.value.into_iter().filter(is_member);
        machines.extend(members.filter_map(machine));
    })
    .await?;
    Ok(machines)
}

async fn in_uniform_set(
    session: &Session,
    subscription: &str,
    group: &str,
    set: &str,
) -> Result<Machines, ResolveError> {
    let client = transport::client(session, IN_SET).await?;
    let list = client
        .virtual_machine_scale_set_v_ms_client()
        .list(group, set, subscription)
        .expand("instanceView")
        .into_stream();
    let mut machines = Machines::new();
    transport::pages(session, IN_SET, list, |page| {
        machines.extend(page.value.into_iter().filter_map(|one| {
            let view = one.properties.and_then(|all| all.instance_view);
            let statuses = view.map_or_default(|view| view.statuses);
            known(one.resource, &one.zones, &statuses)
        }));
    })
    .await?;
    Ok(machines)
}

fn machine(one: models::VirtualMachine) -> Option<(String, Instance)> {
    let view = one.properties.and_then(|all| all.instance_view);
    let statuses = view.map_or_default(|view| view.statuses);
    known(one.resource, &one.zones, &statuses)
}

fn known(
    resource: models::Resource,
    zones: &[String],
    statuses: &[models::InstanceViewStatus],
) -> Option<(String, Instance)> {
    let id = resource.id?;
    let zone = match zones.first() {
        Some(zone) => format!("{}-{zone}", resource.location),
        None => resource.location,
    };
    let mut codes = statuses.iter().filter_map(|status| status.code.as_deref());
    let state = codes.find_map(|code| code.strip_prefix("PowerState/"));
    let pairs = match resource.tags {
        Some(Value::Object(pairs)) => pairs,
        _ => serde_json::Map::new(),
    };
    let text = |(name, value): (String, Value)| Some((name, value.as_str()?.to_owned()));
    let machine = Instance {
        id: Some(id.clone()),
        name: resource.name,
        zone: Some(zone),
        state: state.map(str::to_owned),
        tags: pairs.into_iter().filter_map(text).collect(),
        ..Instance::default()
    };
    Some((id.to_ascii_lowercase(), machine))
}
