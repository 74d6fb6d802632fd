//! Tells the operator how full the state is and who fills it: on request, and in warnings.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use super::callers::heaviest;
use crate::acl::Authorizer;
use crate::agent::common::every;
use crate::agent::common::members::other_servers;
use crate::agent::common::warnings::Warnings;
use crate::agent::protocol::{Response, call, upgrade};
use crate::agent::route::handlers::local::Local;
use crate::agent::route::handlers::majority;
use crate::api::limits::{Prefix, Rate, Report, Scope};
use crate::api::{NodeError, ROW_BYTES};
use crate::state::limits::Change;
use crate::state::quota::{Part, Share, Writer};
use crate::types::{Announcement, bytes};
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many callers and prefixes a report lists.
const SHOWN: usize = 10;
/// How many callers each server contributes. A caller that none ranks so high is not heavy.
const CALLERS_PER_SERVER: usize = 64;
/// The smallest quota that an operator can set, in bytes. A smaller one lacks its unit.
const QUOTA_MIN: usize = 1 << 20;

impl Local {
    /// The report, with the names that `reader` may see.
    pub(in crate::agent::route) async fn limits_for(
        &self,
        scope: Scope,
        reader: &Authorizer,
    ) -> Response {
        self.limits(scope)
            .await
            .map_or_else(Response::Failed, |mut report| {
                report.hide(reader);
                Response::Limits(Box::new(report))
            })
    }

    /// Any server can report, also without a leader.
    async fn limits(&self, scope: Scope) -> Result<Report, NodeError> {
        let mut report = Report {
            memory: self.writes.quota.own_memory,
            smallest_server: self.gossip.own().name.to_string(),
            callers: heaviest(self.writes.callers.all(), CALLERS_PER_SERVER),
            ..Report::default()
        };
        if scope == Scope::Server {
            return Ok(report);
        }
        let servers = self.other_servers();
        let answers = join_all(servers.iter().map(|it| self.report_of(it))).await;
        for (server, answer) in servers.iter().zip(answers) {
            let Some(theirs) = answer else {
                report.silent_servers.push(server.name.to_string());
                continue;
            };
            report.callers.extend(theirs.callers);
            if theirs.memory < report.memory {
                (report.memory, report.smallest_server) = (theirs.memory, theirs.smallest_server);
            }
        }
        let state = self.state();
        let (quota, limits) = (self.writes.quota.of(&state), state.limits().clone());
        let (bytes, parts) = (state.bytes(), state.shares(quota, Writer::Heavy).into());
        let work = ROW_BYTES * state.key_count();
        let largest = self
            .workers()
            .run(work, move || Ok(state.largest_prefixes(SHOWN)))
            .await?;
        let rates = limits.rates.iter().map(|((subject, name), rates)| Rate {
            subject: *subject,
            name: name.clone(),
            reads: rates.reads,
            writes: rates.writes,
        });
        Ok(Report {
            quota,
            quota_is_set: limits.quota.is_some(),
            bytes,
            parts,
            prefixes: largest
                .into_iter()
                .map(|(name, keys, bytes)| Prefix { name, keys, bytes })
                .collect(),
            callers: heaviest(report.callers, SHOWN),
            rates: rates.collect(),
            ..report
        })
    }

    /// Refuses a quota that is certainly a mistake.
    pub(in crate::agent::route) fn check_limits(&self, change: &Change) -> Result<(), NodeError> {
        let memory = self.writes.quota.memory.load(Ordering::Relaxed);
        match change {
            Change::Quota(Some(quota)) if !(QUOTA_MIN..=memory).contains(quota) => {
                Err(NodeError::Invalid(format!(
                    "the quota has to be between 1 MiB and the memory of the smallest server, {}",
                    bytes::format(memory)
                )))
            }
            _ => Ok(()),
        }
    }

    fn other_servers(&self) -> Vec<std::sync::Arc<Announcement>> {
        let members = self.gossip.servers();
        let others = other_servers(&members, self.gossip.own().node_id);
        others.map(|it| std::sync::Arc::clone(&it.says)).collect()
    }

    async fn report_of(&self, server: &Announcement) -> Option<Report> {
        let role = server
            .server()
            .filter(|_| upgrade::runs(upgrade::V0_5, server))?;
        majority::ask(call::limits(Scope::Server), &self.pool, role.rpc_addr).await
    }
}

/// Follows the memory of the other servers, and warns before the state is full. Runs until the agent
/// stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn watch(local: Local, warnings: Warnings) {
    let (mut tick, mut memories, mut named_at) = (every(POLL_INTERVAL), BTreeMap::new(), 0_usize);
    let quota = &local.writes.quota;
    loop {
        tick.tick().await;
        let trouble = local.audit_log.as_ref().and_then(|it| it.trouble());
        warnings.set(
            WarningCode::AuditLinesLost,
            trouble.map(|why| {
                Warning::new(
                    format!("the audit log loses lines: {why}"),
                    "Repair the disk or the path of `audit.sink` on this server.",
                )
            }),
        );
        // A server is asked once per start, and counts for as long as it is in the raft
        // configuration, because it has to be able to start again.
        let peers = local.raft.status().peers;
        let is_peer = |id: &_| peers.iter().any(|it| it.peer.node_id == *id);
        memories.retain(|id, _| is_peer(id));
        for server in local
            .other_servers()
            .iter()
            .filter(|it| is_peer(&it.node_id))
        {
            let known = memories
                .get(&server.node_id)
                .map(|(generation, _)| *generation);
            if known != Some(server.generation)
                && let Some(report) = local.report_of(server).await
            {
                memories.insert(server.node_id, (server.generation, report.memory));
            }
        }
        let smallest = memories
            .values()
            .map(|it| it.1)
            .fold(quota.own_memory, usize::min);
        quota.memory.store(smallest, Ordering::Relaxed);

        let state = local.state();
        let (size, shares) = (state.bytes(), state.shares(quota.of(&state), Writer::Heavy));
        let full = shares.into_iter().filter(|it| it.bytes >= it.limit / 4 * 3);
        let full = full.max_by_key(|it| it.bytes);
        warnings.set(WarningCode::StateNearlyFull, full.map(nearly_full));
        drop(state);
        // The names stay while the size does, so that they outlast the program that filled it.
        match full {
            Some(full) if size.abs_diff(named_at) > named_at / 16 => {
                let report = local.limits(Scope::Cluster).await.ok();
                named_at = report.as_ref().map_or(0, |_| size);
                warnings.set(
                    WarningCode::StateFilledBy,
                    report.and_then(|it| filled_by(full, &it)),
                );
            }
            Some(_) => {}
            None => {
                named_at = 0;
                warnings.set(WarningCode::StateFilledBy, None);
            }
        }
    }
}

fn nearly_full(full: Share) -> Warning {
    let (part, limit) = (full.part.as_str(), bytes::format(full.limit >> 20 << 20));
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

fn filled_by(full: Share, report: &Report) -> Option<Warning> {
    let writer = report.callers.iter().max_by_key(|it| it.bytes_written);
    // A caller that has written less than this cannot have filled the state.
    let writer = writer
        .filter(|it| it.bytes_written >= full.bytes / 256)
        .map(|it| match it.accessor.as_str() {
            "" => format!("the node {} has written the most", it.node),
            token => format!(
                "the token {token} has written the most, through the node {}",
                it.node
            ),
        });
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
