//! Autopilot's rules for changing the raft configuration, one function each.

use quorate_base::types::{MemberStatus, RaftId};

use super::{Cause, Duty, Peer, Server, View, holder};

/// The fewest voters that survive a failure.
pub(super) const TOLERANT: usize = 3;

impl View {
    fn server(&self, raft_id: RaftId) -> Option<&Server> {
        holder(&self.servers, raft_id, self.peer(raft_id))
    }

    /// Live servers that belong to this cluster or have not joined any cluster yet.
    fn alive(&self) -> impl Iterator<Item = &Server> {
        let is_ours = |server: &&Server| server.cluster.is_none_or(|other| other == self.cluster);
        self.servers
            .iter()
            .filter(|server| server.status == MemberStatus::Alive)
            .filter(is_ours)
            .filter(|server| self.server(server.raft_id) == Some(server))
    }

    /// Whether gossip sees this raft node alive.
    pub(super) fn is_alive(&self, raft_id: RaftId) -> bool {
        self.alive().any(|server| server.raft_id == raft_id)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| peer.is_voter)
    }

    pub(super) fn learners(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|peer| !peer.is_voter)
    }

    fn peer(&self, raft_id: RaftId) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.raft_id == raft_id)
    }
}

/// Promotes a healthy learner at once if a voter is leaving and too few would stay. Otherwise a
/// rolling restart that is faster than `server_stabilization_time` would use up the voters.
pub(super) fn relief(view: &View) -> Option<Duty> {
    let leaves = |peer: &&Peer| is_leaving_but_responsive(view, peer);
    let leaving = view.voters().filter(leaves).count();
    let is_fit = |peer: &&Peer| view.is_healthy(peer) && !view.removed.contains(&peer.raft_id);
    let learner = view.learners().find(is_fit)?;
    let staying = view.voters().count() - leaving;
    (leaving > 0 && staying < TOLERANT).then_some(Duty::Promote(learner.raft_id))
}

/// Finds a peer to remove because it has left, it has been replaced, or an operator requested its
/// removal. A peer has been replaced if a live server has the same name but a different raft id.
///
/// An operator's request can still be pending because a previous leader recorded it and crashed
/// before changing the configuration. The leader removes itself only at an operator's request.
pub(super) fn removal(view: &View) -> Option<Duty> {
    view.peers.iter().find_map(|peer| {
        let cause = if view.removed.contains(&peer.raft_id) {
            Cause::Removed
        } else if peer.raft_id == view.own {
            return None;
        } else {
            cause_of_removal(view, peer)?
        };
        // Several voters may leave at the same time. Count the other leaving voters towards the
        // quorum as long as they respond, so that they can commit each other's removal.
        let counts = |other: &Peer| cause == Cause::Left && is_leaving_but_responsive(view, other);
        if peer.is_voter && !keeps_quorum(view, peer, counts) {
            return None;
        }
        Some(Duty::Remove {
            raft_id: peer.raft_id,
            cause,
        })
    })
}

/// Returns whether a majority of the other voters is alive, so that they can commit the removal of
/// `without` and keep a quorum. Voters for which `counts` is true also count as alive.
fn keeps_quorum(view: &View, without: &Peer, counts: impl Fn(&Peer) -> bool) -> bool {
    let rest = || view.voters().filter(|peer| peer.raft_id != without.raft_id);
    let is_there = |peer: &&Peer| view.is_alive(peer.raft_id) || counts(peer);
    rest().filter(is_there).count() * 2 > rest().count()
}

/// Whether a voter still responds after announcing that it is leaving. The voter may be the leader
/// itself.
fn is_leaving_but_responsive(view: &View, peer: &Peer) -> bool {
    let status = view.server(peer.raft_id).map(|server| server.status);
    let has_left = matches!(status, Some(MemberStatus::Leaving | MemberStatus::Left));
    has_left && (peer.is_answering || peer.raft_id == view.own)
}

