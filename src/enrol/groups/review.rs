//! The leader compares the running nodes of each lasting token with their rule, and lets the records of
//! absent ones expire. A review never shuts a node out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_base::host::{Clock, lock, sleep_to_tick};
use quorate_base::log::{debug, info};
use quorate_base::types::{FleetInterval, MemberStatus, NodeId, NodeName, Warning, short_list};
use quorate_directory::{Directory, MachineList};
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::State;
use quorate_state::enrolment::{Admission, Class, Contact, ContactStatus, Digest, Record};
use tokio::time::{Instant, sleep};

use crate::decide::{Candidate, Holder, Lists, Refusal};
use crate::inventory::{Inventory, Reader};
use crate::policy::Policies;
use crate::{Majority, Nodes, Policy, Server, remedy};

const TICK: Duration = Duration::from_secs(1);
/// How often the leader looks whether the review of a group is due. That visits every record.
const SCAN: FleetInterval = FleetInterval {
    least: TICK,
    per_second: 1_000,
};
/// The longest time between two reviews of a group, because a machine can lose its tag unnoticed.
const INTERVAL: Duration = Duration::from_mins(10);
/// The same while a node does not meet its rule, or the list cannot be read.
const RETRY: Duration = Duration::from_secs(15);
/// The first pause after a node has changed. The pauses then double, because a list may lag behind.
const FIRST_PAUSE: Duration = Duration::from_secs(4);

/// A running node of a group, or one that has shown the group's token.
#[derive(Debug)]
struct Node {
    record: Record,
    id: NodeId,
    contact: Contact,
    /// Where gossip finds it, if it has not called from there. It has only stated that address.
    moved_to: Option<IpAddr>,
    /// The digest of the token that it has shown, if no rule has that.
    unknown_token: Option<Digest>,
}

/// What the last review of a group has found.
#[derive(Debug, Default)]
struct Findings {
    at_ms: u64,
    /// Each node as it was then, and why it did not meet the rule.
    nodes: BTreeMap<NodeName, (Node, Option<Refusal>)>,
}

impl Findings {
    /// Whether a new list may end what was found. It does not change a token.
    fn may_heal(&self) -> bool {
        let mut refusals = self
            .nodes
            .values()
            .filter_map(|(_, refusal)| refusal.as_ref());
        refusals.any(|refusal| !matches!(refusal, Refusal::UnknownToken(_)))
    }
}

impl Node {
    fn address(&self) -> IpAddr {
        self.moved_to.unwrap_or(self.contact.address)
    }

    /// Its present record, unless more has happened to the node than a renewal.
    fn unchanged_in<'s>(&self, state: &'s State) -> Option<&'s Record> {
        let name = self.record.name.as_str();
        let record = state.enrolment().record(name)?;
        let contact = state.contact(name)?;
        let renewed = Record {
            renewed_ms: record.renewed_ms,
            ..self.record.clone()
        };
        (*record == renewed
            && (contact.address, contact.token) == (self.contact.address, self.contact.token))
            .then_some(record)
    }

    /// Whether anything has changed since it last met the rule of `group`.
    fn is_unchecked(&self, group: &str) -> bool {
        self.contact.standing == ContactStatus::Unchecked
            || self.moved_to.is_some()
            || self.unknown_token.is_some()
            || self.record.method.group() != Some(group)
    }
}

/// Reviews the nodes of all groups while this server leads.
#[derive(Debug)]
pub struct Reviews {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    clock: Arc<Clock>,
    directory: Directory,
    nodes: Arc<Nodes>,
    majority: Arc<Majority>,
    /// What the last review of each group has found.
    findings: Mutex<BTreeMap<String, Findings>>,
}

