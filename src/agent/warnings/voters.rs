//! On a server, warns of trouble in the raft configuration that autopilot may not resolve.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_autojoin::autopilot::Zones;
use quorate_autojoin::cloud::{META_CLOUD, META_ZONE, REGION_IS_ZONE};
use quorate_autojoin::why::{Warning, WarningCode};
use quorate_base::types::{Member, MemberStatus, RaftId, short_list};
use quorate_gossip::members::{alive_servers, holder};
use quorate_raft::{PeerStatus, Status};
use tokio::time::Instant;

use super::every;
use crate::components::Components;
use crate::server::autopilot::zones;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A voter is reported once it has been failed for this long, which is more than a restart takes.
const DEAD_FOR: Duration = Duration::from_secs(10);

/// Runs until the agent stops. Returns at once on a client.
pub(super) async fn run(components: &Components) {
    let mut tick = every(POLL_INTERVAL);
    let mut since: BTreeMap<RaftId, Instant> = BTreeMap::new();
    let mut all_placed_at = Instant::now();
    let mut enough_voters_at = Instant::now();
    while let Some(raft) = components.raft() {
        tick.tick().await;
        let (status, members) = (raft.status(), components.gossip.servers());
        // Without a leader, no command can remove a voter.
        let failed = status.voters().filter(|voter| {
            let member = holder(&members, voter.id, Some(&voter.peer.name));
            status.leader.is_some() && member.is_none_or(|it| it.status == MemberStatus::Failed)
        });
        let first_seen = |id| since.get(&id).copied().unwrap_or_else(Instant::now);
        since = failed.map(|it| (it.id, first_seen(it.id))).collect();
        let is_dead = |id| since.get(&id).is_some_and(|at| at.elapsed() >= DEAD_FOR);
        let dead: Vec<_> = status.voters().filter(|it| is_dead(it.id)).collect();
        let warnings = &components.why.warnings;
        warnings.set(WarningCode::DeadVoters, dead_voters(&dead, &status));
        warnings.set(WarningCode::RaftIdConflict, conflict(&members, &status));
        let few = few_voters(&status, components.config.bootstrap_expect);
        warnings.set(
            WarningCode::FewVoters,
            if_lasting(few, &mut enough_voters_at),
        );
        let state = raft.shared_state();
        let settings = state.autopilot().entry();
        let tag = settings.map(|entry| entry.config.redundancy_zone_tag.as_str());
        let tag = tag.filter(|tag| !tag.is_empty());
        let zones = zones(raft, tag.unwrap_or(META_ZONE));
        let has_no_zones = |voter: &PeerStatus| {
            let cloud = state.node_meta(voter.peer.node_id, META_CLOUD);
            cloud.is_some_and(|cloud| REGION_IS_ZONE.contains(&cloud))
        };
        let crowded = one_zone(&zones, &status)
            .filter(|_| tag.is_some() || !status.voters().all(has_no_zones));
        warnings.set(WarningCode::VotersInOneZone, crowded);
        let unplaced = tag.and_then(|tag| without_zone(&zones, tag, &status));
        warnings.set(
            WarningCode::ServerWithoutZone,
            if_lasting(unplaced, &mut all_placed_at),
        );
    }
}

/// Holds a warning back until it has lasted. `fine_at` is when there was none.
fn if_lasting(warning: Option<Warning>, fine_at: &mut Instant) -> Option<Warning> {
    if warning.is_none() {
        *fine_at = Instant::now();
    }
    warning.filter(|_| fine_at.elapsed() >= DEAD_FOR)
}

fn few_voters(status: &Status, expected: Option<u32>) -> Option<Warning> {
    let expected = usize::try_from(expected?).ok()?;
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

/// Describes the servers that lack autopilot's `redundancy_zone_tag`.
fn without_zone(zones: &Zones, tag: &str, status: &Status) -> Option<Warning> {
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

fn one_zone(zones: &Zones, status: &Status) -> Option<Warning> {
    let voters: Vec<_> = status.voters().map(|it| it.id).collect();
    let (zone, count) = zones.holding_majority(&voters)?;
    Some(Warning::new(
        format!(
            "the zone {zone:?} holds {count} of the {} voters, so its loss would stop the cluster",
            voters.len()
        ),
        "Replace a server of that zone with one in a zone that has none.",
    ))
}

fn dead_voters(dead: &[&PeerStatus], status: &Status) -> Option<Warning> {
    let (first, voters) = (dead.first()?, status.voters().count());
    let (name, id) = (&first.peer.name, first.id);
    let names = short_list(dead.iter().map(|it| &it.peer.name));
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
fn conflict(members: &[Member], status: &Status) -> Option<Warning> {
    alive_servers(members).find_map(|(member, role)| {
        let id = role.raft_id;
        let listed = status.peer(id).map(|it| it.peer.name.as_str());
        let (copy, original) = (&member.says, &holder(members, id, listed)?.says);
        (copy.node_id != original.node_id).then(|| {
            let (copy, original) = (&copy.name, &original.name);
            Warning::new(
                format!("{copy} has the raft id {id} of {original}, and is ignored"),
                format!(
                    "The data directory of {copy} is a copy. Stop {copy}, move that directory \
                     aside, and start it again."
                ),
            )
        })
    })
}
