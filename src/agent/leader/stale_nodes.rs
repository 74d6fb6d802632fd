//! Removes nodes from the catalog once they are no longer members of the cluster.
//!
//! A node that has to stay for its sessions gets a critical check instead, so that it leaves DNS.
//! A client from a snapshot of Consul stays as it is, until it has had time to switch.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::log::{info, warn};
use quorate_base::types::{
    Check, Health, META_ON_CONSUL, Member, MemberStatus, NOT_A_MEMBER, NodeId, Warning, short_list,
};
use quorate_gossip::members::alive;
use quorate_raft::{PeerStatus, Raft};
use quorate_state::{Command, NodeRecord, SERF_HEALTH, SessionsOf, State, TxnOp, TxnVerb};
use tokio::time::Instant;

use super::member_nodes::is_listed_as_server;

/// A node is removed from the catalog once it has been missing from the gossip member list for
/// this long. The delay gives a newly started leader ample time to learn of all members.
const STALE_AFTER: Duration = Duration::from_secs(15);

/// How long a client that still runs Consul stays. Chosen: enough to roll out to a fleet, and longer
/// than the ten minutes for which a blocking query can hide Consul's end from the holder of a lock.
const SWITCH_WITHIN: Duration = Duration::from_mins(30);

/// Retry delay after a failed catalog write. It limits log noise on a partitioned leader, where
/// every write fails until the leader steps down.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// What the leader does to a node of the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// Removes the node, and logs this reason.
    Remove(&'static str),
    /// Adds the check [`NOT_A_MEMBER`].
    Mark,
    /// Removes that check.
    Unmark,
}

impl Action {
    fn log(self, node: &NodeRecord) {
        let (message, reason) = match self {
            Self::Remove(reason) => ("deregistering member", Some(reason)),
            Self::Mark => ("node is not a member, marking it critical", None),
            Self::Unmark => ("node is a member again", None),
        };
        info!(target: "agent.server", member = %node.name, reason, "{message}");
    }

    /// Checks change in a transaction, because a registration would bring back a node that was
    /// removed meanwhile.
    fn command(self, node: &NodeRecord) -> Command {
        let operation = |verb, check| TxnOp::Check {
            verb,
            node: node.name.to_string(),
            check,
            index: 0,
        };
        let with_id = |id: &str| Check {
            id: id.to_owned(),
            ..Check::default()
        };
        match self {
            Self::Remove(_) => Command::DeregisterNode { id: node.id },
            Self::Mark => {
                let mark = Check {
                    name: "Cluster Membership".to_owned(),
                    status: Health::Critical,
                    output: "Agent is not a member; the node stays for the TTL of its sessions"
                        .to_owned(),
                    ..with_id(NOT_A_MEMBER)
                };
                Command::Txn(vec![operation(TxnVerb::Set, mark)])
            }
            Self::Unmark => Command::Txn(vec![operation(TxnVerb::Delete, with_id(NOT_A_MEMBER))]),
        }
    }
}

/// Tracks how long each catalog node has been missing from the member list.
#[derive(Debug, Default)]
pub(crate) struct StaleNodes {
    since: BTreeMap<NodeId, Instant>,
    /// The lower-case names of the missing nodes that still have time to switch from Consul.
    pub(super) on_consul: BTreeSet<String>,
    /// When the last write failed.
    failed_at: Option<Instant>,
}

