//! Finds ECS tasks as go-discover does: in one or all clusters, by family, then by tag.
//!
//! API: <https://docs.aws.amazon.com/AmazonECS/latest/APIReference/Welcome.html>, version
//! 2014-11-13, accessed in 2026. `ListClusters` and `ListTasks` return a hundred ARNs per page.
//! `DescribeTasks` returns the details of up to a hundred tasks, including their tags. If a cluster
//! cannot be read, the result is marked as incomplete with a [`crate::Gap`].

mod api;
mod tasks;

use serde_json::json;

use crate::{Instance, Kind, ResolveError, Seen};

use super::search::RegionSearch;
use api::Api;
pub(super) use tasks::OPERATION as DESCRIBE;

/// The API's limit on ARNs per page, and on tasks per `DescribeTasks` call.
const BATCH: usize = 100;

const CLUSTERS: &str = "ListClusters";
const TASKS: &str = "ListTasks";

/// Adds the tasks of one region.
pub(super) async fn read(search: RegionSearch<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let region = search.region;
    let api = Api::open(&search).await?;
    if let Some(name) = &search.settings.cluster {
        return cluster(&api, name, seen).await;
    }
    let names = api.all(CLUSTERS, json!({})).await?;
    let mut left = u32::try_from(names.len()).unwrap_or(u32::MAX);
    for name in &names {
        let share = api.share(left);
        left = left.saturating_sub(1);
        let known = (seen.instances.len(), seen.gaps.len());
        let Err(error) = cluster(&share, name, seen).await else {
            continue;
        };
        if error.kind() == Kind::Credentials {
            return Err(error);
        }
        // Skip an ECS cluster that was deleted after the clusters were listed.
        if is_absent(&error) {
            continue;
        }
        if error.kind() == Kind::Answer {
            seen.instances.truncate(known.0);
            seen.gaps.truncate(known.1);
        }
        let short = name.rsplit('/').next().unwrap_or(name);
        seen.gap(format!("cluster {short} of {region}"), error);
    }
    Ok(())
}

/// Adds the tasks of one cluster.
async fn cluster(api: &Api<'_>, name: &str, seen: &mut Seen) -> Result<(), ResolveError> {
    let settings = api.search.settings;
    let mut wanted = json!({"cluster": name, "desiredStatus": tasks::RUNNING});
    for (field, value) in [
        ("family", &settings.family),
        ("serviceName", &settings.ecs_service),
    ] {
        if let (Some(value), Some(wanted)) = (value, wanted.as_object_mut()) {
            wanted.insert(field.to_owned(), json!(value));
        }
    }
    let arns = api.all(TASKS, wanted).await?;
    let arns: Vec<&str> = arns.iter().map(String::as_str).collect();
    add_tasks(api, name, &arns, seen).await
}

/// Returns those of these tasks that the cluster has, in any state.
pub(super) async fn describe(
    search: &RegionSearch<'_>,
    cluster: &str,
    arns: &[&str],
) -> Result<Vec<Instance>, ResolveError> {
    let mut seen = Seen::default();
    add_tasks(&Api::open(search).await?, cluster, arns, &mut seen).await?;
    seen.gaps
        .pop()
        .map_or(Ok(seen.instances), |gap| Err(gap.error))
}

async fn add_tasks(
    api: &Api<'_>,
    name: &str,
    arns: &[&str],
    seen: &mut Seen,
) -> Result<(), ResolveError> {
    for batch in arns.chunks(BATCH) {
        let input = json!({"cluster": name, "tasks": batch, "include": ["TAGS"]});
        let described = api.request(tasks::OPERATION, &input).await?;
        tasks::add(described, api.search.settings, seen);
    }
    Ok(())
}

/// Whether the error means that the ECS cluster does not exist in the queried region. The cluster
/// may still exist in another region.
pub(super) fn is_absent(error: &ResolveError) -> bool {
    error.detail("code") == Some("ClusterNotFoundException")
}