impl Reviews {
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        directory: Directory,
        nodes: Arc<Nodes>,
        majority: Arc<Majority>,
    ) -> Self {
        Self {
            policy,
            raft,
            gossip,
            clock,
            directory,
            nodes,
            majority,
            findings: Mutex::default(),
        }
    }

    /// Runs until the agent stops. A reload begins all reviews anew.
    pub(crate) async fn run(&self, server: &impl Server) {
        loop {
            sleep_to_tick(TICK).await;
            lock(&self.findings).clear();
            let policy = self.policy.current();
            if self.may_review(&policy) && self.majority.has_shared_settings() {
                let groups = &policy.rules.token_groups;
                let reviews = join_all(
                    groups
                        .iter()
                        .map(|group| self.watch_group(server, &policy, group)),
                );
                tokio::select! {
                    () = self.expire_without_rule(server, &policy) => {}
                    _ = reviews, if !groups.is_empty() => {}
                }
            }
        }
    }

    fn may_review(&self, policy: &Arc<Policy>) -> bool {
        self.raft.view().borrow().is_leader && Arc::ptr_eq(policy, &self.policy.current())
    }

    /// Lets the records of groups that no longer have a rule expire, for as long as this server may review.
    async fn expire_without_rule(&self, server: &impl Server, policy: &Arc<Policy>) {
        while self.may_review(policy) {
            let state = self.raft.shared_state();
            let absent = self.absent(&state, |group| policy.rules.token_group(group).is_none());
            self.expire(server, &absent).await;
            sleep_to_tick(TICK).await;
        }
    }

    #[expect(clippy::infinite_loop, reason = "a reload or a new leader cancels it")]
    async fn watch_group(&self, server: &impl Server, policy: &Policy, inventory: &Inventory) {
        let group = inventory.rule.group.as_str();
        let mut due = Instant::now();
        let mut pause = INTERVAL;
        let mut last_absent = None;
        loop {
            let state = self.raft.shared_state();
            let nodes = self.nodes_of(&state, policy, group);
            let absent = self.absent(&state, |of| of == group);
            let latest = absent.last().map(|record| record.renewed_ms);
            let has_news = self.follow_nodes(group, &nodes);
            if has_news || latest > last_absent || Instant::now() >= due {
                // The list is begun after the nodes were seen, because addresses are reused.
                let has_work = !nodes.is_empty() || !absent.is_empty();
                let (list, is_whole) = if has_work && inventory.rule.machines.is_some() {
                    let list = self.next_list(inventory).await;
                    (Arc::clone(&list), list.is_complete)
                } else {
                    (Arc::default(), true)
                };
                let lists = Lists::from([(group.to_owned(), list)]);
                let count = nodes.len();
                let nodes = self.review(server, policy, (group, &lists), nodes).await;
                let nobody = |_: &NodeName| Holder::Nobody;
                let expired = policy
                    .situation(&state, &lists, &nobody)
                    .expired(group, &absent);
                self.expire(server, &expired).await;

                let at_ms = self.clock.now_ms();
                let findings = Findings { at_ms, nodes };
                let is_settled = is_whole && findings.nodes.len() == count && !findings.may_heal();
                pause = if has_news { FIRST_PAUSE } else { pause * 2 };
                pause = pause.min(if is_settled { INTERVAL } else { RETRY });
                due = Instant::now() + pause;
                last_absent = latest;
                lock(&self.findings).insert(group.to_owned(), findings);
            }
            sleep(SCAN.at(state.enrolment().len())).await;
        }
    }

    fn nodes_of(&self, state: &State, policy: &Policy, group: &str) -> BTreeMap<NodeName, Node> {
        let roster = self.gossip.roster();
        let node = |record: &Record| {
            let name = record.name.as_str();
            let contact = state.contact(name)?;
            let shown = contact.token.and_then(|digest| policy.group_of(&digest));
            let belongs_to_group = record.method.group() == Some(group) || shown == Some(group);
            if !belongs_to_group || record.is_revoked {
                return None;
            }
            let id = state.node_id(name)?;
            let member = roster
                .get(id)
                .filter(|it| it.status == MemberStatus::Alive)?;
            let advertised = member.info.gossip_addr.ip().to_canonical();
            let moved_to = (advertised != contact.advertised).then_some(advertised);
            let node = Node {
                record: record.clone(),
                id: state.enrolled_id(name)?,
                contact: contact.clone(),
                moved_to,
                unknown_token: if shown.is_none() { contact.token } else { None },
            };
            Some((record.name.clone(), node))
        };
        state.enrolment().records().filter_map(node).collect()
    }

    /// Drops the findings about nodes that have left or lost their names, and returns whether a node needs a review.
    fn follow_nodes(&self, group: &str, nodes: &BTreeMap<NodeName, Node>) -> bool {
        let mut reviews = lock(&self.findings);
        let reviewed = &mut reviews.entry(group.to_owned()).or_default().nodes;
        reviewed.retain(|name, (earlier, _)| {
            let key = nodes.get(name).map(|node| &node.record.public_key);
            key == Some(&earlier.record.public_key)
        });
        let is_reviewed = |name, node: &Node| {
            reviewed.get(name).is_some_and(|(earlier, _)| {
                (&earlier.contact, earlier.moved_to) == (&node.contact, node.moved_to)
            })
        };
        nodes
            .iter()
            .any(|(name, node)| node.is_unchecked(group) && !is_reviewed(name, node))
    }

    async fn next_list(&self, inventory: &Inventory) -> Arc<MachineList> {
        loop {
            let turn = inventory.ask(Reader::Review, &self.directory).await;
            match turn.list {
                Some(list) => return list,
                None => sleep(turn.next_in.max(TICK)).await,
            }
        }
    }

    async fn review(
        &self,
        server: &impl Server,
        policy: &Policy,
        (group, lists): (&str, &Lists),
        nodes: BTreeMap<NodeName, Node>,
    ) -> BTreeMap<NodeName, (Node, Option<Refusal>)> {
        let mut reviewed = BTreeMap::new();
        for (name, node) in nodes {
            let state = self.raft.shared_state();
            // A node that has changed while the list was read, or whose change fails, is reviewed again.
            let Some(record) = node.unchanged_in(&state) else {
                continue;
            };
            let holder = |other: &NodeName| match state.enrolment().record(other.as_str()) {
                _ if *other == name => Holder::Joiner,
                Some(record) if self.nodes.is_running(&state, record) => Holder::Other,
                _ => Holder::Nobody,
            };
            let candidate = Candidate::of_record(record, node.address());
            let verdict = policy
                .situation(&state, lists, &holder)
                .review(&candidate, group);
            let refusal = verdict.as_ref().err().cloned();
            if let Ok(change) = verdict
                && node.moved_to.is_none()
                && let Err(error) = self.write_review(server, &state, &node, change).await
            {
                log_failure(&error);
                continue;
            }
            let refusal = refusal.or_else(|| node.unknown_token.map(Refusal::UnknownToken));
            reviewed.insert(name, (node, refusal));
        }
        reviewed
    }

    async fn write_review(
        &self,
        server: &impl Server,
        state: &State,
        node: &Node,
        mut admission: Admission,
    ) -> Result<(), NodeError> {
        let record = &admission.record;
        let is_changed =
            (&record.method, &record.instance) != (&node.record.method, &node.record.instance);
        if !is_changed && node.contact.standing != ContactStatus::Unchecked {
            return Ok(());
        }
        let contact = Contact {
            checked_ms: Some(self.clock.now_ms()),
            standing: if is_changed {
                ContactStatus::Changed
            } else {
                ContactStatus::Checked
            },
            ..node.contact.clone()
        };
        let member = node.record.name.as_str();
        if is_changed {
            info!(target: "agent.server", member, method = record.method.describe(), instance = record.instance, "an enrolled node has moved");
        }
        // The state then refuses the change if the name has passed to another key meanwhile.
        admission.is_name_in_use = true;
        admission.server_cas = Some(state.server_cas_of(member).unwrap_or_default().to_vec());
        admission.node_id = Some(node.id);
        admission.contact = Some(contact);
        self.nodes.change(server, admission.into()).await?;
        if is_changed {
            self.nodes.tell_nodes();
        }
        Ok(())
    }

    /// The records of the wanted groups that are old enough to expire, the oldest first.
    fn absent<'s>(&self, state: &'s State, is_wanted: impl Fn(&str) -> bool) -> Vec<&'s Record> {
        let now_ms = self.clock.earliest_ms();
        let records = state.enrolment().oldest(Class::ByGroup);
        let old = records.take_while(|record| record.is_stale(now_ms));
        let wanted = old.filter(|record| record.method.group().is_some_and(&is_wanted));
        wanted
            .filter(|record| !state.has_node(record.name.as_str()))
            .collect()
    }

    async fn expire(&self, server: &impl Server, records: &[&Record]) {
        for record in records {
            let member = record.name.as_str();
            let state = self.raft.shared_state();
            // The node may have returned while the list was read.
            if state.enrolment().record(member) == Some(record) {
                let id = state.enrolled_id(member).unwrap_or_default();
                let forgotten = self.nodes.forget_terminated(server, member, id).await;
                if forgotten.inspect_err(log_failure).is_err() {
                    return;
                }
                info!(target: "agent.server", member, "deleted the enrolment of a node that is gone");
            }
        }
    }

    /// When a node last met the rule of its group in a review, and what any review has found against it.
    pub(crate) fn last_review(&self, name: &NodeName) -> (Option<u64>, Option<Warning>) {
        let mut passed_ms = None;
        let mut warning = None;
        for findings in lock(&self.findings).values() {
            match findings.nodes.get(name) {
                None | Some((_, Some(Refusal::NoList(_)))) => {}
                Some((_, None)) => passed_ms = Some(findings.at_ms),
                Some((node, Some(refusal))) => {
                    warning = Some(remedy::explain(refusal, name, node.address()));
                }
            }
        }
        (passed_ms, warning)
    }

    /// The leader's warning about running nodes that do not meet their rule.
    pub fn review_warning(&self) -> Option<Warning> {
        let mut names = Vec::new();
        for findings in lock(&self.findings).values() {
            let failed = findings
                .nodes
                .iter()
                .filter(|(_, (_, refusal))| !matches!(refusal, None | Some(Refusal::NoList(_))));
            names.extend(failed.map(|(name, _)| name.clone()));
        }
        names.sort();
        names.dedup();
        let first = names.first()?;
        let Warning { line, advice } = self.last_review(first).1?;
        let others = if names.len() > 1 {
            " `quorate secure-join list -detailed` shows the problem of each node."
        } else {
            ""
        };
        Some(Warning::new(
            format!(
                "running nodes do not meet a rule, but still serve: {}; {first}: {line}",
                short_list(&names)
            ),
            format!(
                "{advice} If you do not know the machine, run `quorate secure-join revoke {first}`.{others}"
            ),
        ))
    }
}

fn log_failure(error: &NodeError) {
    debug!(target: "agent.server", %error, "cannot write the result of a review, will retry");
}