impl StaleNodes {
    /// Removes a node from the catalog if it left the cluster, has lost its name to a live member,
    /// or has been missing from the member list for a while. A node goes missing when gossip
    /// forgets a failed member.
    ///
    /// Looks only at the nodes with these `names`, which must include those that are
    /// [`Self::missing`]. `members` are those with the name or id of such a node. `is_known` tells
    /// hidden members from unknown nodes. No node is removed or marked unless `is_gone`.
    ///
    /// Returns `false` if the same names have to be swept again.
    pub(crate) async fn sweep(
        &mut self,
        raft: &Raft,
        state: &State,
        names: &BTreeSet<String>,
        members: &[Member],
        is_known: impl Fn(NodeId) -> bool,
        mut is_gone: impl FnMut(NodeId) -> bool,
    ) -> bool {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_DELAY) {
            return false;
        }
        let mut nodes: Vec<_> = names
            .iter()
            .filter_map(|it| state.node_record(it))
            .collect();
        nodes.retain(|node| has_agent(state, node));
        let statuses: BTreeMap<_, _> = members
            .iter()
            .map(|member| (member.info.node_id, member.status))
            .collect();
        let status = |id: NodeId| statuses.get(&id).copied();
        // The ids under which the catalog has the names of live members.
        let taken_over: BTreeSet<_> = alive(members)
            .filter_map(|member| state.node_id(member.info.name.as_str()))
            .collect();
        self.observe(nodes.iter().map(|node| node.id), |id| status(id).is_none());
        self.on_consul.clear();
        nodes.retain(|node| {
            let is_awaited = state.node_meta(node.id, META_ON_CONSUL).is_some()
                && status(node.id).is_none()
                && !taken_over.contains(&node.id)
                && self.missing_for(node.id) < SWITCH_WITHIN;
            if is_awaited {
                self.on_consul
                    .insert(node.name.as_str().to_ascii_lowercase());
            }
            !is_awaited
        });
        for node in nodes {
            let id = node.id;
            // A replaced machine may have returned before its successor joined, and may stay alive.
            let is_alive = |id| status(id) == Some(MemberStatus::Alive);
            let successor = state.enrolled_id(node.name.as_str()).filter(|it| *it != id);
            let has_returned = is_alive(id) && successor.is_some_and(is_alive);
            let is_marked = state.health(node.name.as_str(), NOT_A_MEMBER).is_some();
            let action = match status(id) {
                _ if has_returned => Action::Remove("replaced"),
                Some(MemberStatus::Left) => Action::Remove("left"),
                Some(MemberStatus::Failed) | None if taken_over.contains(&id) && is_known(id) => {
                    Action::Remove("replaced")
                }
                None if is_former_server(raft, state, node) => Action::Remove("replaced"),
                None if self.is_stale(state, node) => Action::Remove("reaped"),
                None if !is_marked && self.missing_for(id) >= STALE_AFTER => Action::Mark,
                Some(MemberStatus::Alive) if is_marked => Action::Unmark,
                _ => continue,
            };
            if !is_alive(id) && !is_gone(id) {
                continue;
            }
            action.log(node);
            if let Err(error) = raft.write(action.command(node)).await {
                warn!(target: "agent.server", member = %node.name, error = %error,
                    "cannot update member in the catalog, will retry");
                self.failed_at = Some(Instant::now());
                return false;
            }
        }
        true
    }

    /// Names the clients that still run Consul.
    pub(super) fn warning(&self) -> Option<Warning> {
        (!self.on_consul.is_empty()).then(|| {
            Warning::new(
                format!(
                    "{} of the clients in Consul's snapshot did not join yet, so their health is \
                     frozen and their locks stay held: {}",
                    self.on_consul.len(),
                    short_list(&self.on_consul)
                ),
                format!(
                    "Switch them to Quorate within {} minutes of the restore, or they leave the \
                     catalog. `quorate catalog nodes -node-meta={META_ON_CONSUL}=pending` lists them.",
                    SWITCH_WITHIN.as_secs() / 60
                ),
            )
        })
    }

    /// The nodes that are missing from the member list, and not removed yet.
    pub(crate) fn missing(&self) -> impl Iterator<Item = NodeId> {
        self.since.keys().copied()
    }

    /// Tracks how long each of `nodes` has been missing from the gossip member list. If a node
    /// reappears, its absence is forgotten.
    fn observe(
        &mut self,
        nodes: impl Iterator<Item = NodeId>,
        is_unknown: impl Fn(NodeId) -> bool,
    ) {
        let now = Instant::now();
        let since = |id: NodeId| (id, self.since.get(&id).copied().unwrap_or(now));
        self.since = nodes.filter(|id| is_unknown(*id)).map(since).collect();
    }

    /// Whether the node has been missing from the member list long enough to be removed.
    fn is_stale(&self, state: &State, node: &NodeRecord) -> bool {
        let missing = self.missing_for(node.id);
        missing >= STALE_AFTER && missing >= longest_ttl(state, node)
    }

    fn missing_for(&self, node: NodeId) -> Duration {
        self.since
            .get(&node)
            .map_or(Duration::ZERO, Instant::elapsed)
    }
}

