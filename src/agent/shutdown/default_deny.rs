//! Keeps a server that has lost its ACL settings from opening a cluster that denies by default
//! (ADR 38). Such a server stops, or at least gives up the leadership.

use quorate_api::warnings::{TICK, Warnings};
use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::DataDir;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::warn;
use quorate_base::types::{Warning, WarningCode};
use quorate_cluster::{Cluster, End};
use quorate_raft::Status;
use quorate_server::serve::acl::agreement;

use crate::error::AgentError;

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(cluster: Cluster, dir: DataDir, warnings: Warnings) {
    loop {
        sleep_to_tick(TICK).await;
        compare_policies(&cluster, &dir, &warnings).await;
    }
}

/// Warns about servers with another default policy, and stops a server that would open its cluster.
async fn compare_policies(cluster: &Cluster, dir: &DataDir, warnings: &Warnings) -> Option<()> {
    let guard = cluster.local()?.guard();
    let found = guard
        .compare(&cluster.gossip, cluster.router.pool())
        .await?;
    if found.must_stop {
        // If the record cannot be written, the next start ends here too.
        drop(dir.work(agreement::remember_deny).await);
        let end = End::Failed(AgentError::AclPolicyMissing.to_string());
        cluster.tasks.end_agent(end);
    }
    if found.must_not_lead {
        hand_over(cluster).await;
    }
    let words = |policy| match policy {
        None => "enforces no ACLs",
        Some(DefaultPolicy::Allow) => "allows by default",
        Some(DefaultPolicy::Deny) => "denies by default",
    };
    let others = found.different.iter();
    let others: Vec<_> = others
        .map(|server| format!("{} {}", server.name, words(server.policy)))
        .collect();
    let warning = (!others.is_empty()).then(|| {
        Warning::new(
            format!(
                "this server {}, but {}",
                words(found.own),
                others.join(", ")
            ),
            "Give all servers the same `acl.enabled` and `acl.default_policy`. Until then, the \
             most permissive one serves its copy of the data.",
        )
    });
    warnings.set_from("default policy", WarningCode::ServersDiffer, warning);
    Some(())
}

/// If this server leads, hands the leadership to a voter that enforces ACLs.
async fn hand_over(cluster: &Cluster) -> Option<()> {
    let (raft, guard) = (cluster.raft()?, cluster.local()?.guard());
    let status = Some(raft.status()).filter(Status::is_leader)?;
    let to = status.voters().find(|voter| {
        voter.last_answer.is_some_and(|ago| ago < TICK)
            && guard.is_enforced_at(voter.peer.node_id) == Some(true)
    })?;
    warn!(target: "agent.acl", to = to.peer.name,
        "handing leadership over: the cluster denies by default, but this server enforces no ACLs");
    raft.transfer_leader(Some(to.id)).await.ok()
}
