//! Translates `provider=auto` to a query for the detected cloud, such as `provider=aws ...`, and
//! runs that query.

use super::NAME;
use super::identity::ThisMachine;
use super::plan::{self, Pairs};
use crate::common::machine::Cloud;
use crate::common::machine::group::INSTANCE_ID;
use crate::common::options::ENDPOINT_TYPE;
use crate::common::provider::Lookup;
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
    local: &ThisMachine,
    pairs: Pairs,
) -> Result<Query, ResolveError> {
    let has_name = |(key, _): &(&str, String)| *key == "provider";
    let name = match cloud {
        Cloud::Ecs => "aws",
        _ => cloud.word(),
    };
    let provider = (!pairs.iter().any(has_name)).then(|| ("provider", name.to_owned()));
    let given = ADDRESS_KEYS.iter().filter_map(|key| {
        let value = lookup.query.value(key.name)?;
        Some((key.name, value.to_owned()))
    });
    // Only some clouds have private hosts.
    let keys = find(name, PROVIDERS).map_or(&[][..], Provider::keys);
    let has_type = keys
        .iter()
        .copied()
        .flatten()
        .any(|key| key.name == ENDPOINT_TYPE.name);
    let kind = lookup.query.value(ENDPOINT_TYPE.name).filter(|_| has_type);
    let given = given.chain(kind.map(|kind| (ENDPOINT_TYPE.name, kind.to_owned())));
    let all = provider
        .into_iter()
        .chain(local.location.clone())
        .chain(pairs);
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
        Kind::Absent if provider.name() == "k8s" && error.is_not_found() => error.with(
            "hint",
            "the host name is not the pod's name, as with `hostNetwork`; set POD_NAME to the pod's `metadata.name`",
        ),
        _ => error,
    }
}

/// Reads this machine's instance group from the machine's tag `key`.
///
/// Queries only this machine. `any` is the wildcard that matches every tag value.
pub(super) async fn local_tag(
    lookup: Lookup<'_>,
    cloud: Cloud,
    local: &ThisMachine,
    [key, any]: [&'static str; 2],
) -> Result<String, ResolveError> {
    let mut pairs = plan::with_tag(cloud, [key, any]);
    pairs.push((INSTANCE_ID.name, local.label()));
    let query = query(lookup, cloud, local, pairs)?;
    let mut all = Seen::default();
    run(lookup, &query, &mut all).await?;
    let mut instances = all.instances.into_iter();
    let instances = instances.find(|instance| local.is(instance));
    let value = instances.and_then(|instance| instance.tags.get(key).cloned());
    value.ok_or_else(|| {
        if let Some(gap) = all.gaps.into_iter().next() {
            return gap.error;
        }
        let error = ResolveError::new(Kind::Answer, NAME, "find the group of this machine");
        let cause = format!(
            "this machine is not a running member of any group ({})",
            local.label()
        );
        error.with("cause", &cause).with(
            "hint",
            "if it is in none, add `tag_key` and `tag_value`, and tag the machines to match",
        )
    })
}
