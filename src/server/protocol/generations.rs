//! Ensures that only one process uses each raft id.
//!
//! If agents run on both a data directory and its copy, two processes have the same raft id. They
//! could vote twice in one term, and the copy lacks entries that the original has acknowledged. To
//! tell them apart, every start of an agent gets a higher generation number. Gossip decides which
//! generation of a node is current, and raft accepts requests and responses only from that
//! generation.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use quorate_api::NodeError;
use quorate_base::types::{Member, MemberStatus, NodeId, RaftId};
use quorate_gossip::Gossip;
use quorate_gossip::members::{has_raft_id, holder};
use tokio::sync::watch;

use super::upgrade::{self, OLDEST};

/// The current generation of each node, according to gossip. A generation is a number that grows
/// with each start of an agent, and so identifies one process. Clones share the state.
#[derive(Debug, Clone)]
pub struct Generations {
    own: u64,
    members: Arc<OnceLock<MemberWatch>>,
}

type MemberWatch = watch::Receiver<Arc<[Member]>>;

/// Why a raft message or response is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Stale {
    /// The sender is not in gossip's member list, at least not yet.
    #[error("the sender is not in this server's member list yet")]
    Unknown,
    /// The sender has been replaced: a newer process now uses its node id.
    #[error("node-id-conflict: a newer process is using this node id")]
    Superseded,
    /// An older process has the same node id as the sender and is still a live member.
    #[error("node-id-conflict: an older process with this node id is still alive")]
    InUse,
    /// The sender has its own node id, but another server's raft id.
    #[error("raft-id-conflict: another live server has this raft id")]
    Copy,
}

impl Generations {
    /// Creates a checker that knows no members until `follow` is called. `own` is this process's
    /// generation, a number that grows with each restart.
    pub fn new(own: u64) -> Self {
        Self {
            own,
            members: Arc::default(),
        }
    }

    /// Subscribes to the gossip member list, which is needed to check who sent a raft message. Only
    /// the first call has an effect.
    pub fn follow(&self, gossip: &Gossip) {
        let _first_counts = self.members.set(gossip.watch_servers());
    }

    /// The generation of this process.
    pub const fn own(&self) -> u64 {
        self.own
    }

    /// Checks that a message comes from the right process. If a data directory was copied, two
    /// processes can claim `node_id` or its raft id. The gossip member list determines which process
    /// is accepted. `listed` looks up the name of a raft id in the raft configuration.
    ///
    /// # Errors
    /// The sender is not the current process of its node, or of its raft id.
    pub fn check_node(
        &self,
        node_id: NodeId,
        generation: u64,
        listed: impl FnOnce(RaftId) -> Option<String>,
    ) -> Result<(), Stale> {
        let members = self.members()?;
        let sender = members.iter().find(|member| member.info.node_id == node_id);
        check_generation(sender, generation)?;
        let Some(id) = sender.and_then(|member| Some(member.info.server()?.raft_id)) else {
            return Ok(());
        };
        let is_rival = |member: &Member| {
            member.status == MemberStatus::Alive
                && has_raft_id(member, id)
                && member.info.node_id != node_id
        };
        if members.iter().any(is_rival) && holder(&members, id, listed(id).as_deref()) != sender {
            return Err(Stale::Copy);
        }
        Ok(())
    }

    /// Checks that a response comes from the right process. If a data directory was copied, two
    /// processes can claim `raft_id`, whose name in the raft configuration is `listed`.
    ///
    /// # Errors
    /// The sender is not the current process of the node with that raft id.
    pub(crate) fn check_raft(
        &self,
        raft_id: RaftId,
        listed: &str,
        generation: u64,
    ) -> Result<(), Stale> {
        check_generation(holder(&self.members()?, raft_id, Some(listed)), generation)
    }

    /// Checks that the server at `to` is not too old for raft. It would stall at the first entry that it
    /// does not know, and a request for its vote could depose its leader.
    pub(crate) fn check_version(&self, to: SocketAddr) -> Result<(), NodeError> {
        upgrade::check_receiver(OLDEST, to, &*self.members().unwrap_or_default())
    }

    fn members(&self) -> Result<Arc<[Member]>, Stale> {
        let members = self.members.get().ok_or(Stale::Unknown)?;
        Ok(Arc::clone(&members.borrow()))
    }
}

/// Checks that a message comes from the same process as the gossip member `known`. Each restart
/// gives an agent a higher generation number, so the sender's `generation` must normally equal the
/// gossiped number.
///
/// A higher generation is also accepted if `known` has failed or left. The node has then restarted,
/// and gossip may not have noticed yet.
fn check_generation(known: Option<&Member>, generation: u64) -> Result<(), Stale> {
    let known = known.ok_or(Stale::Unknown)?;
    let is_down = matches!(known.status, MemberStatus::Failed | MemberStatus::Left);
    match generation.cmp(&known.info.generation) {
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater if is_down => Ok(()),
        std::cmp::Ordering::Greater => Err(Stale::InUse),
        std::cmp::Ordering::Less => Err(Stale::Superseded),
    }
}

#[cfg(test)]
mod tests {

    use quorate_base::types::testing::server;

    use super::*;

    fn member(generation: u64, status: MemberStatus) -> Member {
        let mut member = server(1, "s1", status);
        Arc::make_mut(&mut member.info).generation = generation;
        member
    }

    #[test]
    fn only_current_generation_is_accepted() {
        use MemberStatus::{Alive, Failed, Leaving, Left};
        let rows = [
            (Alive, 10, Ok(())),
            (Alive, 9, Err(Stale::Superseded)),
            (Alive, 11, Err(Stale::InUse)),
            (Leaving, 11, Err(Stale::InUse)),
            (Failed, 10, Ok(())),
            (Failed, 9, Err(Stale::Superseded)),
            (Failed, 11, Ok(())),
            (Left, 11, Ok(())),
        ];
        for (status, generation, expected) in rows {
            let known = member(10, status);
            assert_eq!(
                check_generation(Some(&known), generation),
                expected,
                "{status:?} {generation}"
            );
        }
        assert_eq!(check_generation(None, 10), Err(Stale::Unknown));
    }

    #[test]
    fn raft_id_counts_for_the_listed_server_while_that_is_alive() {
        for (status, is_copy_heard) in [(MemberStatus::Alive, false), (MemberStatus::Left, true)] {
            let original = member(10, status);
            let mut copy = member(20, MemberStatus::Alive);
            let info = Arc::make_mut(&mut copy.info);
            (info.node_id, info.name) = (NodeId::new(99), "s9".parse().unwrap());
            let id = original.info.server().unwrap().raft_id;
            let node_id = original.info.node_id;
            let generations = Generations::new(1);
            let (_sender, members) = watch::channel(Arc::from([original, copy]));
            generations.members.set(members).unwrap();
            let asks = |node, generation| {
                let listed = |_| Some("s1".to_owned());
                generations.check_node(node, generation, listed).is_ok()
            };
            let answers = |generation| generations.check_raft(id, "s1", generation).is_ok();
            assert_eq!([asks(NodeId::new(99), 20), answers(20)], [is_copy_heard; 2]);
            assert_eq!([asks(node_id, 10), answers(10)], [!is_copy_heard; 2]);
        }
    }

    #[test]
    fn no_generation_is_accepted_before_gossip_starts() {
        let generations = Generations::new(1);
        assert_eq!(
            generations.check_node(NodeId::new(1), 1, |_| None),
            Err(Stale::Unknown)
        );
    }
}
