//! Addresses and names that are listed directly in the `provider=...` string.
//!
//! `provider=static addrs=10.0.0.1,10.0.0.2:8301,consul.example` always returns the same list.
//! `network=` and `addr=` choose among the addresses. Names are not resolved here; the agent that
//! joins them does that.

#[cfg(test)]
mod tests;

use crate::common::list;
use crate::{
    ADDRESS_KEYS, About, Cost, Definition, Instance, Key, Lookup, Query, QueryError, ResolveError,
    Seen,
};

const NAME: &str = "static";

const ABOUT: About = About {
    finds: "the addresses in the query itself",
    credentials: "",
    permissions: "",
    link: "",
};

const KEYS: &[Key] = &[Key::required(
    "addrs",
    "addresses or names, each with an optional port, separated by commas",
)];

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    check: |query| instances(query).map(drop),
    cost: Cost::Nothing,
    ..Definition::new(NAME, &ABOUT, |lookup, seen| {
        Box::pin(std::future::ready(read(lookup, seen)))
    })
};

fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let found = instances(lookup.query).map_err(|error| ResolveError::query(NAME, error))?;
    seen.instances.extend(found);
    Ok(())
}

fn instances(query: &Query) -> Result<Vec<Instance>, QueryError> {
    let invalid = |why| query.refusal("addrs", why);
    let instance = |item| list::instance(item, "addrs");
    let found: Result<Vec<_>, _> = query.items("addrs").map(instance).collect();
    match found {
        Ok(found) if found.is_empty() => Err(invalid("has no address in it".to_owned())),
        other => other.map_err(invalid),
    }
}
