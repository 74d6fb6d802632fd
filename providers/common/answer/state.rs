//! Decides from a machine's state whether the machine may be running, is about to, or is gone.
//!
//! This module does no I/O. An answer that omits a running server looks complete, and the other
//! servers could then bootstrap without it. So a machine is kept unless it is known not to run.

use super::Instance;

/// The states, besides each vendor's word for "running", in which the guest runs or may run.
const MAY_RUN: &[&str] = &[
    "cloning",              // Linode, also for the source of the copy
    "enter_live_migrate",   // Tencent
    "exit_live_migrate",    // Tencent
    "maintenance",          // UpCloud
    "migrating",            // Exoscale, Hetzner, Linode, OpenStack
    "moving",               // Oracle
    "password",             // OpenStack, while it sets one
    "service_live_migrate", // Tencent
    "unknown",              // Azure, Hetzner, Kubernetes, OpenStack, Proxmox
    "verify_resize",        // OpenStack
];

/// The states from which a machine goes on to run without anybody's help.
const STARTING: &[&str] = &[
    "activating",   // ECS
    "booting",      // Linode
    "build",        // OpenStack
    "creating",     // Azure
    "hard_reboot",  // OpenStack
    "in process",   // Hetzner Robot
    "initializing", // Hetzner
    "maintenance",  // UpCloud
    "new",          // DigitalOcean
    "not ready",    // Kubernetes endpoints
    "pending",      // Alibaba, EC2, ECS, Google, IBM, Kubernetes, Tencent, Vultr
    "provisioning", // ECS, Google, Linode, Oracle
    "reboot",       // OpenStack
    "rebooting",    // Linode, Tencent
    "rebuild",      // OpenStack
    "rebuilding",   // Hetzner, Linode
    "repairing",    // Google
    "resize",       // OpenStack
    "resizing",     // Linode
    "restarting",   // IBM
    "restoring",    // Linode
    "staging",      // Google
    "starting",     // Alibaba, Azure, Exoscale, Hetzner, IBM, Oracle, Scaleway, Tencent, plug-ins
];

/// The states of a machine that its provider still lists, but that will never run again. Google also
/// says `TERMINATED`, but of a stopped machine, which [`Instance::presence`] tells apart.
const FINAL: &[&str] = &[
    "deleted",       // Alibaba, OpenStack
    "deleting",      // Hetzner, IBM, Linode
    "destroyed",     // Exoscale
    "destroying",    // Exoscale
    "expunging",     // Exoscale
    "shutting-down", // EC2
    "succeeded",     // Kubernetes
    "terminated",    // EC2, Oracle
    "terminating",   // Oracle, Tencent
];

/// The states of the machines that only [`Io::with_stopped_machines`](crate::Io::with_stopped_machines)
/// keeps in an answer.
const HALTED: &[&str] = &[
    "deallocated",  // Azure
    "deallocating", // Azure
    "stopped",      // Azure, EC2, Google, plug-ins
    "stopping",     // Azure, EC2, Google
    "suspended",    // Google
    "suspending",   // Google
    "terminated",   // Google
];

/// What an answer says about one machine, in the same terms for all providers.
///
/// This is for Quorate's agent. It is not promised, and may change in any release.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It matches the query, and may be running, starting or rebooting.
    Running,
    /// It matches the query, and may run later.
    Stopped,
    /// It will never run again, or the query does not ask for it.
    Gone,
}

impl Instance {
    /// See [`Presence`].
    #[doc(hidden)]
    pub fn presence(&self) -> Presence {
        let state = self.state.as_deref().unwrap_or_default();
        match &self.dropped {
            None if is_among(HALTED, state) => Presence::Stopped,
            None => Presence::Running,
            Some(_) if !self.is_dropped_for_state() || is_among(FINAL, state) => Presence::Gone,
            Some(_) if is_starting(state) => Presence::Running,
            Some(_) => Presence::Stopped,
        }
    }

    /// A phrase such as `is stopped`, if the machine does not run but can be started again.
    #[doc(hidden)]
    pub fn why_stopped(&self) -> Option<String> {
        // Kubernetes never starts a pod in this phase again. The clouds spell theirs otherwise.
        let state = self.state.as_deref().filter(|state| *state != "Failed")?;
        (self.presence() == Presence::Stopped).then(|| format!("is {state}"))
    }

    /// Any other reason, such as a missing tag, means that the query does not ask for the machine.
    pub(super) fn is_dropped_for_state(&self) -> bool {
        let why = self
            .dropped
            .as_deref()
            .and_then(|why| why.strip_prefix("is "));
        let both = why.zip(self.state.as_deref());
        both.is_some_and(|(why, state)| why.starts_with(state) || is_starting(why))
    }
}

fn is_among(words: &[&str], state: &str) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(state))
}

/// Whether a machine in `state` is on its way to running.
pub(super) fn is_starting(state: &str) -> bool {
    is_among(STARTING, state)
}

/// Returns why a machine in `state` is excluded, or `None` if it may be running. `running` is the
/// vendor's word for that.
pub(crate) fn not_running(state: &str, running: &str) -> Option<String> {
    (state != running && !is_among(MAY_RUN, state)).then(|| format!("is {state}"))
}

/// Like [`not_running`], but if the query has a comma-separated `list` of states, only those count.
pub(crate) fn not_in_state(state: &str, running: &str, list: Option<&str>) -> Option<String> {
    let Some(list) = list else {
        return not_running(state, running);
    };
    let is_wanted = list.split(',').any(|wanted| wanted.trim() == state);
    (!is_wanted).then(|| format!("is {state}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_state_and_a_missing_tag_count_as_gone() {
        for (state, dropped, presence) in [
            ("RUNNING", None, Presence::Running),
            ("TERMINATED", None, Presence::Stopped),
            ("rebooting", Some("is rebooting"), Presence::Running),
            ("off", Some("is off"), Presence::Stopped),
            ("Running", Some("is not ready"), Presence::Stopped),
            ("TERMINATED", Some("is TERMINATED"), Presence::Gone),
            ("destroyed", Some("is destroyed"), Presence::Gone),
            ("running", Some("lacks the tag"), Presence::Gone),
            ("stopped", Some("is a template"), Presence::Gone),
        ] {
            let instance = Instance {
                state: Some(state.to_owned()),
                dropped: dropped.map(str::to_owned),
                ..Instance::default()
            };
            assert_eq!(instance.presence(), presence, "{state} {dropped:?}");
        }
    }
}
