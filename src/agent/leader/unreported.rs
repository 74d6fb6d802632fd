//! Takes the services of an agent out of DNS while it gossips, but can no longer write to the servers
//! (ADR 76). The catalog would otherwise show the last state of their checks for ever.
//!
//! Each such service gets a critical check of its own. The node gets none, so its sessions stay.
//! Only members are judged, which leaves out external nodes and those that still run Consul.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::fleet::REPORT_INTERVAL;
use quorate_base::log::{info, warn};
use quorate_base::types::{Check, Health, Member, MemberStatus, NodeId};
use quorate_gossip::Roster;
use quorate_raft::Raft;
use quorate_state::{
    Answer, ChecksOf, Command, Deregistration, Instance, Query, Registration, State,
};
use tokio::time::Instant;

/// The start of the id of such a check. The service's id follows.
const CHECK_PREFIX: &str = "_agent_unreported:";
/// How long an agent may go without a report, at least.
const GRACE: Duration = Duration::from_mins(1);
const ROUND: Duration = Duration::from_secs(2);
/// If more than this share of the agents is late, and at least [`MANY`], the cause is more likely at
/// the servers. Kubernetes stops its evictions at the same share.
const MUCH_PERCENT: usize = 55;
const MANY: usize = 3;

/// A node's name in lower case, and the id of one of its services.
type Marked = (String, String);

/// What one leader knows about the agents' reports.
#[derive(Debug)]
pub(super) struct Unreported {
    /// Since when this leader has seen each member alive.
    alive_since: BTreeMap<NodeId, Instant>,
    marked: BTreeSet<Marked>,
    /// The members that were late under an earlier leader, and have yet to report to this one.
    inherited: BTreeSet<String>,
    due: Instant,
}

impl Unreported {
    pub(super) fn new(state: &State) -> Self {
        let critical = match state.answer(&Query::Checks(ChecksOf::State(Some(Health::Critical)))) {
            Answer::Checks(all) => all,
            _ => Vec::new(),
        };
        let mut marked = BTreeSet::new();
        for entry in critical {
            if entry.check.id.starts_with(CHECK_PREFIX) {
                let service = entry.check.service_id.clone();
                marked.insert((entry.node.to_ascii_lowercase(), service));
            }
        }
        Self {
            alive_since: BTreeMap::new(),
            inherited: marked.iter().map(|(node, _)| node.clone()).collect(),
            marked,
            due: Instant::now(),
        }
    }

    /// Adds and removes the checks. `reported_at` tells when a member last said that it can write.
    pub(super) async fn sweep(
        &mut self,
        raft: &Raft,
        roster: &Roster,
        reported_at: impl Fn(NodeId) -> Option<Instant>,
    ) {
        if Instant::now() < self.due {
            return;
        }
        self.due = Instant::now() + ROUND;
        let state = raft.state();
        let mut wanted = withheld(&state, &self.late(&state, roster, reported_at));
        // The check of a failed member stays, because its `serfHealth` may not be critical yet.
        let has_failed = |node: &str| {
            let member = state.node_id(node).and_then(|id| roster.get(id));
            member.is_some_and(|member| member.status == MemberStatus::Failed)
        };
        let (kept, over): (Vec<_>, Vec<_>) = (self.marked.iter().cloned())
            .partition(|mark| wanted.contains_key(mark) || has_failed(&mark.0));
        let is_there = |(node, service): &Marked| state.health(node, &check_id(service)).is_some();
        let marked = wanted.keys().cloned().chain(kept).collect();
        wanted.retain(|mark, _| !is_there(mark));
        let removals = over.iter().filter(|mark| is_there(mark)).map(removal);
        let commands: Vec<_> = wanted.values().map(registration).chain(removals).collect();
        self.marked.extend(wanted.into_keys());
        for command in commands {
            if let Err(error) = raft.write(command).await {
                warn!(target: "agent.server", %error, "cannot update the services of a silent agent, will retry");
                return;
            }
        }
        self.marked = marked;
    }

    /// The lower-case names of the live members whose report is overdue; none if that is much of the fleet.
    fn late(
        &mut self,
        state: &State,
        roster: &Roster,
        reported_at: impl Fn(NodeId) -> Option<Instant>,
    ) -> BTreeSet<String> {
        let (now, before) = (Instant::now(), std::mem::take(&mut self.alive_since));
        let grace = GRACE.max(REPORT_INTERVAL.at(roster.alive()) * 5 / 2);
        let (mut late, mut clients) = (BTreeSet::new(), 0);
        let is_alive = |member: &&Member| member.status == MemberStatus::Alive;
        for member in roster.iter().filter(is_alive) {
            let id = member.info.node_id;
            let since = before.get(&id).copied().unwrap_or(now);
            self.alive_since.insert(id, since);
            clients += usize::from(member.info.server().is_none());
            let reported = reported_at(id);
            let is_overdue = now - reported.map_or(since, |at| at.max(since)) >= grace;
            if (is_overdue || reported.is_none() && !self.inherited.is_empty())
                && let Some(name) = state.name_of_node(id)
                && (is_overdue || self.inherited.contains(&name))
            {
                late.insert(name);
            }
        }
        self.inherited.retain(|name| late.contains(name));
        if late.len() >= MANY && late.len() * 100 > clients * MUCH_PERCENT {
            late.clear();
        }
        late
    }
}

