//! Warns when the servers refuse the agent's own work, and when ACLs are not enforced yet.

use quorate_base::types::Warning;
use quorate_cluster::Cluster;
use quorate_services::Services;

pub(super) fn sync_refused(services: &Services) -> Option<Warning> {
    let advice = "Remove that cause on a server. This agent tries again by itself.";
    Some(Warning::new(services.refused()?, advice))
}

pub(super) fn not_writable(services: &Services) -> Option<Warning> {
    services.is_locked_out().then(|| {
        Warning::new(
            "the servers refuse this agent's tokens, so the catalog cannot follow the health of its services",
            "Give it valid tokens. Until then, the leader takes those services out of DNS that have a \
             healthy instance elsewhere.",
        )
    })
}

pub(super) fn not_enforced(cluster: &Cluster) -> Option<Warning> {
    let guard = cluster.local()?.guard();
    guard.awaits_bootstrap().then(|| {
        Warning::new(
            "acl.enabled is set, but tokens are ignored, as they were in this cluster before",
            "Run `quorate acl bootstrap`, or set `acl.default_policy` to deny.",
        )
    })
}

pub(super) fn name_held(cluster: &Cluster, services: &Services) -> Option<Warning> {
    let address = services.name_holder()?;
    let name = cluster.gossip.own().name;
    Some(Warning::new(
        format!(
            "waiting for the name {name}, which the catalog lists for an earlier node at {address}"
        ),
        format!(
            "The leader removes that node within seconds, unless it has sessions with a TTL. Then it \
             waits until they end, or until the cloud confirms that the machine is gone. If you know \
             that it is gone, send `PUT /v1/catalog/deregister` with the body \
             `{{\"Node\": \"{name}\"}}`, which also releases its locks."
        ),
    ))
}
