//! Which enrolled nodes run, and the writes that change their records. All parts of the issuer share this.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_api::NodeError;
use quorate_base::host::Clock;
use quorate_base::log::info;
use quorate_base::types::{Health, MemberStatus, NodeId, Warning};
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::enrolment::{Change, Class, Method, RECORDS_MAX, Record};
use quorate_state::{Applied, Command, Deregistration, EnrolmentCommand, SERF_HEALTH, State};

use crate::Server;

/// How long a name counts as in use after an enrolment, until gossip knows the node. A machine that
/// lost the response and then changed its name waits this long too, and then for its backoff.
pub(crate) const JOINING_MS: u64 = 20_000;
/// From this number of records on, servers warn.
const MANY_RECORDS: usize = RECORDS_MAX / 5 * 4;

/// The enrolled nodes, as this server sees them.
#[derive(Debug)]
pub struct Nodes {
    raft: Raft,
    gossip: Gossip,
    clock: Arc<Clock>,
    /// See [`Self::tell_nodes`].
    has_news: AtomicBool,
}

impl Nodes {
    pub(crate) fn new(raft: Raft, gossip: Gossip, clock: Arc<Clock>) -> Self {
        Self {
            raft,
            gossip,
            clock,
            has_news: AtomicBool::new(false),
        }
    }

    pub(crate) async fn change(
        &self,
        server: &impl Server,
        change: Change,
    ) -> Result<Applied, NodeError> {
        // Every server deletes what has expired by this time, and uses it for nothing else.
        let now_ms = self.clock.earliest_ms();
        let change = Box::new(change);
        let expired = self.raft.shared_state().expired_enrolment(now_ms);
        let command = Command::Enrolment(EnrolmentCommand { now_ms, change });
        let applied = server.commit(command).await?;
        let state = self.raft.shared_state();
        let nodes = expired.nodes.iter();
        for member in nodes.filter(|name| state.enrolment().record(name).is_none()) {
            info!(target: "agent.server", member, "deleted the enrolment of a node that is gone");
        }
        let tokens = expired.tokens.len();
        let cas = expired.cas;
        if tokens + cas > 0 {
            info!(target: "agent.server", tokens, cas, "deleted expired join tokens or node CAs");
        }
        Ok(applied)
    }

    /// Writes a change for an operator, to whom the state's refusal is an error.
    pub(crate) async fn write(
        &self,
        server: &impl Server,
        change: Change,
    ) -> Result<(), NodeError> {
        done(self.change(server, change).await?)
    }

    pub(crate) fn is_server(&self, name: &str) -> bool {
        let peers = self.raft.status().peers;
        peers
            .iter()
            .any(|it| it.peer.name.eq_ignore_ascii_case(name))
    }

    /// This server's member list may be wrong, so a node also counts as running while it passes in
    /// the catalog. So does one that has just enrolled, and that gossip does not know yet.
    pub(crate) fn is_running(&self, state: &State, record: &Record) -> bool {
        let name = record.name.as_str();
        let mut named = self.gossip.named(name);
        named.retain(|member| record.is_revoked || !state.has_lost_name(&member.info));
        named
            .iter()
            .any(|member| member.status == MemberStatus::Alive)
            || state.health(name, SERF_HEALTH) == Some(Health::Passing)
            || named.is_empty() && self.clock.now_ms().abs_diff(record.renewed_ms) < JOINING_MS
    }

    /// The records of the running nodes for which `is_wanted` holds, by name.
    pub(crate) fn running<'a>(
        &self,
        state: &'a State,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> Vec<&'a Record> {
        let records = state.enrolment().records();
        let wanted = records.filter(|record| !record.is_revoked && is_wanted(record));
        wanted
            .filter(|record| self.is_running(state, record))
            .collect()
    }

    /// Makes all clients ask, within a second or so, whether they should renew and what they may do.
    pub(crate) fn tell_nodes(&self) {
        self.has_news.store(true, Ordering::Relaxed);
    }

    /// Whether [`Self::tell_nodes`] was called since the last call.
    pub(crate) fn take_news(&self) -> bool {
        self.has_news.swap(false, Ordering::Relaxed)
    }

    /// Removes revoked nodes from the catalog, and with them their services and sessions.
    pub(crate) async fn deregister_revoked(&self, server: &impl Server) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let revoked = state.enrolment().oldest(Class::Revoked);
        let listed = |name: &&str| state.has_node(name) && !self.is_server(name);
        let names = revoked.map(|it| it.name.as_str()).filter(listed);
        let names: Vec<String> = names.map(str::to_owned).collect();
        for node in names {
            info!(target: "agent.server", member = node, reason = "revoked", "deregistering member");
            let command = Command::Deregister(Deregistration {
                node,
                service_id: None,
                check_id: None,
            });
            server.commit(command).await?;
        }
        Ok(())
    }

    /// Deletes the record of a node whose machine is gone, if it is still that node's.
    pub async fn forget_terminated(
        &self,
        server: &impl Server,
        name: &str,
        id: NodeId,
    ) -> Result<(), NodeError> {
        if self.raft.shared_state().enrolment().record(name).is_some() {
            self.change(server, Change::ForgetWithId(name.to_owned(), id))
                .await?;
        }
        Ok(())
    }

    /// The warning that the records approach their limit.
    pub fn crowding(&self) -> Option<Warning> {
        crowding(self.raft.shared_state().enrolment().len())
    }

    /// Whether the node has enrolled in a way that gives it the gossip keys. So has one that is
    /// revoked: it must not hold up a rotation, and the server port refuses all its requests.
    pub fn gives_keys_to(&self, name: &str) -> bool {
        let state = self.raft.shared_state();
        let record = state.enrolment().record(name);
        record.is_some_and(|it| it.method != Method::AutoEncrypt)
    }

    /// See [`Status::unenrolled`](crate::Status::unenrolled).
    pub fn unenrolled(&self) -> Vec<String> {
        let state = self.raft.shared_state();
        let roster = self.gossip.roster();
        let alive = roster
            .iter()
            .filter(|member| member.status == MemberStatus::Alive);
        let clients = alive
            .map(|member| &member.info)
            .filter(|own| own.server().is_none());
        let unenrolled = clients.filter(|client| {
            state.enrolment().record(client.name.as_str()).is_none() || state.has_lost_name(client)
        });
        let mut names: Vec<_> = unenrolled.map(|client| client.name.to_string()).collect();
        names.sort();
        names
    }
}

pub(crate) fn done(applied: Applied) -> Result<(), NodeError> {
    match applied {
        Applied::Refused(reason) => Err(NodeError::Invalid(reason)),
        _ => Ok(()),
    }
}

fn crowding(records: usize) -> Option<Warning> {
    (records >= MANY_RECORDS).then(|| {
        Warning::new(
            format!("enrolled nodes use at least {MANY_RECORDS} of {RECORDS_MAX} records"),
            "Near the limit, the oldest records of nodes that do not run make room. Such a node \
             needs a new join token if it had one. Revoked records never make room; delete those \
             of machines that no longer exist with `quorate secure-join forget`.",
        )
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn warning_comes_before_any_record_has_to_make_room() {
        assert_eq!(super::crowding(39_999), None);
        let line = super::crowding(40_000).unwrap().line;
        assert_eq!(line, "enrolled nodes use at least 40000 of 50000 records");
    }
}
