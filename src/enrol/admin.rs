//! Carries out what an operator asks about enrolment. The caller has checked the permission.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use futures_util::future::join_all;
use serde_json::{Value, json};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::duties::lacks_ca;
use super::{Issuer, Server};
use crate::acl::NodeRights;
use crate::api::NodeError;
use crate::api::enrolment::Operation;
use crate::raft::Freshness;
use crate::state::Applied;
use crate::state::enrolment::{Change, Digest, JoinToken, Method, NodeCa, Record, Replacement};
use crate::telemetry::rfc3339;
use crate::tls::sha256;
use crate::types::JoinTokenText;

/// The longest life of a join token, as in kubeadm by default.
const TOKEN_TTL_MAX: Duration = Duration::from_hours(24);
/// How many records one request forgets. They are written together, and within its timeout.
const FORGOTTEN_MAX: usize = 64;

impl Issuer {
    /// Returns the result as JSON.
    ///
    /// # Errors
    /// `NoLeader` if nothing was done because this server is not the leader.
    pub(crate) async fn operate(
        &self,
        server: &impl Server,
        operation: &Operation,
    ) -> Result<Value, NodeError> {
        // Any server can list the CAs, so that programs start without a leader.
        let has_roots = *operation == Operation::Roots && !self.cas().is_empty();
        if !has_roots
            && !matches!(
                operation,
                Operation::Stage | Operation::Digests | Operation::Verify { .. }
            )
        {
            let barrier = self.raft.read_barrier(Freshness::Lease).await;
            barrier.map_err(|_no_leader| NodeError::NoLeader)?;
        }
        let (state, now_ms) = (self.raft.shared_state(), self.clock.now_ms());
        let counts = |key: &Digest| self.token_keys(*key).contains(key);
        let tokens = || state.enrolment().tokens(now_ms).filter(|it| counts(it.0));
        match operation {
            Operation::Roots => self.roots(server).await,
            Operation::RotateCa => done(self.add_ca(server, false).await?),
            Operation::Nodes => Ok(self.nodes()),
            Operation::Status => Ok(json!(self.status())),
            Operation::Stage => Ok(json!(self.stage())),
            Operation::Digests => Ok(json!(self.digests())),
            Operation::Verify { .. } => Ok(json!(self.verify_here(operation).await)),
            Operation::Relay(relayed) => Box::pin(self.answer_relayed(server, relayed)).await,
            Operation::ForgetGone => self.forget_gone(server).await,
            Operation::GettingKeys(names) => Ok(self.getting_keys(names)),
            Operation::HasOtherCas(name, cas) => {
                let is_outdated = self.has_other_cas(name, cas) || self.is_rule_uncertain(name);
                Ok((server.has_version_0_4() && is_outdated).into())
            }
            Operation::Tokens => {
                let show = |(digest, token)| show_token(digest, token, state.granted_by(digest));
                Ok(tokens().map(show).collect())
            }
            Operation::Revoke(name) => self.revoke(server, name).await,
            Operation::FreeName(name) => self.free_name(server, name).await,
            Operation::Forget(name) => self.forget(server, name).await,
            Operation::DeleteToken(id) => {
                let digest = tokens().map(|it| *it.0).find(|it| id_of(it) == *id);
                let digest = digest.ok_or_else(|| invalid("no join token has this id"))?;
                done(self.change(server, Change::DeleteToken(digest)).await?)
            }
            Operation::CreateToken {
                ttl,
                uses,
                name,
                is_prefix,
            }
            | Operation::CreateGrantingToken {
                ttl,
                uses,
                name,
                is_prefix,
                ..
            } => {
                let token = join_token(now_ms, *ttl, *uses, name, *is_prefix)?;
                self.create_token(server, token, operation.rights()).await
            }
        }
    }

    /// The node's token goes with its record, so this waits as a revocation does. So does a repeat.
    async fn forget(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        let applied = self.change(server, Change::Forget(name.to_owned())).await?;
        server.reach_live_servers().await?;
        done(applied)
    }

    async fn revoke(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        let revoked = done(self.change(server, Change::Revoke(name.to_owned())).await?)?;
        self.deregister_revoked(server).await?;
        server.reach_live_servers().await?;
        Ok(revoked)
    }

