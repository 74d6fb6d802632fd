//! On a leader that knows its cloud, counts the clients whose machines it could not ask about.

use std::collections::BTreeSet;

use quorate_api::fleet::REPORT_INTERVAL;
use quorate_api::warnings::Warnings;
use quorate_autojoin::cloud::{META_CLOUD, META_RECONNECT, META_ZONE};
use quorate_base::types::{Member, MemberStatus, NodeName, Warning, WarningCode, short_list};
use quorate_cluster::Cluster;
use quorate_state::State;
use tokio::time::sleep;

/// Runs until the agent stops, and returns at once on a client. A client is reported at its second
/// count, because a new one first has to learn its place.
pub(super) async fn run(cluster: &Cluster, warnings: &Warnings) {
    let mut earlier = BTreeSet::new();
    while let Some(raft) = cluster.raft() {
        let mut lacking = BTreeSet::new();
        if raft.status().is_leader() {
            let state = raft.shared_state();
            let roster = cluster.gossip.roster();
            let clients = roster.iter().filter(|member| lacks_cloud(member, &state));
            lacking.extend(clients.map(|member| member.info.name.clone()));
        }
        let lasting: Vec<&NodeName> = lacking.intersection(&earlier).collect();
        let warning = (!lasting.is_empty()).then(|| warning(&lasting));
        warnings.set(WarningCode::ClientsWithoutCloud, warning);
        earlier = lacking;
        sleep(REPORT_INTERVAL.least).await;
    }
}

/// A client outside any cloud is fine if it has the setting and a zone, or a timeout of its own.
fn lacks_cloud(member: &Member, state: &State) -> bool {
    let node = member.info.node_id;
    let lacks = |name: &str| state.node_meta(node, name).is_none();
    member.status == MemberStatus::Alive
        && member.info.server().is_none()
        && state.name_of_node(node).is_some()
        && [META_CLOUD, META_ZONE, META_RECONNECT]
            .into_iter()
            .all(lacks)
}

fn warning(clients: &[&NodeName]) -> Warning {
    Warning::new(
        format!(
            "the catalog names no cloud for {} of the clients, which would stay listed after a \
             termination: {}",
            clients.len(),
            short_list(clients)
        ),
        "Set `cloud.enabled` on these clients, or `advertise_reconnect_timeout` if they run in no \
         cloud. If a client has the setting, run `quorate info -why` there.",
    )
}