/// Whether the node is a server that only a restored catalog has, and holds no session. Raft names all
/// servers, so there is no need to wait for gossip.
fn is_former_server(raft: &Raft, state: &State, node: &NodeRecord) -> bool {
    let is_node = |peer: &PeerStatus| peer.peer.node_id == node.id;
    let sessions = SessionsOf::Node(node.name.to_string());
    is_listed_as_server(state, node.name.as_str())
        && !raft.status().peers.iter().any(is_node)
        && state.sessions(&sessions).is_empty()
}

/// The longest TTL among the node's sessions. Removing the node ends them, but after a restore a
/// lock's holder may still be running, and relies on that time.
fn longest_ttl(state: &State, node: &NodeRecord) -> Duration {
    let sessions = state.sessions(&SessionsOf::Node(node.name.to_string()));
    let ttls = sessions.iter().filter_map(|entry| entry.session.ttl);
    ttls.max().unwrap_or_default()
}

/// Returns whether an agent runs on this catalog node. Nodes without an agent were registered
/// through the API and never appear in gossip.
///
/// An agent's node normally has a `serfHealth` check. Version 0.1 did not write that check, so
/// `consul-version` metadata counts too.
fn has_agent(state: &State, node: &NodeRecord) -> bool {
    let has_check = state.health(node.name.as_str(), SERF_HEALTH).is_some();
    let has_version = node.meta.iter().any(|(key, _)| key == "consul-version");
    node.id != NodeId::default() && (has_check || has_version)
}

#[cfg(test)]
mod tests {
    use quorate_base::types::testing::server;
    use quorate_base::types::{RaftId, Session, SessionBehavior, SessionId};
    use quorate_raft::testing::{Cluster, leader};
    use quorate_state::testing::{on_node, service};
    use quorate_state::{Answer, Query};

    use super::*;

    /// A node that is in the catalog, and in no member list.
    const STALE_NODE: u8 = 7;

    impl StaleNodes {
        /// Sweeps with no hidden members, and with checks that all fail.
        async fn sweep_gone(&mut self, raft: &Raft, members: &[Member]) {
            self.sweep_all(raft, members, false, true).await;
        }

        async fn sweep_all(
            &mut self,
            raft: &Raft,
            members: &[Member],
            is_known: bool,
            is_gone: bool,
        ) {
            let (state, names) = (raft.state(), catalog(raft).into_iter().collect());
            self.sweep(raft, &state, &names, members, |_| is_known, |_| is_gone)
                .await;
        }
    }

    fn register(n: u8) -> Command {
        Command::RegisterNode(NodeRecord {
            id: NodeId::new(n.into()),
            name: format!("s{n}").parse().unwrap(),
            address: [192, 0, 2, n].into(),
            datacenter: "dc1".to_owned(),
            meta: vec![("consul-version".to_owned(), "1".to_owned())],
        })
    }

    fn catalog(raft: &Raft) -> Vec<String> {
        let (_, Answer::Nodes(nodes)) = raft.state().query(&Query::Nodes) else {
            panic!();
        };
        let names = nodes.iter().map(|node| node.record.name.to_string());
        names.collect()
    }

