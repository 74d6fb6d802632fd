//! A list from a web server: Prometheus' `http_sd` format, or plain JSON.
//!
//! Format: <https://prometheus.io/docs/prometheus/latest/http_sd/>, accessed in 2026: an array of
//! `{"targets": ["host:port"], "labels": {"name": "value"}}`. Plain JSON is an array of strings, or
//! of objects with `address` and optionally `port`, `id`, `name`, `zone` and `tags`. An empty array
//! is a valid empty result; any other format is an error. Secrets belong in headers: logs show the
//! URL, except for the values in its query string.

#[cfg(test)]
mod tests;

use reqwest::Url;

use crate::common::list::{self, Entry};
use crate::common::options::check_url;
use crate::{
    ADDRESS_KEYS, About, Definition, HTTP_KEYS, Key, Kind, LOGIN_KEYS, Lookup, ResolveError, Rest,
    Seen,
};

const NAME: &str = "http";

const ABOUT: About = About {
    finds: "the targets of a JSON list, in Prometheus' http_sd form or plain",
    credentials: "`bearer_token`, or `basic_user` with `basic_password`, if the server requires them",
    permissions: "",
    link: "https://prometheus.io/docs/prometheus/latest/http_sd/",
};

const KEYS: &[Key] =
    &[Key::filled("url", "address of the list, without secrets").checked(check_list_url)];

/// The operation name shown in errors and diagnostic output.
const OPERATION: &str = "get the list";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS, LOGIN_KEYS],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let text = lookup.query.value("url").unwrap_or_default();
    let url = Url::parse(text).map_err(|error| {
        let invalid = ResolveError::new(Kind::Query, NAME, "check the query");
        invalid.with("url", &error.to_string())
    })?;
    let base = url.origin().ascii_serialization();
    let rest = Rest::open(lookup, &base).await?.with_login().await?;
    let mut call = rest.get(OPERATION, url.path());
    for (name, value) in url.query_pairs() {
        call = call.query(&name, &value);
    }
    let list: Vec<Entry> = call.header("accept", "application/json").json().await?;
    let malformed = |why| rest.malformed(OPERATION, &format!("the list {why}"));
    let instances = list::instances(list, OPERATION).map_err(malformed)?;
    seen.instances.extend(instances);
    Ok(())
}

fn check_list_url(text: &str) -> Result<(), String> {
    let base = text.split_once('?').map_or(text, |(base, _search)| base);
    check_url(base)
}
