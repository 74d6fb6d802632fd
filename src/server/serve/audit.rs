//! Describes a request for the audit log: who asked for what, and what came of it.
//!
//! An entry names keys and other objects, but never holds a value, a secret or an error's text, which
//! could quote one.

use std::net::IpAddr;
use std::num::NonZeroU32;

use quorate_api::audit::{AgentChange, AgentOutcome};
use quorate_api::enrolment::Operation;
use quorate_api::{Edit, ErrorKind};
use quorate_base::acl::{ANONYMOUS_ID, ApiCaller, Body, Initiator, Object};
use quorate_base::telemetry::{AuditLog, rfc3339};
use quorate_state::limits::Caller;
use quorate_state::{
    Applied, ChecksOf, Command, PreparedWrite, Query, Registration, RestoreStep, TxnOp,
    operator_limits,
};
use serde::Serialize;

use super::local::Local;
use crate::protocol::{Request, Response};

/// A longer name is cut, so that one line takes a bounded part of the queue.
const NAME_CHARS_MAX: usize = 512;
/// Maximum number of objects in the line for a request that was not run.
const REFUSED_OBJECTS_MAX: usize = 8;
/// How much of an id is logged if its holder could use it without a token.
const ID_CHARS: usize = 8;

/// A line of the audit log. It is written when it is dropped, because a caller that hangs up does
/// not stop its write.
#[derive(Serialize)]
pub(crate) struct Entry<'a> {
    #[serde(skip)]
    log: Option<&'a AuditLog>,
    /// Whether anybody could have caused this line, also if the request is not refused.
    #[serde(skip)]
    needs_no_rights: bool,
    time: String,
    accessor_id: String,
    node: String,
    operation: String,
    objects: Vec<String>,
    result: Outcome,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    details: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    /// Who has used the administrator's socket on `node`.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    /// The stored token that an agent has used for its catalog sync. It need not be the caller's.
    #[serde(skip_serializing_if = "Option::is_none")]
    sync_accessor_id: Option<String>,
}

impl Local {
    /// Begins the audit log's line for a request, if there is such a log.
    pub(super) fn audit(
        &self,
        sender: Caller<'_>,
        initiator: &Initiator,
        request: &Request,
    ) -> Option<Box<Entry<'_>>> {
        let log = self.audit_log.as_deref()?;
        let (operation, objects) = describe(request);
        let mut entry = Box::new(Entry {
            log: Some(log),
            needs_no_rights: match request {
                Request::Write(command) => self.state().needs_no_write_access(command),
                Request::Audit(_) => {
                    self.guard().config.enabled && matches!(sender.accessor, "" | ANONYMOUS_ID)
                }
                Request::Acl(Edit::Bootstrap(_) | Edit::Login { .. }) => true,
                _ => false,
            },
            time: rfc3339(self.guard().now_ms()),
            accessor_id: sender.accessor.to_owned(),
            node: sender.node.to_owned(),
            operation,
            objects,
            result: Outcome::Unknown,
            details: details_of(request),
            address: None,
            user: None,
            sync_accessor_id: None,
        });
        match initiator {
            Initiator::Client(address) => entry.address = Some(address.to_canonical()),
            Initiator::CatalogSync => {
                entry.sync_accessor_id = Some(std::mem::take(&mut entry.accessor_id));
            }
            Initiator::User(name) => entry.user = Some(name.chars().take(NAME_CHARS_MAX).collect()),
            Initiator::Unknown => {}
        }
        Some(entry)
    }

    /// Writes the line for a change that an agent reports. This server looks up the token itself, so
    /// an agent can name only a caller whose secret it has seen.
    pub(super) fn audit_agent_change(&self, caller: &ApiCaller, change: &AgentChange) -> Response {
        // Only the leader knows the newest tokens. Repairs without a leader get their lines too.
        if self.audit_log.is_some() && self.guard().follows() {
            return Response::NotLeader;
        }
        let rights = self.guard().stored_rights(caller).ok();
        let sender = self.sender(caller, rights.as_deref());
        let request = Request::Audit(Box::new(change.clone()));
        if let Some(mut entry) = self.audit(sender, &caller.initiator, &request) {
            entry.result = match change.outcome {
                AgentOutcome::Unknown => Outcome::Unknown,
                AgentOutcome::Ok => Outcome::Ok,
                AgentOutcome::Denied => Outcome::Denied,
                AgentOutcome::Failed => Outcome::Failed,
                AgentOutcome::OverQuota => Outcome::OverQuota,
            };
        }
        Response::Changed
    }
}

