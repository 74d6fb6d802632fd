//! Resolves the host names in a provider's answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use quorate_discovery::{Answer, Io, Kind, ResolveError, lookup};
use tokio::time::{sleep, timeout};

/// Maximum number of concurrent DNS lookups, low enough for the name server of a small network.
const AT_ONCE: usize = 16;
/// Timeout for one name, so that a slow one leaves time for the other addresses. It is just long enough
/// for two queries to an unresponsive name server.
const NAME_DEADLINE: Duration = Duration::from_secs(12);

/// The answer for each name. Those that are still open after `deadline` are left out.
pub async fn resolve_names(
    names: BTreeSet<String>,
    io: &Io,
    deadline: Duration,
) -> BTreeMap<String, Result<Answer, ResolveError>> {
    let lookups: Vec<_> = names.into_iter().map(|name| resolve(name, io)).collect();
    let lookups = stream::iter(lookups).buffer_unordered(AT_ONCE);
    lookups.take_until(sleep(deadline)).collect().await
}

async fn resolve(name: String, io: &Io) -> (String, Result<Answer, ResolveError>) {
    let answer = timeout(NAME_DEADLINE, lookup(&name, io).boxed()).await;
    let answer = answer.unwrap_or_else(|_elapsed| {
        let error = ResolveError::new(Kind::Timeout, "dns", "resolve");
        Err(error.with("cause", "no name server answered within 12 s"))
    });
    (name, answer)
}
