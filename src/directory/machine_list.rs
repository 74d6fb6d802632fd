//! One answer of a provider, as the machines that exist and the addresses of those that run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_state::enrolment::{GroupMember, ListedMachine};

use crate::{Observation, Verdict};

/// A machine that runs and matches the query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningMachine {
    pub machine: ListedMachine,
    /// The provider's name for it, or else its id.
    pub name: String,
    pub serial: Option<String>,
}

/// The default is a list that could not be read.
#[derive(Debug, Default)]
pub struct MachineList {
    /// By id, with `None` for those that are stopped.
    pub machines: BTreeMap<String, Option<RunningMachine>>,
    pub by_address: BTreeMap<IpAddr, Vec<RunningMachine>>,
    /// The ids of the running machines for which no address is known, as without a guest agent.
    pub without_address: BTreeSet<String>,
    pub is_complete: bool,
}

impl MachineList {
    pub fn add_address(&mut self, ip: IpAddr, new: &RunningMachine) {
        self.without_address.remove(&new.machine.id);
        let holders = self.by_address.entry(ip.to_canonical()).or_default();
        // Two are enough to tell that an address is shared, as that of a container bridge is.
        if holders.len() < 2 && holders.iter().all(|old| old.machine.id != new.machine.id) {
            holders.push(new.clone());
        }
    }

    /// Up to two running machines that have this address.
    pub fn at(&self, ip: IpAddr) -> &[RunningMachine] {
        self.by_address.get(&ip).map_or(&[], Vec::as_slice)
    }

    /// What this list says about the machine of a node. One that starts counts as running.
    pub fn verdict(&self, node: &GroupMember) -> Verdict {
        let id = node.machine.as_ref().map(|own| &own.id);
        match id.and_then(|id| self.machines.get(id)) {
            Some(None) => Verdict::Stopped,
            Some(Some(_)) if self.running(node).is_some() => Verdict::Runs,
            _ => Verdict::of(Observation::Unlisted {
                is_list_complete: self.is_complete,
            }),
        }
    }

    /// The machine of a node, if it runs. One with its id and another serial number is another machine.
    pub fn running(&self, node: &GroupMember) -> Option<&RunningMachine> {
        let found = self.machines.get(&node.machine.as_ref()?.id)?.as_ref()?;
        let mut serials = found.serial.iter().zip(&node.serial);
        serials.all(|(listed, own)| listed == own).then_some(found)
    }
}
