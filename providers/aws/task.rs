//! Finds the region of this program's ECS task, in the same way as go-discover.
//!
//! API:
//! <https://docs.aws.amazon.com/AmazonECS/latest/developerguide/task-metadata-endpoint-v4.html>,
//! accessed in 2026. `GET $ECS_CONTAINER_METADATA_URI_V4/task` returns the task's ARN.

use serde::Deserialize;

use crate::{Kind, ResolveError};

use super::transport::Transport;

/// The environment variable with the task metadata URL. ECS sets it in every container.
pub(super) const VARIABLE: &str = "ECS_CONTAINER_METADATA_URI_V4";

const OPERATION: &str = "get the ECS task's region";

/// A request for the ECS task's metadata may take a third of the lookup's remaining time.
const TIMEOUT_DIVISOR: u32 = 3;

#[derive(Debug, Deserialize)]
struct Task {
    #[serde(rename = "TaskARN")]
    arn: String,
}

/// The region of the task; `None` outside of ECS.
pub(super) async fn region(transport: &Transport) -> Result<Option<String>, ResolveError> {
    let Some(base) = transport.lookup().io.environment().value(VARIABLE) else {
        return Ok(None);
    };
    let rest = transport.rest(&base).await?.direct();
    let rest = rest.within(transport.left() / TIMEOUT_DIVISOR);
    let task: Task = rest.get(OPERATION, "task").json().await?;
    let region = task.arn.split(':').nth(3).unwrap_or_default();
    let is_region = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !task.arn.starts_with("arn:") || region.is_empty() || !region.chars().all(is_region) {
        let error = rest.error(Kind::Answer, OPERATION);
        return Err(error.with("reply", "no ARN with a region"));
    }
    Ok(Some(region.to_owned()))
}
