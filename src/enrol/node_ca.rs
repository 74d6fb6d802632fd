//! Keeps the CA that signs the nodes' certificates. Each one also signs its successor, so that a program
//! that has read an earlier CA still verifies its agent (ADR 67).

use std::sync::Arc;
use std::time::Duration;

use quorate_api::NodeError;
use quorate_base::host::Clock;
use quorate_base::telemetry::rfc3339;
use quorate_base::tls::make::certificate_pem;
use quorate_base::tls::sha256;
use quorate_base::types::{ClusterId, join_with};
use quorate_raft::Raft;
use quorate_state::Applied;
use quorate_state::enrolment::{Change, NodeCa};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::answer::{Root, Roots};
use crate::nodes::done;
use crate::{Nodes, Server};

/// Creates, links and rotates the node CAs.
#[derive(Debug)]
pub(crate) struct NodeCas {
    raft: Raft,
    clock: Arc<Clock>,
    nodes: Arc<Nodes>,
    /// Held while links between CAs are added, so that concurrent enrolments add each once.
    turn: tokio::sync::Mutex<()>,
}

impl NodeCas {
    pub(crate) fn new(raft: Raft, clock: Arc<Clock>, nodes: Arc<Nodes>) -> Self {
        Self {
            raft,
            clock,
            nodes,
            turn: tokio::sync::Mutex::default(),
        }
    }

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

    pub(super) async fn rotate(&self, server: &impl Server) -> Result<(), NodeError> {
        done(self.add_ca(server, false).await?)?;
        self.active_ca(server).await?;
        Ok(())
    }

    /// Lists the CAs, and creates the first one.
    pub(super) async fn roots(
        &self,
        server: &impl Server,
        cluster: ClusterId,
    ) -> Result<Roots, NodeError> {
        if self.cas().is_empty() {
            self.active_ca(server).await?;
        }
        let cas = self.cas().into_iter().enumerate();
        let roots: Vec<Root> = cas.filter_map(|(at, ca)| show_root(&ca, at == 0)).collect();
        Ok(Roots {
            active_id: roots.first().map(|root| root.id.clone()),
            trust_domain: format!("{cluster}.consul"),
            all: roots,
        })
    }

    async fn add_ca(&self, server: &impl Server, is_first: bool) -> Result<Applied, NodeError> {
        let created_ms = self.clock.now_ms();
        let (certificate, key) = quorate_pki::create_ca(created_ms).map_err(|it| failed(&it))?;
        let ca = NodeCa {
            certificate,
            key,
            created_ms,
        };
        self.nodes
            .change(server, Change::AddCa { ca, is_first })
            .await
    }

    /// Adds the links that are missing after a rotation or a restore. A CA of version 0.7 may sign no
    /// other, so it first gets a new certificate for the same key.
    async fn link_cas(&self, server: &impl Server) -> Result<(), NodeError> {
        let _turn = self.turn.lock().await;
        let cas = self.cas();
        let now_ms = self.clock.now_ms();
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
            self.nodes
                .change(server, Change::AddCa { ca, is_first })
                .await?;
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
                self.nodes.change(server, link).await?;
            }
        }
        Ok(())
    }
}

fn show_root(ca: &NodeCa, is_active: bool) -> Option<Root> {
    let (_, parsed) = X509Certificate::from_der(&ca.certificate).ok()?;
    let pairs = |bytes: &[u8]| {
        let digits = bytes.iter().take(20).map(|byte| format!("{byte:02x}"));
        join_with(digits, ":")
    };
    let time = |at: i64| rfc3339(at.unsigned_abs().saturating_mul(1_000));
    Some(Root {
        id: pairs(&sha256(&ca.certificate)),
        name: "Quorate node CA",
        serial_number: u64::try_from(&parsed.serial).ok()?,
        signing_key_id: pairs(&sha256(parsed.public_key().raw)),
        external_trust_domain: "",
        not_before: time(parsed.validity().not_before.timestamp()),
        not_after: time(parsed.validity().not_after.timestamp()),
        certificate: certificate_pem(&ca.certificate),
        intermediate_certs: None,
        active: is_active,
        private_key_type: "ec",
        private_key_bits: 256,
        // The time serves as the index of blocking queries: it grows with each rotation.
        create_index: ca.created_ms,
        modify_index: ca.created_ms,
    })
}

fn failed(error: &rcgen::Error) -> NodeError {
    NodeError::Failed(error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn roots_have_the_fields_of_consul() {
        let created_ms = 1_700_000_000_000;
        let (certificate, key) = quorate_pki::create_ca(created_ms).unwrap();
        let ca = NodeCa {
            certificate,
            key,
            created_ms,
        };
        let root = show_root(&ca, true).unwrap();
        let wanted = json!({
            "ActiveRootID": null,
            "TrustDomain": "d",
            "Roots": [{
                "ID": root.id, "Name": "Quorate node CA", "SerialNumber": root.serial_number,
                "SigningKeyID": root.signing_key_id, "ExternalTrustDomain": "",
                "NotBefore": root.not_before, "NotAfter": root.not_after,
                "RootCert": certificate_pem(&ca.certificate), "IntermediateCerts": null,
                "Active": true, "PrivateKeyType": "ec", "PrivateKeyBits": 256,
                "CreateIndex": created_ms, "ModifyIndex": created_ms,
            }],
        });
        let roots = Roots {
            active_id: None,
            trust_domain: "d".to_owned(),
            all: vec![root],
        };
        assert_eq!(json!(roots), wanted);
    }
}
