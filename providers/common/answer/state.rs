//! Decides from a machine's state whether the machine may be running.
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
