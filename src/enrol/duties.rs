//! What a server does about enrolled nodes between their enrolments: it judges their connections,
//! keeps revoked ones out of the catalog, and spreads the operator's CAs.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::sleep;
use tracing::{debug, info};

use super::{Issuer, Server};
use crate::api::NodeError;
use crate::state::enrolment::{Digest, Enrolment, Record};
use crate::state::{Command, Deregistration, State};
use crate::tls::{Registry, sha256};
use crate::types::NodeName;

const INTERVAL: Duration = Duration::from_secs(1);

/// The link from TLS back to the issuer. It is weak because raft's connections hold the `Tls`.
#[derive(Debug)]
pub(super) struct Records(pub(super) Weak<Issuer>);

impl Registry for Records {
    fn cas(&self) -> Vec<Vec<u8>> {
        let cas = self.0.upgrade().map(|issuer| issuer.cas());
        cas.into_iter().flatten().map(|ca| ca.certificate).collect()
    }

    fn is_enrolled(&self, name: &str, public_key: &[u8], expires_ms: u64) -> bool {
        self.0.upgrade().is_some_and(|issuer| {
            // A connection outlasts its certificate as long as the node gets new ones.
            let is_valid = |it: &Record| {
                let renewed_until = it.renewed_ms.saturating_add(issuer.lifetime_ms());
                issuer.clock.now_ms() <= expires_ms.max(renewed_until)
            };
            let state = issuer.raft.shared_state();
            let record = state.enrolment().record(name);
            record.is_some_and(|it| !it.is_revoked && it.public_key == public_key && is_valid(it))
        })
    }
}

impl Issuer {
    /// Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    pub(crate) async fn run(&self, server: &impl Server) {
        let rules = || self.policy.load().settings.secure_join.rules.clone();
        let mut announced = (self.server_cas(), rules());
        let mut aligned = (0, self.policy.load_full(), Enrolment::default());
        loop {
            sleep(INTERVAL).await;
            let current = (self.server_cas(), rules());
            if current != announced {
                announced = current;
                // Clients then ask whether they should renew.
                self.gossip.announce_again();
            }
            let is_leader = self.raft.view().borrow().is_leader;
            if is_leader && let Err(error) = self.deregister_revoked(server).await {
                debug!(target: "agent.server", %error, "cannot deregister a revoked node, will retry");
            }
            let now = (
                self.raft.shared_state().acls().index(),
                self.policy.load_full(),
                self.raft.shared_state().enrolment().clone(),
            );
            // A renewal keeps the token, but may be admitted by another rule.
            let has_changed = now.0 != aligned.0
                || !Arc::ptr_eq(&now.1, &aligned.1)
                || !now.2.has_records_of(&aligned.2);
            if is_leader && has_changed && self.align_tokens(server).await.is_ok() {
                aligned = now;
            }
        }
    }

    /// Removes revoked nodes from the catalog, and with them their services and sessions.
    pub(super) async fn deregister_revoked(&self, server: &impl Server) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let revoked = state.enrolment().records().filter(|it| it.is_revoked);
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

    /// The digests of the operator's CAs, starting with the one that signed this server.
    pub(super) fn server_cas(&self) -> Vec<Digest> {
        self.tls.server_cas().iter().map(|ca| sha256(ca)).collect()
    }

    /// The enrolled nodes, running or not, that were not given the CA with this digest. They would
    /// refuse a server whose certificate it has signed.
    pub(crate) fn nodes_lacking(&self, ca: &Digest) -> Vec<NodeName> {
        let (state, cas) = (self.raft.shared_state(), self.server_cas());
        let records = state.enrolment().records();
        let lacking = records.filter(|it| lacks(&state, it, ca, &cas));
        lacking.map(|it| it.name.clone()).collect()
    }

    /// The enrolled nodes that lack any of this server's CAs.
    pub(crate) fn nodes_lacking_any(&self) -> Vec<NodeName> {
        let cas = self.server_cas();
        let mut names: Vec<_> = cas.iter().flat_map(|ca| self.nodes_lacking(ca)).collect();
        names.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        names.dedup();
        names
    }
}

/// `own` are this server's CAs. Version 0.3 did not record what it gave out, so such a node counts
/// as having only the first.
pub(super) fn lacks(state: &State, record: &Record, ca: &Digest, own: &[Digest]) -> bool {
    let given = state.server_cas_of(record.name.as_str());
    let given = given.or_else(|| own.get(..1)).unwrap_or_default();
    !record.is_revoked && !given.contains(ca)
}
