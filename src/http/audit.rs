//! Reports the changes that this agent decides alone to the servers, which write the audit log.
//!
//! No request waits for its report, and a report holds no secret.

use std::sync::{Arc, Mutex};

use axum::http::Method;
use quorate_api::audit::{AgentChange, AgentOutcome};
use quorate_api::{ErrorKind, Reader, overloaded};
use quorate_base::acl::TokenSetting;
use quorate_base::host::{Refused, lock};
use quorate_base::log::info;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::server::endpoints::Endpoint;
use crate::server::permission::Permission;
use crate::server::reply::HandlerResult;
use crate::server::request::ApiRequest;

/// How many reports may wait for a server. Further ones are dropped, so that none pile up in an outage.
const WAITING_MAX: usize = 256;
/// The query parameters that change what a request does. Others may hold secrets.
const REPORTED_PARAMETERS: [&str; 6] = ["acls", "enable", "force", "id", "prune", "wan"];

/// Sends the reports of one agent.
#[derive(Debug)]
pub(super) struct Reporter {
    waiting: Semaphore,
    lost: Mutex<Refused>,
}

impl Reporter {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            waiting: Semaphore::new(WAITING_MAX),
            lost: Mutex::default(),
        })
    }

    /// Begins the report about a request. It is empty unless this agent decides about a change.
    pub(super) fn begin(
        self: &Arc<Self>,
        reader: &Reader,
        endpoint: &Endpoint,
        request: &ApiRequest,
    ) -> Report {
        Report(describe(endpoint, request).map(|change| {
            Arc::new(Draft {
                reporter: Arc::clone(self),
                // The request may replace the agent's default token, so identify its caller now.
                reader: reader.for_caller(reader.caller()),
                change: Mutex::new(Some(change)),
            })
        }))
    }

    async fn deliver(self: Arc<Self>, reader: Reader, change: AgentChange) {
        let operation = change.operation.clone();
        let delivered = match self.waiting.try_acquire() {
            Ok(_permit) => reader.audit(change).await,
            Err(_full) => Err(overloaded("too many reports are waiting")),
        };
        if let Err(error) = delivered
            && let Some(count) = lock(&self.lost).tell()
        {
            info!(target: "agent.http", detail = operation, %error, count, "change not reported to the servers");
        }
    }
}

/// The report about one request. It is sent at the latest when its last clone is dropped, because a
/// caller that hangs up does not undo its change.
#[derive(Debug, Clone, Default)]
pub(super) struct Report(Option<Arc<Draft>>);

#[derive(Debug)]
struct Draft {
    reporter: Arc<Reporter>,
    reader: Reader,
    /// `None` once it is sent or discarded.
    change: Mutex<Option<AgentChange>>,
}

impl Report {
    /// Names the object of a request that has it in its body.
    pub(super) fn set_object(&self, id: &str) {
        self.edit(|change| change.object = Some(id.to_owned()));
    }

    pub(super) fn add_detail(&self, detail: String) {
        self.edit(|change| change.details.push(detail));
    }

    /// Leaves out a request that has changed nothing.
    pub(super) fn discard(&self) {
        if let Some(draft) = &self.0 {
            *lock(&draft.change) = None;
        }
    }

    pub(super) fn finish(&self, result: &HandlerResult) {
        self.edit(|change| {
            change.outcome = match result {
                Ok(_) => AgentOutcome::Ok,
                Err(refusal) if refusal.kind.is_refusal() => AgentOutcome::Denied,
                Err(refusal) if refusal.kind == ErrorKind::QuotaExceeded => AgentOutcome::OverQuota,
                Err(_) => AgentOutcome::Failed,
            };
        });
        self.send();
    }

    pub(super) fn send(&self) {
        if let Some(draft) = &self.0 {
            draft.send();
        }
    }

    fn edit(&self, edit: impl FnOnce(&mut AgentChange)) {
        if let Some(draft) = &self.0
            && let Some(change) = &mut *lock(&draft.change)
        {
            edit(change);
        }
    }
}

impl Draft {
    fn send(&self) {
        if let Some(change) = lock(&self.change).take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(Arc::clone(&self.reporter).deliver(self.reader.clone(), change));
        }
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        self.send();
    }
}

fn describe(endpoint: &Endpoint, request: &ApiRequest) -> Option<AgentChange> {
    let name = match (endpoint.path, &request.method) {
        ("/v1/operator/backups/stored", &Method::GET) if request.params.has("url") => {
            "snapshot.read"
        }
        (_, &Method::GET) => return None,
        // The agent checks the right and the archive before a server sees either.
        ("/v1/snapshot", _) => "snapshot.restore",
        ("/v1/operator/backups/stored", _) => "snapshot.store",
        ("/v1/operator/keyring", &Method::POST) => "keyring.install",
        ("/v1/operator/keyring", &Method::PUT) => "keyring.use",
        ("/v1/operator/keyring", _) => "keyring.remove",
        _ if endpoint.obeys_datacenter || endpoint.permission == Permission::Servers => {
            return None;
        }
        (path, _) => path
            .trim_start_matches("/v1/agent/")
            .trim_start_matches("/v1/operator/"),
    };
    let may_be_secret = match endpoint.path {
        "/v1/agent/token/" => TokenSetting::parse(&request.rest).is_none(),
        // A `provider=` string can hold credentials.
        "/v1/agent/join/" => request.rest.contains('='),
        _ => false,
    };
    let parameter = |name: &str| match request.params.value(name)? {
        "" => Some(name.to_owned()),
        value => Some(format!("{name}={value}")),
    };
    Some(AgentChange {
        operation: name.trim_end_matches('/').replace('/', "."),
        object: (!may_be_secret && !request.rest.is_empty()).then(|| request.rest.clone()),
        details: REPORTED_PARAMETERS
            .into_iter()
            .filter_map(parameter)
            .collect(),
        outcome: AgentOutcome::Unknown,
    })
}
