//! On the leader, removes the failed clients whose machines are gone, and those whose
//! `advertise_reconnect_timeout` has passed. Servers are left to autopilot. The cloud is also asked
//! about the nodes that are no members, as after a restore, and stay only for their sessions.
//!
//! What a member says about itself is read from its own catalog entry, and affects only that member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_autojoin::cloud::{META_CLOUD, META_INSTANCE, META_RECONNECT, META_SCOPE};
use quorate_base::host::every;
use quorate_base::log::{info, warn};
use quorate_base::types::{
    Health, MemberStatus, NOT_A_MEMBER, NodeId, Warning, WarningCode, duration,
};
use quorate_cluster::Cluster;
use quorate_directory::{Finding, Inquiry, Verdict};
use quorate_discovery::{MachineId, OwnCloud, ResolveError};
use quorate_gossip::Roster;
use quorate_raft::{Freshness, Raft};
use quorate_state::enrolment::GroupMember;
use quorate_state::{Command, SERF_HEALTH, State};
use tokio::time::Instant;

use super::{Placement, trouble};

const TICK: Duration = Duration::from_secs(1);
/// How many members are pinged and removed at the same time.
const AT_ONCE: usize = 64;

const EFFECT: &str = "The leader keeps trying, and removes no member on a doubt. If a machine is \
                      gone, remove its member with `quorate force-leave -prune NAME`.";

/// Why a member is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Terminated,
    /// The list of its group lacks it. A list may be filtered, so the node keeps its enrolment.
    Unlisted,
    Timeout,
}

struct Sweeper<'a> {
    cluster: &'a Cluster,
    placement: &'a Placement,
    raft: &'a Raft,
    began: Instant,
    inquiry: Inquiry,
    /// The failed members for which the cloud's last answer was in doubt, and the warning about each.
    doubts: BTreeMap<NodeId, Warning>,
    /// The state in which the last nodes that are no members were found.
    seen: Arc<State>,
    /// The failed members that the cloud cannot tell about, such as those in another account.
    beyond_cloud: BTreeSet<NodeId>,
}

/// Runs on every server, so that a new leader knows since when a member is failed.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(super) async fn run(cluster: &Cluster, placement: &Placement, cloud: Option<&OwnCloud>) {
    let Some(raft) = cluster.raft() else {
        return;
    };
    let mut sweeper = Sweeper {
        cluster,
        placement,
        raft,
        began: Instant::now(),
        inquiry: Inquiry::default(),
        doubts: BTreeMap::new(),
        seen: Arc::default(),
        beyond_cloud: BTreeSet::new(),
    };
    let (mut tick, mut seen) = (every(TICK), Roster::default());
    loop {
        tick.tick().await;
        let (roster, now) = (cluster.gossip.roster(), sweeper.began.elapsed());
        for (old, new) in roster.changes_since(&seen) {
            let failed = new.filter(|member| {
                member.status == MemberStatus::Failed && member.info.server().is_none()
            });
            if let Some(node) = new.or(old).map(|member| member.info.node_id) {
                sweeper.beyond_cloud.remove(&node);
                sweeper.doubts.remove(&node);
                let generation = failed.map(|member| member.info.generation);
                sweeper.inquiry.note(now, node, generation);
            }
        }
        if cloud.is_some() {
            sweeper.note_non_members(&roster);
        }
        seen = roster;
        let leads = cluster.raft_view.borrow().is_leader && raft.contact().leader.is_some();
        if leads && sweeper.inquiry.failed(now).next().is_some() {
            Box::pin(sweeper.sweep(cloud)).await;
        } else {
            placement.warnings.set(WarningCode::CloudLookupFailed, None);
        }
    }
}

