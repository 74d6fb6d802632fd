//! Scaleway instances with a tag.
//!
//! Sources, all accessed in 2026: Instance API v1,
//! <https://www.scaleway.com/en/developers/api/instances/>, IPAM API v1,
//! <https://www.scaleway.com/en/developers/api/ipam/>, and the vendor's client. Authentication: a
//! secret key in a header. Pagination: numbered pages of 100 entries. Instances are listed by zone.
//! An instance lists its private network interfaces, but not their addresses. The addresses are
//! fetched from the region's IP address management (IPAM) API when needed. go-discover uses API
//! hosts that no longer exist.

mod keys;
mod reply;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::common::machine::{self, Cloud};
use crate::common::options;
use crate::{
    ADDRESS_KEYS, About, AddressKind, Call, Definition, Key, Kind, Lookup, ResolveError, Rest,
    Seen, escape,
};

const NAME: &str = "scaleway";

const HTTP_KEYS: &[Key] = &options::http_keys([None; 3], options::ENDPOINT.variable("SCW_API_URL"));

const ABOUT: About = About {
    finds: "running Scaleway instances with a tag, in one region or a list of zones",
    credentials: "`token`, `token_file`, `SCW_SECRET_KEY`",
    permissions: "a secret key with the permission sets `InstancesReadOnly` and, for private networks, `IPAMReadOnly`",
    link: "https://www.scaleway.com/en/developers/api/instances/",
};

const ENDPOINT: &str = "https://api.scaleway.com";

const SERVERS: &str = "list instances";

const ADDRESSES: &str = "list addresses in private networks";

/// Page size, the maximum that the API allows.
const PAGE: usize = 100;

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS, HTTP_KEYS],
    order: |_| &[AddressKind::PrivateV4],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let token = lookup.needed_secret("token").await?;
    let rest = Rest::open(lookup, ENDPOINT).await?;
    let zones = zones(&rest, seen).await?;
    if let Some(project) = lookup.value("project") {
        machine::searched(lookup, "project", &project);
    }
    let rest = rest.with_header("x-auth-token", &token);
    let share = lookup.limits.deadline / u32::try_from(zones.len()).unwrap_or(1).max(1);
    let mut instances = Vec::new();
    for zone in &zones {
        let part = rest.clone().within(share);
        match servers(&part, zone).await {
            Ok(servers) => instances.extend(servers),
            Err(error) if zones.len() == 1 => return Err(error),
            Err(error) => seen.gap(format!("zone {zone}"), error),
        }
    }
    let regions = instances.iter().filter_map(reply::Server::region);
    let regions: BTreeSet<String> = regions.collect();
    let mut addresses = Vec::new();
    for region in regions {
        match private(&rest, &region).await {
            Ok(more) => addresses.extend(more),
            Err(error) => seen.gap(format!("private networks of {region}"), error),
        }
    }
    let tag = lookup.query.value("tag_name");
    let instances = instances.into_iter();
    seen.instances
        .extend(instances.map(|server| server.instance(tag, &addresses)));
    Ok(())
}

/// Returns the zones to search. If the `provider=...` string selects none, falls back to this
/// machine's region, then to `SCW_DEFAULT_REGION`, then to go-discover's default.
///
/// The zones of each region are hard-coded. If that list may be missing a zone, marks the result in
/// `seen` as incomplete.
async fn zones(rest: &Rest<'_>, seen: &mut Seen) -> Result<Vec<String>, ResolveError> {
    let lookup = rest.lookup();
    let configured = keys::zones(
        lookup.value("zone").as_deref(),
        lookup.query.value("region"),
    );
    if let Some(zones) = configured {
        return Ok(zones);
    }
    let mut gap = |region: &str| {
        let error = rest.error(Kind::Answer, "find the zones");
        let cause = format!("not all zones of {region} are known; list them in `zone`");
        seen.gap(
            format!("other zones of {region}"),
            error.with("cause", &cause),
        );
    };
    let (zones, origin) = match machine::inside(rest, Cloud::Scaleway).await? {
        Some(metadata) => {
            let local: reply::InstanceMetadata = metadata.json("conf?format=json").await?;
            let region = reply::region_of(&local.zone);
            let mut zones = keys::zones(None, Some(&region)).unwrap_or_default();
            // This machine may be in a zone that our built-in list lacks. A legacy name such as
            // `par1` is not a new zone. With such a name, the zone equals the region.
            let is_new_zone = local.zone != region && !zones.contains(&local.zone);
            if is_new_zone || !keys::is_known(&region) {
                gap(&region);
            }
            zones.extend(is_new_zone.then_some(local.zone));
            (zones, "of the instance's region")
        }
        None => match lookup.value("region") {
            Some(region) => {
                if !keys::is_known(&region) {
                    gap(&region);
                }
                let zones = keys::zones(None, Some(&region)).unwrap_or_default();
                (zones, "from SCW_DEFAULT_REGION")
            }
            None => (
                vec![keys::DEFAULT_ZONE.to_owned()],
                "as no `region` is given",
            ),
        },
    };
    lookup
        .io
        .searched(&format!("{} ({origin})", zones.join(", ")));
    Ok(zones)
}

async fn servers(rest: &Rest<'_>, zone: &str) -> Result<Vec<reply::Server>, ResolveError> {
    let path = format!("instance/v1/zones/{}/servers", escape(zone));
    let call = rest
        .get(SERVERS, &path)
        .query("per_page", &PAGE.to_string())
        .optional_query("tags", rest.lookup().value("tag_name"))
        .optional_query("project", rest.lookup().value("project"));
    all(call, |page: reply::Servers| page.servers).await
}

/// The addresses of all interfaces in private networks.
async fn private(rest: &Rest<'_>, region: &str) -> Result<Vec<reply::Ip>, ResolveError> {
    let path = format!("ipam/v1/regions/{}/ips", escape(region));
    let call = rest
        .get(ADDRESSES, &path)
        .query("page_size", &PAGE.to_string())
        .query("resource_type", "instance_private_nic");
    all(call, |page: reply::Ips| page.ips).await
}

/// Fetches every page of a list. Stops at the first page that is not full.
async fn all<P: serde::de::DeserializeOwned, T>(
    call: Call<'_>,
    entries: fn(P) -> Vec<T>,
) -> Result<Vec<T>, ResolveError> {
    let (mut all, mut number) = (Vec::new(), 1);
    let add = |page: P| {
        let page = entries(page);
        let is_full = page.len() >= PAGE;
        all.extend(page);
        number += 1;
        is_full.then(|| number.to_string())
    };
    call.each_page("page", add).await?;
    Ok(all)
}
