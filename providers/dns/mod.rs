//! The addresses of host names: records of type A and AAAA.
//!
//! The provider queries both record types. It works with any service that publishes names over DNS,
//! such as Consul, Nomad, Docker Swarm's `tasks.<service>`, Cloud Map and Fly.io.
//!
//! If a name has no records, the result is marked as incomplete, unless `min_records=0` is set. The
//! records may appear later, so an agent must not conclude that it has no peers and bootstrap a new
//! cluster. If a name server fails, the result is always marked as incomplete.

#[cfg(test)]
mod tests;

use futures_util::{StreamExt as _, stream};

use crate::common::names;
use crate::{
    ADDRESS_KEYS, About, Address, Cost, Definition, Instance, Key, Known, Lookup, ResolveError,
    Seen,
};

const NAME: &str = "dns";

const ABOUT: About = About {
    finds: "the addresses behind host names",
    credentials: "",
    permissions: "",
    link: "",
};

const KEYS: &[Key] = &[
    names::MIN_RECORDS,
    Key::filled("name", "host names, separated by commas").checked(names::check_names),
    names::RESOLVER,
    names::TYPE,
];

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    cost: Cost::Names,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let list = lookup.query.value("name").unwrap_or_default();
    let asked = list.split(',').map(|name| known(lookup, name.trim()));
    let asked: Vec<_> = asked.collect();
    let mut known = stream::iter(asked).buffer_unordered(names::CONCURRENT_LOOKUPS);
    let mut found = 0;
    while let Some((name, known)) = known.next().await {
        found += known.ips.len();
        add(lookup, name, known, seen);
    }
    if let Some(error) = names::too_few(lookup, found) {
        seen.gap("records", error);
    }
    Ok(())
}

async fn known<'n>(lookup: Lookup<'_>, name: &'n str) -> (&'n str, Known) {
    (name, names::addresses(lookup, name).await)
}

fn add(lookup: Lookup<'_>, name: &str, known: Known, seen: &mut Seen) {
    for ip in known.ips {
        let mut instance = Instance::from_call("look up").with_address(Address::of(ip));
        instance.name = Some(name.to_owned());
        seen.add(instance);
    }
    if let Some(ttl) = known.ttl {
        seen.fresh_for(ttl);
    }
    let may_be_absent = names::min_records(lookup) == Some(0);
    if let Some(error) = known.error
        && !(may_be_absent && error.is_absence())
    {
        seen.gap(format!("name {name}"), names::failed(lookup, name, error));
    }
}
