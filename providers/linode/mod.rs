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

use crate::{
    ADDRESS_KEYS, About, AddressKind, BoxFuture, Call, HTTP_KEYS, Instance, Keys, Kind, Lookup,
    Pages, Provider, Query, ResolveError, Rest, Seen,
};

const NAME: &str = "linode";

const ABOUT: About = About {
    finds: "running Linodes with a tag",
    credentials: "`api_token`, `api_token_file`, `LINODE_TOKEN`",
    permissions: "a token with the scope `linodes:read_only`; for addresses in a VPC also `vpc:read_only`",
    link: "https://techdocs.akamai.com/linode-api/reference/get-linode-instances",
};

const ENDPOINT: &str = "https://api.linode.com";

const LINODES: &str = "list Linodes";

const VPC: &str = "list addresses in VPCs";

/// Page size, the maximum that the API allows.
const PAGE: &str = "500";

#[derive(Debug)]
pub(crate) struct Linode;

impl Provider for Linode {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn keys(&self) -> Keys {
        &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS]
    }

    fn order(&self, _query: &Query) -> &'static [AddressKind] {
        keys::ORDER
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(read(lookup, seen))
    }
}

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let token = lookup.needed_secret("api_token").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&token);
    let filter = reply::filter(lookup.query);
    let call = rest
        .get(LINODES, "v4/linode/instances")
        .header("x-filter", &filter);
    let linodes: Vec<reply::Linode> = all(LINODES, call).await?;
    let mut found: Vec<Instance> = linodes
        .into_iter()
        .map(|linode| linode.instance(lookup.query))
        .collect();
    if needs_vpc(lookup.query, &found) {
        let call = rest.get(VPC, "v4/vpcs/ips");
        match all::<reply::VpcAddress>(VPC, call).await {
            Ok(addresses) => reply::add_vpc(lookup.query, &mut found, &addresses),
            // The token lacks permission to list VPC addresses. Return a partial result, because
            // some Linodes may have other usable addresses.
            Err(error) if error.kind() == Kind::Denied => seen.gap("addresses in VPCs", error),
            Err(error) => return Err(error),
        }
    }
    seen.instances.extend(found);
    Ok(())
}

/// Returns `true` if an extra request must fetch the VPC addresses. Those addresses are needed if
/// the user asked for a VPC or a specific network, or if a Linode lacks a required private address.
fn needs_vpc(query: &Query, found: &[Instance]) -> bool {
    let is_without =
        |linode: &Instance| linode.dropped.is_none() && keys::lacks_private(query, linode);
    let is_named = keys::wants_vpc(query) || query.value("network").is_some();
    is_named || found.iter().any(is_without)
}

/// All entries of a list.
async fn all<T: DeserializeOwned>(
    operation: &'static str,
    call: Call<'_>,
) -> Result<Vec<T>, ResolveError> {
    let mut pages = Pages::new(call.rest(), operation);
    let call = call.query("page_size", PAGE);
    let mut page: reply::Page<T> = call.json().await?;
    let mut found = Vec::new();
    loop {
        found.append(&mut page.data);
        if page.number >= page.pages {
            return Ok(found);
        }
        let next = (page.number + 1).to_string();
        pages.turn(&next)?;
        page = call.clone().query("page", &next).json().await?;
    }
}
