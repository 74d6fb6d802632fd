//! Lists, revokes and forgets enrolled nodes for an operator. The caller has checked the permission.

mod readmission;
pub(crate) mod tokens;

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_base::host::Clock;
use quorate_base::telemetry::rfc3339;
use quorate_base::tls::Tls;
use quorate_base::types::NodeName;
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_state::State;
use quorate_state::enrolment::{
    Admission, Basis, Change, Contact, ContactStatus, Digest, GroupMember, Record,
};

use crate::answer::ListedNode;
use crate::groups::show_digest;
use crate::nodes::done;
use crate::policy::Policies;
use crate::trust::{lacks_ca, server_cas};
use crate::{Admissions, Nodes, Reviews, Server};

/// How many records one request forgets. They are written together, and within its timeout.
const FORGOTTEN_MAX: usize = 64;

/// The operator's view of the records.
#[derive(Debug)]
pub(crate) struct NodeAdmin {
    policy: Arc<Policies>,
    raft: Raft,
    gossip: Gossip,
    clock: Arc<Clock>,
    tls: Tls,
    nodes: Arc<Nodes>,
    admissions: Arc<Admissions>,
    reviews: Arc<Reviews>,
}

impl NodeAdmin {
    #[expect(
        clippy::too_many_arguments,
        reason = "one for each handle that it uses"
    )]
    pub(crate) fn new(
        policy: Arc<Policies>,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        tls: Tls,
        nodes: Arc<Nodes>,
        admissions: Arc<Admissions>,
        reviews: Arc<Reviews>,
    ) -> Self {
        Self {
            policy,
            raft,
            gossip,
            clock,
            tls,
            nodes,
            admissions,
            reviews,
        }
    }

    /// The node's token goes with its record, so this waits as a revocation does. So does a repeat.
    pub(super) async fn forget(&self, server: &impl Server, name: &str) -> Result<(), NodeError> {
        let applied = self
            .nodes
            .change(server, Change::Forget(name.to_owned()))
            .await?;
        server.reach_live_servers().await?;
        done(applied)
    }

    pub(super) async fn revoke(&self, server: &impl Server, name: &str) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let Some(record) = state.enrolment().record(name) else {
            return Err(invalid(
                "no node with this name is enrolled; if its record has expired, -force revokes the name, and \
                 any disk that was enrolled with it",
            ));
        };
        if let Some(change) = self.noting_doubt(&state, record) {
            self.nodes.change(server, change).await?;
        }
        self.nodes
            .write(server, Change::Revoke(name.to_owned()))
            .await?;
        self.nodes.deregister_revoked(server).await?;
        server.reach_live_servers().await
    }

    pub(super) async fn revoke_name(
        &self,
        server: &impl Server,
        name: &str,
    ) -> Result<(), NodeError> {
        if self.nodes.is_server(name) {
            return Err(invalid("a server has this name, and servers do not enrol"));
        }
        if self.raft.shared_state().enrolment().record(name).is_none() {
            let name = name
                .parse()
                .map_err(|_invalid| invalid("that is no valid node name"))?;
            let revoking = Admission::revoking(name, self.clock.now_ms());
            self.nodes.write(server, revoking.into()).await?;
        }
        self.revoke(server, name).await
    }

    /// Whether a renewal would tell the leader where a node is, or tell the node what a review has changed.
    pub(super) fn needs_contact(&self, name: &str) -> bool {
        let state = self.raft.shared_state();
        let Some(record) = state.enrolment().record(name) else {
            return false;
        };
        let Some(contact) = state.contact(name) else {
            return true;
        };
        let has_moved = self.last_address(&state, name) != Some(contact.advertised);
        contact.standing == ContactStatus::Changed || has_moved && record.method.group().is_some()
    }

    /// Where a node was last seen, if its record may name another machine than the one there. It does from a
    /// move or a reboot until a proof or a review succeeds.
    fn unconfirmed_at(&self, state: &State, record: &Record) -> Option<IpAddr> {
        let name = record.name.as_str();
        let contact = state.contact(name)?;
        let id = state.enrolled_id(name)?;
        let seen = self.last_address(state, name)?;
        let is_unconfirmed = seen != contact.advertised
            || contact.standing == ContactStatus::Unchecked
            || !record.is_revoked && self.admissions.has_refused(id);
        (is_unconfirmed && !record.instance.is_empty()).then_some(seen)
    }

    /// Stores that a node's machine is unconfirmed, because gossip and the refusals soon forget a revoked node.
    fn noting_doubt(&self, state: &State, record: &Record) -> Option<Change> {
        let name = record.name.as_str();
        let contact = Contact {
            advertised: self.unconfirmed_at(state, record)?,
            standing: ContactStatus::Unchecked,
            ..state.contact(name)?.clone()
        };
        Some(Change::from(Admission {
            node_id: Some(state.enrolled_id(name)?),
            contact: Some(contact),
            ..Admission::new(record.clone(), Basis::Record)
        }))
    }

    /// Where the node of a record was last seen. Another member may have its name, so its id decides.
    fn last_address(&self, state: &State, name: &str) -> Option<IpAddr> {
        let roster = self.gossip.roster();
        match state.enrolled_id(name).and_then(|id| roster.get(id)) {
            Some(member) => Some(member.info.gossip_addr.ip().to_canonical()),
            None => Some(state.contact(name)?.advertised),
        }
    }

    /// Revokes a node, and then frees its name or its machine. Returns the record's name from now on.
    pub(super) async fn free(
        &self,
        server: &impl Server,
        name: &str,
        freeing: fn(&Record) -> Option<Admission>,
    ) -> Result<NodeName, NodeError> {
        self.revoke(server, name).await?;
        let state = self.raft.shared_state();
        let revoked = state.enrolment().record(name).filter(|old| old.is_revoked);
        let freeing = revoked.and_then(freeing);
        let freeing = freeing.ok_or_else(|| invalid("the record was changed meanwhile"))?;
        let renamed = freeing.record.name.clone();
        self.nodes.write(server, freeing.into()).await?;
        Ok(renamed)
    }

    pub(super) fn list(&self) -> Vec<ListedNode> {
        let state = self.raft.shared_state();
        let cas = server_cas(&self.tls);
        let policy = self.policy.current();
        let show = |record: &Record| {
            let rights = policy.rule_set.most_rights(&state, record);
            let name = record.name.as_str();
            let contact = state.contact(name);
            let unconfirmed_at = self.unconfirmed_at(&state, record);
            let doubt = unconfirmed_at.map(|ip| format!("its machine is not confirmed at {ip}"));
            let (reviewed_ms, warning) = self.reviews.last_review(&record.name);
            let checked_ms = reviewed_ms.max(contact.and_then(|contact| contact.checked_ms));
            // The digest of a join token that is spent tells nothing.
            let is_lasting = |digest: &Digest| {
                record.method.group().is_some() || policy.group_of(digest).is_some()
            };
            let token = contact.and_then(|contact| contact.token).filter(is_lasting);
            let machine = match GroupMember::of(record) {
                Some(member) => member.machine.map(|machine| machine.id),
                None => record
                    .method
                    .rule()
                    .and_then(|_| Some(record.instance.rsplit_once(' ')?.1.to_owned())),
            };
            ListedNode {
                node: record.name.clone(),
                method: record.method.describe().to_owned(),
                instance: record.instance.clone(),
                accessor_id: record.accessor.clone().unwrap_or_default(),
                renew_time: rfc3339(record.renewed_ms),
                running: self.nodes.is_running(&state, record),
                grants: rights.into(),
                lacks_ca: lacks_ca(&state, record, &cas),
                revoked: record.is_revoked,
                address: self.last_address(&state, name),
                machine,
                unconfirmed_at,
                admitted_again_by: self.admitted_again_by(&state, record),
                check_time: checked_ms.map(rfc3339),
                token_digest: token.as_ref().map(show_digest),
                problem: warning.map(|warning| warning.line).or(doubt),
            }
        };
        state.enrolment().records().map(show).collect()
    }

    /// Forgets some of the nodes that do not run, and returns their names. Revocations stay.
    pub(super) async fn forget_gone(&self, server: &impl Server) -> Result<Vec<String>, NodeError> {
        let state = self.raft.shared_state();
        let records = state.enrolment().records();
        let gone = records.filter(|it| !it.is_revoked && !self.nodes.is_running(&state, it));
        let gone = gone.take(FORGOTTEN_MAX).map(|it| it.name.to_string());
        let names: Vec<String> = gone.collect();
        let forget = |name| self.nodes.change(server, Change::Forget(name));
        let writes: Vec<_> = names.iter().cloned().map(forget).collect();
        // A refusal means that the record has expired meanwhile.
        for written in join_all(writes).await {
            written?;
        }
        server.reach_live_servers().await?;
        Ok(names)
    }
}

pub(super) fn invalid(reason: &str) -> NodeError {
    NodeError::Invalid(reason.to_owned())
}
