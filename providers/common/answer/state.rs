//! Decides from a machine's state whether the machine may be running, or is about to.
//!
//! This module does no I/O. An answer that omits a running server looks complete, and the other
//! servers could then bootstrap without it. So a machine is kept unless it is known not to run.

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

/// Whether a machine in `state` is on its way to running.
pub(super) fn is_starting(state: &str) -> bool {
    STARTING.iter().any(|word| word.eq_ignore_ascii_case(state))
}

/// Returns why a machine in `state` is excluded, or `None` if it may be running. `running` is the
/// vendor's word for that.
pub(crate) fn not_running(state: &str, running: &str) -> Option<String> {
    let may_run = MAY_RUN.iter().any(|word| word.eq_ignore_ascii_case(state));
    (state != running && !may_run).then(|| format!("is {state}"))
}

/// Like [`not_running`], but if the query has a comma-separated `list` of states, only those count.
pub(crate) fn not_in_state(state: &str, running: &str, list: Option<&str>) -> Option<String> {
    let Some(list) = list else {
        return not_running(state, running);
    };
    let is_wanted = list.split(',').any(|wanted| wanted.trim() == state);
    (!is_wanted).then(|| format!("is {state}"))
}
