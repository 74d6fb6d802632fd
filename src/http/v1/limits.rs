//! `/v1/operator/limits`: the quota of the state, the heaviest callers, and their rates.

use std::num::NonZeroU32;

use axum::http::Method;
use quorate_api::limits::AgentReport;
use quorate_base::types::{Loose, LooseError};
use quorate_state::operator_limits::{Change, Rates, Subject};
use quorate_state::{Applied, Command, LimitsCommand};

use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// Longer than any accessor or node name.
const NAME_BYTES_MAX: usize = 256;

/// Returns the report, or changes the quota or the rates of one caller.
pub(crate) async fn limits(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::GET {
        let report = AgentReport {
            servers: context.node.limits().await?,
            refused_by_agent: context.reader.workers().refusals().recent(),
        };
        return Reply::json(&request.params, &report);
    }
    let mut body = request.read_object().await?;
    // A misspelt field would remove a limit.
    let change = change(&mut body)?.filter(|_| body.left().next().is_none());
    let change = change.ok_or_else(|| {
        Refusal::bad("Give either Quota, or one of AccessorID and Node with ReadRate and WriteRate")
    })?;
    let command = Command::SetLimits(LimitsCommand(Box::new(change)));
    match context.node.apply(command).await? {
        Applied::Refused(why) => Err(Refusal::bad(why)),
        _ => Reply::json(&request.params, &true),
    }
}

fn change(body: &mut Loose) -> Result<Option<Change>, LooseError> {
    if let Some(quota) = body.number::<usize>("Quota")? {
        return Ok(Some(Change::Quota(Some(quota).filter(|it| *it > 0))));
    }
    let (subject, name) = match (body.text("AccessorID")?, body.text("Node")?) {
        (token, node) if node.is_empty() => (Subject::Token, token),
        (token, node) if token.is_empty() => (Subject::Node, node),
        _ => return Ok(None),
    };
    let rates = Rates {
        reads: body.number("ReadRate")?.and_then(NonZeroU32::new),
        writes: body.number("WriteRate")?.and_then(NonZeroU32::new),
    };
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len());
    Ok(is_valid.then(|| Change::Rates(subject, name.to_lowercase(), rates)))
}
