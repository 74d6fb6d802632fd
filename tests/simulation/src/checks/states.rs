//! Follows the states that the servers reach. The newest one is what the other checks take as the
//! cluster's state, and any two at the same index must be equal in every table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_base::types::{ClusterId, Health, Session, SessionBehavior};
use quorate_state::{Answer, CatalogNode, Query, SessionsOf, State};

use super::{Check, View};
use crate::computer::Computer;
use crate::coverage::Event;
use crate::story;
use crate::workload::{BEHAVIORS, History, SERVICE};

/// The states of one cluster.
#[derive(Debug)]
pub struct States {
    /// The first state that was seen at each raft index. Clones of a state share their memory.
    reached: BTreeMap<u64, State>,
    /// Each server's start, and the end of its log, at the last survey.
    logs: BTreeMap<usize, (Option<u64>, u64)>,
    /// A cluster whose survivor still runs. The successor has another state at the survivor's last index.
    pub lost: Option<ClusterId>,
}

impl Default for States {
    fn default() -> Self {
        Self {
            reached: [(0, State::default())].into(),
            logs: BTreeMap::new(),
            lost: None,
        }
    }
}

impl States {
    /// The state with the highest index.
    pub fn newest(&self) -> &State {
        self.reached.values().next_back().unwrap()
    }

    fn is_lost(&self, server: &Computer) -> bool {
        self.lost.is_some() && server.cluster() == self.lost
    }

    /// Takes a server's state if it is the newest, and tells the programs what they need of it.
    pub fn follow(&mut self, server: &Computer, history: &History) {
        if self.is_lost(server) {
            return;
        }
        let (last, before) = self.reached.last_key_value().unwrap();
        let newer = server.with_raft(|raft| {
            let index = *raft.applied().borrow();
            (index > *last).then(|| (index, raft.state()))
        });
        let Some((index, state)) = newer.flatten() else {
            return;
        };
        let (mut log, now) = (history.lock(), story::now());
        if state.index_of(&instances()) != before.index_of(&instances()) {
            let nodes = healthy_instances(&state).into_iter();
            let healthy: BTreeSet<_> = nodes.map(|it| it.info.address.parse().unwrap()).collect();
            log.healthy.push((now, healthy));
        }
        for behavior in BEHAVIORS {
            let key = log.key(&format!("lock/{behavior}"));
            if [before, &state].iter().any(|it| holder(it, &key).is_some()) {
                log.last_held.insert(key.clone(), now);
            }
            check_lock(before, &state, &key);
        }
        self.reached.insert(index, state);
    }

    /// Compares each server's state with the one that was first seen at its index.
    pub fn compare(&mut self, view: &View<'_>) {
        for (at, server) in view.servers() {
            let own =
                server.with_raft(|raft| (*raft.applied().borrow(), raft.state(), raft.status()));
            let Some((index, state, status)) = own.filter(|_| !self.is_lost(server)) else {
                continue;
            };
            if let Some(first) = self.reached.get(&index) {
                Check::ServersHaveEqualStates.that(*first == state, || {
                    format!(
                        "{} at index {index}: {}",
                        server.role.name,
                        difference(first, &state)
                    )
                });
            }
            let log = (server.started(), status.last_log.map_or(0, |it| it.0));
            let snapshot = status.snapshot.map_or(0, |it| it.0);
            let before = self.logs.insert(at, log);
            if before.is_some_and(|(started, end)| started == log.0 && snapshot > end + 30) {
                Event::SnapshotInstalled.count();
            }
        }
    }

    /// Whether all servers have reached the newest state.
    pub fn is_everywhere(&self, view: &View<'_>) -> bool {
        let newest = self.reached.keys().next_back().copied();
        let applied = |it: &Computer| it.with_raft(|raft| *raft.applied().borrow());
        view.servers().all(|(_, it)| applied(it) == newest)
    }
}

/// Checks that a lock has a live holder, and that the end of a session did what it had asked for.
fn check_lock(before: &State, after: &State, key: &str) {
    let (Some(old), new) = (holder(before, key), holder(after, key)) else {
        return;
    };
    let find = |state| sessions(state).into_iter().find(|it| it.id == old);
    if new == Some(old) && after.index_of(&all_sessions()) == before.index_of(&all_sessions()) {
        return;
    }
    if let (Some(session), None) = (find(before), find(after)) {
        let is_kept = matches!(
            query(
                after,
                Query::KvGet {
                    key: key.to_owned()
                }
            ),
            Answer::Entry(Some(_))
        );
        let fits = new != Some(old) && (is_kept || session.behavior == SessionBehavior::Delete);
        Check::LockEndsWithSession.that(fits, || format!("{key} after the end of {session:?}"));
    }
}

/// Where the debug output of two states first differs.
fn difference(first: &State, other: &State) -> String {
    let [first, other] = [first, other].map(|it| format!("{it:?}"));
    let same = first
        .bytes()
        .zip(other.bytes())
        .take_while(|(a, b)| a == b)
        .count();
    let [first, other] = [first, other].map(|it| {
        it.chars()
            .skip(same.saturating_sub(200))
            .take(400)
            .collect::<String>()
    });
    format!("it has\n{other}\nwhere another had\n{first}")
}

fn query(state: &State, query: Query) -> Answer {
    state.query(&query).1
}

fn instances() -> Query {
    let service = Some(SERVICE.to_owned());
    Query::Instances { service }
}

const fn all_sessions() -> Query {
    Query::Sessions(SessionsOf::All)
}

fn holder(state: &State, key: &str) -> Option<quorate_base::types::SessionId> {
    let key = key.to_owned();
    match query(state, Query::Key { key }) {
        Answer::Locked(entries) => entries.first()?.session,
        other => unreachable!("{other:?}"),
    }
}

/// All sessions.
pub fn sessions(state: &State) -> Vec<Session> {
    match query(state, all_sessions()) {
        Answer::Sessions(all) => all.into_iter().map(|it| it.session).collect(),
        other => unreachable!("{other:?}"),
    }
}

/// The nodes with an instance of the applications' service that has no critical check.
pub fn healthy_instances(state: &State) -> Vec<Arc<CatalogNode>> {
    let Answer::Instances(mut all) = query(state, instances()) else {
        unreachable!()
    };
    all.retain(|it| {
        it.checks
            .iter()
            .all(|entry| entry.check.status != Health::Critical)
    });
    all.into_iter().map(|it| it.node).collect()
}

/// The nodes of the catalog that have an agent, each with its `serfHealth`.
pub fn agent_nodes(state: &State) -> Vec<(CatalogNode, Health)> {
    let Answer::CatalogNodes(nodes) = query(state, Query::CatalogNodes) else {
        unreachable!()
    };
    let Answer::Checks(checks) = query(state, Query::Checks(quorate_state::ChecksOf::State(None)))
    else {
        unreachable!()
    };
    let checks = checks
        .iter()
        .filter(|entry| entry.check.id == quorate_state::SERF_HEALTH);
    let health: BTreeMap<_, _> = checks
        .map(|it| (it.node.as_str(), it.check.status))
        .collect();
    let with_health = |node: CatalogNode| {
        let health = *health.get(node.info.name.as_str())?;
        Some((node, health))
    };
    nodes.into_iter().filter_map(with_health).collect()
}