impl Sweeper<'_> {
    /// Counts a node as failed while the catalog marks it as no member.
    fn note_non_members(&mut self, roster: &Roster) {
        let state = self.raft.shared_state();
        let before = std::mem::replace(&mut self.seen, Arc::clone(&state));
        for name in state.nodes_changed_since(&before) {
            let nodes = before.node_id(name).into_iter().chain(state.node_id(name));
            for node in nodes.filter(|node| roster.get(*node).is_none()) {
                // Only gossip knows a node's real generation.
                let generation = is_critical(&state, node, NOT_A_MEMBER).then_some(0);
                self.inquiry.note(self.began.elapsed(), node, generation);
            }
        }
    }

    async fn sweep(&mut self, cloud: Option<&OwnCloud>) {
        let state = self.raft.shared_state();
        let is_overdue = |(node, failed_for): &(NodeId, Duration)| {
            let timeout = state
                .node_meta(*node, META_RECONNECT)
                .and_then(duration::parse);
            timeout.is_some_and(|it| *failed_for >= it) && is_critical(&state, *node, SERF_HEALTH)
        };
        let overdue = self.inquiry.failed(self.began.elapsed()).filter(is_overdue);
        let overdue: Vec<_> = overdue.map(|(node, _)| node).collect();
        self.remove_all(overdue, Cause::Timeout).await;
        let unlisted = self.ask_lists(cloud).await;
        self.remove_all(unlisted, Cause::Unlisted).await;
        if let Some(cloud) = cloud {
            let gone = self.ask(cloud).await;
            self.remove_all(gone, Cause::Terminated).await;
        } else if !self.placement.config.cloud.enabled {
            let mut failed = self.inquiry.failed(self.began.elapsed());
            let instance = failed.find_map(|(node, _)| state.node_meta(node, META_INSTANCE));
            let warning = instance.map(|instance| {
                Warning::new(
                    format!("the client on {instance} has failed, and this leader has no cloud to ask about it"),
                    "Set `cloud.enabled` on all servers. Until then, terminated clients stay listed.",
                )
            });
            self.placement
                .warnings
                .set(WarningCode::CloudLookupFailed, warning);
        }
    }

    /// The failed members that a list has admitted, and that `cloud` cannot tell about. They are
    /// sorted by group.
    fn listed_members(
        &self,
        cloud: Option<&OwnCloud>,
    ) -> BTreeMap<String, BTreeMap<NodeId, GroupMember>> {
        let state = self.raft.shared_state();
        // A plug-in may know its own machine, and no others.
        let cloud = cloud.filter(|cloud| cloud.machines().batch_max() > 0);
        let mut groups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (node, _) in self.inquiry.failed(self.began.elapsed()) {
            let is_in_cloud =
                cloud.is_some_and(|cloud| state.node_meta(node, META_CLOUD) == Some(cloud.name()));
            if (!is_in_cloud || self.beyond_cloud.contains(&node))
                && let Some(member) = listed_member(&state, node)
            {
                let group = groups.entry(member.group.clone()).or_default();
                group.insert(node, member);
            }
        }
        groups
    }

    /// Reads the lists that are due, and returns the members that two complete ones have lacked.
    async fn ask_lists(&mut self, cloud: Option<&OwnCloud>) -> Vec<NodeId> {
        let placement = self.placement;
        let Some(local) = self
            .cluster
            .local()
            .filter(|_| placement.config.cloud.enabled)
        else {
            return Vec::new();
        };
        let groups = self.listed_members(cloud);
        let due = self.inquiry.due(self.began.elapsed());
        let mut gone = Vec::new();
        for (group, members) in groups {
            if !due.iter().any(|node| members.contains_key(node)) {
                continue;
            }
            let Some(list) = local.issuer().groups.list_group(&group).await else {
                continue;
            };
            for (node, member) in members {
                let (now, verdict) = (self.began.elapsed(), list.verdict(&member));
                if self.inquiry.is_gone_after(now, node, verdict) {
                    gone.push(node);
                }
            }
        }
        gone
    }

    /// Runs a round if one is due, and returns the members whose machines are gone.
    async fn ask(&mut self, cloud: &OwnCloud) -> Vec<NodeId> {
        let directory = &self.placement.directory;
        if !directory.may_ask_by_id() {
            return Vec::new();
        }
        let (state, own) = (self.raft.shared_state(), self.placement.machine.id());
        let due = self.inquiry.due(self.began.elapsed()).into_iter();
        let claims = due.filter_map(|node| Some((node, claim(&state, node, cloud.name(), &own)?)));
        let (nodes, machines): (Vec<_>, Vec<_>) = claims
            .take(cloud.machines().batch_max().saturating_sub(1))
            .unzip();
        if nodes.is_empty() || own.id.is_empty() {
            return Vec::new();
        }
        match directory.verdicts(cloud, &own, &machines).await {
            Ok(findings) => self.judge(nodes.into_iter().zip(findings)),
            Err(error) => {
                let what = "the cloud cannot be asked about failed members";
                self.placement.warnings.set(
                    WarningCode::CloudLookupFailed,
                    Some(trouble(what, &error, EFFECT)),
                );
                Vec::new()
            }
        }
    }

    /// Takes the answers of a round, and returns the members whose machines are gone.
    fn judge(&mut self, findings: impl Iterator<Item = (NodeId, Finding)>) -> Vec<NodeId> {
        let (now, state, mut gone) = (self.began.elapsed(), self.raft.shared_state(), Vec::new());
        for (node, Finding { verdict, error }) in findings {
            if self.inquiry.is_gone_after(now, node, verdict) {
                gone.push(node);
            }
            self.doubts.remove(&node);
            if verdict != Verdict::Unknown {
                continue;
            }
            if error.is_some() && listed_member(&state, node).is_some() {
                self.beyond_cloud.insert(node);
            } else if self.cluster.gossip.knows(node) {
                // A node that is no member goes by itself when its sessions end.
                let name = state.name_of_node(node).unwrap_or_default();
                self.doubts.insert(node, doubt(&name, error.as_ref()));
            }
        }
        let warning = self.doubts.values().next().cloned();
        self.placement
            .warnings
            .set(WarningCode::CloudLookupFailed, warning);
        gone
    }

    async fn remove_all(&self, nodes: Vec<NodeId>, cause: Cause) {
        let remove = |node| async move {
            if let Err(error) = self.remove(node, cause).await {
                warn!(target: "agent.cloud", %node, error, "cannot remove a failed member, will retry");
            }
        };
        stream::iter(nodes)
            .for_each_concurrent(AT_ONCE, remove)
            .await;
    }

    /// The enrolment goes first, because a next leader finishes only the later steps by itself.
    async fn remove(&self, node: NodeId, cause: Cause) -> Result<(), String> {
        let (gossip, raft) = (&self.cluster.gossip, self.raft);
        // The member may have returned while the cloud was asked, and this server may be the one that is cut off.
        let is_down =
            gossip.is_unreachable(node).await && raft.read_barrier(Freshness::Quorum).await.is_ok();
        let state = raft.shared_state();
        let Some(member) = state
            .name_of_node(node)
            .filter(|_| is_down && was_found_down(&state, node))
        else {
            return Ok(());
        };
        if let Some(local) = self.cluster.local().filter(|_| cause == Cause::Terminated) {
            let forgotten = local
                .issuer()
                .nodes
                .forget_terminated(local, &member, node)
                .await;
            forgotten.map_err(|error| error.to_string())?;
        }
        let reason = match cause {
            Cause::Terminated | Cause::Unlisted => "terminated",
            Cause::Timeout => "advertise_reconnect_timeout",
        };
        let instance = state.node_meta(node, META_INSTANCE);
        info!(target: "agent.server", member, reason, instance, "deregistering member");
        gossip.prune(node);
        let written = raft.write(Command::DeregisterNode { id: node }).await;
        written.map(drop).map_err(|error| error.to_string())
    }
}

