//! Follows the servers' memory, and warns of a state that is nearly full and of lost audit lines.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use quorate_api::limits::Report;
use quorate_api::warnings::{TICK, Warnings};
use quorate_base::host::{every, lock};
use quorate_base::types::{NodeId, Warning, WarningCode, bytes};
use quorate_state::limits::callers::PERIOD;
use quorate_state::limits::memory;
use quorate_state::operator_limits::{Change, SmallServer};
use quorate_state::parts::ByPart;
use quorate_state::{Command, LimitsCommand};
use tokio::time::Instant;

use super::filling::Filling;
use crate::serve::local::Local;

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub async fn watch(local: Local, warnings: Warnings) {
    let mut tick = every(TICK);
    let mut servers = BTreeMap::new();
    let mut replay = Replay::default();
    let mut filling = Filling::default();
    let mut period_began = Instant::now();
    let mut restore_index = local.state().restore_index();
    loop {
        // A loop may fill the state in the second in which a new server is not known yet.
        let before = replay.state_bytes(&local);
        tick.tick().await;
        ask_servers(&local, &mut servers).await;
        follow_memory(&local, &servers, replay.state_bytes(&local).min(before)).await;
        warnings.set(WarningCode::AuditLinesLost, audit_trouble(&local, &servers));
        let too_small = Warning::joined([quota_above_memory(&local), quota_lowered(&local)]);
        warnings.set(WarningCode::ServerLacksMemory, too_small);
        let quota = &local.writes.quota;
        if period_began.elapsed() >= PERIOD {
            period_began = Instant::now();
            lock(&quota.callers).begin_period();
        }
        if restore_index != local.state().restore_index() {
            restore_index = local.state().restore_index();
            lock(&quota.callers).limit_additions(ByPart::default());
            filling = Filling::default();
        }
        lock(&quota.callers).limit_additions(local.state().sizes());
        if !local.is_leader() {
            // By the time this server leads, the state may have grown past the quota.
            quota.renew_reserve();
        }
        filling.poll(&local, &warnings).await;
    }
}

fn quota_lowered(local: &Local) -> Option<Warning> {
    let state = local.state();
    let SmallServer { memory, name } = state.limits().lowered_for()?;
    let quota = local.writes.quota.of(&state);
    let usual = local.writes.quota.memory.load(Ordering::Relaxed) / memory::MEMORY_PER_QUOTA;
    (quota < usual).then(|| {
        let [memory, usual, quota] = [*memory, usual, quota].map(bytes::format);
        Warning::new(
            format!("the server {name} has only {memory} of memory, which lowers the quota from {usual} to {quota}"),
            "Give that server as much memory as the others. If the lower quota is enough, confirm it with \
             `quorate operator limits set -quota=SIZE`.",
        )
    })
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

/// What another server has reported, and in which generation of its process.
struct Answer {
    generation: u64,
    report: Report,
}

type Reports = BTreeMap<NodeId, Answer>;

/// Asks each server of the raft configuration once per start.
async fn ask_servers(local: &Local, known: &mut Reports) {
    let peers = local.raft.status().peers;
    let is_peer = |id: &_| peers.iter().any(|server| server.peer.node_id == *id);
    known.retain(|id, _| is_peer(id));
    for server in local.other_servers() {
        let asked = known.get(&server.node_id).map(|answer| answer.generation);
        if is_peer(&server.node_id)
            && asked != Some(server.generation)
            && let Some(report) = local.report_of(&server).await
        {
            let generation = server.generation;
            known.insert(server.node_id, Answer { generation, report });
        }
    }
}

/// Finds the memory that the quota follows. The leader writes a small server to the log, so that
/// the next leader follows it too, although the state may be full by then.
async fn follow_memory(local: &Local, known: &Reports, bytes: usize) {
    let quota = &local.writes.quota;
    let own_memory = local.workers().memory();
    let own = local.gossip.own().node_id;
    let peers = local.raft.status().peers;
    let memory_of = |id| match known.get(&id) {
        Some(answer) => Some(answer.report.memory),
        None => (id == own).then_some(own_memory),
    };
    let servers = peers.iter().map(|server| memory::Server {
        name: server.peer.name.clone(),
        is_voter: server.is_voter,
        memory: memory_of(server.peer.node_id),
    });
    let servers: Vec<_> = servers.collect();
    let usual = memory::usual(&servers).unwrap_or(own_memory);
    quota.memory.store(usual, Ordering::Relaxed);

    let now = local.state().limits().small_server.as_deref().cloned();
    let wanted = memory::server_limiting_quota(&servers, now.as_ref(), bytes);
    let answered = servers.into_iter().filter_map(|server| {
        let memory = server.memory?;
        let name = server.name;
        Some(SmallServer { memory, name })
    });
    *lock(&quota.smallest) = answered.chain(now.clone()).min();
    if wanted != now && local.is_leader() {
        let command = Command::SetLimits(LimitsCommand(Change::Follow(wanted).into()));
        // The next poll tries again.
        local.writes.write_beyond_quota(&command).await;
    }
}

/// Warns if the quota is too large for the smallest server. That server may have joined after the
/// quota was set, or be too small to lower the default quota.
fn quota_above_memory(local: &Local) -> Option<Warning> {
    let SmallServer { memory, name } = lock(&local.writes.quota.smallest).clone()?;
    let state = local.state();
    let quota = local.writes.quota.of(&state);
    // An operator may give up the room for a restore, but any server may have to install a snapshot.
    let states = if state.limits().quota.is_some() { 2 } else { 3 };
    (memory / states < quota).then(|| {
        let [quota, memory] = [quota, memory].map(bytes::format);
        Warning::new(
            format!("the quota of {quota} does not protect the server {name}, which has {memory}"),
            "Give that server more memory, or lower the quota with `quorate operator limits set \
             -quota=SIZE`.",
        )
    })
}

/// Only the leader writes a line for a write, so one server without the log leaves gaps in it.
fn audit_trouble(local: &Local, others: &Reports) -> Option<Warning> {
    let counts_for = WarningCode::AuditLinesLost.clear_after();
    if let Some(why) = local.audit_log.as_ref()?.trouble(counts_for) {
        return Some(lines_lost(&why));
    }
    let name = &others
        .values()
        .find(|answer| !answer.report.is_audited)?
        .report
        .smallest_server;
    Some(Warning::new(
        format!("{name} writes no audit log, so no write is recorded while it leads"),
        "Give all servers the same `audit` block, and restart them.",
    ))
}

fn lines_lost(why: &str) -> Warning {
    Warning::new(
        format!("the audit log loses lines: {why}"),
        "Repair the disk or the path of `audit.sink` on this server. If requests are the cause, \
         stop their sender, which `quorate operator limits show` lists among the callers, and \
         restart this server to begin a new day.",
    )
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
