//! The web UI: one HTML document with inline style and script, served at `ui_config.content_path`.
//!
//! The page fetches all its data from the HTTP API. Its Content Security Policy lets the browser
//! run only the inline script and connect only to this agent. The policy also stops the script from
//! inserting strings as HTML.

use std::fmt::Write as _;
use std::sync::LazyLock;

use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, ETAG, IF_NONE_MATCH, LOCATION, REFERRER_POLICY,
};
use axum::http::{HeaderValue, Method, Response, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_config::UiConfig;

use super::server::reply::{Refusal, Reply};

#[cfg(test)]
mod tests;

const PAGE: &str = include_str!("page.html");
const STYLE: &str = include_str!("style.css");

/// The JavaScript sources, concatenated into one script. The last file is the entry point.
const SCRIPT: &[&str] = &[
    include_str!("places.js"),
    include_str!("view.js"),
    include_str!("words.js"),
    include_str!("answers.js"),
    include_str!("changes.js"),
    include_str!("token.js"),
    include_str!("frame.js"),
    include_str!("agent.js"),
    include_str!("fleet.js"),
    include_str!("cloud.js"),
    include_str!("glance.js"),
    include_str!("servers.js"),
    include_str!("nodes.js"),
    include_str!("services.js"),
    include_str!("keys.js"),
    include_str!("editor.js"),
    include_str!("sessions.js"),
    include_str!("access.js"),
    include_str!("acl_object.js"),
    include_str!("acl_form.js"),
    include_str!("start.js"),
];

/// The response body that is sent instead of the web UI while the UI is disabled.
const OFF: &str = "The web UI is disabled. Enable it with `-ui`, or with \
    `ui_config { enabled = true }` in a configuration file, and restart the agent.";

/// The agent's web UI, a single HTML page.
#[derive(Debug)]
pub(super) struct Page {
    is_on: bool,
    /// The URL path of the page, with a leading and a trailing slash.
    path: String,
    /// The `data-` attributes that give the page its datacenter name and configured label. They are
    /// the same for every request.
    about: String,
}

/// The parts of the page that depend on no setting.
struct Template {
    /// The HTML document is stored in two parts, `head` and `tail`. When the page is served,
    /// `data-` attributes that depend on the request are inserted between them.
    head: String,
    tail: String,
    policy: HeaderValue,
}

/// Built at the first request, because most agents never serve the page.
static TEMPLATE: LazyLock<Template> = LazyLock::new(|| {
    let script = SCRIPT.concat();
    let document = PAGE
        .replace("{{style}}", STYLE)
        .replace("{{script}}", &script);
    let (head, tail) = document.split_once("{{places}}").unwrap_or_default();
    Template {
        head: head.to_owned(),
        tail: tail.to_owned(),
        policy: policy(STYLE, &script),
    }
});

impl Page {
    /// Creates the page from the settings.
    pub(super) fn new(config: &UiConfig, datacenter: &str) -> Self {
        let mut about = format!(" data-datacenter=\"{}\"", escaped(datacenter));
        if let Some(label) = config.label.as_deref().filter(|label| !label.is_empty()) {
            let label = escaped(label);
            // Writing to a string cannot fail.
            let _written = write!(about, " data-label=\"{label}\"");
        }
        Self {
            is_on: config.enabled,
            path: config.content_path.clone(),
            about,
        }
    }

    /// Handles a request for the web UI. Returns `None` if the path does not belong to the UI.
    pub(super) fn answer(&self, request: &Request) -> Option<Response<Body>> {
        let path = request.uri().path();
        if path.starts_with("/v1/") {
            return None;
        }
        let bare = self.path.trim_end_matches('/');
        let is_below = path.starts_with(&self.path);
        if !self.is_on {
            return (is_below || path == bare).then(|| Refusal::not_found(OFF).into_response());
        }
        if path != "/" && path != bare && !is_below {
            return None;
        }
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return Some(Refusal::not_allowed(request.method()).into_response());
        }
        Some(if is_below {
            self.document(request, path)
        } else {
            self.redirect(path)
        })
    }

    /// Redirects the browser to the web UI. The `Location` is relative, so that it also works
    /// behind a reverse proxy that adds a path prefix.
    fn redirect(&self, from: &str) -> Response<Body> {
        let path = self.path.trim_start_matches('/');
        let to = if from == "/" {
            path.to_owned()
        } else {
            let depth = self.path.trim_matches('/').matches('/').count();
            format!("{}{path}", "../".repeat(depth))
        };
        Reply::empty()
            .with_status(StatusCode::MOVED_PERMANENTLY)
            .with_header(LOCATION, to.parse().ok())
            // Browsers would otherwise cache the redirect forever, even after `content_path` changes.
            .with_header(CACHE_CONTROL, Some(HeaderValue::from_static("no-store")))
            .into_response()
    }

    /// Serves the HTML document, embedding relative URLs for the UI root and the API root.
    fn document(&self, request: &Request, path: &str) -> Response<Body> {
        let depth = path.matches('/').count();
        let up = |levels: usize| "../".repeat(levels);
        let own = self.path.matches('/').count();
        // `up(0)` is empty, and an empty relative URL refers to the current document. The `./`
        // prefix makes the URL refer to the document's directory instead.
        let page = format!("./{}", up(depth.saturating_sub(own)));
        let root = format!("./{}", up(depth.saturating_sub(1)));
        let places = format!(" data-page=\"{page}\" data-root=\"{root}\"{}", self.about);
        let why = format!("{root}v1/agent/why?pretty");
        let document = [&TEMPLATE.head, &places, &TEMPLATE.tail]
            .map(String::as_str)
            .concat();
        let document = document.replace("{{why}}", &why);
        let tag = format!("\"{}\"", hash(&document).replace(['/', '+', '='], ""));
        let is_known = request
            .headers()
            .get(IF_NONE_MATCH)
            .is_some_and(|known| known.as_bytes() == tag.as_bytes());
        let (status, body) = if is_known {
            (StatusCode::NOT_MODIFIED, Body::empty())
        } else {
            (StatusCode::OK, Body::from(document))
        };
        Reply::stream("text/html; charset=utf-8", body)
            .with_status(status)
            .with_header(CONTENT_SECURITY_POLICY, Some(TEMPLATE.policy.clone()))
            .with_header(CACHE_CONTROL, "no-cache".parse().ok())
            .with_header(REFERRER_POLICY, "no-referrer".parse().ok())
            .with_header(ETAG, tag.parse().ok())
            .into_response()
    }
}

/// Builds the `Content-Security-Policy` header.
fn policy(style: &str, script: &str) -> HeaderValue {
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; connect-src 'self'; \
         img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types 'none'",
        hash(script),
        hash(style)
    );
    // The fallback is never used, because the policy contains only printable ASCII.
    HeaderValue::from_str(&policy)
        .unwrap_or_else(|_| HeaderValue::from_static("default-src 'none'"))
}

fn hash(text: &str) -> String {
    STANDARD.encode(digest(&SHA256, text.as_bytes()))
}

/// Escapes a string for use in an HTML attribute.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('"', "&quot;")
        .replace('<', "&lt;")
}