fn doubt(name: &str, error: Option<&ResolveError>) -> Warning {
    let what = format!("it is unknown whether the machine of {name} still exists");
    match error {
        Some(error) => trouble(&what, error, EFFECT),
        None => Warning::new(
            format!("{what}: the cloud also denies this server's own machine"),
            format!("Check that this server's credentials are for its own account. {EFFECT}"),
        ),
    }
}

/// A node's place in its group, if the group's list has admitted it.
fn listed_member(state: &State, node: NodeId) -> Option<GroupMember> {
    let record = state.enrolment().record(&state.name_of_node(node)?)?;
    GroupMember::of(record).filter(|member| member.machine.is_some())
}

/// Whether the leader's own checks have found the member down (ADR 36).
fn was_found_down(state: &State, node: NodeId) -> bool {
    is_critical(state, node, SERF_HEALTH) || is_critical(state, node, NOT_A_MEMBER)
}

fn is_critical(state: &State, node: NodeId, check: &str) -> bool {
    let name = state.name_of_node(node);
    name.is_some_and(|it| state.health(&it, check) == Some(Health::Critical))
}

/// The machine in `cloud` that a failed member has reported as its own.
fn claim(state: &State, node: NodeId, cloud: &str, own: &MachineId) -> Option<MachineId> {
    let meta = |name| state.node_meta(node, name);
    if meta(META_CLOUD)? != cloud || !was_found_down(state, node) {
        return None;
    }
    Some(MachineId {
        scope: full_scope(cloud, meta(META_SCOPE).unwrap_or_default(), &own.scope),
        id: meta(META_INSTANCE)?.to_owned(),
    })
}

/// Nodes that versions before 0.7 have stored do not name their Kubernetes cluster, so they would never be removed.
/// They count as being in this server's: at worst, a node that is down has to join again.
fn full_scope(cloud: &str, scope: &str, own_scope: &str) -> String {
    let lacks_cluster = cloud == "k8s" && scope.split('/').count() == 2;
    match own_scope.rsplit('/').nth(2) {
        Some(cluster) if lacks_cluster => format!("{cluster}/{scope}"),
        _ => scope.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn pod_of_an_earlier_version_counts_as_in_the_leaders_kubernetes_cluster() {
        for (cloud, scope, own, expected) in [
            ("k8s", "shop/web", "c1/shop/s1", "c1/shop/web"),
            ("k8s", "c2/shop/web", "c1/shop/s1", "c2/shop/web"),
            ("k8s", "shop/web", "shop/s1", "shop/web"),
            ("gce", "zone/web", "shop/zone/s1", "zone/web"),
        ] {
            assert_eq!(super::full_scope(cloud, scope, own), expected);
        }
    }
}
