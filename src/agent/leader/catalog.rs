//! Finds the nodes that the leader has to look at: those that have changed in gossip or in the
//! catalog, and those that wait for a check, a delay or a retry. A new leader looks at all, once,
//! and so does one that has restored a backup.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{Member, MemberStatus, NodeId};
use quorate_gossip::{Gossip, Roster};
use quorate_raft::Raft;
use quorate_state::State;

use super::member_nodes::MemberNodes;
use super::stale_nodes::StaleNodes;

/// Keeps the catalog in line with the member list while this server leads.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) stale_nodes: StaleNodes,
    member_nodes: MemberNodes,
    /// The member list and the state at the last sweep.
    seen: (Roster, State),
    /// The lower-case names to look at.
    due: BTreeSet<String>,
}

impl Catalog {
    /// Updates the catalog. No node is removed or marked critical unless `is_gone`. A member is
    /// added only if the leader `admits` it.
    pub(super) async fn sweep(
        &mut self,
        raft: &Raft,
        gossip: &Gossip,
        admits: impl Fn(&Member) -> bool,
        mut is_gone: impl FnMut(NodeId) -> bool,
    ) {
        self.note_changes(gossip.roster(), raft.state());
        let (roster, state) = &self.seen;
        // An entry of the catalog may belong to a member that has another name now.
        let holders = self.due.iter().filter_map(|name| {
            let id = state.node_id(name)?;
            roster.get(id).cloned().or_else(|| gossip.pruned(id))
        });
        let named = self.due.iter().flat_map(|name| gossip.named(name));
        let members = holders
            .chain(named)
            .map(|member| (member.info.node_id, member));
        let members: Vec<Member> = members.collect::<BTreeMap<_, _>>().into_values().collect();
        let (kept_out, admitted): (Vec<Member>, Vec<Member>) = members
            .iter()
            .cloned()
            .partition(|member| member.status == MemberStatus::Alive && !admits(member));
        let mut waiting: Vec<_> = kept_out.iter().map(|member| member.info.node_id).collect();
        let mut is_gone = |node| {
            let is_gone = is_gone(node);
            waiting.extend((!is_gone).then_some(node));
            is_gone
        };
        let is_known = |node| gossip.knows(node);
        let sweeper = &mut self.stale_nodes;
        let has_removed = sweeper
            .sweep(raft, state, &self.due, &members, is_known, &mut is_gone)
            .await;
        let has_written = self.member_nodes.sweep(raft, &admitted, &mut is_gone).await;
        if has_removed && has_written {
            let open = waiting.into_iter().chain(self.stale_nodes.missing());
            self.due = open
                .flat_map(|id| names(state, id, roster.get(id)))
                .collect();
        }
    }

    fn note_changes(&mut self, roster: Roster, state: State) {
        // A restore can undo what the last sweep wrote, which then looks like no change at all.
        if state.restore_index() != self.seen.1.restore_index() {
            self.seen = (Roster::default(), State::default());
            self.stale_nodes = StaleNodes::default();
        }
        for (old, new) in roster.changes_since(&self.seen.0) {
            for member in old.into_iter().chain(new) {
                self.due
                    .extend(names(&state, member.info.node_id, Some(member)));
            }
        }
        self.due
            .extend(state.nodes_changed_since(&self.seen.1).map(str::to_owned));
        self.seen = (roster, state);
    }
}

/// A node's lower-case names in the catalog and in gossip.
fn names(
    state: &State,
    id: NodeId,
    member: Option<&Member>,
) -> impl Iterator<Item = String> + use<> {
    let announced = member.map(|known| known.info.name.as_str().to_ascii_lowercase());
    state.name_of_node(id).into_iter().chain(announced)
}

#[cfg(test)]
mod tests {

    use quorate_base::types::testing::server;
    use quorate_base::types::{Announcement, Health, MemberStatus, RaftId, Role};
    use quorate_raft::testing::{Cluster, leader};
    use quorate_state::{Command, NodeRecord, RestoreStep, SERF_HEALTH};

    use super::*;

    /// The gossip of the server `s1`, whose raft id is 1.
    fn gossip() -> Gossip {
        let mut own = Announcement::clone(&server(1, "s1", MemberStatus::Alive).info);
        own.gossip_addr = ([127, 0, 0, 1], 0).into();
        if let Role::Server(role) = &mut own.role {
            role.raft_id = RaftId::new(1);
        }
        let config = quorate_gossip::testing::config(own.gossip_addr, own);
        Gossip::start(config).unwrap()
    }

    #[tokio::test]
    async fn leader_looks_only_at_what_has_changed_or_waits() {
        let nodes = Cluster::in_memory().bootstrap(&[RaftId::new(1)]).await;
        let (raft, gossip, mut catalog) = (leader(&nodes).await, gossip(), Catalog::default());
        let client = |n: u128| Announcement {
            node_id: NodeId::new(n),
            name: format!("Web{n}").parse().unwrap(),
            role: Role::Client,
            ..gossip.own()
        };
        for n in 100..600 {
            assert!(gossip.add_failed(client(n)));
        }
        let due = |catalog: &mut Catalog| {
            catalog.note_changes(gossip.roster(), raft.state());
            Vec::from_iter(catalog.due.clone())
        };
        assert_eq!(due(&mut catalog).len(), 501);
        for _ in 0..2 {
            catalog.sweep(&raft, &gossip, |_| true, |_| false).await;
        }
        assert_eq!(due(&mut catalog), [""; 0]);

        assert!(gossip.add_failed(client(7)));
        assert_eq!(due(&mut catalog), ["web7"]);
        let record = NodeRecord {
            id: client(7).node_id,
            name: client(7).name,
            address: [192, 0, 2, 7].into(),
            datacenter: "dc1".to_owned(),
            meta: Vec::new(),
        };
        raft.write(Command::RegisterNode(record)).await.unwrap();
        let mut backup = Vec::new();
        raft.state().export(&mut backup).unwrap();
        for (is_gone, health) in [(false, None), (false, None), (true, Some(Health::Critical))] {
            catalog.sweep(&raft, &gossip, |_| true, |_| is_gone).await;
            assert_eq!(raft.state().health("web7", SERF_HEALTH), health);
        }

        let chunk = RestoreStep::Chunk(backup.into());
        for step in [RestoreStep::Begin, chunk, RestoreStep::Commit] {
            raft.write(Command::Restore { id: 1, step }).await.unwrap();
        }
        assert_eq!(raft.state().health("web7", SERF_HEALTH), None);
        catalog.sweep(&raft, &gossip, |_| true, |_| true).await;
        let health = raft.state().health("web7", SERF_HEALTH);
        assert_eq!(health, Some(Health::Critical));

        let id = gossip.own().node_id;
        raft.write(Command::DeregisterNode { id }).await.unwrap();
        catalog.sweep(&raft, &gossip, |_| true, |_| false).await;
        assert_eq!(
            raft.state().health("s1", SERF_HEALTH),
            Some(Health::Passing)
        );
    }
}