    /// Returns the name that the revoked record has from now on.
    async fn free_name(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        self.revoke(server, name).await?;
        let state = self.raft.shared_state();
        let freeing = state
            .enrolment()
            .record(name)
            .and_then(Replacement::freeing);
        let freeing = freeing.ok_or_else(|| invalid("the record was changed meanwhile"))?;
        let renamed = json!(freeing.admission.record.name);
        let change = Change::Replace(Box::new(freeing));
        done(self.change(server, change).await?).map(|_| renamed)
    }

    fn nodes(&self) -> Value {
        let (state, cas) = (self.raft.shared_state(), self.server_cas());
        let show = |(record, rights): (&Record, NodeRights)| {
            let is_running = self.is_running(&state, record);
            show_record(record, &rights, is_running, lacks_ca(&state, record, &cas))
        };
        self.grants(&state).into_iter().map(show).collect()
    }

    /// Forgets some of the nodes that do not run, and returns their names. Revocations stay.
    async fn forget_gone(&self, server: &impl Server) -> Result<Value, NodeError> {
        let state = self.raft.shared_state();
        let records = state.enrolment().records();
        let gone = records.filter(|it| !it.is_revoked && !self.is_running(&state, it));
        let gone = gone.take(FORGOTTEN_MAX).map(|it| it.name.to_string());
        let names: Vec<String> = gone.collect();
        let mut writes = Vec::new();
        for name in &names {
            writes.push(self.change(server, Change::Forget(name.clone())));
        }
        // A refusal means that the record has expired meanwhile.
        for written in join_all(writes).await {
            written?;
        }
        server.reach_live_servers().await?;
        Ok(names.into())
    }

    /// Whether the node has enrolled in a way that gives it the gossip keys. So has one that is
    /// revoked: it must not hold up a rotation, and the server port refuses all its requests.
    pub(crate) fn gives_keys_to(&self, name: &str) -> bool {
        let state = self.raft.shared_state();
        let record = state.enrolment().record(name);
        record.is_some_and(|it| it.method != Method::AutoEncrypt)
    }

    fn getting_keys(&self, names: &[String]) -> Value {
        let getting = names.iter().filter(|it| self.gives_keys_to(it));
        getting.cloned().collect()
    }

    /// Compares this server's CAs with those that a node has, and with those recorded for it.
    pub(super) fn has_other_cas(&self, name: &str, held: &[Digest]) -> bool {
        let (state, own) = (self.raft.shared_state(), self.server_cas());
        let is_own =
            |cas: &[Digest]| cas.len() == own.len() && own.iter().all(|it| cas.contains(it));
        !(is_own(held) && state.server_cas_of(name).is_some_and(is_own))
    }

    async fn create_token(
        &self,
        server: &impl Server,
        token: JoinToken,
        rights: Option<&NodeRights>,
    ) -> Result<Value, NodeError> {
        rights
            .map_or(Ok(()), NodeRights::check)
            .map_err(NodeError::Invalid)?;
        if !self.policy.load().settings.secure_join.allow_tokens {
            return Err(invalid("set secure_join.allow_tokens on the servers first"));
        }
        let ca = self.tls.server_cas().into_iter().next();
        let ca =
            ca.ok_or_else(|| invalid("the leader's ca_file has not signed its certificate"))?;
        let text = JoinTokenText {
            secret: rand::random(),
            pin: sha256(&ca),
        };
        let keys = self.token_keys(sha256(&text.secret));
        let digest = keys.first().copied().unwrap_or_default();
        let mut shown = show_token(&digest, &token, rights);
        let change = match rights {
            Some(rights) => Change::AddGrantingToken(digest, token, rights.clone()),
            None => Change::AddToken(digest, token),
        };
        done(self.change(server, change).await?)?;
        if let Some(fields) = shown.as_object_mut() {
            fields.insert("Token".to_owned(), text.reveal().into());
        }
        Ok(shown)
    }

