//! Translates `provider=auto` to a query for the detected cloud, such as `provider=aws ...`, and
//! runs that query.

use super::NAME;
use super::own::ThisMachine;
use super::plan::{self, Pairs};
use crate::machine::Cloud;
use crate::provider::Lookup;
use crate::{
    ADDRESS_KEYS, AddressPolicy, Fate, Kind, PROVIDERS, Provider, Query, ResolveError, Seen, find,
    tables,
};

/// Builds the query that replaces `provider=auto`, such as `provider=aws region=...`.
///
/// `pairs` selects the machines, for example by tag. `own` supplies this machine's region or
/// project. Address options such as `port` are copied from the original query.
pub(super) fn query(
    lookup: Lookup<'_>,
    cloud: Cloud,
    own: &ThisMachine,
    pairs: Pairs,
) -> Result<Query, ResolveError> {
    let has_name = |(key, _): &(&str, String)| *key == "provider";
    let name = match cloud {
        Cloud::Ecs => "aws",
        _ => cloud.word(),
    };
    let provider = Some(("provider", name.to_owned())).filter(|_| !pairs.iter().any(has_name));
    let given = ADDRESS_KEYS.iter().filter_map(|key| {
        let value = lookup.query.value(key.name)?;
        Some((key.name, value.to_owned()))
    });
    let all = provider.into_iter().chain(own.place.clone()).chain(pairs);
    let all = all.chain(given);
    let all = all.map(|(key, value)| (key.to_owned(), value)).collect();
    let query = Query::checked(all, &tables(PROVIDERS), PROVIDERS);
    query.map_err(|error| ResolveError::query(NAME, error))
}

/// Runs the cloud-specific query that `provider=auto` generated, such as `provider=aws ...`. Adds
/// the instances to `seen`, and filters their addresses by that provider's rules.
pub(super) async fn run(
    lookup: Lookup<'_>,
    query: &Query,
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    let Some(provider) = find(query.provider(), PROVIDERS) else {
        let error = ResolveError::new(Kind::Query, NAME, "ask");
        return Err(error.with("cause", "this build has no such provider"));
    };
    let policy = AddressPolicy::from_query(query, provider.order(query));
    let policy = policy.map_err(|error| ResolveError::query(NAME, error))?;
    let first = seen.instances.len();
    let outcome = provider.read(Lookup { query, ..lookup }, seen).await;
    for instance in seen.instances.iter_mut().skip(first) {
        match policy.choose(instance) {
            Fate::Kept(contacts) => instance
                .addresses
                .retain(|address| contacts.iter().any(|kept| kept.host == address.host)),
            Fate::Unreachable(why) => instance.dropped = Some(why),
            Fate::Dropped(_) => {}
        }
    }
    let pause = provider.pace(query).refused;
    outcome.map_err(|error| explain(error.with_login_pause(pause), provider))
}

/// If `error` is an authentication or authorisation failure, adds a note on which permissions the
/// provider needs.
fn explain(error: ResolveError, provider: &dyn Provider) -> ResolveError {
    match error.kind() {
        Kind::Credentials | Kind::Denied => error.with("needs", provider.about().permissions),
        _ => error,
    }
}

/// Reads this machine's instance group from the machine's tag `key`.
///
/// Lists all machines that have the tag, then finds this machine among them. `any` is the wildcard
/// that matches every tag value.
pub(super) async fn own_tag(
    lookup: Lookup<'_>,
    cloud: Cloud,
    own: &ThisMachine,
    [key, any]: [&'static str; 2],
) -> Result<String, ResolveError> {
    let query = query(lookup, cloud, own, plan::with_tag(cloud, [key, any]))?;
    let mut all = Seen::default();
    run(lookup, &query, &mut all).await?;
    let mut found = all.instances.into_iter();
    let found = found.find(|instance| own.is(instance));
    let value = found.and_then(|instance| instance.tags.get(key).cloned());
    value.ok_or_else(|| {
        let error = ResolveError::new(Kind::Answer, NAME, "find the group of this machine");
        let cause = format!(
            "this machine is not a running member of any group ({})",
            own.label()
        );
        error.with("cause", &cause).with(
            "hint",
            "if it is in none, add `tag_key` and `tag_value`, and tag the machines to match",
        )
    })
}
