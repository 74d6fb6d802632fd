//! The ECS task that this program runs in, and the ARNs of tasks.
//!
//! API:
//! <https://docs.aws.amazon.com/AmazonECS/latest/developerguide/task-metadata-endpoint-v4.html>,
//! accessed in 2026. `GET $ECS_CONTAINER_METADATA_URI_V4/task` returns the task's ARN and zone.

use serde::Deserialize;

use crate::{MachineId, Place, ResolveError};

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
    /// Absent before Fargate's platform version 1.4.
    #[serde(rename = "AvailabilityZone", default)]
    zone: String,
}

/// The parts of `arn:PARTITION:ecs:REGION:ACCOUNT:task/CLUSTER/ID`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arn<'a> {
    region: &'a str,
    account: &'a str,
    /// `None` in the old format of ARNs.
    pub(super) cluster: Option<&'a str>,
}

impl<'a> Arn<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let ["arn", _, _, region, account, task] = text.split(':').collect::<Vec<_>>()[..] else {
            return None;
        };
        let is_region = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        let cluster = task
            .strip_prefix("task/")
            .and_then(|rest| rest.split_once('/'));
        (!region.is_empty() && region.chars().all(is_region)).then_some(Self {
            region,
            account,
            cluster: cluster.map(|(cluster, _)| cluster),
        })
    }

    /// The same as that of an instance in this account and region.
    pub(super) fn scope(self) -> String {
        format!("{}/{}", self.account, self.region)
    }
}

/// The place of the task, with its ARN as the id, as in a lookup; `None` outside of ECS.
pub(super) async fn place(transport: &Transport) -> Result<Option<Place>, ResolveError> {
    let Some(base) = transport.lookup().io.environment().value(VARIABLE) else {
        return Ok(None);
    };
    let rest = transport.rest(&base).await?.direct();
    let rest = rest.within(transport.left() / TIMEOUT_DIVISOR);
    let task: Task = rest.get(OPERATION, "task").json().await?;
    let arn =
        Arn::parse(&task.arn).ok_or_else(|| rest.malformed(OPERATION, "no ARN with a region"))?;
    let mut place = Place::default();
    arn.region.clone_into(&mut place.region);
    place.machine = MachineId {
        scope: arn.scope(),
        id: task.arn,
    };
    place.zone = task.zone;
    Ok(Some(place))
}
