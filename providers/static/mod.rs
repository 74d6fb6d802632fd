//! Addresses and names that are listed directly in the `provider=...` string.
//!
//! `provider=static addrs=10.0.0.1,10.0.0.2:8301,consul.example` always returns the same list.
//! `network=` and `addr=` choose among the addresses. Names are not resolved here; the agent that
//! joins them does that.

#[cfg(test)]
mod tests;

use crate::common::list;
use crate::{
    ADDRESS_KEYS, About, BoxFuture, Cost, Instance, Key, Keys, Lookup, Provider, Query, QueryError,
    ResolveError, Seen,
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

#[derive(Debug)]
pub(crate) struct Static;

impl Provider for Static {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn keys(&self) -> Keys {
        &[KEYS, ADDRESS_KEYS]
    }

    fn check(&self, query: &Query) -> Result<(), QueryError> {
        instances(query).map(drop)
    }

    fn cost(&self) -> Cost {
        Cost::Nothing
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        let found = instances(lookup.query).map_err(|error| ResolveError::query(NAME, error));
        Box::pin(std::future::ready(found.map(|found| {
            seen.instances.extend(found);
        })))
    }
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
