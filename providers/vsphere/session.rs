//! Opens and closes vCenter sessions, and looks up tag ids.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;

use super::NAME;
use crate::common::options::host_url;
use crate::common::time;
use crate::{Kind, Lookup, ResolveError, Rest, Secret, escape};

const LOG_IN: &str = "log in";

const CATEGORY: &str = "find the category";

const TAG: &str = "find the tag";

/// Maximum number of concurrent requests for names. vCenter can handle a few hundred sessions.
const CONCURRENCY: usize = 8;

/// Timeout for logging out. A session that is left open expires by itself.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Deserialize)]
struct Named {
    name: String,
}

pub(super) async fn open(lookup: Lookup<'_>) -> Result<Rest<'_>, ResolveError> {
    let missing = |cause| ResolveError::new(Kind::Query, NAME, LOG_IN).with("cause", cause);
    let host = lookup.value("host").or_else(|| lookup.value("endpoint"));
    let host = host.ok_or_else(|| missing("neither `host` nor VSPHERE_SERVER is set"))?;
    let user = lookup.value("user");
    let user = user.ok_or_else(|| missing("neither `user` nor VSPHERE_USER is set"))?;
    let password = lookup.needed_secret_of("password", "user").await?;
    let mut rest = Rest::open(lookup, &host_url(&host, 443)).await?;
    if let Some(time) = lookup.query.value("timeout") {
        rest = rest.within(time::duration(time).unwrap_or(Duration::MAX));
    }
    let login = rest.clone().with_basic(&user, &password);
    let token: String = login.post(LOG_IN, "api/session").json().await?;
    let rest = rest.knowing(&password);
    Ok(rest.with_header("vmware-api-session-id", &Secret::new(token)))
}

pub(super) async fn close(rest: &Rest<'_>) {
    let rest = rest.clone().within(LOGOUT_TIMEOUT);
    let call = rest.call(Method::DELETE, "log out", "api/session");
    // Ignore a failed logout: the result of the lookup is still valid.
    drop(call.exchange().await);
}

/// Looks up the vCenter id of the tag named by the option `tag_name=`.
pub(super) async fn tag(rest: &Rest<'_>) -> Result<String, ResolveError> {
    let path = "api/cis/tagging/category";
    let ids: Vec<String> = rest.get(CATEGORY, path).json().await?;
    let category = named(rest, CATEGORY, path, ids, "category_name").await?;
    let path = "api/cis/tagging/tag";
    let call = rest.post(TAG, path);
    let call = call.query("action", "list-tags-for-category");
    let ids: Vec<String> = call.body(&json!({"category_id": category}))?.json().await?;
    named(rest, TAG, path, ids, "tag_name").await
}

/// Finds a vCenter tag or category by name, and returns its id. `ids` are the candidates. `key` is
/// the option that holds the wanted name, such as `tag_name`.
async fn named(
    rest: &Rest<'_>,
    operation: &'static str,
    path: &str,
    ids: Vec<String>,
    key: &'static str,
) -> Result<String, ResolveError> {
    let wanted = rest.lookup().query.value(key).unwrap_or_default();
    let fetch_name = async |id: String| {
        let call = rest.get(operation, &format!("{path}/{}", escape(&id)));
        let named = call.json::<Named>().await;
        named.map(|named| (id, named.name))
    };
    let requests: Vec<_> = ids.into_iter().map(fetch_name).collect();
    let mut requests = stream::iter(requests).buffer_unordered(CONCURRENCY);
    while let Some(found) = requests.next().await {
        match found {
            Ok((id, name)) if name == wanted => return Ok(id),
            // A tag or category can be deleted after it was listed.
            Err(error) if !error.is_not_found() => return Err(error),
            _ => {}
        }
    }
    // No tag or category has this name. Return an error, because an empty result would hide a typo.
    // The error is retryable, because the name may be created later.
    let error = rest.error(Kind::Answer, operation).with("name", wanted);
    Err(error.with(
        "reply",
        "this user cannot see any vCenter object with this name",
    ))
}
