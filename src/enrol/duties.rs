//! What a server does about enrolled nodes between their enrolments: it judges their connections,
//! keeps revoked ones out of the catalog, and spreads the operator's CAs.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_base::host::{lock, sleep_to_tick};
use quorate_base::log::{debug, info};
use quorate_base::tls::{Registry, sha256};
use quorate_base::types::{NodeId, NodeName, Warning};
use quorate_pki::{HasSecret as _, Step};
use quorate_state::enrolment::{Change, Class, Digest, RECORDS_MAX, Record};
use quorate_state::{Command, Deregistration, State};

use super::rights::Alignment;
use super::{Issuer, Server};

const INTERVAL: Duration = Duration::from_secs(1);
/// Shorter than the time for which the servers' rules may differ.
const PLUGIN_RETRY: Duration = Duration::from_secs(4);

/// From this number of records on, servers warn.
const MANY_RECORDS: usize = RECORDS_MAX / 5 * 4;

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

    fn is_current(&self) -> bool {
        let status = self.0.upgrade().map(|issuer| issuer.raft.status());
        // A new server finds itself among the peers only near the end of the leader's log.
        status.is_some_and(|it| {
            it.leader.is_some() && it.peer(it.id).is_some() && it.applied >= it.commit
        })
    }
}

impl Issuer {
    /// Runs until the agent stops.
    pub async fn run(&self, server: &impl Server) {
        tokio::join!(
            self.run_duties(server),
            Box::pin(self.run_reviews(server)),
            self.load_plugins()
        );
    }

    /// Every server keeps trying, because it may become the leader.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    async fn load_plugins(&self) {
        loop {
            for group in &self.policy.current().rules.token_groups {
                group.load_plugin().await;
            }
            sleep_to_tick(PLUGIN_RETRY).await;
        }
    }

    /// The warning that this server lacks the plug-in of a rule.
    pub(super) fn plugin_warning(&self) -> Option<Warning> {
        let policy = self.policy.current();
        policy.rules.token_groups.iter().find_map(|inventory| {
            let Warning { line, advice } = lock(&inventory.plugin_fault).clone()?;
            let group = &inventory.rule.group;
            let line = format!("this server cannot list the machines of the group {group}: {line}");
            Some(Warning::new(line, advice))
        })
    }

    /// Makes all clients ask, within a second or so, whether they should renew and what they may do.
    pub(super) fn tell_nodes(&self) {
        self.has_news.store(true, Ordering::Relaxed);
    }

    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    async fn run_duties(&self, server: &impl Server) {
        let settings = || {
            let rules = self.policy.current().settings.secure_join.rules.clone();
            (self.server_cas(), rules)
        };
        let mut announced = settings();
        let mut aligned = Alignment::default();
        loop {
            sleep_to_tick(INTERVAL).await;
            let current = settings();
            if self.has_news.swap(false, Ordering::Relaxed) || current != announced {
                announced = current;
                self.gossip.announce_again();
            }
            let is_leader = self.raft.view().borrow().is_leader;
            if is_leader && let Err(error) = self.deregister_revoked(server).await {
                debug!(target: "agent.server", %error, "cannot deregister a revoked node, will retry");
            }
            if let Err(error) = self.keep_server_chain(server, is_leader).await {
                debug!(target: "agent.server", %error, "cannot record a rotation, will retry");
            }
            let has_majority = self.compare_settings(server, is_leader).await;
            if !is_leader || !has_majority {
                aligned = Alignment::default();
            } else if let Err(error) = self.align_tokens(server, &mut aligned).await {
                debug!(target: "agent.server", %error, "cannot update a node's rights, will retry");
            }
        }
    }

    /// Lets the cluster remember the rotations of the secret file, and shows them all to joiners.
    pub(super) async fn keep_server_chain(
        &self,
        server: &impl Server,
        is_leader: bool,
    ) -> Result<(), NodeError> {
        let state = self.raft.shared_state();
        let shown = self.tls.set_server_chain(state.server_chain());
        shown.map_err(|error| NodeError::Failed(error.to_string()))?;
        let secret = self
            .tls
            .secret()
            .filter(|file| is_leader && file.step() == Step::Done && !file.previous_was_stolen);
        let own: Vec<_> = secret.iter().flat_map(|secret| secret.chain()).collect();
        let is_recorded = own.iter().all(|link| state.server_chain().contains(link));
        if !is_recorded {
            self.change(server, Change::ExtendServerChain(own)).await?;
            info!(target: "agent.server", "recorded a rotation of the secret file");
        }
        Ok(())
    }

    /// Removes revoked nodes from the catalog, and with them their services and sessions.
    pub(super) async fn deregister_revoked(&self, server: &impl Server) -> Result<(), NodeError> {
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

    /// The digests of the operator's CAs, starting with the one that signed this server.
    pub(super) fn server_cas(&self) -> Vec<Digest> {
        self.tls.server_cas().iter().map(|ca| sha256(ca)).collect()
    }

    /// The running nodes that were not given all of this server's CAs.
    pub fn nodes_lacking(&self) -> Vec<NodeName> {
        let (state, cas) = (self.raft.shared_state(), self.server_cas());
        let lacking = self.running(&state, |record| lacks_ca(&state, record, &cas));
        lacking.iter().map(|record| record.name.clone()).collect()
    }
}

/// `own` are this server's CAs. A record from version 0.3 does not say what its node got, which then counts
/// as having only the first.
pub(super) fn lacks_ca(state: &State, record: &Record, own: &[Digest]) -> bool {
    let given = state.server_cas_of(record.name.as_str());
    let given = given.or_else(|| own.get(..1)).unwrap_or_default();
    !record.is_revoked && !own.iter().all(|ca| given.contains(ca))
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
