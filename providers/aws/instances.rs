//! Converts a page of `DescribeInstances` to instances.
//!
//! The request filters for running instances, but other implementations of the EC2 API may ignore
//! filters. The state is therefore checked here too.

use std::net::IpAddr;

use aws_sdk_ec2::operation::describe_instances::DescribeInstancesOutput;
use aws_sdk_ec2::types::{Instance as Machine, Tag};

use crate::common::answer::States;
use crate::{Address, Instance, ResolveError, Seen};

use super::failure;
use super::settings::Settings;

const STATES: States = States {
    running: &["running"],
    starting: &["pending"],
    stopped: &["stopping", "stopped"],
    ended: &["shutting-down", "terminated"],
};

pub(super) const OPERATION: &str = "DescribeInstances";

fn malformed(what: &str) -> ResolveError {
    failure::malformed(OPERATION, what)
}

/// The tag that Amazon's console shows as the name.
const NAME_TAG: &str = "Name";

/// Adds the instances of a page.
pub(super) fn add(
    page: DescribeInstancesOutput,
    settings: &Settings,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let reservations = page
        .reservations
        .ok_or_else(|| malformed("without `reservationSet`"))?;
    for reservation in reservations {
        let machines = reservation
            .instances
            .ok_or_else(|| malformed("a reservation without `instancesSet`"))?;
        for machine in &machines {
            seen.add_record(instance(machine, settings));
        }
    }
    Ok(())
}

fn instance(machine: &Machine, settings: &Settings) -> Result<Instance, ResolveError> {
    let id = machine
        .instance_id()
        .filter(|id| !id.is_empty())
        .ok_or_else(|| malformed("an instance without `instanceId`"))?;
    let state = machine
        .state()
        .and_then(|state| state.name())
        .ok_or_else(|| malformed("an instance without `instanceState`").with("instance", id))?;
    let pair = |tag: &Tag| {
        let value = tag.value().unwrap_or_default().to_owned();
        Some((tag.key()?.to_owned(), value))
    };
    let mut instance = Instance::from_call(OPERATION).with_id(id);
    instance.tags = machine.tags().iter().filter_map(pair).collect();
    let name = instance.tags.get(NAME_TAG);
    instance.name = name.filter(|name| !name.is_empty()).cloned();
    let place = machine.placement();
    instance.zone = place
        .and_then(|place| place.availability_zone())
        .map(str::to_owned);
    instance = instance.with_state(state.as_str().to_owned(), &STATES);
    instance.addresses = addresses(machine, id, settings)?;
    if settings.states.contains(&state.as_str()) {
        return Ok(instance);
    }
    let reason = format!("is {}", state.as_str());
    Ok(instance.drop_because(reason))
}

/// Collects an EC2 instance's addresses, primary addresses first. A secondary IPv4 address is used
/// only if the query selects it with `network=`. This does not apply to IPv6, which has no primary
/// address.
fn addresses(
    machine: &Machine,
    id: &str,
    settings: &Settings,
) -> Result<Vec<Address>, ResolveError> {
    let parse = |text: &str| {
        text.parse::<IpAddr>().map_err(|_not_an_address| {
            malformed("an invalid IP address")
                .with("instance", id)
                .with("address", text)
        })
    };
    let given = |text: Option<&'_ str>| text.filter(|text| !text.is_empty()).map(str::to_owned);
    let inside = [machine.vpc_id(), machine.subnet_id()];
    let within = |address: Address, networks: [Option<&str>; 2]| {
        address.in_networks(networks.into_iter().flatten())
    };
    let mut found = Vec::new();
    if let Some(text) = given(machine.private_ip_address()) {
        found.push(within(Address::private(parse(&text)?), inside));
    }
    if let Some(text) = given(machine.public_ip_address()) {
        found.push(within(Address::public(parse(&text)?), inside));
    }
    for interface in machine.network_interfaces() {
        let inside = [interface.vpc_id(), interface.subnet_id()];
        let v6 = interface.ipv6_addresses().iter();
        for text in v6.filter_map(|one| given(one.ipv6_address())) {
            found.push(within(settings.v6(parse(&text)?), inside));
        }
        let v4 = interface.private_ip_addresses().iter();
        for text in v4.filter_map(|one| given(one.private_ip_address())) {
            let address = Address::private(parse(&text)?);
            if !found.iter().any(|known| known.host == address.host) {
                found.push(within(address, inside).spare());
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::STATES;
    use crate::tests::mock::{Treated, assert_states};

    /// `InstanceStateName` in Amazon's SDK.
    #[test]
    fn every_state_of_the_vendor_is_mapped() {
        assert_states(
            &STATES,
            &[
                (Treated::Joined, "running"),
                (Treated::Starting, "pending"),
                (Treated::Stopped, "stopped, stopping"),
                (Treated::Gone, "shutting-down, terminated"),
            ],
        );
    }
}
