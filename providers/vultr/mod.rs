//! Vultr instances with a tag.
//!
//! Follows API v2, <https://www.vultr.com/api/#tag/instances/operation/list-instances>, and the
//! vendor's client govultr (accessed in 2026). Authentication: a token, which may be limited to
//! certain IP addresses. Rate limit: 30 requests a second. Pagination: by cursor, with 500
//! instances per page. Addresses: a public IPv4, and a private one in a VPC.

mod reply;
#[cfg(test)]
mod tests;

use crate::common::rest::add_details;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Instance, Key, Kind, Lookup,
    ResolveError, Rest, Seen, escape,
};

const NAME: &str = "vultr";

const ABOUT: About = About {
    finds: "running Vultr instances and bare metal servers with a tag",
    credentials: "`api_key`, `api_key_file`, `VULTR_API_KEY`",
    permissions: "an API key whose access control allows the addresses of the machines",
    link: "https://www.vultr.com/api/#tag/instances/operation/list-instances",
};

const KEYS: &[Key] = &[
    Key::secret("api_key", "API key").variable("VULTR_API_KEY"),
    Key::optional(
        "api_key_file",
        "file with the key; read again for each lookup",
    ),
    Key::optional("region", "region, such as `ewr`; default: any"),
    Key::filled("tag", "tag of the instances"),
];

const ENDPOINT: &str = "https://api.vultr.com";

const OPERATION: &str = "list instances";

const METAL: &str = "list bare metal servers";

/// Page size, the maximum that the API allows.
const PAGE: &str = "500";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let key = lookup.needed_secret("api_key").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?.with_bearer(&key);
    list(&rest, OPERATION, "v2/instances", &mut seen.instances).await?;
    let mut metal = Vec::new();
    match list(&rest, METAL, "v2/bare-metals", &mut metal).await {
        Ok(()) => {}
        // A key that may read only instances must still get a complete answer.
        Err(error) if error.kind() == Kind::Denied || error.is_not_found() => {
            lookup
                .io
                .searched("the instances only (bare metal cannot be read)");
        }
        Err(error) => seen.gap("bare metal servers", error),
    }
    let complete = |server| with_vpcs(&rest, server);
    add_details(seen, "bare metal server", metal, complete).await;
    Ok(())
}

/// Appends the machines of every page of a list to `found`.
async fn list(
    rest: &Rest<'_>,
    operation: &'static str,
    path: &str,
    instances: &mut Vec<Instance>,
) -> Result<(), ResolveError> {
    let [tag, region] = ["tag", "region"].map(|key| rest.lookup().query.value(key));
    let first = rest
        .get(operation, path)
        .query("per_page", PAGE)
        .optional_query("tag", tag)
        .optional_query("region", region);
    let add = |page: reply::Page| {
        let machines = page.instances.into_iter();
        instances.extend(machines.map(|one| one.instance(operation, [tag, region])));
        Some(page.meta.links.next).filter(|next| !next.is_empty())
    };
    first.each_page("cursor", add).await
}

/// Fetches the private addresses of a bare metal server, which its list omits.
async fn with_vpcs(rest: &Rest<'_>, mut server: Instance) -> Result<Instance, ResolveError> {
    let has_private = server
        .addresses
        .iter()
        .any(|one| one.kind == Some(AddressKind::PrivateV4));
    if !has_private {
        let path = format!("v2/bare-metals/{}/vpcs", escape(&server.label()));
        let call = rest.get("list VPCs of a server", &path);
        match call.json::<reply::Vpcs>().await {
            Ok(vpcs) => server.addresses.extend(vpcs.addresses()),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(server)
}
