//! Follows the servers' memory, and warns of a state that is nearly full and of lost audit lines.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{is_shared, memory};
use crate::agent::common::every;
use crate::agent::common::warnings::Warnings;
use crate::agent::route::handlers::local::Local;
use crate::api::limits::{Caller, Prefix, Report, Scope};
use crate::host::lock;
use crate::state::limits::{Change, SmallServer};
use crate::state::quota::{Part, Share, Writer};
use crate::state::{Command, LimitsCommand};
use crate::types::{NodeId, bytes};
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How much of a prefix a warning shows.
const PREFIX_CHARS_MAX: usize = 200;

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch(local: Local, warnings: Warnings) {
    let (mut tick, mut servers, mut filling) = (every(POLL_INTERVAL), BTreeMap::new(), None);
    let mut replay = Replay::default();
    loop {
        // A loop may fill the state in the second in which a new server is not known yet.
        let before = replay.state_bytes(&local);
        tick.tick().await;
        ask_servers(&local, &mut servers).await;
        follow_memory(&local, &servers, replay.state_bytes(&local).min(before)).await;
        warnings.set(WarningCode::AuditLinesLost, audit_trouble(&local, &servers));
        warnings.set(WarningCode::QuotaAboveMemory, above_memory(&local));

        let full = fullest_part(&local);
        let warning = full.map(|it| nearly_full(it, &local));
        warnings.set(WarningCode::StateNearlyFull, warning);
        if let Some(full) = full {
            let filling = filling.get_or_insert_with(Filling::default);
            filling.update(&local, full, &warnings).await;
        } else if filling.take().is_some() {
            // Otherwise the same caller would be blamed when another fills the state next.
            local.writes.callers.forget_added();
            warnings.set(WarningCode::StateFilledBy, None);
        }
    }
}

/// The log that a server had when it started. Until that is applied, a large state looks small.
#[derive(Default)]
struct Replay {
    last_index: Option<u64>,
}

impl Replay {
    /// The size of the state, or the largest possible one while that is not known.
    fn state_bytes(&mut self, local: &Local) -> usize {
        let status = local.raft.status();
        if self.is_done(status.applied, status.last_log.map(|(index, _term)| index)) {
            local.state().bytes()
        } else {
            usize::MAX
        }
    }

    fn is_done(&mut self, applied: Option<u64>, last: Option<u64>) -> bool {
        // A new leader may have cut off the end of that log.
        self.last_index = self.last_index.or(last).min(last);
        applied >= self.last_index
    }
}

/// What is known about a state since it has been nearly full.
#[derive(Default)]
struct Filling {
    polls: usize,
    /// The size of the fullest part at the last report.
    reported_bytes: usize,
    /// The caller that had added the most in any report. It outlasts the servers' counts.
    writer: Option<Caller>,
}

impl Filling {
    /// A report visits all keys, so one is made only if the size has changed, and otherwise ever more
    /// rarely. A leader that has just ended took its counts with it, and the next has none yet.
    async fn update(&mut self, local: &Local, full: Share, warnings: &Warnings) {
        self.polls += 1;
        let has_changed = full.bytes.abs_diff(self.reported_bytes) > self.reported_bytes / 16;
        if (has_changed || self.polls.is_power_of_two())
            && let Ok(report) = local.limits(Scope::Cluster).await
        {
            self.reported_bytes = full.bytes;
            let callers = report.callers.into_iter().chain(self.writer.take());
            // A caller that has added less than this cannot have filled the state.
            let heavy = callers.filter(|it| it.growth() >= full.bytes / 64);
            self.writer = heavy.max_by_key(Caller::growth);
            // Keys without a common folder leave an innocent prefix as the largest.
            let has_filled = |it: &&Prefix| full.part == Part::Keys && it.bytes > full.bytes / 2;
            let prefix = report.prefixes.first().filter(has_filled);
            warnings.set(
                WarningCode::StateFilledBy,
                filled_by(self.writer.as_ref(), prefix),
            );
        }
    }
}

/// What each other server has reported, and in which generation of its process.
type Reports = BTreeMap<NodeId, (u64, Report)>;

/// Asks each server of the raft configuration once per start.
async fn ask_servers(local: &Local, known: &mut Reports) {
    let peers = local.raft.status().peers;
    let is_peer = |id: &_| peers.iter().any(|it| it.peer.node_id == *id);
    known.retain(|id, _| is_peer(id));
    for server in local.other_servers() {
        let asked = known.get(&server.node_id).map(|it| it.0);
        if is_peer(&server.node_id)
            && asked != Some(server.generation)
            && let Some(report) = local.report_of(&server).await
        {
            known.insert(server.node_id, (server.generation, report));
        }
    }
}

