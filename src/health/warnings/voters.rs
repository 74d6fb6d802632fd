//! On a server, warns of trouble in the raft configuration that autopilot may not resolve.

use quorate_autojoin::cloud::{META_CLOUD, META_ZONE, REGION_IS_ZONE};
use quorate_base::datadir::Reset;
use quorate_base::types::{MemberStatus, Warning, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::voters::zones;
use quorate_config::Config;
use quorate_gossip::members::{alive_servers, holder};
use quorate_raft::{PeerStatus, Raft};

pub(super) fn few(cluster: &Cluster, config: &Config) -> Option<Warning> {
    let status = cluster.raft()?.status();
    let expected = usize::try_from(config.bootstrap_expect?).ok()?;
    let voters = status.voters().count();
    (status.leader.is_some() && voters < expected).then(|| {
        let names = short_list(status.voters().map(|voter| &voter.peer.name));
        Warning::new(
            format!("only {voters} of the {expected} expected servers vote: {names}"),
            "Start the missing servers, and stop no other until they vote. If the cluster is meant \
             to be smaller, lower `bootstrap_expect` on all servers.",
        )
    })
}

/// Autopilot's `redundancy_zone_tag`, if it is set.
fn zone_tag(raft: &Raft) -> Option<String> {
    let state = raft.shared_state();
    let tag = &state.autopilot().entry()?.config.redundancy_zone_tag;
    (!tag.is_empty()).then(|| tag.clone())
}

pub(super) fn without_zone(cluster: &Cluster) -> Option<Warning> {
    let raft = cluster.raft()?;
    let tag = zone_tag(raft)?;
    let zones = zones(raft, &tag);
    let status = raft.status();
    let lacking = status
        .peers
        .iter()
        .filter(|entry| !zones.of.contains_key(&entry.id));
    let names = short_list(lacking.map(|entry| &entry.peer.name));
    let advice = if tag == META_ZONE {
        format!("Set `cloud.enabled` on {names}. If it is set, run `quorate info -why` there.")
    } else {
        format!(
            "Add {tag:?} to `node_meta` on {names}, or correct autopilot's `redundancy_zone_tag`."
        )
    };
    let line = format!("autopilot does not know the zone of {names}");
    (!names.is_empty()).then(|| Warning::new(line, advice))
}

pub(super) fn in_one_zone(cluster: &Cluster) -> Option<Warning> {
    let raft = cluster.raft()?;
    let status = raft.status();
    let state = raft.shared_state();
    let tag = zone_tag(raft);
    let has_no_zones = |voter: &PeerStatus| {
        let cloud = state.node_meta(voter.peer.node_id, META_CLOUD);
        cloud.is_some_and(|cloud| REGION_IS_ZONE.contains(&cloud))
    };
    if tag.is_none() && status.voters().all(has_no_zones) {
        return None;
    }
    let zones = zones(raft, tag.as_deref().unwrap_or(META_ZONE));
    let voters: Vec<_> = status.voters().map(|voter| voter.id).collect();
    let (zone, count) = zones.holding_majority(&voters)?;
    Some(Warning::new(
        format!(
            "the zone {zone:?} holds {count} of the {} voters, so its loss would stop the cluster",
            voters.len()
        ),
        "Replace a server of that zone with one in a zone that has none.",
    ))
}

pub(super) fn dead(cluster: &Cluster) -> Option<Warning> {
    let status = cluster.raft()?.status();
    let members = cluster.gossip.servers();
    // Without a leader, no command can remove a voter.
    status.leader.as_ref()?;
    let has_failed = |voter: &&PeerStatus| {
        let member = holder(&members, voter.id, Some(&voter.peer.name));
        member.is_none_or(|member| member.status == MemberStatus::Failed)
    };
    let dead: Vec<_> = status.voters().filter(has_failed).collect();
    let first = dead.first()?;
    let voters = status.voters().count();
    let name = &first.peer.name;
    let id = first.id;
    let names = short_list(dead.iter().map(|voter| &voter.peer.name));
    let spare = (voters - dead.len()).saturating_sub(voters / 2 + 1);
    Some(Warning::new(
        format!(
            "failed servers still count among the {voters} voters: {names}; {spare} more may fail"
        ),
        format!(
            "Start or replace {names}. If the cluster is meant to be smaller, lower \
             `bootstrap_expect` on all servers, and remove each failed one now: `quorate \
             force-leave {name}`, or `quorate operator raft remove-peer -id={id}` if it is no \
             longer a member."
        ),
    ))
}

/// Describes a live server whose raft id belongs to another live server.
pub(super) fn conflict(cluster: &Cluster) -> Option<Warning> {
    let status = cluster.raft()?.status();
    let members = cluster.gossip.servers();
    alive_servers(&members).find_map(|(member, role)| {
        let id = role.raft_id;
        let listed = status.peer(id).map(|entry| entry.peer.name.as_str());
        let copy = &member.info;
        let original = &holder(&members, id, listed)?.info;
        (copy.node_id != original.node_id).then(|| {
            let copy = &copy.name;
            let original = &original.name;
            Warning::new(
                format!("{copy} has the raft id {id} of {original}, and is ignored"),
                format!(
                    "The data directory of {copy} is a copy. On that machine, {}.",
                    Reset::ELSEWHERE
                ),
            )
        })
    })
}