/// The instances on `late` nodes, apart from those whose service has no healthy instance elsewhere.
fn withheld(state: &State, late: &BTreeSet<String>) -> BTreeMap<Marked, Instance> {
    let services =
        late.iter().flat_map(
            |node| match state.answer(&Query::NodeItems { node: node.clone() }) {
                Answer::NodeItems(Some(items)) => items.services,
                _ => Vec::new(),
            },
        );
    let names = services.map(|entry| entry.service.name.to_lowercase());
    let mut names: BTreeSet<String> = names.collect();
    // The leader itself knows whether a server works.
    names.remove(super::member_nodes::CONSUL);
    let node = |instance: &Instance| instance.node.info.name.as_str().to_ascii_lowercase();
    let mut withheld = BTreeMap::new();
    for service in names {
        let Answer::Instances(all) = state.answer(&Query::Instances {
            service: Some(service),
        }) else {
            continue;
        };
        let is_late = |instance: &Instance| late.contains(&node(instance));
        let is_fit =
            |instance: &Instance| !is_late(instance) && instance.health() != Health::Critical;
        if all.iter().any(is_fit) {
            for instance in all.into_iter().filter(is_late) {
                let mark = (node(&instance), instance.service.service.id.clone());
                withheld.insert(mark, instance);
            }
        }
    }
    withheld
}

fn check_id(service: &str) -> String {
    format!("{CHECK_PREFIX}{service}")
}

fn registration(instance: &Instance) -> Command {
    let (node, service) = (&instance.node.info, &instance.service.service.id);
    info!(target: "agent.server", member = %node.name, service, "agent cannot write to the servers, marking its service critical");
    Command::Register(vec![Registration {
        node: node.clone(),
        skip_node_update: true,
        service: None,
        checks: vec![Check {
            id: check_id(service),
            name: "Agent Reports".to_owned(),
            status: Health::Critical,
            output:
                "The agent cannot write to the servers, so the health of this service is unknown. \
                     Run `quorate status` on its node."
                    .to_owned(),
            service_id: service.clone(),
            ..Check::default()
        }],
    }])
}

fn removal((node, service): &Marked) -> Command {
    Command::Deregister(Deregistration {
        node: node.clone(),
        service_id: None,
        check_id: Some(check_id(service)),
    })
}

#[cfg(test)]
mod tests {
    use quorate_base::types::Role;
    use quorate_base::types::testing::member;
    use quorate_state::testing::{after, check, on_node, register, service};

    use super::*;

    /// The catalog and the member list of the clients `n1` to `n5`, which all run `web`.
    fn fleet(more: &[Command]) -> (State, Roster) {
        let (mut commands, mut members) = (Vec::new(), Vec::new());
        for n in 1..=5 {
            let name = format!("n{n}");
            commands.push(register(n.into(), &name, n));
            commands.push(on_node(&name, service("web", "web"), Vec::new()));
            members.push(member(n, &name, MemberStatus::Alive, Role::Client));
        }
        (after(&[&commands, more].concat()), Roster::of(&members))
    }

    #[tokio::test(start_paused = true)]
    async fn agents_are_late_after_the_leaders_grace_unless_most_are() {
        let (state, roster) = fleet(&[]);
        let mut leader = Unreported::new(&state);
        let mut late = |silent: &[u128]| {
            let reports = |id| !silent.iter().any(|n| NodeId::new(*n) == id);
            Vec::from_iter(leader.late(&state, &roster, |id| reports(id).then(Instant::now)))
        };
        assert_eq!(late(&[1, 2]), [""; 0]);
        tokio::time::advance(GRACE).await;
        assert_eq!(late(&[1, 2]), ["n1", "n2"]);
        assert_eq!(late(&[1, 2, 3]), [""; 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn new_leader_keeps_a_verdict_until_that_agent_reports() {
        let critical = check(&check_id("web"), "web", Health::Critical);
        let (state, roster) = fleet(&[on_node("n1", None, vec![critical])]);
        let mut leader = Unreported::new(&state);
        assert_eq!(
            Vec::from_iter(leader.late(&state, &roster, |_| None)),
            ["n1"]
        );
        assert!(
            leader
                .late(&state, &roster, |_| Some(Instant::now()))
                .is_empty()
        );
    }

    #[test]
    fn service_keeps_its_last_healthy_instance() {
        let failing = vec![check("c", "db", Health::Critical)];
        let (state, _) = fleet(&[
            on_node("n1", service("db", "db"), Vec::new()),
            on_node("n2", service("db", "db"), failing),
        ]);
        let found = withheld(&state, &["n1".to_owned()].into());
        assert_eq!(
            found.into_keys().collect::<Vec<_>>(),
            [("n1".into(), "web".into())]
        );
    }
}
