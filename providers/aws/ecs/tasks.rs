//! Converts a response of `DescribeTasks` to instances.
//!
//! Tasks with their own network interface (mode `awsvpc`) have addresses. In the modes `bridge` and
//! `host`, a task shares its host's interface, and ECS does not report that address. Such tasks are
//! left out, as in go-discover.

use std::net::IpAddr;

use serde::Deserialize;

use crate::common::answer::States;
use crate::{Address, Instance, Phase, ResolveError, Seen};

use super::super::failure;
use super::super::settings::Settings;

pub(in crate::aws) const OPERATION: &str = "DescribeTasks";

/// The `desiredStatus` that an ECS task must have to be included in the result.
pub(super) const RUNNING: &str = "RUNNING";

/// The values of `lastStatus`. A starting task may have no address yet. The desired status decides
/// whether a task is left out for good, so no word here does.
const STATES: States = States {
    running: &["RUNNING", "DEACTIVATING"],
    starting: &["PROVISIONING", "PENDING", "ACTIVATING"],
    stopped: &["STOPPING", "DEPROVISIONING", "STOPPED", "DELETED"],
    ended: &[],
};

/// The reason shown to the user when a running ECS task is excluded for having no address.
const NO_INTERFACE: &str =
    "has no network interface of its own, as in the modes `bridge` and `host`";

/// The failure reason that `DescribeTasks` reports for a task that ended after it was listed.
const ENDED: &str = "MISSING";

#[derive(Debug, Deserialize)]
pub(super) struct Described {
    tasks: Vec<Task>,
    #[serde(default)]
    failures: Vec<Failure>,
}

#[derive(Debug, Deserialize)]
struct Failure {
    #[serde(default)]
    arn: String,
    #[serde(default)]
    reason: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Task {
    #[serde(rename = "taskArn")]
    arn: String,
    desired_status: String,
    last_status: Option<String>,
    availability_zone: Option<String>,
    group: Option<String>,
    #[serde(default)]
    tags: Vec<Tag>,
    #[serde(default)]
    attachments: Vec<Attachment>,
    #[serde(default)]
    containers: Vec<Container>,
}

#[derive(Debug, Deserialize)]
struct Tag {
    key: String,
    #[serde(default)]
    value: String,
}

#[derive(Debug, Deserialize)]
struct Attachment {
    #[serde(default)]
    id: String,
    #[serde(default)]
    details: Vec<Detail>,
}

#[derive(Debug, Deserialize)]
struct Detail {
    #[serde(default)]
    name: String,
    #[serde(default)]
    value: String,
}

impl Attachment {
    fn detail(&self, name: &str) -> Option<&str> {
        let detail = self.details.iter().find(|detail| detail.name == name)?;
        Some(detail.value.as_str()).filter(|value| !value.is_empty())
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    #[serde(default)]
    network_interfaces: Vec<Interface>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Interface {
    #[serde(default)]
    attachment_id: String,
    private_ipv4_address: Option<String>,
    ipv6_address: Option<String>,
}

/// Adds the tasks of a response.
pub(super) fn add(described: Described, settings: &Settings, seen: &mut Seen) {
    for task in described.tasks {
        seen.add_record(instance(task, settings));
    }
    for failure in described.failures {
        if failure.reason != ENDED {
            let error = failure::malformed(OPERATION, "does not describe a task that was listed");
            let error = error.with("reason", &failure.reason);
            seen.gap(format!("task {}", failure.arn), error);
        }
    }
}

fn instance(task: Task, settings: &Settings) -> Result<Instance, ResolveError> {
    if task.arn.is_empty() {
        return Err(failure::malformed(OPERATION, "a task without `taskArn`"));
    }
    let addresses = addresses(&task, settings)?;
    let reason = exclusion_reason(&task, settings, addresses.is_empty());
    let mut instance = Instance::from_call(OPERATION).with_id(task.arn);
    let tags = task.tags.into_iter();
    instance.tags = tags.map(|tag| (tag.key, tag.value)).collect();
    instance.name = task.group.filter(|group| !group.is_empty());
    instance.zone = task.availability_zone;
    instance.phase = STATES.phase(task.last_status.as_deref().unwrap_or_default());
    instance.state = task.last_status;
    instance.addresses = addresses;
    Ok(match reason {
        Some(reason) => instance.drop_because(reason),
        None => instance,
    })
}

/// Why a task is left out; `None` if it is not.
fn exclusion_reason(task: &Task, settings: &Settings, has_no_address: bool) -> Option<String> {
    for (key, value) in &settings.tags {
        if !task
            .tags
            .iter()
            .any(|tag| tag.key == *key && tag.value == *value)
        {
            return Some(format!("is not tagged {key}={value}"));
        }
    }
    if task.desired_status != RUNNING {
        return Some(format!("has the desired status {}", task.desired_status));
    }
    let state = task.last_status.as_deref().unwrap_or_default();
    let is_starting = STATES.phase(state) == Phase::Starting;
    match state {
        _ if !has_no_address => None,
        // A restore has to know of every task that could yet run an agent.
        _ if is_starting && settings.states.contains(&"pending") => None,
        _ if is_starting => Some(format!("is {state} and has no address yet")),
        _ => Some(NO_INTERFACE.to_owned()),
    }
}

/// Collects an ECS task's addresses from its network attachments and its containers. The
/// attachments alone omit some IPv6 addresses.
///
/// An address on a secondary interface is used only if the query selects it with `network=`.
fn addresses(task: &Task, settings: &Settings) -> Result<Vec<Address>, ResolveError> {
    let of_attachments = task.attachments.iter().filter_map(|attachment| {
        let text = attachment.detail("privateIPv4Address")?;
        Some((attachment.id.as_str(), text))
    });
    let interfaces = task
        .containers
        .iter()
        .flat_map(|one| &one.network_interfaces);
    let of_containers = interfaces.flat_map(|interface| {
        let texts = [&interface.private_ipv4_address, &interface.ipv6_address];
        let given = texts.into_iter().flatten().filter(|text| !text.is_empty());
        given.map(|text| (interface.attachment_id.as_str(), text.as_str()))
    });
    let mut first = None;
    let mut found: Vec<Address> = Vec::new();
    for (attachment, text) in of_attachments.chain(of_containers) {
        let ip: IpAddr = text.parse().map_err(|_not_an_address| {
            failure::malformed(OPERATION, "an invalid IP address")
                .with("task", &task.arn)
                .with("address", text)
        })?;
        let address = if ip.is_ipv4() {
            Address::private(ip)
        } else {
            settings.v6(ip)
        };
        let owner = task.attachments.iter().find(|one| one.id == attachment);
        let subnet = owner.and_then(|owner| owner.detail("subnetId"));
        let is_first = *first.get_or_insert(attachment) == attachment;
        if !found.iter().any(|known| known.host == address.host) {
            found.push(address.in_networks(subnet).spare_if(!is_first));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::STATES;
    use crate::tests::mock::{Treated, assert_states};

    /// The life cycle of a task.
    #[test]
    fn every_state_of_the_vendor_is_mapped() {
        assert_states(
            &STATES,
            &[
                (Treated::Joined, "DEACTIVATING, RUNNING"),
                (Treated::Starting, "ACTIVATING, PENDING, PROVISIONING"),
                (
                    Treated::Stopped,
                    "DELETED, DEPROVISIONING, STOPPED, STOPPING",
                ),
            ],
        );
    }
}