fn cause_of_removal(view: &View, peer: &Peer) -> Option<Cause> {
    let status = |id| view.server(id).map(|server| server.status);
    match status(peer.raft_id) {
        Some(MemberStatus::Left) => return Some(Cause::Left),
        // A leader that has left gossip will not hear of the end of that leave.
        Some(MemberStatus::Leaving) if status(view.own) == Some(MemberStatus::Left) => {
            return Some(Cause::Left);
        }
        Some(MemberStatus::Alive | MemberStatus::Leaving) => return None,
        Some(MemberStatus::Failed) | None => {}
    }
    let has_name = |server: &Server| server.name.as_str().eq_ignore_ascii_case(&peer.name);
    let successor = view.alive().find(|server| has_name(server));
    successor.map(|_alive_with_another_disk| Cause::Replaced)
}

/// Finds a server whose gossiped address or name differs from that in the raft configuration.
/// Returns the change that corrects the configuration.
pub(super) fn update(view: &View) -> Option<Duty> {
    let moved = |server: &&Server| {
        view.peer(server.raft_id)
            .is_some_and(|peer| peer.addr != server.addr || peer.name != server.name.as_str())
    };
    view.alive()
        .find(moved)
        .map(|server| Duty::Update(server.clone()))
}

/// Adds a live server as a learner if it is not in the raft configuration. Skips servers that
/// belong to another cluster or were removed by an operator.
pub(super) fn addition(view: &View) -> Option<Duty> {
    let is_new = |server: &&Server| {
        view.peer(server.raft_id).is_none() && !view.removed.contains(&server.raft_id)
    };
    view.alive()
        .find(is_new)
        .map(|server| Duty::Add(server.clone()))
}

/// Chooses a learner to promote or a dead server to remove.
///
/// A learner is promoted once it has been healthy for long enough. A dead voter is removed if a
/// learner can replace it, or if the cluster has more voters than it needs. Failures alone never
/// shrink the cluster below `bootstrap_expect` or `min_quorum`. A dead learner is removed without a
/// replacement.
///
/// Replacing a dead voter takes two steps, which are ordered so that the quorum size stays the
/// same. With an odd number of voters, the removal comes first: going from 3 voters to 2 keeps the
/// quorum at 2. With an even number, the promotion comes first: going from 4 voters to 5 keeps the
/// quorum at 3. The promotion also comes first if `min_quorum` forbids the removal.
pub(super) fn succession(view: &View) -> Option<Duty> {
    let is_ready = |peer: &&Peer| view.stable.contains(&peer.raft_id) && view.is_healthy(peer);
    let learner = view.learners().find(is_ready);
    dead_learner(view)
        .or_else(|| dead_voter(view, learner.is_some()))
        .map(|raft_id| Duty::Remove {
            raft_id,
            cause: Cause::Dead,
        })
        .or_else(|| learner.map(|peer| Duty::Promote(peer.raft_id)))
}

fn dead_learner(view: &View) -> Option<RaftId> {
    let is_dead = |peer: &&Peer| view.config.cleanup_dead_servers && is_dead(view, peer);
    view.learners().find(is_dead).map(|peer| peer.raft_id)
}

fn dead_voter(view: &View, has_successor: bool) -> Option<RaftId> {
    let count = view.voters().count();
    let is_odd = count % 2 == 1;
    let is_spare = view.expected.map_or(!is_odd, |expected| count > expected);
    let is_wanted = u64::try_from(count).is_ok_and(|count| count <= view.config.min_quorum);
    let may_go =
        view.config.cleanup_dead_servers && !is_wanted && (is_spare || (is_odd && has_successor));
    let alive = view.voters().filter(|peer| !is_dead(view, peer)).count();
    let is_dispensable = |peer: &&Peer| is_dead(view, peer) && keeps_quorum(view, peer, |_| false);
    let dead = view.voters().find(is_dispensable)?;
    (may_go && alive * 2 > count).then_some(dead.raft_id)
}

/// A peer is dead only if it is unreachable through both gossip and raft, because either protocol
/// alone may be slow or blocked.
pub(super) fn is_dead(view: &View, peer: &Peer) -> bool {
    let is_seen = view
        .server(peer.raft_id)
        .is_some_and(|server| server.status != MemberStatus::Failed);
    peer.raft_id != view.own && !peer.is_answering && !is_seen
}