impl Entry<'_> {
    /// Names who has logged in.
    pub(super) fn set_identity(&mut self, identity: &str) {
        self.details.push(format!("identity={identity}"));
    }

    /// Records the outcome. `None` means that another server handles the request and writes the
    /// line.
    pub(super) fn finish(&mut self, response: &Response, outcome: Option<Outcome>) {
        if let Response::Acl(Some(object)) = response {
            self.needs_no_rights = false;
            self.objects = names_of(object);
            self.details.extend(grants_of(object));
        }
        match outcome {
            Some(outcome) => self.result = outcome,
            None => self.log = None,
        }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        if let Some(log) = self.log {
            let texts = self.objects.iter_mut().chain(&mut self.details);
            for text in texts.chain([&mut self.operation]) {
                if let Some((end, _)) = text.char_indices().nth(NAME_CHARS_MAX) {
                    text.truncate(end);
                }
            }
            let is_refused = self.result.is_refusal();
            if is_refused {
                self.objects.truncate(REFUSED_OBJECTS_MAX);
                self.details.truncate(REFUSED_OBJECTS_MAX);
            }
            if is_refused || self.result == Outcome::Failed || self.needs_no_rights {
                log.write_refusal(self);
            } else {
                log.write(self);
            }
        }
    }
}

/// What came of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Ok,
    /// The condition of `cas` did not hold, or the lock was not free.
    Mismatch,
    /// The ACL object to delete did not exist.
    NotFound,
    Denied,
    OverQuota,
    RateLimited,
    Failed,
    /// The caller hung up.
    Unknown,
}

impl Outcome {
    /// Whether the caller's rights or a limit kept the request from running.
    pub(super) const fn is_refusal(self) -> bool {
        matches!(self, Self::Denied | Self::OverQuota | Self::RateLimited)
    }

    /// `None` if another server has to handle the request.
    pub(super) fn of(response: &Response) -> Option<Self> {
        Some(match response {
            Response::NotLeader => return None,
            Response::Failed(error) => match error.kind() {
                ErrorKind::NoLeader => return None,
                ErrorKind::QuotaExceeded => Self::OverQuota,
                ErrorKind::RateLimited | ErrorKind::Overloaded => Self::RateLimited,
                kind if kind.is_refusal() => Self::Denied,
                _ => Self::Failed,
            },
            Response::Acl(None) => Self::NotFound,
            Response::Written(Applied::Mismatch) => Self::Mismatch,
            Response::Written(Applied::Refused(_)) => Self::Failed,
            Response::Written(Applied::Txn(done)) if !done.errors.is_empty() => Self::Failed,
            _ => Self::Ok,
        })
    }
}

fn short(id: &impl ToString) -> String {
    id.to_string().chars().take(ID_CHARS).collect()
}

fn names_of(object: &Object) -> Vec<String> {
    let names = [Some(object.id.as_str()), object.name()]
        .into_iter()
        .flatten();
    names.map(str::to_owned).collect()
}

/// The rights that an ACL object gives, and the auth method that it belongs to.
fn grants_of(object: &Object) -> Vec<String> {
    let mut grants = Vec::new();
    grants.extend(object.auth_method().map(|name| format!("method={name}")));
    if let Some(links) = object.links() {
        for (kind, links) in [("policy", &links.policies), ("role", &links.roles)] {
            for link in links {
                let name = if link.name.is_empty() {
                    &link.id
                } else {
                    &link.name
                };
                grants.push(format!("{kind}={name}"));
            }
        }
        for identity in links.identities() {
            grants.push(format!("{}={}", identity.template, identity.name));
        }
    }
    match &object.body {
        Body::Policy(policy) => grants.extend(policy.rules.iter().map(ToString::to_string)),
        Body::BindingRule(rule) => grants.extend([
            format!("{}={}", rule.bind_type, rule.bind_name),
            format!("selector={}", rule.selector),
        ]),
        Body::Token(_) | Body::Role(_) | Body::AuthMethod(_) => {}
    }
    grants
}

fn details_of(request: &Request) -> Vec<String> {
    match request {
        Request::Audit(change) => change.details.clone(),
        Request::Write(Command::KvLock { session, .. }) => {
            vec![format!("session={}", short(session))]
        }
        Request::Write(Command::Register(registrations)) => registrations
            .iter()
            .flat_map(|registration| &registration.checks)
            .map(|check| format!("{}={}", check.id, check.status))
            .collect(),
        _ => Vec::new(),
    }
}

