//! Applies the steps that depend on a request's sender: rate limits, fair queueing, counting and
//! auditing.

use quorate_api::{NodeError, Turn, Workers};
use quorate_base::acl::{ApiCaller, Authorizer, Pass};
use quorate_base::host::lock;
use quorate_base::types::encoded_len;
use quorate_state::Command;
use quorate_state::limits::callers::Activity;
use quorate_state::limits::{
    BYTES_PER_ROW_WRITTEN, Caller, CallerId, Class, Rule, WRITES_CAPACITY, queue_wait,
};

use super::ENROLLED_ELSEWHERE;
use crate::protocol::{Payload, Request, Response};
use crate::serve::audit::Outcome;
use crate::serve::local::Local;
use crate::serve::reads::Rejection;

/// Waits until this agent has capacity for a write. Hold the result until the request is answered.
///
/// Raft and the connections between agents serve writes in the order of their arrival. So a backlog
/// waits here, where other callers can pass it.
pub async fn write_turn(
    workers: &Workers,
    server: Option<&Local>,
    caller: &ApiCaller,
    request: &Request,
) -> Result<Option<Turn>, NodeError> {
    let Request::Write(command) = request else {
        return Ok(None);
    };
    let state = server
        .filter(|_| caller.datacenter.is_none())
        .map(Local::state);
    let id = CallerId::of(caller).in_class(Class::of_command(command, state.as_deref()));
    let rows = state.map_or(1, |state| {
        state.rows_written(command, WRITES_CAPACITY / BYTES_PER_ROW_WRITTEN)
    });
    let cost = encoded_len(command) + rows * BYTES_PER_ROW_WRITTEN;
    let wait = queue_wait(caller);
    if let Some(turn) = workers.write_queue(caller).enter(id, cost, wait).await {
        return Ok(Some(turn));
    }
    let error = workers
        .refusals()
        .refuse(Rule::Queue, "too many writes of this caller are waiting");
    if let Some(server) = server {
        server.note_refusal(caller, request, &Response::Failed(error.clone()));
    }
    Err(error)
}

impl Local {
    pub(crate) fn sender<'a>(
        &'a self,
        caller: &'a ApiCaller,
        rights: Option<&'a Authorizer>,
    ) -> Caller<'a> {
        let accessor = match rights.and_then(Authorizer::accessor) {
            Some(_anonymous) if Pass::is_shown_by(caller) => ENROLLED_ELSEWHERE,
            accessor => accessor.unwrap_or_default(),
        };
        let node = caller.origin.as_deref().unwrap_or(&self.guard().node);
        Caller::new(accessor, node)
    }

    /// A request counts at the server that answers it, not at one that passes it on.
    fn answers(&self, request: &Request) -> bool {
        request.is_stale() || self.is_leader()
    }

    pub(crate) fn check_rates(
        &self,
        sender: Caller<'_>,
        request: &Request,
    ) -> Result<(), Rejection> {
        let state = self.state();
        if !self.limiter.has_rates(state.limits()) || !self.answers(request) {
            return Ok(());
        }
        Ok(self.limiter.admit(sender, request, &state)?)
    }

    /// Counts and audits a request that was not run.
    pub(crate) fn note_refusal(&self, caller: &ApiCaller, request: &Request, response: &Response) {
        let outcome = match (response, Outcome::of(response)) {
            // A transaction reports its denials as a result.
            (Response::Written(_), _) => Outcome::Denied,
            (_, Some(outcome)) => outcome,
            (_, None) => return,
        };
        let rights = self.guard().stored_rights(caller).ok();
        let sender = self.sender(caller, rights.as_deref());
        self.count(sender, request, response, outcome);
        if let Some(mut entry) = self.audit(sender, &caller.initiator, request) {
            entry.finish(response, Some(outcome));
        }
    }

    pub(crate) fn count(
        &self,
        sender: Caller<'_>,
        request: &Request,
        response: &Response,
        outcome: Outcome,
    ) {
        // The contents of a restored backup do not count as the caller's writes.
        let is_restore = matches!(request, Request::Write(Command::Restore { .. }));
        let is_write = outcome == Outcome::Ok && request.is_change() && !is_restore;
        let counts = Activity {
            requests: 1,
            refused: outcome.is_refusal().into(),
            bytes_written: if is_write { encoded_len(request) } else { 0 },
            bytes_read: match response {
                Response::Selected(reading) if let Payload::Local(data) = &reading.data => {
                    data.size()
                }
                Response::SnapshotChunk(chunk) => chunk.len(),
                _ => 0,
            },
            ..Activity::default()
        };
        lock(&self.writes.quota.callers).count(sender, &counts);
    }
}
