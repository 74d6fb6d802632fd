//! Follows the servers' memory, and warns of a state that is nearly full and of lost audit lines.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::agent::common::every;
use crate::agent::common::warnings::Warnings;
use crate::agent::route::handlers::local::Local;
use crate::api::limits::{Report, Scope};
use crate::state::quota::{Part, Share, Writer};
use crate::types::{NodeId, bytes};
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch(local: Local, warnings: Warnings) {
    let (mut tick, mut memories, mut named_at) = (every(POLL_INTERVAL), BTreeMap::new(), 0_usize);
    let mut writer = None;
    loop {
        tick.tick().await;
        let trouble = local.audit_log.as_ref().and_then(|it| it.trouble());
        warnings.set(
            WarningCode::AuditLinesLost,
            trouble.map(|why| lines_lost(&why)),
        );
        follow_memories(&local, &mut memories).await;

        let full = fullest_part(&local);
        warnings.set(WarningCode::StateNearlyFull, full.map(nearly_full));
        // The names stay while the size does, so that they outlast the program that filled it.
        match full {
            Some(full) if full.bytes.abs_diff(named_at) > named_at / 16 => {
                let report = local.limits(Scope::Cluster).await.ok();
                named_at = report.as_ref().map_or(0, |_| full.bytes);
                // A leader that has ended has taken its counts with it.
                writer = report
                    .as_ref()
                    .and_then(|it| heaviest_writer(full, it))
                    .or(writer);
                let warning = report.and_then(|it| filled_by(full, writer.clone(), &it));
                warnings.set(WarningCode::StateFilledBy, warning);
            }
            Some(_) => {}
            None => {
                (named_at, writer) = (0, None);
                warnings.set(WarningCode::StateFilledBy, None);
            }
        }
    }
}

/// Finds the memory of the smallest server. A server is asked once per start, and counts for as long
/// as it is in the raft configuration, because it has to be able to start again.
async fn follow_memories(local: &Local, known: &mut BTreeMap<NodeId, (u64, usize)>) {
    let peers = local.raft.status().peers;
    let is_peer = |id: &_| peers.iter().any(|it| it.peer.node_id == *id);
    known.retain(|id, _| is_peer(id));
    for server in local.other_servers() {
        let asked = known.get(&server.node_id).map(|it| it.0);
        if is_peer(&server.node_id)
            && asked != Some(server.generation)
            && let Some(report) = local.report_of(&server).await
        {
            known.insert(server.node_id, (server.generation, report.memory));
        }
    }
    let quota = &local.writes.quota;
    let smallest = known
        .values()
        .map(|it| it.1)
        .fold(quota.own_memory, usize::min);
    quota.memory.store(smallest, Ordering::Relaxed);
}

/// The largest of the parts that have reached three quarters of their limit.
fn fullest_part(local: &Local) -> Option<Share> {
    let state = local.state();
    let shares = state.shares(local.writes.quota.of(&state), Writer::Heavy);
    let full = shares.into_iter().filter(|it| it.bytes > it.limit / 4 * 3);
    full.max_by_key(|it| it.bytes)
}

fn lines_lost(why: &str) -> Warning {
    Warning::new(
        format!("the audit log loses lines: {why}"),
        "Repair the disk or the path of `audit.sink` on this server.",
    )
}

fn nearly_full(full: Share) -> Warning {
    // The limit moves with the other parts. Rounding keeps the warning from being logged each time.
    let unit = if full.limit < 16 << 20 {
        16 << 10
    } else {
        1 << 20
    };
    let limit = full.limit / unit * unit;
    let (part, limit) = (full.part.as_str(), bytes::format(limit));
    let how_much = if full.bytes >= full.limit / 50 * 49 {
        "all"
    } else {
        "over three quarters"
    };
    Warning::new(
        format!(
            "{part} take {how_much} of the {limit} that the quota leaves them; at that size the servers refuse more"
        ),
        "Run `quorate operator limits show` to see what takes the room. Delete some of it, or \
         raise the quota with `quorate operator limits set -quota=SIZE`.",
    )
}

fn heaviest_writer(full: Share, report: &Report) -> Option<String> {
    let writer = report.callers.iter().max_by_key(|it| it.bytes_written);
    // A caller that has written less than this cannot have filled the state.
    writer
        .filter(|it| it.bytes_written >= full.bytes / 256)
        .map(|it| match it.accessor.as_str() {
            "" => format!("the node {} has written the most", it.node),
            token => format!(
                "the token {token} has written the most, through the node {}",
                it.node
            ),
        })
}

fn filled_by(full: Share, writer: Option<String>, report: &Report) -> Option<Warning> {
    let prefix = report.prefixes.first().filter(|_| full.part == Part::Keys);
    let prefix = prefix.map(|it| {
        format!(
            "the largest prefix is {:.200}",
            it.name.escape_debug().to_string()
        )
    });
    let found: Vec<String> = writer.into_iter().chain(prefix).collect();
    (!found.is_empty()).then(|| {
        Warning::new(
            found.join("; "),
            "If that program has run away, stop it, or slow it down with `quorate operator limits \
             set -accessor-id=ID -write-rate=1`. `quorate kv delete -recurse PREFIX` deletes keys.",
        )
    })
}
