//! Carries out what an operator asks about enrolment. The caller has checked the permission.

mod readmission;

use std::net::IpAddr;
use std::time::Duration;

use data_encoding::HEXLOWER;
use futures_util::future::join_all;
use quorate_api::NodeError;
use quorate_api::enrolment::Operation;
use quorate_base::acl::NodeRights;
use quorate_base::host::lock;
use quorate_base::telemetry::rfc3339;
use quorate_base::tls::make::certificate_pem;
use quorate_base::tls::sha256;
use quorate_base::types::duration::millis;
use quorate_base::types::{JoinTokenText, join_with};
use quorate_raft::Freshness;
use quorate_state::enrolment::{
    Admission, Basis, Change, Contact, ContactStatus, Digest, GroupMember, JoinToken, Method,
    NodeCa, Record,
};
use quorate_state::{Applied, State};
use serde_json::{Value, json};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::duties::lacks_ca;
use crate::{Issuer, Server};

/// The longest life of a join token, as in kubeadm by default.
const TOKEN_TTL_MAX: Duration = Duration::from_hours(24);
/// How many records one request forgets. They are written together, and within its timeout.
const FORGOTTEN_MAX: usize = 64;

impl Issuer {
    /// Returns the result as JSON.
    ///
    /// # Errors
    /// `NoLeader` if nothing was done because this server is not the leader.
    #[expect(clippy::cognitive_complexity, reason = "one arm for each operation")]
    pub async fn operate(
        &self,
        server: &impl Server,
        operation: &Operation,
    ) -> Result<Value, NodeError> {
        self.check_leadership(operation).await?;
        match operation {
            Operation::Roots => self.roots(server).await,
            Operation::RotateCa => self.rotate_ca(server).await,
            Operation::Nodes => Ok(self.nodes()),
            Operation::Groups => Ok(self.list_groups()),
            Operation::Admit(name, edit) => Box::pin(self.admit_group(server, name, edit)).await,
            Operation::DeleteGroup(name) => self.delete_group(server, name).await,
            Operation::Status => Ok(json!(self.status())),
            Operation::Stages => Ok(json!(self.servers_status())),
            Operation::Stage => Ok(json!(self.tell_stage())),
            Operation::ConfirmReview => self.confirm_review(server).await,
            Operation::Digests => Ok(json!(self.digests())),
            Operation::Verify { .. } => Ok(json!(self.verify_here(operation).await)),
            Operation::Relay(relayed) => Box::pin(self.answer_relayed(server, relayed)).await,
            Operation::ForgetGone => self.forget_gone(server).await,
            Operation::GettingKeys(names) => Ok(self.getting_keys(names)),
            Operation::HasOtherCas(name, cas) => Ok(self.should_renew(name, cas).into()),
            Operation::Tokens => Ok(self.list_tokens()),
            Operation::Revoke(name) => self.revoke(server, name).await,
            Operation::RevokeName(name) => self.revoke_name(server, name).await,
            Operation::FreeName(name) => self.free(server, name, Admission::freeing).await,
            Operation::FreeMachine(name) => {
                let freeing = |old: &Record| Some(Admission::freeing_machine(old));
                self.free(server, name, freeing).await
            }
            Operation::Forget(name) => self.forget(server, name).await,
            Operation::DeleteToken(id) => self.delete_token(server, id).await,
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
                let token = join_token(self.clock.now_ms(), *ttl, *uses, name, *is_prefix)?;
                let rights = operation.rights().cloned().unwrap_or_default();
                self.create_token(server, token, rights).await
            }
        }
    }

    async fn check_leadership(&self, operation: &Operation) -> Result<(), NodeError> {
        match operation {
            // Any server can list the CAs, so that programs start without a leader.
            Operation::Roots if !self.cas().is_empty() => Ok(()),
            Operation::Stage | Operation::Digests | Operation::Verify { .. } => Ok(()),
            _ => {
                let barrier = self.raft.read_barrier(Freshness::Lease).await;
                barrier.map(drop).map_err(|_no_leader| NodeError::NoLeader)
            }
        }
    }

    /// Writes a change for an operator, to whom the state's refusal is an error.
    pub(super) async fn write(
        &self,
        server: &impl Server,
        change: Change,
    ) -> Result<Value, NodeError> {
        done(self.change(server, change).await?)
    }

    pub(super) async fn rotate_ca(&self, server: &impl Server) -> Result<Value, NodeError> {
        let rotated = done(self.add_ca(server, false).await?)?;
        self.active_ca(server).await.map(|_linked| rotated)
    }

    fn should_renew(&self, name: &str, cas: &[Digest]) -> bool {
        self.has_other_cas(name, cas) || self.is_rule_uncertain(name) || self.needs_contact(name)
    }

    /// The node's token goes with its record, so this waits as a revocation does. So does a repeat.
    async fn forget(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        let applied = self.change(server, Change::Forget(name.to_owned())).await?;
        server.reach_live_servers().await?;
        done(applied)
    }

    async fn revoke(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        let state = self.raft.shared_state();
        let Some(record) = state.enrolment().record(name) else {
            return Err(invalid(
                "no node with this name is enrolled; if its record has expired, -force revokes the name, and \
                 any disk that was enrolled with it",
            ));
        };
        if let Some(change) = self.noting_doubt(&state, record) {
            self.change(server, change).await?;
        }
        let revoked = self.write(server, Change::Revoke(name.to_owned())).await?;
        self.deregister_revoked(server).await?;
        server.reach_live_servers().await?;
        Ok(revoked)
    }

    async fn revoke_name(&self, server: &impl Server, name: &str) -> Result<Value, NodeError> {
        if self.is_server(name) {
            return Err(invalid("a server has this name, and servers do not enrol"));
        }
        if self.raft.shared_state().enrolment().record(name).is_none() {
            let name = name
                .parse()
                .map_err(|_invalid| invalid("that is no valid node name"))?;
            let revoking = Admission::revoking(name, self.clock.now_ms());
            self.write(server, revoking.into()).await?;
        }
        self.revoke(server, name).await
    }

    /// Whether a renewal would tell the leader where a node is, or tell the node what a review has changed.
    fn needs_contact(&self, name: &str) -> bool {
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
        let (contact, id) = (state.contact(name)?, state.enrolled_id(name)?);
        let seen = self.last_address(state, name)?;
        let is_unconfirmed = seen != contact.advertised
            || contact.standing == ContactStatus::Unchecked
            || !record.is_revoked && lock(&self.refused_nodes).has(id);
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
    async fn free(
        &self,
        server: &impl Server,
        name: &str,
        freeing: fn(&Record) -> Option<Admission>,
    ) -> Result<Value, NodeError> {
        self.revoke(server, name).await?;
        let state = self.raft.shared_state();
        let revoked = state.enrolment().record(name).filter(|old| old.is_revoked);
        let freeing = revoked.and_then(freeing);
        let freeing = freeing.ok_or_else(|| invalid("the record was changed meanwhile"))?;
        let renamed = json!(freeing.record.name);
        self.write(server, freeing.into()).await.map(|_| renamed)
    }

    fn nodes(&self) -> Value {
        let state = self.raft.shared_state();
        let cas = self.server_cas();
        let policy = self.policy.current();
        let show = |record: &Record| {
            let rights = policy.rule_set.most_rights(&state, record);
            let (name, contact) = (record.name.as_str(), state.contact(record.name.as_str()));
            let unconfirmed_at = self.unconfirmed_at(&state, record);
            let doubt = unconfirmed_at.map(|ip| format!("its machine is not confirmed at {ip}"));
            let (reviewed_ms, warning) = self.last_review(&record.name);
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
            json!({
                "Node": record.name,
                "Method": record.method.describe(),
                "Instance": record.instance,
                "AccessorID": record.accessor.as_deref().unwrap_or_default(),
                "RenewTime": rfc3339(record.renewed_ms),
                "Running": self.is_running(&state, record),
                "Services": rights.services,
                "Policies": rights.policies,
                "DNS": rights.dns,
                "LacksCA": lacks_ca(&state, record, &cas),
                "Revoked": record.is_revoked,
                "Address": self.last_address(&state, name),
                "Machine": machine,
                "UnconfirmedAt": unconfirmed_at,
                "AdmittedAgainBy": self.admitted_again_by(&state, record),
                "CheckTime": checked_ms.map(rfc3339),
                "TokenDigest": token.map(|digest| format!("sha256:{}", HEXLOWER.encode(&digest))),
                "Problem": warning.map(|warning| warning.line).or(doubt),
            })
        };
        state.enrolment().records().map(show).collect()
    }

    /// Forgets some of the nodes that do not run, and returns their names. Revocations stay.
    async fn forget_gone(&self, server: &impl Server) -> Result<Value, NodeError> {
        let state = self.raft.shared_state();
        let records = state.enrolment().records();
        let gone = records.filter(|it| !it.is_revoked && !self.is_running(&state, it));
        let gone = gone.take(FORGOTTEN_MAX).map(|it| it.name.to_string());
        let names: Vec<String> = gone.collect();
        let forget = |name| self.change(server, Change::Forget(name));
        let writes: Vec<_> = names.iter().cloned().map(forget).collect();
        // A refusal means that the record has expired meanwhile.
        for written in join_all(writes).await {
            written?;
        }
        server.reach_live_servers().await?;
        Ok(names.into())
    }

    /// Whether the node has enrolled in a way that gives it the gossip keys. So has one that is
    /// revoked: it must not hold up a rotation, and the server port refuses all its requests.
    pub fn gives_keys_to(&self, name: &str) -> bool {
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

    /// The join tokens that can still be used.
    fn tokens<'s>(&self, state: &'s State) -> impl Iterator<Item = (&'s Digest, &'s JoinToken)> {
        let tokens = state.enrolment().tokens(self.clock.now_ms());
        tokens.filter(|(key, _)| self.token_keys(**key).contains(key))
    }

    fn list_tokens(&self) -> Value {
        let state = self.raft.shared_state();
        let show = |(digest, token)| show_token(digest, token, state.granted_by(digest));
        self.tokens(&state).map(show).collect()
    }

    async fn delete_token(&self, server: &impl Server, id: &str) -> Result<Value, NodeError> {
        let state = self.raft.shared_state();
        let found = self.tokens(&state).find(|(digest, _)| id_of(digest) == id);
        let (digest, _) = found.ok_or_else(|| invalid("no join token has this id"))?;
        self.write(server, Change::DeleteToken(*digest)).await
    }

    async fn create_token(
        &self,
        server: &impl Server,
        token: JoinToken,
        rights: NodeRights,
    ) -> Result<Value, NodeError> {
        rights.check().map_err(NodeError::Invalid)?;
        if !self.policy.current().settings.secure_join.allow_tokens {
            return Err(invalid("set secure_join.allow_tokens on the servers first"));
        }
        let text = JoinTokenText {
            secret: JoinTokenText::mark(rand::random()),
            pin: self.pin()?,
        };
        let keys = self.token_keys(sha256(&text.secret));
        let digest = keys.first().copied().unwrap_or_default();
        let mut shown = show_token(&digest, &token, Some(&rights));
        let change = Change::AddGrantingToken(digest, token, rights);
        self.write(server, change).await?;
        if let Some(fields) = shown.as_object_mut() {
            fields.insert("Token".to_owned(), text.reveal().into());
        }
        Ok(shown)
    }

    /// The digest by which a new client recognises the servers.
    pub(super) fn pin(&self) -> Result<Digest, NodeError> {
        let own = self.server_cas().first().copied();
        own.ok_or_else(|| invalid("the leader's ca_file has not signed its certificate"))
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

pub(super) fn invalid(reason: &str) -> NodeError {
    NodeError::Invalid(reason.to_owned())
}

fn done(applied: Applied) -> Result<Value, NodeError> {
    match applied {
        Applied::Refused(reason) => Err(NodeError::Invalid(reason)),
        _ => Ok(Value::Bool(true)),
    }
}

pub(super) fn id_of(digest: &Digest) -> String {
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
        expires_ms: now_ms + millis(ttl),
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

fn show_root(ca: &NodeCa, is_active: bool) -> Option<Value> {
    let (_, parsed) = X509Certificate::from_der(&ca.certificate).ok()?;
    let pairs = |bytes: &[u8]| {
        let digits = bytes.iter().take(20).map(|byte| format!("{byte:02x}"));
        join_with(digits, ":")
    };
    let time = |at: i64| rfc3339(at.unsigned_abs().saturating_mul(1_000));
    Some(json!({
        "ID": pairs(&sha256(&ca.certificate)),
        "Name": "Quorate node CA",
        "SerialNumber": u64::try_from(&parsed.serial).ok()?,
        "SigningKeyID": pairs(&sha256(parsed.public_key().raw)),
        "ExternalTrustDomain": "",
        "NotBefore": time(parsed.validity().not_before.timestamp()),
        "NotAfter": time(parsed.validity().not_after.timestamp()),
        "RootCert": certificate_pem(&ca.certificate),
        "IntermediateCerts": null,
        "Active": is_active,
        "PrivateKeyType": "ec",
        "PrivateKeyBits": 256,
        // The time serves as the index of blocking queries: it grows with each rotation.
        "CreateIndex": ca.created_ms,
        "ModifyIndex": ca.created_ms,
    }))
}
