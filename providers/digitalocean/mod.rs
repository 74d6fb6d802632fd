//! `DigitalOcean` droplets with a tag.
//!
//! API v2, <https://docs.digitalocean.com/reference/api/reference/droplets/>, accessed in 2026.
//! Authentication: a token with `droplet:read`, and `tag:read` if a tag is given. Rate limits:
//! 5,000 requests an hour and 250 a minute, then status 429 with `Retry-After`. Pagination: 200
//! droplets per page, with a link to the next page. Addresses: private IPv4 in the droplet's VPC,
//! public IPv4 and IPv6. The API filters by tag; region and status are checked here.

mod keys;
mod pools;
mod response;
#[cfg(test)]
mod tests;

use crate::common::machine::group;
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Call, Definition, Key, Lookup, Pages, Query, QueryError,
    ResolveError, Rest, Seen,
};

const NAME: &str = "digitalocean";

const HTTP_KEYS: &[Key] = &options::http_keys(
    [None; 3],
    options::ENDPOINT.variable("DIGITALOCEAN_API_URL"),
);

const ABOUT: About = About {
    finds: "active droplets with a tag, or in an autoscale pool",
    credentials: "`api_token`, `api_token_file`, `DIGITALOCEAN_TOKEN`, `DIGITALOCEAN_ACCESS_TOKEN`",
    permissions: "a token with the scopes `droplet:read` and `tag:read`",
    link: "https://docs.digitalocean.com/reference/api/reference/droplets/",
};

const ENDPOINT: &str = "https://api.digitalocean.com";

const OPERATION: &str = "list droplets";

/// Page size, the maximum that the API allows.
const PAGE: &str = "200";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check,
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

fn check(query: &Query) -> Result<(), QueryError> {
    // Accept an empty `tag_name`, which is the explicit way to select every droplet.
    if query.has("tag_name") {
        return Ok(());
    }
    group::check(query, &["tag_name"])
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let token = lookup.needed_secret("api_token").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&token);
    let members = pools::members(&rest).await?;
    let mut pages = Pages::new(&rest, OPERATION);
    let first = rest.get(OPERATION, "v2/droplets").query("per_page", PAGE);
    let mut call = tagged(first);
    loop {
        let page: response::Page = call.json().await?;
        let next = page.links.and_then(response::Links::next);
        let droplets = page
            .droplets
            .into_iter()
            .map(|one| one.instance(lookup.query));
        seen.instances
            .extend(droplets.map(|one| group::restrict(members.as_deref(), one)));
        let Some(next) = next else { return Ok(()) };
        // The next-page link may omit the `tag_name` filter, so add the filter again. The
        // vendor's own client does the same.
        call = tagged(pages.follow(&next)?);
    }
}

/// Adds the query's `tag_name` filter, if any, to an API request.
fn tagged(call: Call<'_>) -> Call<'_> {
    match call.rest().lookup().query.value("tag_name") {
        Some(tag) => call.only_query("tag_name", tag),
        None => call,
    }
}