    /// A leader whose catalog has `s1` and the stale node, and a follower with the same state.
    async fn two() -> (Raft, Raft) {
        let cluster = Cluster::in_memory();
        let nodes = cluster.bootstrap(&[RaftId::new(1), RaftId::new(2)]).await;
        let leading = leader(&nodes).await;
        for n in [1, STALE_NODE] {
            leading.write(register(n)).await.unwrap();
        }
        let is_other = |node: &&Raft| node.status().id != leading.status().id;
        let follower = nodes.iter().find(is_other).unwrap().clone();
        let all = leading.status().applied.unwrap();
        let mut applied = follower.applied();
        applied.wait_for(|index| *index >= all).await.unwrap();
        (leading, follower)
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_nodes_are_removed_after_delay() {
        let (raft, _follower) = two().await;
        let mut stale_nodes = StaleNodes::default();
        let known = [server(1, "s1", MemberStatus::Failed)];
        let both = [
            known[0].clone(),
            server(STALE_NODE, "s7", MemberStatus::Alive),
        ];
        stale_nodes.sweep_gone(&raft, &known).await;
        tokio::time::sleep(STALE_AFTER.mul_f64(0.9)).await;
        // The node briefly appears in the member list, which resets its timer.
        stale_nodes.sweep_gone(&raft, &both).await;
        stale_nodes.sweep_gone(&raft, &known).await;
        tokio::time::sleep(STALE_AFTER.mul_f64(0.9)).await;
        stale_nodes.sweep_gone(&raft, &known).await;
        assert_eq!(catalog(&raft), ["s1", "s7"]);
        tokio::time::sleep(STALE_AFTER.mul_f64(0.2)).await;
        stale_nodes.sweep_gone(&raft, &known).await;
        assert_eq!(catalog(&raft), ["s1"]);
        stale_nodes
            .sweep_gone(&raft, &[server(1, "s1", MemberStatus::Left)])
            .await;
        assert_eq!(catalog(&raft), [""; 0], "who left goes at once");
    }

    #[tokio::test(start_paused = true)]
    async fn client_of_consul_stays_until_its_time_ends_or_its_name_is_taken() {
        for (pause, name) in [(STALE_AFTER, "s8"), (Duration::ZERO, "s7")] {
            let (raft, _follower) = two().await;
            let mut record = raft.state().node_record("s7").unwrap().clone();
            record
                .meta
                .push((META_ON_CONSUL.to_owned(), "pending".to_owned()));
            raft.write(Command::RegisterNode(record)).await.unwrap();
            let mut stale = StaleNodes::default();
            let long_ago = Instant::now() - SWITCH_WITHIN.saturating_sub(STALE_AFTER);
            stale.since = [1, STALE_NODE]
                .map(|n| (NodeId::new(n.into()), long_ago))
                .into();
            stale.sweep_gone(&raft, &[]).await;
            assert_eq!(catalog(&raft), ["s7"]);
            assert_eq!(raft.state().health("s7", NOT_A_MEMBER), None);
            assert!(stale.warning().unwrap().line.ends_with(": s7"));
            tokio::time::sleep(pause).await;
            stale
                .sweep_gone(&raft, &[server(8, name, MemberStatus::Alive)])
                .await;
            assert_eq!(catalog(&raft), [""; 0]);
            assert_eq!(stale.warning(), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn server_that_raft_does_not_name_goes_at_once() {
        let (raft, _follower) = two().await;
        for name in ["s1", "s7"] {
            let mut consul = service("consul", "consul").unwrap();
            let mark = "serf_protocol_current".to_owned();
            consul.meta.insert(mark, "2".to_owned());
            let listed = on_node(name, Some(consul), Vec::new());
            raft.write(listed).await.unwrap();
        }
        StaleNodes::default().sweep_gone(&raft, &[]).await;
        assert_eq!(catalog(&raft), ["s1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn node_that_is_not_found_gone_stays() {
        let (raft, _follower) = two().await;
        let (mut stale, left) = (StaleNodes::default(), [server(1, "s1", MemberStatus::Left)]);
        for _ in 0..2 {
            stale.sweep_all(&raft, &left, true, false).await;
            tokio::time::sleep(STALE_AFTER).await;
        }
        assert_eq!(catalog(&raft), ["s1", "s7"]);
    }

    #[tokio::test(start_paused = true)]
    async fn former_member_gives_its_name_up_at_once() {
        let (raft, _follower) = two().await;
        let (mut stale, new) = (
            StaleNodes::default(),
            [server(8, "S7", MemberStatus::Alive)],
        );
        for (is_known, expected) in [(false, &["s1", "s7"][..]), (true, &["s1"])] {
            stale.sweep_all(&raft, &new, is_known, true).await;
            assert_eq!(catalog(&raft), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_sweep_is_retried_after_delay() {
        let (leading, follower) = two().await;
        let known = [server(1, "s1", MemberStatus::Alive)];
        let mut stale_nodes = StaleNodes::default();
        stale_nodes.sweep_gone(&follower, &known).await;
        tokio::time::sleep(STALE_AFTER).await;
        // The follower cannot write.
        stale_nodes.sweep_gone(&follower, &known).await;
        stale_nodes.sweep_gone(&leading, &known).await;
        assert_eq!(catalog(&leading), ["s1", "s7"], "it rests");
        tokio::time::sleep(RETRY_DELAY).await;
        stale_nodes.sweep_gone(&leading, &known).await;
        assert_eq!(catalog(&leading), ["s1"]);
    }

    /// Gives the stale node a session, and returns its TTL.
    async fn begin_session(raft: &Raft) -> Duration {
        let ttl = STALE_AFTER * 3;
        let session = Session {
            id: SessionId::new(1),
            name: String::new(),
            node: "s7".to_owned(),
            lock_delay: Duration::ZERO,
            behavior: SessionBehavior::Release,
            ttl: Some(ttl),
            ttl_text: "45s".to_owned(),
            node_checks: Vec::new(),
            service_checks: Vec::new(),
        };
        raft.write(Command::BeginSession(session)).await.unwrap();
        ttl
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_node_with_a_session_is_critical_until_it_is_a_member() {
        let (raft, _follower) = two().await;
        begin_session(&raft).await;
        let mut stale = StaleNodes::default();
        let mark = || raft.state().health("s7", NOT_A_MEMBER);
        stale.sweep_gone(&raft, &[]).await;
        assert_eq!(mark(), None);
        tokio::time::sleep(STALE_AFTER).await;
        for (is_gone, expected) in [(false, None), (true, Some(Health::Critical))] {
            stale.sweep_all(&raft, &[], false, is_gone).await;
            assert_eq!(mark(), expected);
        }
        let returned = [server(STALE_NODE, "s7", MemberStatus::Alive)];
        stale.sweep_all(&raft, &returned, true, false).await;
        assert_eq!((mark(), catalog(&raft)), (None, vec!["s7".to_owned()]));
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_node_stays_for_the_ttl_of_its_session() {
        let (raft, _follower) = two().await;
        let ttl = begin_session(&raft).await;
        let mut stale = StaleNodes::default();
        for (wait, left) in [(0.0, 2), (0.9, 1), (0.2, 0)] {
            tokio::time::sleep(ttl.mul_f64(wait)).await;
            stale.sweep_gone(&raft, &[]).await;
            assert_eq!(catalog(&raft).len(), left);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn external_node_is_not_swept() {
        let (raft, _follower) = two().await;
        let mut external = register(9);
        if let Command::RegisterNode(record) = &mut external {
            record.meta.clear();
        }
        raft.write(external).await.unwrap();
        let mut stale = StaleNodes::default();
        stale.sweep_gone(&raft, &[]).await;
        tokio::time::sleep(STALE_AFTER).await;
        stale.sweep_gone(&raft, &[]).await;
        assert_eq!(catalog(&raft), ["s9"]);
    }
}
