//! `/v1/agent/check...` and `/v1/agent/health/`: the checks of this agent, and the health of its
//! services.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::agent_services::sync;
use crate::definition::CheckDefinition;
use crate::http::catalog_shape::CheckJson;
use crate::http::endpoint::Behind;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::http::services_shape::{AgentServiceJson, ServiceHealthJson, Word};
use crate::state::CheckEntry;
use crate::types::{Health, Service};

/// Lists this agent's checks, keyed by id.
pub(in crate::http) fn checks(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let checks = behind.services()?.checks();
        let shown = checks.iter().map(CheckJson::from).collect();
        let kept = listing::keep(&behind, &ask, shown).await?;
        let by_id = kept
            .into_iter()
            .map(|check| (check.check_id.clone(), check));
        Reply::json(&ask.params, &by_id.collect::<BTreeMap<_, _>>())
    }
    .boxed()
}

/// Registers the check in the body.
pub(in crate::http) fn register(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let check = CheckDefinition::read(ask.into_object().await?)?;
        let services = behind.services()?;
        services.register_check(check).await?;
        sync(services).await;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Removes the check in the path.
pub(in crate::http) fn deregister(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let services = behind.services()?;
        services.deregister_check(&ask.rest).await?;
        sync(services).await;
        Ok(Reply::empty())
    }
    .boxed()
}

/// Sets the check in the path to passing.
pub(in crate::http) fn pass(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    note(behind, ask, Health::Passing)
}

/// Sets the check in the path to warning.
pub(in crate::http) fn warn(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    note(behind, ask, Health::Warning)
}

/// Sets the check in the path to critical.
pub(in crate::http) fn fail(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    note(behind, ask, Health::Critical)
}

fn note(behind: Behind, ask: Ask, status: Health) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let note = ask.params.value("note").unwrap_or_default();
        speak(&behind, &ask.rest, status, note).await
    }
    .boxed()
}

/// Sets the check in the path to the state in the body.
pub(in crate::http) fn update(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        let id = ask.rest.clone();
        let mut body = ask.into_object().await?;
        let status = body.text("Status")?;
        let status = status
            .parse()
            .map_err(|_other| Refusal::bad(format!("Invalid check status: '{status}'")))?;
        let output = body.text("Output")?;
        speak(&behind, &id, status, &output).await
    }
    .boxed()
}

/// Sets the state of a TTL check. Waits for the catalogue write only if the update must be synced
/// immediately, as after a state change.
async fn speak(behind: &Behind, id: &str, status: Health, text: &str) -> Result<Reply, Refusal> {
    let services = behind.services()?;
    if services.speak(id, status, text).await? {
        sync(services).await;
    }
    Ok(Reply::empty())
}

/// The health of the service with the id in the path.
pub(in crate::http) fn health_by_id(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        if ask.rest.is_empty() {
            return Err(Refusal::bad("Missing serviceID"));
        }
        let Some(service) = behind.services()?.service(&ask.rest) else {
            let text = format!("ServiceId {} not found", ask.rest);
            let nothing = ServiceHealthJson::<CheckJson>::nothing();
            return answer(&ask, &text, StatusCode::NOT_FOUND, &nothing);
        };
        let checks = behind.services()?.checks();
        let (word, health) = health(&behind, &service, &checks);
        answer(&ask, word.as_str(), status(word), &health)
    }
    .boxed()
}

/// The health of the services with the name in the path. The least healthy instance determines the
/// status code.
pub(in crate::http) fn health_by_name(
    behind: Behind,
    ask: Ask,
) -> BoxFuture<'static, Result<Reply, Refusal>> {
    async move {
        if ask.rest.is_empty() {
            return Err(Refusal::bad("Missing service Name"));
        }
        let services = behind.services()?.services();
        let named = services.values().filter(|it| it.name == ask.rest);
        let checks = behind.services()?.checks();
        let all = named.map(|service| health(&behind, service, &checks));
        let (words, all): (Vec<Word>, Vec<_>) = all.unzip();
        if let Some(worst) = words.into_iter().max() {
            answer(&ask, worst.as_str(), status(worst), &all)
        } else {
            let text = format!("ServiceName {} Not Found", ask.rest);
            answer(&ask, &text, StatusCode::NOT_FOUND, &all)
        }
    }
    .boxed()
}

/// The health of a service, with its checks and those of the node.
fn health(
    behind: &Behind,
    service: &Service,
    checks: &[CheckEntry],
) -> (Word, ServiceHealthJson<CheckJson>) {
    let counts = |entry: &&CheckEntry| {
        let of = &entry.check.service_id;
        of.is_empty() || *of == service.id
    };
    let own: Vec<CheckEntry> = checks.iter().filter(counts).cloned().collect();
    let word = Word::of(&own);
    let datacenter = behind.own.datacenter.clone();
    let service = AgentServiceJson::new(service, datacenter.as_str());
    let shown = own.iter().map(CheckJson::from).collect();
    (word, ServiceHealthJson::new(word, service, shown))
}

/// The status code for a health state, so that a load balancer can act on it.
const fn status(word: Word) -> StatusCode {
    match word {
        Word::Health(Health::Passing) => StatusCode::OK,
        Word::Health(Health::Warning) => StatusCode::TOO_MANY_REQUESTS,
        Word::Health(Health::Critical) | Word::Maintenance => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Replies with only the name of the state if plain text is requested, otherwise with all details.
fn answer<T: serde::Serialize>(
    ask: &Ask,
    word: &str,
    status: StatusCode,
    health: &T,
) -> Result<Reply, Refusal> {
    let accepts = ask.accept.as_deref();
    let is_text = accepts.is_some_and(|accepts| accepts.starts_with("text/plain"))
        || ask.params.value("format") == Some("text");
    let reply = if is_text {
        Reply::lines(&[word.to_owned()])
    } else {
        Reply::json(&ask.params, health)?
    };
    Ok(reply.with_status(status).with_reason(word))
}
