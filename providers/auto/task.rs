//! Identifies this ECS task from the task metadata endpoint, version 4.

use serde::Deserialize;

use super::identity::{Group, ThisMachine, no_group_error};
use crate::{ResolveError, Rest};

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Task {
    #[serde(rename = "TaskARN")]
    arn: Option<String>,
    cluster: Option<String>,
    /// Absent if no service started the task, or if the ECS agent is older than 1.63.1.
    service_name: Option<String>,
}

/// Limits the search to this task's cluster, so that production does not find staging. The group is
/// the task's service.
pub(super) async fn read(rest: &Rest<'_>, is_tagged: bool) -> Result<ThisMachine, ResolveError> {
    let task: Task = match rest
        .lookup()
        .io
        .environment()
        .value("ECS_CONTAINER_METADATA_URI_V4")
    {
        Some(url) => {
            rest.at(&url)?
                .direct()
                .get("read the ECS task's metadata", "task")
                .json()
                .await?
        }
        None => Task::default(),
    };
    let group = match task.service_name {
        Some(name) => vec![("ecs_service", name)],
        None if is_tagged => Vec::new(),
        None => return Err(no_group_error("ECS service", "this task")),
    };
    let mut location = vec![("service", "ecs".to_owned())];
    location.extend(task.cluster.map(|name| ("ecs_cluster", name)));
    Ok(ThisMachine {
        id: task.arn,
        location,
        group: Group::Of(group),
        ..ThisMachine::default()
    })
}
