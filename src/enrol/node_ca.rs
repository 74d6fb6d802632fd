//! Keeps the CA that signs the nodes' certificates. Each one also signs its successor, so that a program
//! that has read an earlier CA still verifies its agent (ADR 67).

use std::time::Duration;

use quorate_api::NodeError;
use quorate_state::Applied;
use quorate_state::enrolment::{Change, NodeCa};

use super::{Issuer, Server};

impl Issuer {
    /// The trusted node CAs, the active one first.
    pub(super) fn cas(&self) -> Vec<NodeCa> {
        let state = self.raft.shared_state();
        state
            .enrolment()
            .cas(self.clock.now_ms())
            .cloned()
            .collect()
    }

    /// Returns the CA that signs. Creates one at the first use, and when half its life is over.
    pub(super) async fn active_ca(&self, server: &impl Server) -> Result<NodeCa, NodeError> {
        let age =
            |ca: &NodeCa| Duration::from_millis(self.clock.now_ms().saturating_sub(ca.created_ms));
        let active = self.cas().into_iter().next();
        if active
            .as_ref()
            .is_none_or(|ca| age(ca) >= quorate_pki::CA_LIFETIME / 2)
        {
            self.add_ca(server, active.is_none()).await?;
        }
        self.link_cas(server).await?;
        self.cas().into_iter().next().ok_or(NodeError::NoLeader)
    }

    pub(super) async fn add_ca(
        &self,
        server: &impl Server,
        is_first: bool,
    ) -> Result<Applied, NodeError> {
        let created_ms = self.clock.now_ms();
        let (certificate, key) = quorate_pki::create_ca(created_ms).map_err(|it| failed(&it))?;
        let ca = NodeCa {
            certificate,
            key,
            created_ms,
        };
        self.change(server, Change::AddCa { ca, is_first }).await
    }

    /// Adds the links that are missing after a rotation or a restore. A CA of version 0.7 may sign no
    /// other, so it first gets a new certificate for the same key.
    async fn link_cas(&self, server: &impl Server) -> Result<(), NodeError> {
        let _turn = self.ca_turn.lock().await;
        let (cas, now_ms) = (self.cas(), self.clock.now_ms());
        let sign = |ca: &NodeCa, signer: &NodeCa| {
            let signed = quorate_pki::sign_ca(
                (&ca.certificate, &ca.key),
                (&signer.certificate, &signer.key),
                now_ms,
            );
            signed.map_err(|it| failed(&it))
        };
        if let Some(old) = cas
            .first()
            .filter(|ca| !quorate_pki::may_sign_cas(&ca.certificate))
        {
            let ca = NodeCa {
                certificate: sign(old, old)?,
                key: old.key.clone(),
                created_ms: now_ms,
            };
            let is_first = false;
            self.change(server, Change::AddCa { ca, is_first }).await?;
        }
        let state = self.raft.shared_state();
        for (ca, signer) in cas.iter().zip(cas.iter().skip(1)) {
            let signer_created_ms = signer.created_ms;
            let is_linked = state
                .ca_links()
                .any(|(signed_by, _)| *signed_by == signer_created_ms);
            if !is_linked && quorate_pki::may_sign_cas(&signer.certificate) {
                let link = Change::LinkCa {
                    signer_created_ms,
                    certificate: sign(ca, signer)?,
                };
                self.change(server, link).await?;
            }
        }
        Ok(())
    }
}

fn failed(error: &rcgen::Error) -> NodeError {
    NodeError::Failed(error.to_string())
}
