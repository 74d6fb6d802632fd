//! Implements `group_of=<machine id>`, which selects all machines in that machine's instance group.
//! It is for clouds where only the API can tell which group a machine is in.
//!
//! This module does no I/O.

use crate::{Instance, Key, Kind, Query, QueryError, ResolveError, Rest};

/// The name of the option `group_of=<machine id>`, which selects all machines in that machine's
/// instance group.
pub const KEY: &str = "group_of";

/// Limits a query to one machine. `provider=auto` reads the tags of this machine with it.
pub const INSTANCE_ID: Key = Key::optional(
    "instance_id",
    "id of the only instance to read; default: all",
);

/// Requires the query to filter by tag or by instance group. An unfiltered query would match every
/// machine of the account.
///
/// `tag` lists the keys that make up a tag filter, such as `tag_key` and `tag_value`. The query
/// must set all of them. With `group_of`, it may instead set none of them.
pub fn check(query: &Query, tag: &[&'static str]) -> Result<(), QueryError> {
    if query.value(KEY).is_some() && !tag.iter().any(|key| query.has(key)) {
        return Ok(());
    }
    let empty = tag.first().filter(|key| query.value(key).is_none());
    match empty.or_else(|| tag.iter().find(|key| !query.has(key))) {
        Some(key) => Err(query.missing(key)),
        None => Ok(()),
    }
}

/// Returns an error saying that machine `id` is in no instance group. `kind` is the vendor's term
/// for such a group. The error is retryable, because the API may not list a new machine at once.
pub fn absent(rest: &Rest<'_>, id: &str, kind: &str) -> ResolveError {
    let cause = format!(
        "{id} is in no {kind}; tag the machines and ask for the tag, as in `provider=auto tag_key=role tag_value=server`"
    );
    rest.error(Kind::Absent, "find the group of the machine")
        .with("cause", &cause)
}

/// Marks the instance as excluded unless its id is in `members`, the machines of the selected
/// instance group. If `members` is `None`, nothing is excluded.
pub fn restrict(members: Option<&[String]>, instance: Instance) -> Instance {
    let has = |all: &[String]| instance.id.as_ref().is_some_and(|id| all.contains(id));
    if members.is_none_or(has) {
        instance
    } else {
        instance.drop_because("is not in the group")
    }
}

/// Resolves the option `group_of=<machine id>` to the ids of all machines in that machine's group.
/// Returns `None` if the option is not set. `machines` yields each machine's id and group id.
pub fn members<'a>(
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

/// Marks the instance as excluded if it lacks the tag given by `tag_key` and `tag_value`.
pub fn tagged(query: &Query, instance: Instance) -> Instance {
    let value = query.value("tag_value").unwrap_or_default();
    let has = |key| instance.tags.get(key).is_some_and(|found| found == value);
    if query.value("tag_key").is_none_or(has) {
        instance
    } else {
        instance.drop_because("lacks the tag")
    }
}
