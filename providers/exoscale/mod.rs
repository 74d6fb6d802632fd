//! Exoscale instances with a label, or in an instance pool.
//!
//! API v2, as in the vendor's client egoscale, accessed in 2026. Each zone has its own host.
//! Requests are signed with EXO2-HMAC-SHA256. Lists are not paginated. Public addresses come from
//! the list of instances, and private addresses from the leases of each managed private network.

mod reply;
mod sign;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::common::machine::{self, Cloud, group};
use crate::{
    ADDRESS_KEYS, About, AddressKind, Definition, HTTP_KEYS, Key, Kind, Lookup, ResolveError, Rest,
    Seen, escape,
};

const ABOUT: About = About {
    finds: "running Exoscale instances with a label, or in an instance pool, in one or more zones",
    credentials: "`api_key` and `api_secret`, or `EXOSCALE_API_KEY` and `EXOSCALE_API_SECRET`",
    permissions: "the operations `list-instances` and `get-private-network`",
    link: "https://openapi-v2.exoscale.com/",
};

const KEYS: &[Key] = &[
    Key::optional("api_key", "id of the API key").variable("EXOSCALE_API_KEY"),
    Key::secret("api_secret", "secret of the API key").variable("EXOSCALE_API_SECRET"),
    Key::optional("api_secret_file", "file with the secret"),
    Key::optional(
        "group_of",
        "instance id: selects that instance's pool, so no tag is needed",
    ),
    Key::optional("tag_key", "key of the label to match"),
    Key::optional("tag_value", "value of the label to match"),
    Key::optional(
        "zone",
        "zones, separated by commas, such as `ch-gva-2,ch-dk-2`; default: this instance's zone",
    )
    .variable("EXOSCALE_ZONE"),
];

const OPERATION: &str = "list-instances";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS, HTTP_KEYS],
    check: |query| group::check(query, &["tag_key", "tag_value"]),
    order: |_| &[AddressKind::PrivateV4, AddressKind::PublicV4],
    ..Definition::new("exoscale", &ABOUT, |lookup, seen| {
        Box::pin(read(lookup, seen))
    })
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let rest = Rest::open(lookup, "https://api.exoscale.com").await?;
    let signer = signer(lookup).await?;
    let listed = lookup.value("zone").unwrap_or_default();
    let listed = listed
        .split(',')
        .map(str::trim)
        .filter(|zone| !zone.is_empty());
    let mut zones: Vec<String> = listed.map(str::to_owned).collect();
    if zones.is_empty() {
        zones.push(machine::region(&rest, Cloud::Exoscale, "zone").await?);
    }
    let share = lookup.limits.deadline / u32::try_from(zones.len()).unwrap_or(u32::MAX);
    let mut absent = Vec::new();
    for zone in &zones {
        machine::check_region(&rest, "zone", zone)?;
        let rest = rest.at_endpoint(&format!("https://api-{zone}.exoscale.com"))?;
        let rest = rest.knowing(&signer.secret).signed_by(signer.clone());
        match read_zone(&rest.within(share), zone, seen).await {
            Ok(()) => {}
            // A pool is in only one of the zones.
            Err(error) if error.kind() == Kind::Absent => absent.push(error),
            Err(error) => seen.gap(format!("zone {zone}"), error),
        }
    }
    let is_nowhere = absent.len() == zones.len();
    absent.pop().filter(|_| is_nowhere).map_or(Ok(()), Err)
}

async fn read_zone(rest: &Rest<'_>, zone: &str, seen: &mut Seen) -> Result<(), ResolveError> {
    let lookup = rest.lookup();
    let list: reply::List = rest.get(OPERATION, "v2/instance").json().await?;
    let members = group::members(
        rest,
        "instance pool",
        list.instances.iter().map(reply::Machine::pool),
    )?;
    let mut networks = BTreeSet::new();
    let mut instances = Vec::new();
    for machine in list.instances {
        let of_machine = machine.networks();
        let instance = group::tagged(lookup.query, machine.instance(zone));
        let instance = group::restrict(members.as_deref(), instance);
        if instance.dropped.is_none() {
            networks.extend(of_machine);
        }
        instances.push(instance);
    }
    for id in networks {
        let call = rest.get(
            "get-private-network",
            &format!("v2/private-network/{}", escape(&id)),
        );
        match call.json::<reply::Network>().await {
            Ok(network) => network.add_addresses(&mut instances),
            Err(error) => seen.gap(format!("private network {id}"), error),
        }
    }
    seen.instances.extend(instances);
    Ok(())
}

async fn signer(lookup: Lookup<'_>) -> Result<sign::Exo2, ResolveError> {
    let missing = || lookup.no_credentials("no `api_key` or EXOSCALE_API_KEY");
    let key = lookup.value("api_key").ok_or_else(missing)?;
    let secret = lookup.needed_secret_of("api_secret", "api_key").await?;
    Ok(sign::Exo2 { key, secret })
}
