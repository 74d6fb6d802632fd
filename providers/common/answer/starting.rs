//! Finds the machines of an answer that exist, but have not finished starting.
//!
//! This module does no I/O. Such a machine is no gap, and most cannot be joined yet. But its disk
//! may hold a cluster, so new servers must not create one without it.

use super::{Answer, Instance, Notes, Phase};

/// A machine that matches the query, and has not finished starting.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Starting {
    /// The machine.
    pub instance: Instance,
    /// What was observed, such as `is Pending`.
    pub why: String,
    /// A command after which the query leaves the machine out, if the provider knows one.
    pub command: Option<String>,
}

impl Starting {
    #[doc(hidden)]
    pub fn new(instance: &Instance, why: &str, command: Option<String>) -> Self {
        Self {
            instance: instance.clone(),
            why: why.to_owned(),
            command,
        }
    }
}

impl Answer {
    /// The machines that are being created or started, whether or not they are among the contacts.
    /// `notes` are those of the lookup that gave this answer.
    pub fn starting(&self, notes: &Notes) -> Vec<Starting> {
        let describe = |instance: &Instance| {
            notes.starting(instance).or_else(|| {
                Some(Starting {
                    why: why_starting(instance)?,
                    instance: instance.clone(),
                    command: None,
                })
            })
        };
        let instances = self.seen.iter().map(|(instance, _)| instance);
        instances.filter_map(describe).collect()
    }
}

fn why_starting(instance: &Instance) -> Option<String> {
    let state = instance.state.as_deref()?;
    let in_state = format!("is {state}");
    let is_starting = instance.phase == Phase::Starting;
    match &instance.dropped {
        Some(_) => (is_starting && instance.is_dropped_for_state()).then_some(in_state),
        None if is_starting => Some(in_state),
        // A hypervisor learns the addresses from the guest, once that has booted.
        None => instance
            .addresses
            .is_empty()
            .then(|| "has no address yet".to_owned()),
    }
}
