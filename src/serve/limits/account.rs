//! Applies the steps that depend on a request's sender: rate limits, fair queueing, counting and
//! auditing.

use super::fairness::Turn;
use super::rates::{Class, Work};
use super::{ENROLLED_ELSEWHERE, Sender};
use crate::acl::{ApiCaller, Authorizer, Pass};
use crate::api::limits::Caller;
use crate::protocol::{Payload, Request, Response};
use crate::serve::audit::{Entry, Outcome};
use crate::serve::local::Local;
use crate::serve::reads::{Rejection, failed};
use crate::state::Command;
use crate::types::encoded_len;

/// Replicating this many bytes takes about as long as a small write.
const BYTES_PER_WORK: usize = 4 << 10;
/// A write of this many rows takes milliseconds to apply, during which no other write is applied.
const VERY_LARGE_ROWS: usize = 4 << 10;

impl Local {
    pub(crate) fn sender<'a>(
        &'a self,
        caller: &'a ApiCaller,
        rights: Option<&'a Authorizer>,
    ) -> Sender<'a> {
        let accessor = match rights.and_then(Authorizer::accessor) {
            Some(_anonymous) if Pass::is_shown_by(caller) => ENROLLED_ELSEWHERE,
            accessor => accessor.unwrap_or_default(),
        };
        let node = caller.origin.as_deref().unwrap_or(&self.guard().node);
        Sender::new(accessor, node)
    }

    /// A request counts at the server that answers it, not at one that passes it on.
    fn answers(&self, request: &Request) -> bool {
        request.is_stale() || self.is_leader()
    }

    pub(crate) fn check_rates(
        &self,
        sender: Sender<'_>,
        request: &Request,
    ) -> Result<(), Rejection> {
        let state = self.state();
        if !self.limiter.has_rates(state.limits()) {
            return Ok(());
        }
        let Some(class) = Class::of(request).filter(|_| self.answers(request)) else {
            return Ok(());
        };
        self.limiter
            .admit(class, &Work::of(request, &state), state.limits(), sender)
            .map_err(failed)
    }

    /// Lets other callers go first while this one reads very often, or has many writes in progress.
    /// Hold the result until the request is answered.
    pub(crate) async fn turn(&self, sender: Sender<'_>, request: &Request) -> Turn<'_> {
        let command = match (request, Class::of(request)) {
            (Request::Write(command), Some(Class::Write)) => command,
            // One write can wake thousands of a caller's blocking queries, which all return at once.
            (_, Some(Class::Read)) if !is_blocking(request) && self.answers(request) => {
                if let Some(at) = self.pace.begin_at(sender)? {
                    Box::pin(tokio::time::sleep_until(at)).await;
                }
                return Ok(None);
            }
            _ => return Ok(None),
        };
        let rows = self.state().rows_written(command, VERY_LARGE_ROWS);
        if rows >= VERY_LARGE_ROWS {
            return Box::pin(self.turns.whole_turn(sender)).await;
        }
        let work = || rows + encoded_len(command) / BYTES_PER_WORK;
        // Boxed, so that a read does not pay for the size of this future.
        Box::pin(self.turns.turn(sender, work)).await
    }

    /// Begins the audit log's line for a request, if there is such a log.
    pub(crate) fn audit(&self, sender: Sender<'_>, request: &Request) -> Option<Box<Entry<'_>>> {
        let log = self.audit_log.as_deref()?;
        Some(Box::new(Entry::new(
            log,
            self.guard().now_ms(),
            sender,
            request,
            &self.state(),
        )))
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
        if let Some(mut entry) = self.audit(sender, request) {
            entry.finish(response, Some(outcome));
        }
    }

    pub(crate) fn count(
        &self,
        sender: Sender<'_>,
        request: &Request,
        response: &Response,
        outcome: Outcome,
    ) {
        // The contents of a restored backup do not count as the caller's writes.
        let is_restore = matches!(request, Request::Write(Command::Restore { .. }));
        let is_write = outcome == Outcome::Ok && request.is_change() && !is_restore;
        let counts = Caller {
            requests: 1,
            refused: matches!(
                outcome,
                Outcome::Denied | Outcome::OverQuota | Outcome::RateLimited
            )
            .into(),
            bytes_written: if is_write { encoded_len(request) } else { 0 },
            bytes_read: match response {
                Response::Selected(reading) if let Payload::Local(data) = &reading.data => {
                    data.size()
                }
                Response::SnapshotChunk(chunk) => chunk.len(),
                _ => 0,
            },
            ..Caller::default()
        };
        self.writes
            .callers
            .count(sender.accessor, sender.node, &counts);
    }
}

fn is_blocking(request: &Request) -> bool {
    match request {
        Request::Select(select) => select.min_index.is_some(),
        Request::Read(read) => read.min_index.is_some(),
        _ => false,
    }
}
