//! Reports how full the state is and who fills it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use quorate_api::limits::{Prefix, Rate, Report, Scope, Share};
use quorate_api::{NodeError, ROW_BYTES};
use quorate_base::acl::{Authorizer, Kind};
use quorate_base::host::lock;
use quorate_base::types::{Announcement, bytes};
use quorate_gossip::members::other_servers;
use quorate_state::limits::Class;
use quorate_state::limits::callers::{Activity, busiest, largest};
use quorate_state::operator_limits::{Change, EACH, Subject};
use quorate_state::parts::Part;

use super::is_shared;
use crate::protocol::{Response, call};
use crate::serve::local::Local;
use crate::serve::majority;

/// How many callers and prefixes a report lists.
const SHOWN: usize = 10;
/// How many callers each server contributes. A caller that none ranks so high is not busy.
const CALLERS_PER_SERVER: usize = 64;
/// The smallest quota that an operator can set, in bytes. A smaller value means that the unit was
/// forgotten.
const QUOTA_MIN: usize = 1 << 20;

impl Local {
    /// The report, with the names that `reader` may see.
    pub(crate) async fn limits_for(&self, scope: Scope, reader: &Authorizer) -> Response {
        self.limits(scope)
            .await
            .map_or_else(Response::Failed, |mut report| {
                report.hide(reader);
                Response::Limits(Box::new(report))
            })
    }

    /// Any server can report, also without a leader.
    pub(super) async fn limits(&self, scope: Scope) -> Result<Report, NodeError> {
        let additions = lock(&self.writes.quota.callers).additions();
        let activities = lock(&self.writes.quota.callers).activities();
        let report = Report {
            additions: largest(additions, CALLERS_PER_SERVER),
            memory: self.workers().memory(),
            smallest_server: self.gossip.own().name.to_string(),
            callers: busiest(activities, CALLERS_PER_SERVER),
            is_audited: self.audit_log.is_some(),
            ..self.sizes()
        };
        if scope == Scope::Server {
            return Ok(report);
        }
        self.complete(report).await
    }

    /// A report with only the quota and the sizes of the state.
    fn sizes(&self) -> Report {
        let state = self.state();
        let thresholds = self.writes.quota.thresholds(&state);
        let share = |part: Part| {
            let class = if part.holds_records() {
                Class::Record
            } else {
                Class::Data
            };
            let bytes = state.sizes()[part];
            let limit = thresholds
                .limit(class)
                .saturating_sub(state.bytes() - bytes);
            Share { part, bytes, limit }
        };
        Report {
            quota: thresholds.quota,
            quota_is_set: state.limits().quota.is_some(),
            bytes: state.bytes(),
            parts: Part::ALL.map(share).into(),
            ..Report::default()
        }
    }

    /// Adds the other servers' counts, the prefixes and the rates to this server's report.
    async fn complete(&self, mut report: Report) -> Result<Report, NodeError> {
        // A server that does not answer now still limits the quota.
        let smallest = lock(&self.writes.quota.smallest).clone();
        if let Some(smallest) = smallest {
            (report.memory, report.smallest_server) = (smallest.memory, smallest.name);
        }
        let servers = self.other_servers();
        let own = self.gossip.own().node_id;
        let peers = self.raft.status().peers;
        let is_asked = |id| id == own || servers.iter().any(|server| server.node_id == id);
        let failed = peers
            .into_iter()
            .filter(|server| !is_asked(server.peer.node_id));
        report
            .silent_servers
            .extend(failed.map(|server| server.peer.name));
        let answers = join_all(servers.iter().map(|server| self.report_of(server))).await;
        for (server, answer) in servers.iter().zip(answers) {
            let Some(theirs) = answer else {
                report.silent_servers.push(server.name.to_string());
                continue;
            };
            // This server may not have applied a restore or a new quota yet.
            if server.server().map(|role| role.rpc_addr) == self.leader() {
                report.quota = theirs.quota;
                report.quota_is_set = theirs.quota_is_set;
                report.bytes = theirs.bytes;
                report.parts = theirs.parts;
            }
            report.callers.extend(theirs.callers);
            report.additions.extend(theirs.additions);
        }
        let state = self.state();
        let limits = state.limits().clone();
        let work = ROW_BYTES * state.key_count();
        let prefixes = self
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
            prefixes: prefixes
                .into_iter()
                .map(|(name, keys, bytes)| Prefix { name, keys, bytes })
                .collect(),
            callers: busiest(report.callers, SHOWN),
            additions: largest(report.additions, SHOWN),
            rates: rates.collect(),
            ..report
        })
    }

    /// Refuses a change that is certainly a mistake.
    pub(crate) fn check_limits(&self, change: &Change) -> Result<(), NodeError> {
        let memory = self.writes.quota.memory.load(Ordering::Relaxed);
        match change {
            Change::Quota(Some(quota)) if !(QUOTA_MIN..=memory).contains(quota) => {
                Err(NodeError::Invalid(format!(
                    "the quota has to be between 1 MiB and the servers' memory, {}",
                    bytes::format(memory)
                )))
            }
            // The name is not quoted, because it may be the token's secret.
            Change::Rates(subject, name, _) if self.is_leader() && !self.knows(*subject, name) => {
                Err(NodeError::Invalid(
                    "this datacenter knows no such token or node; give an AccessorID or a Node as \
                     `quorate operator limits show` lists them. A node of another datacenter is known \
                     once it has sent a request"
                        .to_owned(),
                ))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a token or node is known. Recent callers count too, because some are not in
    /// the state, such as the servers of other datacenters.
    fn knows(&self, subject: Subject, name: &str) -> bool {
        let state = self.state();
        let callers = lock(&self.writes.quota.callers).activities();
        let is_stored = match subject {
            Subject::Token => {
                let is_built_in = is_shared(name) && !name.is_empty();
                is_built_in || state.acls().get(Kind::Token, name).is_some()
            }
            Subject::Node => state.has_node(name),
        };
        let has_called = |caller: &Activity| match subject {
            Subject::Token => caller.accessor.eq_ignore_ascii_case(name),
            Subject::Node => caller.node.eq_ignore_ascii_case(name),
        };
        let has_rate = state
            .limits()
            .rates
            .contains_key(&(subject, name.to_owned()));
        name == EACH || has_rate || is_stored || callers.iter().any(has_called)
    }

    pub(super) fn other_servers(&self) -> Vec<Arc<Announcement>> {
        let members = self.gossip.servers();
        let others = other_servers(&members, self.gossip.own().node_id);
        others.map(|member| Arc::clone(&member.info)).collect()
    }

    pub(super) async fn report_of(&self, server: &Announcement) -> Option<Report> {
        let role = server.server()?;
        majority::ask(call::limits(Scope::Server), &self.pool, role.rpc_addr).await
    }
}
