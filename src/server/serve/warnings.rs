//! Keeps every agent's last report in the leader's memory, and sums the reports up (ADR 66).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_api::fleet::{Fleet, NodeReport, REPORT_INTERVAL, WarningGroup};
use quorate_base::acl::{Authorizer, Level, Resource};
use quorate_base::host::lock;
use quorate_base::types::{ListedWarning, MemberStatus, NodeId, NodeName, WarningCode};
use tokio::time::Instant;

use super::local::Local;
use crate::protocol::{Response, call};

/// How long a follower waits for the leader to take a report.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the summary for the agent's statistics is reused, because many requests read those.
const SUMMARY_KEPT: Duration = Duration::from_secs(1);

/// How many clients without gossip are heard. The others are refused, and then report seldom.
const CUT_OFF_MAX: usize = 100;

/// A report, and when it expires.
type StoredReport = (NodeReport, Instant);
/// The summary of all agents, and when it was made.
type Summary = (Arc<Fleet>, Instant);

/// What the leader knows of the agents' warnings.
#[derive(Debug, Default)]
pub(super) struct Reports {
    by_node: Mutex<BTreeMap<NodeId, StoredReport>>,
    cut_off: Mutex<CutOff>,
    /// When each agent has last reported without saying that it cannot write.
    writable_at: Mutex<BTreeMap<NodeId, Instant>>,
    summary: Mutex<Option<Summary>>,
}

/// The reports of the clients that gossip does not reach. A certificate proves only their names.
#[derive(Debug, Default)]
struct CutOff(BTreeMap<NodeName, StoredReport>);

impl CutOff {
    /// Replaces the node's earlier report. Returns whether this one is kept.
    fn store(&mut self, report: &NodeReport, expires: Instant) -> bool {
        self.0.remove(&report.name);
        if !report.is_cut_off() {
            return false;
        }
        self.0.retain(|_, (_, expires)| *expires > Instant::now());
        let has_room = self.0.len() < CUT_OFF_MAX;
        if has_room {
            self.0
                .insert(report.name.clone(), (report.clone(), expires));
        }
        has_room
    }

    fn current(&self) -> impl Iterator<Item = &NodeReport> {
        let stored = self.0.values();
        let current = stored.filter(|(_, expires)| *expires > Instant::now());
        current.map(|(report, _)| report)
    }
}

impl Local {
    /// Brings a report to the leader, and returns whether it has arrived. Its agent does the retries.
    pub async fn deliver_report(&self, report: NodeReport) -> bool {
        if self.is_leader() {
            return self.store_report(report);
        }
        lock(&self.reports.by_node).clear();
        lock(&self.reports.writable_at).clear();
        let Some(leader) = self.leader() else {
            return false;
        };
        let call = call::report(report.bounded());
        call.send(&self.pool, leader, FORWARD_TIMEOUT).await.is_ok()
    }

    /// Keeps the report of a member or of a client that is cut off, if this server leads.
    pub fn store_report(&self, report: NodeReport) -> bool {
        if !self.is_leader() {
            return false;
        }
        let (roster, report, now) = (self.gossip.roster(), report.bounded(), Instant::now());
        // This allows for one lost report.
        let expiry = |fleet| now + REPORT_INTERVAL.at(fleet) * 5 / 2;
        let is_cut_off = lock(&self.reports.cut_off).store(&report, expiry(roster.len()));
        let member = roster.get(report.node_id);
        if member.is_none_or(|member| member.info.name != report.name) {
            return is_cut_off;
        }
        let is_own = report.node_id == self.gossip.own().node_id;
        let mut reports = lock(&self.reports.by_node);
        if is_own {
            reports.retain(|_, (_, expires)| *expires > now);
            lock(&self.reports.writable_at).retain(|id, _| roster.get(*id).is_some());
        }
        let mut codes = report.warnings.iter().map(|warning| &warning.code);
        if !codes.any(|code| code == WarningCode::CatalogNotWritable.as_str()) {
            lock(&self.reports.writable_at).insert(report.node_id, now);
        }
        reports.insert(report.node_id, (report, expiry(roster.alive())));
        true
    }

    /// Whether an agent has reported to this leader. It has then been admitted at a server port.
    pub fn has_reported(&self, node: NodeId) -> bool {
        lock(&self.reports.by_node).contains_key(&node)
    }

    /// When an agent has last told this leader that it can write to the catalog.
    pub fn writable_at(&self, node: NodeId) -> Option<Instant> {
        lock(&self.reports.writable_at).get(&node).copied()
    }

