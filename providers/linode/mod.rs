//! Linodes with a tag.
//!
//! Follows API v4, <https://techdocs.akamai.com/linode-api/reference/get-linode-instances>, and the
//! vendor's client linodego (both accessed in 2026). Authentication: a token. Pagination: numbered
//! pages of 500 Linodes. Rate limits: status 429 with `Retry-After`. The API filters by tag and
//! region; the filters are sent in a header. A Linode has public IPv4 and IPv6 addresses, and
//! optionally a private IPv4 address that can be reached within its region. VPC addresses take a
//! separate request, so they are fetched only when necessary.

mod keys;
mod reply;
#[cfg(test)]
mod tests;

use serde::de::DeserializeOwned;

use crate::common::options;
use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, Call, Definition, Instance, Key, Kind, Lookup, Query, ResolveError, Rest,
    Seen,
};

const NAME: &str = "linode";

const HTTP_KEYS: &[Key] = &options::http_keys(
    [Some("LINODE_CA"), None, None],
    options::ENDPOINT.variable("LINODE_URL"),
);

const ABOUT: About = About {
    finds: "running Linodes with a tag",
    credentials: "`api_token`, `api_token_file`, `LINODE_TOKEN`",
    permissions: "a token with the scope `linodes:read_only`; the optional `ips:read_only` reads all addresses in VPCs with one request",
    link: "https://techdocs.akamai.com/linode-api/reference/get-linode-instances",
};

const ENDPOINT: &str = "https://api.linode.com";

const LINODES: &str = "list Linodes";

const VPC: &str = "list addresses in VPCs";

/// Page size, the maximum that the API allows.
const PAGE: &str = "500";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| keys::ORDER,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let token = lookup.needed_secret("api_token").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&token);
    let filter = reply::filter(lookup.query);
    let call = rest
        .get(LINODES, "v4/linode/instances")
        .header("x-filter", &filter);
    let linodes: Vec<reply::Linode> = all(call).await?;
    let mut instances: Vec<Instance> = linodes
        .into_iter()
        .map(|linode| linode.instance(lookup.query))
        .collect();
    let query = lookup.query;
    if instances.iter().any(|linode| needs_vpc(query, linode)) {
        match all::<reply::VpcAddress>(rest.get(VPC, "v4/vpcs/ips")).await {
            Ok(addresses) => instances
                .iter_mut()
                .for_each(|linode| reply::add_vpc(query, linode, &addresses)),
            // The API reports a missing scope with status 401.
            Err(error) if matches!(error.kind(), Kind::Credentials | Kind::Denied) => {
                add_details(seen, "Linode", instances, |linode| with_vpc(&rest, linode)).await;
                return Ok(());
            }
            Err(error) => {
                seen.gap("addresses in VPCs", error);
                // Without the list, the other private addresses would pass for those in a VPC.
                instances.retain(|_| !keys::wants_vpc(query));
            }
        }
    }
    seen.instances.extend(instances);
    Ok(())
}

/// Whether a Linode's VPC addresses must be fetched: the user asked for a VPC or a specific network,
/// or the Linode lacks a required private address.
fn needs_vpc(query: &Query, linode: &Instance) -> bool {
    let is_named = keys::wants_vpc(query) || query.value("network").is_some();
    linode.dropped.is_none() && (is_named || keys::lacks_private(query, linode))
}

/// Fetches one Linode's VPC addresses if they are needed. This needs only `linodes:read_only`.
async fn with_vpc(rest: &Rest<'_>, mut linode: Instance) -> Result<Instance, ResolveError> {
    let query = rest.lookup().query;
    if needs_vpc(query, &linode) {
        let path = format!("v4/linode/instances/{}/ips", linode.label());
        let all: reply::Addresses = rest.get("list addresses of a Linode", &path).json().await?;
        reply::add_vpc(query, &mut linode, &all.ipv4.vpc);
    }
    Ok(linode)
}

/// All entries of a list.
async fn all<T: DeserializeOwned>(call: Call<'_>) -> Result<Vec<T>, ResolveError> {
    let mut entries = Vec::new();
    let add = |page: reply::Page<T>| {
        entries.extend(page.data);
        (page.number < page.pages).then(|| (page.number + 1).to_string())
    };
    call.query("page_size", PAGE).each_page("page", add).await?;
    Ok(entries)
}
