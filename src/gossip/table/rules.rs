//! The checks that a member must pass to be added to the member list.
//!
//! Conflicts are handled per member. Consul instead refuses a peer's whole member list if two
//! members conflict. In Consul, a single duplicate therefore keeps all new members out.

use std::collections::BTreeSet;

use quorate_base::types::{Announcement, ClusterId, MemberStatus};

use super::{Entry, List};
use crate::conflict::{Conflict, ConflictKind, PeerIdentity};
use crate::wire::Record;
use crate::wire::swim::State;

type Verdict = Result<(), Box<Conflict>>;

/// Checks whether a new or changed announcement may be stored in the member list. `state` is the
/// member's state in the failure detector.
pub(super) fn admit(list: &List, info: &Announcement, state: State) -> Verdict {
    if list.own().datacenter != info.datacenter {
        return refuse(list, ConflictKind::Datacenter, list.own(), info);
    }
    if list.disregards(info, state) {
        return refuse(list, ConflictKind::Cluster, list.own(), info);
    }
    admit_cluster(list, info)?;
    // If a live member already has this node id, refuse an announcement that renames the member or
    // that comes from a second process at a different address.
    if let Some(known) = list.get(info.node_id).filter(|known| !known.is_down())
        && (!known.info.name.is_same(&info.name) || known.is_claimed_by(info))
    {
        return refuse(list, ConflictKind::NodeId, &known.info, info);
    }
    if state == State::Down {
        return Ok(());
    }
    admit_name(list, info)
}

/// Checks whether to admit the peer that this agent is exchanging member lists with.
///
/// This is stricter than `admit`. An announcement from an older process is normally just stale
/// gossip. Here it comes directly from the peer, so the older process is still running. Two
/// processes then share one node id, and the peer is refused.
pub(crate) fn admit_partner(list: &List, info: &Announcement) -> Verdict {
    if let Some(Entry { info: known, .. }) = list.get(info.node_id) {
        let is_older = info.generation < known.generation;
        let is_elsewhere =
            info.generation == known.generation && info.gossip_addr != known.gossip_addr;
        if info.node_id == list.own().node_id || is_older || is_elsewhere {
            return refuse(list, ConflictKind::NodeId, known, info);
        }
    }
    admit(list, info, State::Alive)
}

/// Refuses a peer that has no cluster id but is in contact with another cluster. Such a peer would
/// link the two clusters, and new agents could end up in the wrong cluster.
///
/// `others` is the peer's member list. No live member in that list may belong to a cluster other
/// than this agent's, and no two live members may belong to different clusters.
pub(crate) fn admit_list(list: &List, partner: &Announcement, others: &[Record]) -> Verdict {
    if partner.cluster.is_some() {
        return Ok(());
    }
    let mut alive = others
        .iter()
        .filter(|record| record.state != State::Down)
        .filter_map(|record| Some((record.info.cluster?, &record.info)));
    let clusters: BTreeSet<ClusterId> = alive.clone().map(|(cluster, _)| cluster).collect();
    let has_two = clusters.len() > 1;
    let foreign = alive.find(|(theirs, info)| {
        let known = list.get(info.node_id);
        let is_stale = known.is_some_and(|known| !info.is_newer(&known.info));
        let is_other = list.cluster().map_or(has_two, |ours| *theirs != ours);
        is_other && (has_two || !is_stale)
    });
    foreign.map_or(Ok(()), |(cluster, _)| {
        let mut partner = partner.clone();
        partner.cluster = Some(cluster);
        refuse(list, ConflictKind::AmbiguousCluster, list.own(), &partner)
    })
}

/// Checks a received announcement that carries this agent's own node id. Returns a conflict unless
/// the announcement came from this process or from an earlier run of this agent.
pub(super) fn admit_own(list: &List, info: &Announcement) -> Verdict {
    let own = list.own();
    let is_elsewhere = info.generation == own.generation && info.gossip_addr != own.gossip_addr;
    if info.generation > own.generation || is_elsewhere {
        return refuse(list, ConflictKind::NodeId, own, info);
    }
    Ok(())
}

/// Refuses an announcement whose cluster id differs from that of the members already in the list.
fn admit_cluster(list: &List, info: &Announcement) -> Verdict {
    let ours = list.cluster();
    if info.cluster.is_none() || ours.is_none() || info.cluster == ours {
        return Ok(());
    }
    if list.own().cluster.is_some() {
        return refuse(list, ConflictKind::Cluster, list.own(), info);
    }
    // This agent has no cluster id of its own, so `ours` is the id that other members announced.
    // Refuse a different id while any other member still belongs to `ours`.
    let mut others = list
        .iter()
        .filter(|entry| entry.info.node_id != info.node_id);
    let other =
        others.find(|entry| entry.info.cluster == ours && entry.status() != MemberStatus::Left);
    other.map_or(Ok(()), |other| {
        refuse(list, ConflictKind::AmbiguousCluster, &other.info, info)
    })
}

/// Refuses an announcement if another live member already has its node name.
///
/// One exception is a new agent at the same address as that member. Two processes cannot listen on
/// one address, so the old process must be gone. The other is a node that has enrolled with the name
/// of a client: that client was revoked or replaced, but still has the gossip key.
pub(super) fn admit_name(list: &List, info: &Announcement) -> Verdict {
    let holder = list.same_name(info).find(|entry| {
        let is_own = entry.info.node_id == list.own().node_id;
        let is_replaced = || {
            entry.info.server().is_none()
                && (list.name_owners.0)(info.name.as_str()) == Some(info.node_id)
        };
        !entry.is_down() && (is_own || entry.info.gossip_addr != info.gossip_addr && !is_replaced())
    });
    holder.map_or(Ok(()), |holder| {
        refuse(list, ConflictKind::NodeName, &holder.info, info)
    })
}

fn refuse(list: &List, kind: ConflictKind, ours: &Announcement, theirs: &Announcement) -> Verdict {
    Err(Box::new(Conflict {
        kind,
        ours: PeerIdentity::from(ours),
        theirs: PeerIdentity::from(theirs),
        own: ours.node_id == list.own().node_id,
        refused_by: None,
    }))
}
