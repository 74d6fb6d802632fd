//! `/v1/session/`: sessions, which hold locks.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::catalog::write;
use crate::http::catalog_body;
use crate::http::catalog_shape::SessionJson;
use crate::http::endpoint::Behind;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::state::{Answer, Command, Query, SessionsOf};
use crate::types::SessionId;

type Served = BoxFuture<'static, Result<Reply, Refusal>>;

/// Creates a session, and returns its id.
pub(in crate::http) fn create(behind: Behind, ask: Ask) -> Served {
    async move {
        let params = ask.params.clone();
        let own = behind.own.name.clone();
        let id = SessionId::random(rand::random());
        let session = catalog_body::session(ask.into_object().await?, own.as_str(), id)?;
        let begun = write(&behind, Command::BeginSession(session)).await;
        begun.map_err(|refused| refused.within("apply failed"))?;
        Reply::json(&params, &serde_json::json!({"ID": id.to_string()}))
    }
    .boxed()
}

/// Destroys a session. Responds with `true` even if the session does not exist.
pub(in crate::http) fn destroy(behind: Behind, ask: Ask) -> Served {
    async move {
        if let Some(id) = id(&ask)? {
            write(&behind, Command::EndSession(id)).await?;
        }
        Reply::json(&ask.params, &true)
    }
    .boxed()
}

/// Renews a session. If it no longer exists, the response is 404, and the client creates a new one.
pub(in crate::http) fn renew(behind: Behind, ask: Ask) -> Served {
    async move {
        let renewed = match id(&ask)? {
            Some(id) => behind.node.renew_session(id).await?,
            None => None,
        };
        match renewed {
            Some(entry) => Reply::json(&ask.params, &[SessionJson::from(&entry)]),
            None => Err(Refusal::not_found(format!(
                "Session id '{}' not found",
                ask.rest
            ))),
        }
    }
    .boxed()
}

/// The session in the path; an empty list if there is none.
pub(in crate::http) fn info(behind: Behind, ask: Ask) -> Served {
    async move {
        // A malformed id becomes the all-zero id, which matches no session.
        let id = id(&ask)?.unwrap_or_default();
        sessions(behind, ask, SessionsOf::Id(id)).await
    }
    .boxed()
}

/// The sessions that depend on a node.
pub(in crate::http) fn of_node(behind: Behind, ask: Ask) -> Served {
    async move {
        if ask.rest.is_empty() {
            return Err(Refusal::bad("Missing node name"));
        }
        let of = SessionsOf::Node(ask.rest.clone());
        sessions(behind, ask, of).await
    }
    .boxed()
}

/// Every session.
pub(in crate::http) fn list(behind: Behind, ask: Ask) -> Served {
    sessions(behind, ask, SessionsOf::All).boxed()
}

async fn sessions(behind: Behind, ask: Ask, of: SessionsOf) -> Result<Reply, Refusal> {
    let shape = |answer| match answer {
        Answer::Sessions(sessions) => Ok(sessions.iter().map(SessionJson::from).collect()),
        _ => Err(Refusal::mismatch()),
    };
    listing::list(behind, &ask, Query::Sessions(of), |one| &one.node, shape).await
}

/// Parses the session id in the path. A malformed id gives `None`, and is treated like an unknown
/// session.
fn id(ask: &Ask) -> Result<Option<SessionId>, Refusal> {
    if ask.rest.is_empty() {
        return Err(Refusal::bad("Missing session"));
    }
    Ok(ask.rest.parse().ok())
}