/// Finds the memory that the quota follows. The leader writes a small server to the log, so that
/// the next leader follows it too, although the state may be full by then.
async fn follow_memory(local: &Local, known: &Reports, bytes: usize) {
    let (quota, own) = (&local.writes.quota, local.gossip.own().node_id);
    let peers = local.raft.status().peers;
    let memory_of = |id| match known.get(&id) {
        Some((_, report)) => Some(report.memory),
        None => (id == own).then_some(quota.own_memory),
    };
    let servers = peers.iter().map(|it| memory::Server {
        name: it.peer.name.clone(),
        is_voter: it.is_voter,
        memory: memory_of(it.peer.node_id),
    });
    let servers: Vec<_> = servers.collect();
    let usual = memory::usual(&servers).unwrap_or(quota.own_memory);
    quota.memory.store(usual, Ordering::Relaxed);

    let now = local.state().limits().small_server.as_deref().cloned();
    let wanted = memory::to_follow(&servers, now.as_ref(), bytes);
    let answered = servers.into_iter().filter_map(|it| {
        let (memory, name) = (it.memory?, it.name);
        Some(SmallServer { memory, name })
    });
    *lock(&quota.smallest) = answered.chain(now.clone()).min();
    if wanted != now && local.is_leader() {
        let command = Command::SetLimits(LimitsCommand(Change::Follow(wanted).into()));
        // The next poll tries again.
        local.writes.write_beyond_quota(&command).await;
    }
}

/// A server may have joined since the quota was set, or be too small for the default to follow it.
fn above_memory(local: &Local) -> Option<Warning> {
    let SmallServer { memory, name } = lock(&local.writes.quota.smallest).clone()?;
    let state = local.state();
    let quota = local.writes.quota.of(&state);
    // An operator may choose a tight quota. The default promises room for a restore.
    let states = if state.limits().quota.is_some() { 1 } else { 3 };
    (memory / states < quota).then(|| {
        let [quota, memory] = [quota, memory].map(bytes::format);
        Warning::new(
            format!("the quota of {quota} does not protect the server {name}, which has {memory}"),
            "Give that server more memory, or lower the quota with `quorate operator limits set \
             -quota=SIZE`.",
        )
    })
}

/// The largest of the parts that have reached three quarters of their limit.
fn fullest_part(local: &Local) -> Option<Share> {
    let state = local.state();
    let shares = state.shares(local.writes.quota.of(&state), Writer::Heavy);
    let full = shares.into_iter().filter(|it| it.bytes > it.limit / 4 * 3);
    full.max_by_key(|it| it.bytes)
}

/// Only the leader writes a line for a write, so one server without the log leaves gaps in it.
fn audit_trouble(local: &Local, others: &Reports) -> Option<Warning> {
    if let Some(why) = local.audit_log.as_ref()?.trouble() {
        return Some(lines_lost(&why));
    }
    let name = &others
        .values()
        .find(|it| !it.1.is_audited)?
        .1
        .smallest_server;
    Some(Warning::new(
        format!("{name} writes no audit log, so no write is recorded while it leads"),
        "Give all servers the same `audit` block, and restart them.",
    ))
}

fn lines_lost(why: &str) -> Warning {
    Warning::new(
        format!("the audit log loses lines: {why}"),
        "Repair the disk or the path of `audit.sink` on this server. If refused requests are the \
         cause, stop their sender, which `quorate operator limits show` names.",
    )
}

fn nearly_full(full: Share, local: &Local) -> Warning {
    let cause = (local.state().limits().lowered_for())
        .map(|it| format!(", because the server {} has little memory", it.name))
        .unwrap_or_default();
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
            "{part} take {how_much} of the {limit} that the quota leaves them; at that size the servers refuse more{cause}"
        ),
        "Run `quorate operator limits show` to see what takes the room. Delete some of it, or \
         raise the quota with `quorate operator limits set -quota=SIZE`.",
    )
}

fn filled_by(writer: Option<&Caller>, prefix: Option<&Prefix>) -> Option<Warning> {
    let writer = writer.map(|it| match it.accessor.as_str() {
        token if is_shared(token) => format!("the node {} has added the most", it.node),
        token => format!(
            "the token {token} has added the most, through the node {}",
            it.node
        ),
    });
    let folder = prefix.map(|it| {
        let name = it.name.escape_debug().to_string();
        let is_cut = name.chars().nth(PREFIX_CHARS_MAX).is_some();
        let rest = if is_cut { " (shortened)" } else { "" };
        format!("most of the keys' size is under the prefix {name:.PREFIX_CHARS_MAX$}{rest}")
    });
    let deletion = prefix.map_or(String::new(), |it| {
        let slash = it.slash_note().map(|it| format!(" {it}"));
        format!(
            " If nobody needs those keys, `quorate kv delete -recurse PREFIX` deletes them.{}",
            slash.unwrap_or_default()
        )
    });
    let found: Vec<String> = writer.into_iter().chain(folder).collect();
    (!found.is_empty()).then(|| {
        Warning::new(
            found.join("; "),
            format!(
                "If that program has run away, stop it, or slow it down with `quorate operator \
                 limits set -write-rate=1` and `-accessor-id=ID` or `-node=NAME`.{deletion}"
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_ends_with_the_log_that_the_server_had_at_its_start() {
        assert!(Replay::default().is_done(None, None));
        let mut replay = Replay::default();
        let done = [(2, 9), (7, 9), (8, 8), (8, 12)]
            .map(|(applied, last)| replay.is_done(Some(applied), Some(last)));
        assert_eq!(done, [false, false, true, true]);
    }
}
