//! `/v1/session/`: sessions, which hold locks.

use quorate_api::query;
use quorate_base::types::{CLOUD_NOTICE, ENDING, SessionId};
use quorate_state::{Applied, Command, SessionsOf};
use serde::Serialize;

use super::catalog::write;
use crate::json::catalog::SessionJson;
use crate::json::catalog_body;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// An answer to the holder of a session. Its token may have no right to read the node's checks, so
/// the answer itself says when to release the session's locks.
#[derive(Serialize)]
struct ForHolder<T> {
    #[serde(flatten)]
    answer: T,
    /// Whether this agent's machine is in its last seconds.
    #[serde(rename = "MachineEnding", skip_serializing_if = "std::ops::Not::not")]
    is_machine_ending: bool,
}

impl<T> ForHolder<T> {
    fn new(context: &Context, answer: T) -> Self {
        let notice = context.node.services().check(CLOUD_NOTICE);
        Self {
            answer,
            is_machine_ending: notice.is_some_and(|entry| entry.check.kind == ENDING),
        }
    }
}

/// Creates a session, and returns its id.
pub(crate) async fn create(context: Context, request: ApiRequest) -> HandlerResult {
    // A node in another datacenter may have this agent's name, but is another machine.
    let own = (!context.is_remote()).then(|| context.own.name.as_str());
    let id = SessionId::random(rand::random());
    let session = catalog_body::session(request.read_object().await?, own, id)?;
    if let Applied::Refused(text) = context.node.apply(Command::BeginSession(session)).await? {
        return Err(Refusal::failed(format!("apply failed: {text}")));
    }
    let created = serde_json::json!({"ID": id.to_string()});
    Reply::json(&request.params, &ForHolder::new(&context, created))
}

/// Destroys a session. Responds with `true` even if the session does not exist.
pub(crate) async fn destroy(context: Context, request: ApiRequest) -> HandlerResult {
    if let Some(id) = id(&request)? {
        write(&context, Command::EndSession(id)).await?;
    }
    Reply::json(&request.params, &true)
}

/// Renews a session. If the session no longer exists, the response is 404, and the client creates a
/// new session.
pub(crate) async fn renew(context: Context, request: ApiRequest) -> HandlerResult {
    let renewed = match id(&request)? {
        Some(id) => context.node.renew_session(id).await?,
        None => None,
    };
    match renewed {
        Some(entry) => {
            let session = ForHolder::new(&context, SessionJson::from(&entry));
            Reply::json(&request.params, &[session])
        }
        None => Err(Refusal::not_found(format!(
            "Session id '{}' not found",
            request.rest
        ))),
    }
}

/// Returns the session whose id is in the URL path, or an empty list if there is no such session.
pub(crate) async fn info(context: Context, request: ApiRequest) -> HandlerResult {
    // A malformed id becomes the all-zero id, which matches no session.
    let id = id(&request)?.unwrap_or_default();
    sessions(context, request, SessionsOf::Id(id)).await
}

/// The sessions that depend on a node.
pub(crate) async fn of_node(context: Context, request: ApiRequest) -> HandlerResult {
    let of = SessionsOf::Node(request.require_rest("node name")?.to_owned());
    sessions(context, request, of).await
}

/// Every session.
pub(crate) async fn list(context: Context, request: ApiRequest) -> HandlerResult {
    sessions(context, request, SessionsOf::All).await
}

async fn sessions(context: Context, request: ApiRequest, of: SessionsOf) -> HandlerResult {
    let query = query::sessions(of).with(listing::criteria(&context, &request));
    listing::serve(&context, &request, query, |all, json| {
        json.list(all, SessionJson::from)
    })
    .await
}

/// Parses the session id in the path. A malformed id gives `None`, and is treated like an unknown
/// session.
fn id(request: &ApiRequest) -> Result<Option<SessionId>, Refusal> {
    Ok(request.require_rest("session")?.parse().ok())
}
