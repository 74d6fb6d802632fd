//! Runs the requests that some APIs need for each machine of a list.

use futures_util::{StreamExt as _, stream};

use crate::{Instance, ResolveError, Seen};

/// Maximum number of concurrent requests. The servers of a typical cluster fit in one batch, and the
/// lowest rate limit among these APIs is 20 requests a second.
const CONCURRENCY: usize = 8;

/// Adds the machines to `seen`, after `complete` has fetched the details of those that are not
/// filtered out. Any failure is a gap named `<noun> <id>`: a machine can be deleted after it was
/// listed, and that says nothing about the others.
#[doc(hidden)]
pub async fn add_details<F>(
    seen: &mut Seen,
    noun: &str,
    instances: Vec<Instance>,
    complete: impl Fn(Instance) -> F,
) where
    F: Future<Output = Result<Instance, ResolveError>>,
{
    let complete = &complete;
    let request = |instance: Instance| async move {
        let id = instance.label();
        if instance.dropped.is_some() {
            return (id, Ok(instance));
        }
        (id, complete(instance).await)
    };
    let requests: Vec<_> = instances.into_iter().map(request).collect();
    let mut requests = stream::iter(requests).buffer_unordered(CONCURRENCY);
    while let Some((id, instance)) = requests.next().await {
        match instance {
            Ok(instance) => seen.add(instance),
            Err(error) => seen.gap(format!("{noun} {id}"), error),
        }
    }
}