/// The operation, and the names of its objects.
fn describe(request: &Request) -> (String, Vec<String>) {
    let (operation, objects) = match request {
        Request::Write(command) => describe_write(command),
        Request::Select(select) => describe_read(&select.selection.query()),
        Request::Read(read) | Request::StreamKeys(read) => describe_read(&read.query),
        Request::Acl(Edit::Put { object, is_new, .. }) => {
            let verb = if *is_new { "create" } else { "update" };
            let name = object
                .name()
                .map_or_else(|| short(&object.id), str::to_owned);
            return (
                format!("acl.{}.{verb}", object.kind().as_str().replace(' ', "-")),
                vec![name],
            );
        }
        // A caller may have given a token's secret in place of its accessor.
        Request::Acl(Edit::Delete(kind, id)) => {
            return (
                format!("acl.{}.delete", kind.as_str().replace(' ', "-")),
                vec![short(id)],
            );
        }
        Request::Audit(change) => {
            let objects = change.object.iter().cloned().collect();
            return (format!("agent.{}", change.operation), objects);
        }
        Request::Acl(Edit::Clone { id, .. }) => ("acl.token.clone", vec![short(id)]),
        Request::Acl(Edit::Bootstrap(_)) => ("acl.bootstrap", Vec::new()),
        Request::Acl(Edit::Login { method, .. }) => ("acl.login", vec![method.clone()]),
        Request::Acl(Edit::Logout) => ("acl.logout", Vec::new()),
        Request::Replication(_) => ("acl.replication", Vec::new()),
        Request::Resolve(_) => ("acl.resolve", Vec::new()),
        Request::Enrolment(operation) => describe_enrolment(operation),
        Request::RenewSession(id) => ("session.renew", vec![short(id)]),
        Request::SaveSnapshot(_) => ("snapshot.save", Vec::new()),
        Request::RemovePeer(peer) | Request::RemoveServer { peer, .. } => {
            let (quorate_api::node::PeerName::Id(name)
            | quorate_api::node::PeerName::Address(name)) = peer;
            ("operator.remove-peer", vec![name.clone()])
        }
        Request::TransferLeader(to) => ("operator.transfer-leader", to.iter().cloned().collect()),
        _ => ("operator.read", Vec::new()),
    };
    (operation.to_owned(), objects)
}

