//! Finds the endpoint of a request's path, and forgives surplus slashes.
//!
//! Consul redirects to the cleaned path. Here ids and keys may contain `//`, so only the
//! endpoint's part of a path is cleaned. A write or a delete thus affects exactly what it names.

use std::sync::LazyLock;

use axum::http::Method;

use crate::server::endpoints::{ENDPOINTS, Endpoint};

/// The endpoints for each [`letter`], so that a request is compared with only a few.
static BY_LETTER: LazyLock<[Vec<&Endpoint>; 256]> = LazyLock::new(|| {
    std::array::from_fn(|at| {
        ENDPOINTS
            .iter()
            .filter(|it| letter(it.path) == at)
            .collect()
    })
});

/// The byte after `/v1/`.
fn letter(path: &str) -> usize {
    let byte = path.as_bytes().get("/v1/".len());
    byte.map_or(0, |it| usize::from(*it))
}

/// Returns the endpoint with the longest matching path, and the undecoded rest of `path`.
pub(crate) fn route<'a>(method: &Method, path: &'a str) -> Option<(&'static Endpoint, &'a str)> {
    let candidates = BY_LETTER.get(letter(path)).map_or(&[][..], Vec::as_slice);
    let exact = longest(candidates.iter().copied(), |prefix| {
        path.strip_prefix(prefix)
    });
    if exact.is_some() && !path.contains("//") {
        return exact;
    }
    let (endpoint, rest) = longest(ENDPOINTS, |prefix| {
        strip_loosely(path, prefix, method.is_safe())
    })?;
    // Names of nodes and services, unlike keys and ids, never begin with a slash.
    let takes_name = [
        "/v1/catalog/",
        "/v1/health/",
        "/v1/session/",
        "/v1/agent/health/service/name/",
    ];
    if takes_name.iter().any(|api| endpoint.path.starts_with(api)) {
        return Some((endpoint, rest.trim_start_matches('/')));
    }
    Some((endpoint, rest))
}

/// Finds the longest endpoint for whose path `rest_of` returns a fitting rest.
fn longest<'a>(
    endpoints: impl IntoIterator<Item = &'static Endpoint>,
    rest_of: impl Fn(&str) -> Option<&'a str>,
) -> Option<(&'static Endpoint, &'a str)> {
    let matching = endpoints.into_iter().filter_map(|endpoint| {
        let rest = rest_of(endpoint.path)?;
        (rest.is_empty() || endpoint.path.ends_with('/')).then_some((endpoint, rest))
    });
    matching.max_by_key(|(endpoint, _)| endpoint.path.len())
}

/// Like `strip_prefix`, but a slash before a segment may be repeated. In a read, the slash at the
/// end of `prefix` may be missing.
fn strip_loosely<'a>(path: &'a str, prefix: &str, is_read: bool) -> Option<&'a str> {
    let mut segments = prefix.split('/').filter(|segment| !segment.is_empty());
    let rest = segments.try_fold(path, |rest, segment| {
        let rest = rest.strip_prefix('/')?.trim_start_matches('/');
        rest.strip_prefix(segment)
    })?;
    if !prefix.ends_with('/') || (rest.is_empty() && is_read) {
        return Some(rest);
    }
    rest.strip_prefix('/')
}

/// Removes empty, `.` and `..` segments from a key, but keeps a slash at its end. Returns `None`
/// if that changes nothing.
pub(super) fn clean(key: &str) -> Option<String> {
    if !key.starts_with(['/', '.']) && !key.contains("//") && !key.contains("/.") {
        return None;
    }
    let mut segments = Vec::new();
    for segment in key.split('/') {
        match segment {
            "" | "." => {}
            ".." => segments.truncate(segments.len().checked_sub(1)?),
            name => segments.push(name),
        }
    }
    segments.extend(key.ends_with('/').then_some(""));
    Some(segments.join("/")).filter(|cleaned| cleaned != key)
}
