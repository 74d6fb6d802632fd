//! The key `group_of`, for clouds in which only the API knows the group of a machine.
//!
//! This module does no I/O.

use crate::{Instance, Kind, Query, QueryError, ResolveError, Rest};

/// The name of the key.
pub(crate) const KEY: &str = "group_of";

/// Requires the keys of a tag, unless the query has only a group. Without either, a lookup would
/// find all machines of an account.
pub(crate) fn check(query: &Query, tag: &[&'static str]) -> Result<(), QueryError> {
    if query.value(KEY).is_some() && !tag.iter().any(|key| query.has(key)) {
        return Ok(());
    }
    let empty = tag.first().filter(|key| query.value(key).is_none());
    match empty.or_else(|| tag.iter().find(|key| !query.has(key))) {
        Some(key) => Err(QueryError::MissingKey {
            provider: query.provider(),
            key,
        }),
        None => Ok(()),
    }
}

/// The error for a machine that is in no group of this kind. The lookup is retried, because a new
/// machine may be listed late.
pub(crate) fn absent(rest: &Rest<'_>, id: &str, kind: &str) -> ResolveError {
    let cause = format!(
        "{id} is in no {kind}; tag the machines and ask for the tag, as in `provider=auto tag_key=role tag_value=server`"
    );
    rest.error(Kind::Absent, "find the group of the machine")
        .with("cause", &cause)
}

/// Leaves out an instance that is not among these members, if a group was asked for.
pub(crate) fn within(members: Option<&[String]>, instance: Instance) -> Instance {
    let has = |all: &[String]| instance.id.as_ref().is_some_and(|id| all.contains(id));
    if members.is_none_or(has) {
        instance
    } else {
        instance.drop_because("is not in the group")
    }
}

/// The members of the query's group, from a list of all machines with the group of each; `None` if
/// the query asks for no group.
pub(crate) fn members<'a>(
    rest: &Rest<'_>,
    kind: &str,
    machines: impl Iterator<Item = (&'a str, Option<&'a str>)> + Clone,
) -> Result<Option<Vec<String>>, ResolveError> {
    let Some(own) = rest.lookup().query.value(KEY) else {
        return Ok(None);
    };
    let found = machines.clone().find(|(id, _)| *id == own);
    let found = found
        .and_then(|(_, group)| group)
        .filter(|group| !group.is_empty());
    let wanted = found.ok_or_else(|| absent(rest, own, kind))?;
    let members = machines.filter(|(_, group)| *group == Some(wanted));
    Ok(Some(members.map(|(id, _)| id.to_owned()).collect()))
}

/// Leaves out an instance that lacks the query's `tag_key` with its `tag_value`.
pub(crate) fn tagged(query: &Query, instance: Instance) -> Instance {
    let value = query.value("tag_value").unwrap_or_default();
    let has = |key| instance.tags.get(key).is_some_and(|found| found == value);
    if query.value("tag_key").is_none_or(has) {
        instance
    } else {
        instance.drop_because("has not the tag")
    }
}