    /// The summary of all agents without their notes, while this server leads.
    pub fn fleet(&self) -> Option<Arc<Fleet>> {
        if !self.is_leader() {
            return None;
        }
        let mut summary = lock(&self.reports.summary);
        summary.take_if(|(_, at)| at.elapsed() >= SUMMARY_KEPT);
        let (fleet, _) = summary.get_or_insert_with(|| {
            let mut fleet = self.sum_up(None, |_| true);
            fleet.take_notes();
            (fleet.into(), Instant::now())
        });
        Some(Arc::clone(fleet))
    }

    /// Sums up all agents that the caller may read, or only the one named `node`.
    pub(super) fn show_fleet(&self, node: Option<&str>, rights: &Authorizer) -> Response {
        if !self.is_leader() {
            return Response::NotLeader;
        }
        let mut fleet = self.sum_up(node, |name| {
            rights.allows(Resource::Node, Level::Read, name)
        });
        for group in &mut fleet.warnings {
            redact(group, rights);
        }
        Response::Fleet(Box::new(fleet))
    }

    /// Lists only the leader's own warnings.
    pub(super) fn list_warnings(&self, rights: &Authorizer) -> Response {
        let mut own = self.sum_up(Some(self.gossip.own().name.as_str()), |_| true);
        own.take_notes();
        // The sender tries again, and a new leader has its own report within a second.
        if !self.is_leader() || own.unknown.count > 0 {
            return Response::NotLeader;
        }
        let listed = own.warnings.into_iter().map(|mut group| {
            redact(&mut group, rights);
            ListedWarning {
                code: group.code,
                line: group.message,
                advice: group.hint,
            }
        });
        Response::Warnings(listed.collect())
    }

    fn sum_up(&self, only: Option<&str>, may_read: impl Fn(&str) -> bool) -> Fleet {
        let roster = self.gossip.roster();
        let alive = roster
            .iter()
            .filter(|member| member.status == MemberStatus::Alive);
        let mut agents: Vec<_> = alive.map(|member| &member.info).collect();
        // A server's warning is often the cause of the clients', and no client's text may displace it.
        agents.sort_unstable_by_key(|agent| (agent.server().is_none(), agent.name.as_str()));
        let now = Instant::now();
        let reports = lock(&self.reports.by_node);
        let cut_off = lock(&self.reports.cut_off);
        let mut outside: BTreeMap<_, _> = cut_off
            .current()
            .map(|report| (report.name.as_str(), &report.warnings))
            .collect();
        let is_asked_for = |name: &str| only.is_none_or(|only| only.eq_ignore_ascii_case(name));
        let mut fleet = Fleet::default();
        for agent in agents {
            let name = agent.name.as_str();
            outside.remove(name);
            if !may_read(name) {
                fleet.filtered = true;
            } else if is_asked_for(name) {
                let warnings = reports
                    .get(&agent.node_id)
                    .filter(|(report, expires)| {
                        report.generation == agent.generation && *expires > now
                    })
                    .map(|(report, _)| report.warnings.as_slice());
                fleet.add(name, &agent.build, warnings);
            }
        }
        for (name, warnings) in outside {
            if may_read(name) && is_asked_for(name) {
                fleet.add_warnings(name, warnings);
            }
        }
        fleet
    }
}

/// Shows a caller no more than the agent's own `/v1/agent/why` would.
fn redact(group: &mut WarningGroup, rights: &Authorizer) {
    let author = group.nodes.first().map_or("", String::as_str);
    let reads_callers = rights.allows(Resource::Acl, Level::Read, "")
        && rights.reads_all(Resource::Node)
        && rights.reads_all(Resource::Key);
    if !rights.allows(Resource::Agent, Level::Read, author) {
        ListedWarning::HIDDEN.clone_into(&mut group.message);
        group.hint.clear();
    } else if group.code == WarningCode::StateFilledBy.as_str() && !reads_callers {
        ListedWarning::CALLERS_HIDDEN.clone_into(&mut group.message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn few_clients_that_are_cut_off_are_heard_and_only_while_they_report() {
        let report = |number: usize, code: &str| NodeReport {
            node_id: NodeId::new(1),
            name: format!("n{number}").parse().unwrap(),
            generation: 1,
            warnings: vec![ListedWarning {
                code: code.to_owned(),
                line: String::new(),
                advice: String::new(),
            }],
        };
        let (mut cut_off, lifetime) = (CutOff::default(), Duration::from_secs(25));
        let mut store =
            |number, code| cut_off.store(&report(number, code), Instant::now() + lifetime);
        let kept = (0..10_000).filter(|number| store(*number, "no-servers"));
        assert_eq!(kept.count(), CUT_OFF_MAX);
        assert!(store(0, "address-gone"));
        assert!(!store(0, "disk-slow"));
        assert!(store(500, "no-servers") && !store(501, "no-servers"));
        tokio::time::advance(lifetime).await;
        assert!(store(501, "no-servers"));
        assert_eq!(cut_off.current().count(), 1);
    }
}
