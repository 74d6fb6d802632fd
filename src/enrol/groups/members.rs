//! Shuts out the nodes that a deleted or narrowed group no longer admits.
//!
//! A node renews by its key for as long as it has a record, so the leader deletes that record. A machine
//! that belongs to the group after all enrols again by itself, with its token or its cloud identity.

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_base::log::info;
use quorate_base::tls::sha256;
use quorate_base::types::{NodeName, short_list};
use quorate_state::enrolment::{Change, Group, Record};
use quorate_state::{Command, Deregistration};

use super::Groups;
use crate::Server;
use crate::decide::{Holder, Lists};

/// How many nodes are shut out at a time, so that other writes get their turn.
const BATCH: usize = 64;

impl Groups {
    /// The records that the rules with these ids have admitted. A revocation outlasts its group.
    fn members(&self, rule_ids: &[&str]) -> Vec<Record> {
        let is_member = |record: &&Record| {
            let id = record.method.rule().and_then(|(_, id)| id);
            !record.is_revoked && id.is_some_and(|id| rule_ids.contains(&id))
        };
        let state = self.raft.shared_state();
        let records = state.enrolment().records();
        records.filter(is_member).cloned().collect()
    }

    /// Precedes the creation of a group. An earlier group or rule with its name may have left records, which
    /// would otherwise pass to the new one. Those of nodes that have shown the new group's token stay.
    pub(super) async fn shut_out_earlier_members(
        &self,
        server: &impl Server,
        name: &str,
        group: &Group,
    ) -> Result<Vec<NodeName>, NodeError> {
        let state = self.raft.shared_state();
        let digests: Vec<_> = group.secrets.iter().map(|secret| sha256(secret)).collect();
        let has_token = |record: &Record| {
            let contact = state.contact(record.name.as_str());
            contact
                .is_some_and(|contact| contact.token.is_some_and(|shown| digests.contains(&shown)))
        };
        let mut earlier = self.members(&[name]);
        earlier.retain(|record| !has_token(record));
        self.shut_out(server, earlier).await
    }

    /// Follows a change of the group `name`, whose rule has had these ids. Returns the nodes that are shut out.
    ///
    /// # Errors
    /// Also if the group's list of machines is incomplete. The nodes that it does not show then stay.
    pub(super) async fn shut_out_excluded(
        &self,
        server: &impl Server,
        name: &str,
        rule_ids: &[&str],
    ) -> Result<Vec<NodeName>, NodeError> {
        let policy = self.policy.current();
        let mut members = self.members(rule_ids);
        // Where the nodes are is read before the list, because addresses are reused.
        let state = self.raft.shared_state();
        let mut lists = Lists::new();
        let mut trouble = None;
        if let Some(inventory) = policy.rules.token_group(name)
            && inventory.rule.machines.is_some()
            && !members.is_empty()
        {
            let list;
            (list, trouble) = inventory.read_list(&self.directory).await;
            lists.insert(name.to_owned(), list);
        }
        members.retain(|record| {
            let contact = state.contact(record.name.as_str());
            let situation = policy.situation(&state, &lists, &|_| Holder::Nobody);
            situation.is_excluded(record, contact.map(|contact| contact.address))
        });
        let excluded = self.shut_out(server, members).await?;
        let Some(trouble) = trouble else {
            return Ok(excluded);
        };
        let so_far = match excluded.as_slice() {
            [] => "no node is".to_owned(),
            names => format!("only these nodes are: {}", short_list(names)),
        };
        Err(NodeError::Failed(format!(
            "the group is changed, but its machines cannot be listed: {}. So far, {so_far} shut out; repeat \
             the command once the lookup works",
            trouble.warning.line
        )))
    }

    /// Deletes these records with their ACL tokens, and takes their nodes out of the catalog.
    async fn shut_out(
        &self,
        server: &impl Server,
        records: Vec<Record>,
    ) -> Result<Vec<NodeName>, NodeError> {
        let mut names = Vec::new();
        for batch in records.chunks(BATCH) {
            let writes = batch.iter().map(|record| self.end_record(server, record));
            for written in join_all(writes.collect::<Vec<_>>()).await {
                names.extend(written?);
            }
        }
        if !names.is_empty() {
            server.reach_live_servers().await?;
            self.nodes.tell_nodes();
        }
        Ok(names)
    }

    /// Returns the node's name, unless its record has meanwhile passed to another machine or group.
    async fn end_record(
        &self,
        server: &impl Server,
        record: &Record,
    ) -> Result<Option<NodeName>, NodeError> {
        let member = record.name.as_str();
        let state = self.raft.shared_state();
        let is_same = |now: &Record| {
            !now.is_revoked && now.public_key == record.public_key && now.method == record.method
        };
        if !state.enrolment().record(member).is_some_and(is_same) {
            return Ok(None);
        }
        let id = state.enrolled_id(member).unwrap_or_default();
        self.nodes
            .change(server, Change::ForgetWithId(member.to_owned(), id))
            .await?;
        // The node may be cut off, and then would not leave by itself.
        if state.has_node(member) && !self.nodes.is_server(member) {
            let deregistration = Deregistration {
                node: member.to_owned(),
                service_id: None,
                check_id: None,
            };
            server.commit(Command::Deregister(deregistration)).await?;
        }
        info!(target: "agent.server", member, "shut out a node that its group no longer admits");
        Ok(Some(record.name.clone()))
    }
}