type Description = (&'static str, Vec<String>);

// `Command` is `non_exhaustive`, so the compiler needs a wildcard. The lint fails if it matches a variant.
#[deny(clippy::wildcard_enum_match_arm)]
fn describe_write(command: &Command) -> Description {
    let one = |operation, name: &str| (operation, vec![name.to_owned()]);
    match command {
        Command::KvSet { key, .. } => one("kv.set", key),
        Command::KvDelete { key, .. } => one("kv.delete", key),
        Command::KvDeleteTree { prefix } => one("kv.delete-tree", prefix),
        Command::KvLock {
            key, is_release, ..
        } => one(
            if *is_release {
                "kv.release"
            } else {
                "kv.acquire"
            },
            key,
        ),
        Command::Txn(ops) => ("txn", ops.iter().map(describe_op).collect()),
        Command::RegisterNode(node) => one("catalog.register", node.name.as_str()),
        Command::Register(all) => (
            "catalog.register",
            all.iter().flat_map(registered).collect(),
        ),
        Command::DeregisterNode { id } => one("catalog.deregister", &id.to_string()),
        Command::Deregister(removal) => {
            match removal.service_id.as_ref().or(removal.check_id.as_ref()) {
                Some(id) => one("catalog.deregister", &format!("{}/{id}", removal.node)),
                None => one("catalog.deregister", &removal.node),
            }
        }
        Command::SetCoordinates(all) => (
            "coordinate.update",
            all.iter().map(|update| update.0.clone()).collect(),
        ),
        Command::BeginSession(session) => (
            "session.create",
            vec![short(&session.id), session.node.clone()],
        ),
        Command::EndSession(id) => one("session.destroy", &short(id)),
        Command::FireEvent(event) | Command::FireEventKeepingOlder(event) => {
            one("event.fire", &event.name)
        }
        Command::Prepared(write) => match &write.0 {
            PreparedWrite::Create(query) => {
                ("query.create", vec![short(&query.id), query.name.clone()])
            }
            PreparedWrite::Update(query) => {
                ("query.update", vec![short(&query.id), query.name.clone()])
            }
            PreparedWrite::Delete(id) => one("query.delete", &short(id)),
        },
        Command::Restore {
            step: RestoreStep::Commit | RestoreStep::Finish { .. },
            ..
        } => ("snapshot.restore", Vec::new()),
        Command::Restore { .. } => ("snapshot.upload", Vec::new()),
        Command::SetAutopilot { .. } => ("operator.autopilot", Vec::new()),
        Command::RaiseVersion(version) => one("operator.cluster-version", &version.to_string()),
        // Servers record losses without a caller, so only the acknowledgement gets here.
        Command::Losses(_) => ("operator.acknowledge-loss", Vec::new()),
        Command::SetLimits(change) => describe_limits(&change.0),
        Command::RemoveServer(removal) => one("operator.remove-peer", &removal.raft_id.to_string()),
        Command::Acl(_) => ("acl.write", Vec::new()),
        Command::Enrolment(change) => (
            "secure-join.enrol",
            change
                .admitted()
                .map(ToString::to_string)
                .into_iter()
                .collect(),
        ),
        _ => ("unknown", Vec::new()),
    }
}

fn describe_limits(change: &operator_limits::Change) -> Description {
    match change {
        operator_limits::Change::Quota(bytes) => {
            let bytes = bytes.map_or_else(|| "auto".to_owned(), |bytes| bytes.to_string());
            ("operator.quota", vec![bytes])
        }
        operator_limits::Change::Follow(_) => ("operator.quota", Vec::new()),
        operator_limits::Change::Rates(subject, name, rates) => {
            let name = match subject {
                // A secret may have been given in place of the accessor.
                operator_limits::Subject::Token => format!("accessor-id={}", short(name)),
                operator_limits::Subject::Node => format!("node={name}"),
            };
            let show = |rate: Option<NonZeroU32>| {
                rate.map_or_else(|| "none".to_owned(), |rate| rate.to_string())
            };
            let [reads, writes] = [rates.reads, rates.writes].map(show);
            let rates = format!("read-rate={reads} write-rate={writes}");
            ("operator.rates", vec![name, rates])
        }
    }
}

/// The services and checks of a registration, or else its node.
fn registered(registration: &Registration) -> Vec<String> {
    let ids = registration
        .service
        .iter()
        .map(|service| &service.id)
        .chain(registration.checks.iter().map(|check| &check.id));
    let names: Vec<_> = ids
        .map(|id| format!("{}/{id}", registration.node.name))
        .collect();
    if names.is_empty() {
        vec![registration.node.name.to_string()]
    } else {
        names
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn describe_op(op: &TxnOp) -> String {
    match op {
        TxnOp::Kv { verb, key, .. } => format!("KV.{verb:?} {key}"),
        TxnOp::Node { verb, node, .. } => format!("Node.{verb:?} {}", node.name),
        TxnOp::Service {
            verb,
            node,
            service,
            ..
        } => format!("Service.{verb:?} {node}/{}", service.id),
        TxnOp::Check {
            verb, node, check, ..
        } => format!("Check.{verb:?} {node}/{}", check.id),
        TxnOp::EndSession(id) => format!("Session.Delete {}", short(id)),
        _ => "unknown".to_owned(),
    }
}

fn describe_read(query: &Query) -> Description {
    match query {
        Query::KvGet { key } | Query::Key { key } => ("kv.get", vec![key.clone()]),
        Query::KvList { prefix }
        | Query::KvKeys { prefix, .. }
        | Query::HeldKeys { prefix }
        | Query::Tree { prefix } => ("kv.list", vec![prefix.clone()]),
        Query::Instances {
            service: Some(name),
        }
        | Query::Checks(ChecksOf::Service(name) | ChecksOf::Node(name))
        | Query::Node { name }
        | Query::NodeItems { node: name } => ("catalog.read", vec![name.clone()]),
        Query::Txn(ops) => ("txn", ops.iter().map(describe_op).collect()),
        Query::Acl(_) => ("acl.read", Vec::new()),
        Query::Prepared(_) => ("query.read", Vec::new()),
        Query::Sessions(_) => ("session.read", Vec::new()),
        Query::Events | Query::EventsNamed(_) => ("event.read", Vec::new()),
        Query::Autopilot => ("operator.read", Vec::new()),
        _ => ("catalog.read", Vec::new()),
    }
}

fn describe_enrolment(operation: &Operation) -> Description {
    match operation {
        Operation::Revoke(name)
        | Operation::FreeName(name)
        | Operation::FreeMachine(name)
        | Operation::RevokeName(name) => ("secure-join.revoke", vec![name.clone()]),
        Operation::Forget(name) => ("secure-join.forget", vec![name.clone()]),
        Operation::ForgetGone => ("secure-join.forget-gone", Vec::new()),
        Operation::CreateToken { name, .. } | Operation::CreateGrantingToken { name, .. } => {
            ("secure-join.token.create", vec![name.clone()])
        }
        Operation::DeleteToken(id) => ("secure-join.token.delete", vec![short(id)]),
        Operation::Admit(name, _) => ("secure-join.admit", vec![name.clone()]),
        Operation::DeleteGroup(name) => ("secure-join.group.delete", vec![name.clone()]),
        Operation::RotateCa => ("secure-join.rotate-ca", Vec::new()),
        Operation::ConfirmReview => ("secure-join.confirm-review", Vec::new()),
        _ => ("secure-join.read", Vec::new()),
    }
}
