//! Collects what the responses to a command reveal about its ACL token, so that no command has to
//! look for that itself.

use std::cell::Cell;

use quorate_base::acl::Secret;
use quorate_base::types::ErrorKind;
use reqwest::{Response, StatusCode, Url};

use crate::server::endpoint::{MAY_HIDE, SOCKET_RIGHTS};

/// The endpoints below `/v1/` that leave out what the caller may not read, instead of refusing.
const LISTS: [&str; 11] = [
    "agent/checks",
    "agent/members",
    "agent/services",
    "catalog/node",
    "catalog/service",
    "coordinate/node",
    "event/list",
    "health/",
    "operator/usage",
    "query",
    "session/",
];

tokio::task_local! {
    static SEEN: Cell<Seen>;
}

/// What responses have said about the caller's token.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub struct Seen {
    pub has_token: bool,
    /// The token was to come from a file, which is empty.
    pub has_empty_file: bool,
    /// The last request was a login or the ACL bootstrap, which no token would help.
    asks_for_token: bool,
    /// The agent said that ACLs hid something.
    pub is_filtered: bool,
    /// A list was read without a token, whose rules may not cover it. As in Consul, the agent does not tell
    /// such a caller whether it hid anything.
    listed_anonymously: bool,
    /// A request that needs a token was refused.
    pub is_denied: bool,
    pub is_unknown: bool,
}

impl Seen {
    /// What has been seen within the enclosing [`noting_acls`].
    pub fn so_far() -> Self {
        SEEN.try_with(Cell::get).unwrap_or_default()
    }

    /// Whether something that the results lack may exist all the same.
    pub const fn may_hide(self) -> bool {
        self.is_filtered || self.listed_anonymously
    }

    pub fn note_empty_file() {
        Self {
            has_empty_file: true,
            ..Self::so_far()
        }
        .store();
    }

    fn store(self) {
        let _nobody_asks = SEEN.try_with(|seen| seen.set(self));
    }
}

/// Awaits `work`, and tells what the responses that it got have said about its token.
pub async fn noting_acls<T>(work: impl Future<Output = T>) -> (T, Seen) {
    let noting = async { (work.await, Seen::so_far()) };
    SEEN.scope(Cell::default(), noting).await
}

/// Whether ACLs filter the answer to a GET request for `url`.
pub(super) fn is_list(url: &Url) -> bool {
    let (_proxy_prefix, endpoint) = url.path().split_once("/v1/").unwrap_or_default();
    let lists_keys = url
        .query_pairs()
        .any(|(name, _)| name == "recurse" || name == "keys");
    lists_keys || LISTS.iter().any(|list| endpoint.starts_with(list))
}

pub(super) fn note_response(response: &Response, token: Option<&Secret>, is_list: bool) {
    let headers = response.headers();
    let policy = headers.get("x-consul-default-acl-policy");
    let denies = policy.is_some_and(|policy| policy == "deny");
    let is_answered = [StatusCode::OK, StatusCode::NOT_FOUND].contains(&response.status());
    let mut seen = Seen::so_far();
    seen.has_token = token.is_some_and(|token| !matches!(token.expose(), "" | "anonymous"));
    let socket_rights = headers.get(SOCKET_RIGHTS);
    seen.has_token |= socket_rights.is_some_and(|rights| rights == "all");
    let path = response.url().path();
    seen.asks_for_token = path.ends_with("/v1/acl/login") || path.ends_with("/v1/acl/bootstrap");
    seen.is_filtered |= headers.contains_key("x-consul-results-filtered-by-acls");
    seen.listed_anonymously |= match headers.get(MAY_HIDE) {
        Some(may_hide) => may_hide == "true",
        None => is_list && is_answered && denies && !seen.has_token && socket_rights.is_none(),
    };
    seen.store();
}

pub(super) fn note_error(body: &str) {
    let kind = ErrorKind::of_message(body);
    let mut seen = Seen::so_far();
    seen.is_denied |= kind == ErrorKind::Denied && !seen.asks_for_token;
    seen.is_unknown |= kind == ErrorKind::UnknownToken;
    seen.store();
}