    /// The body of `/v1/agent/connect/ca/roots`.
    async fn roots(&self, server: &impl Server) -> Result<Value, NodeError> {
        if self.cas().is_empty() {
            self.active_ca(server).await?;
        }
        let cas = self.cas().into_iter().enumerate();
        let roots: Vec<Value> = cas.filter_map(|(at, ca)| show_root(&ca, at == 0)).collect();
        let cluster = self.gossip.own().cluster.unwrap_or_default();
        Ok(json!({
            "ActiveRootID": roots.first().and_then(|root| root.get("ID")),
            "TrustDomain": format!("{cluster}.consul"),
            "Roots": roots,
        }))
    }
}

fn invalid(reason: &str) -> NodeError {
    NodeError::Invalid(reason.to_owned())
}

fn done(applied: Applied) -> Result<Value, NodeError> {
    match applied {
        Applied::Refused(reason) => Err(NodeError::Invalid(reason)),
        _ => Ok(Value::Bool(true)),
    }
}

fn id_of(digest: &Digest) -> String {
    HEXLOWER.encode(digest.get(..8).unwrap_or_default())
}

fn join_token(
    now_ms: u64,
    ttl: Duration,
    uses: u32,
    name: &str,
    is_prefix: bool,
) -> Result<JoinToken, NodeError> {
    if ttl.is_zero() || ttl > TOKEN_TTL_MAX || uses == 0 || name.len() > 128 {
        return Err(invalid(
            "a join token needs a TTL of at most 24h, at least one use, and a name of at most 128 \
             bytes",
        ));
    }
    Ok(JoinToken {
        expires_ms: now_ms + u64::try_from(ttl.as_millis()).unwrap_or_default(),
        uses,
        name: name.to_lowercase(),
        is_prefix,
    })
}

fn show_token(digest: &Digest, token: &JoinToken, rights: Option<&NodeRights>) -> Value {
    let rights = rights.cloned().unwrap_or_default();
    json!({
        "ID": id_of(digest),
        "ExpirationTime": rfc3339(token.expires_ms),
        "Uses": token.uses,
        "Node": if token.is_prefix { "" } else { &token.name },
        "NodePrefix": if token.is_prefix { &token.name } else { "" },
        "Services": rights.services,
        "Policies": rights.policies,
        "DNS": rights.dns,
    })
}

fn show_record(record: &Record, rights: &NodeRights, is_running: bool, lacks_ca: bool) -> Value {
    let method = match &record.method {
        Method::AutoEncrypt => "auto_encrypt",
        Method::JoinToken => "join token",
        Method::AutoConfig => "auto_config",
        Method::Platform(_) => record.method.rule().unwrap_or_default().0,
    };
    json!({
        "Node": record.name,
        "Method": method,
        "Instance": record.instance,
        "AccessorID": record.accessor.as_deref().unwrap_or_default(),
        "RenewTime": rfc3339(record.renewed_ms),
        "Running": is_running,
        "Services": rights.services,
        "Policies": rights.policies,
        "DNS": rights.dns,
        "LacksCA": lacks_ca,
        "Revoked": record.is_revoked,
    })
}

fn show_root(ca: &NodeCa, is_active: bool) -> Option<Value> {
    let (_, parsed) = X509Certificate::from_der(&ca.certificate).ok()?;
    let pairs = |bytes: &[u8]| {
        bytes
            .chunks(1)
            .take(20)
            .map(|it| HEXLOWER.encode(it))
            .collect::<Vec<_>>()
            .join(":")
    };
    let time = |at: i64| rfc3339(at.unsigned_abs().saturating_mul(1_000));
    let lines = ca
        .certificate
        .chunks(48)
        .map(|line| STANDARD.encode(line) + "\n");
    let lines: String = lines.collect();
    Some(json!({
        "ID": pairs(&sha256(&ca.certificate)),
        "Name": "Quorate node CA",
        "SerialNumber": u64::try_from(&parsed.serial).ok()?,
        "SigningKeyID": pairs(&sha256(parsed.public_key().raw)),
        "ExternalTrustDomain": "",
        "NotBefore": time(parsed.validity().not_before.timestamp()),
        "NotAfter": time(parsed.validity().not_after.timestamp()),
        "RootCert": format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n"),
        "IntermediateCerts": null,
        "Active": is_active,
        "PrivateKeyType": "ec",
        "PrivateKeyBits": 256,
        // The time serves as the index of blocking queries: it grows with each rotation.
        "CreateIndex": ca.created_ms,
        "ModifyIndex": ca.created_ms,
    }))
}
