//! The place of this EC2 instance or ECS task, and the notices for an instance.
//!
//! Metadata: <https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/ec2-instance-metadata.html>.

use std::time::{Duration, SystemTime};

use serde::Deserialize;
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{PrimitiveDateTime, UtcDateTime};

use crate::common::machine::{Cloud, Metadata, own_metadata};
use crate::{
    BoxFuture, Io, Lookup, MachineAnswer, MachineId, Machines, Notice, Place, ResolveError,
};

use super::transport::Transport;
use super::{states, task};

/// A spot instance gets its notice this long before the end. A longer time comes from a wrong clock.
const SPOT_LEAD: Duration = Duration::from_mins(2);
/// A scaling group names no time. Chosen: long enough for callers to move to other instances.
const SCALE_IN_LEAD: Duration = Duration::from_secs(30);
/// The most values that the filters of one call may have.
const FILTER_VALUES_MAX: usize = 200;

const SPOT: &str = "latest/meta-data/spot/instance-action";
const MAINTENANCE: &str = "latest/meta-data/events/maintenance/scheduled";

#[derive(Debug)]
pub(crate) struct Instances {
    /// Whether this program's machine is its ECS task.
    pub(crate) is_task: bool,
}

impl Machines for Instances {
    fn permissions(&self) -> &'static str {
        "`ec2:DescribeInstances` on `*`, and `ecs:DescribeTasks` if agents run in ECS, for servers"
    }

    fn place<'a>(
        &'a self,
        lookup: Lookup<'a>,
        place: &'a mut Place,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Document {
            account_id: String,
        }
        Box::pin(async move {
            if self.is_task
                && let Some(task) = task::place(&Transport::open(lookup)).await?
            {
                *place = task;
                return Ok(());
            }
            let metadata = own_metadata(lookup, Cloud::Aws).await?;
            place.region = metadata.region().await?;
            let zone = "latest/meta-data/placement/availability-zone";
            place.zone = metadata.needed(zone).await?;
            let id = metadata.id().await?;
            let document = "latest/dynamic/instance-identity/document";
            let document = metadata.dated::<Document>(document).await;
            let account = document.as_ref().ok().and_then(Option::as_ref);
            let account = account.map_or("", |it| &it.0.account_id);
            let scope = format!("{account}/{}", place.region);
            place.machine = MachineId { scope, id };
            document.map(drop)
        })
    }

    fn notice_interval(&self) -> Option<Duration> {
        // As AWS recommends. A task gets no notice other than SIGTERM.
        (!self.is_task).then_some(Duration::from_secs(5))
    }

    fn notices<'a>(
        &'a self,
        lookup: Lookup<'a>,
        _place: &'a Place,
        found: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let metadata = &own_metadata(lookup, Cloud::Aws).await?;
            let (spot, scale_in, events) = tokio::join!(
                spot(metadata),
                scale_in(metadata),
                maintenance(metadata, lookup.io)
            );
            let all = [spot, scale_in, events].map(|part| part.map(|it| found.extend(it)));
            all.into_iter().collect()
        })
    }

    fn batch_max(&self) -> usize {
        FILTER_VALUES_MAX
    }

    fn states<'a>(
        &'a self,
        lookup: Lookup<'a>,
        own: &'a MachineId,
        machines: &'a [MachineId],
    ) -> BoxFuture<'a, Result<Vec<MachineAnswer>, ResolveError>> {
        Box::pin(states::read(lookup, own, machines))
    }
}

fn until(time: UtcDateTime, now: SystemTime) -> Duration {
    SystemTime::from(time)
        .duration_since(now)
        .unwrap_or_default()
}

async fn spot(metadata: &Metadata<'_>) -> Result<Vec<Notice>, ResolveError> {
    #[derive(Deserialize)]
    struct Action {
        action: String,
        time: String,
    }
    let Some((Action { action, time }, now)) = metadata.dated(SPOT).await? else {
        return Ok(Vec::new());
    };
    let time = UtcDateTime::parse(&time, &Rfc3339).ok();
    let time = time.filter(|_| ["terminate", "stop", "hibernate"].contains(&action.as_str()));
    let time = time.ok_or_else(|| metadata.malformed(SPOT, "an unknown action or time"))?;
    let (what, left) = (format!("spot interruption ({action})"), until(time, now));
    Ok(vec![Notice::new(
        &what,
        left.min(SPOT_LEAD),
        action != "hibernate",
    )])
}

async fn scale_in(metadata: &Metadata<'_>) -> Result<Vec<Notice>, ResolveError> {
    let path = "latest/meta-data/autoscaling/target-lifecycle-state";
    let state = metadata.text(path).await?.unwrap_or_default();
    let is_final = match state.as_str() {
        "Terminated" | "Warmed:Terminated" => true,
        "Standby" | "Warmed:Running" | "Warmed:Stopped" | "Warmed:Hibernated" => false,
        _ => return Ok(Vec::new()),
    };
    let what = format!("scale-in ({state})");
    let mut notice = Notice::new(&what, SCALE_IN_LEAD, is_final);
    notice.has_time = false;
    notice.is_standby = !is_final;
    Ok(vec![notice])
}

/// AWS marks an event as completed up to an hour late. So an event also counts as over after its
/// window, and a reboot once the machine has booted in that window.
async fn maintenance(metadata: &Metadata<'_>, io: &Io) -> Result<Vec<Notice>, ResolveError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Event {
        code: String,
        state: String,
        not_before: String,
        not_after: Option<String>,
    }
    let Some((mut events, now)) = metadata.dated::<Vec<Event>>(MAINTENANCE).await? else {
        return Ok(Vec::new());
    };
    events.retain(|it| !["canceled", "completed"].contains(&it.state.to_lowercase().as_str()));
    let format = format_description!(
        "[day padding:none] [month repr:short] [year] [hour]:[minute]:[second] GMT"
    );
    let parse = |text: &str| Some(PrimitiveDateTime::parse(text, format).ok()?.as_utc());
    let mut notices = Vec::new();
    for event in events {
        let start = parse(&event.not_before);
        let start = start.ok_or_else(|| metadata.malformed(MAINTENANCE, "an unknown time"))?;
        let end = event.not_after.as_deref().and_then(parse);
        let since_start = now.duration_since(start.into()).unwrap_or_default();
        let has_rebooted = event.code.ends_with("reboot")
            && uptime(io).await.is_some_and(|uptime| uptime < since_start);
        if !has_rebooted && end.is_none_or(|end| now <= SystemTime::from(end)) {
            let what = format!("scheduled event ({})", event.code);
            notices.push(Notice::new(&what, until(start, now), false));
        }
    }
    Ok(notices)
}

/// The time since this machine has booted.
async fn uptime(io: &Io) -> Option<Duration> {
    let file = io.files().read("/proc/uptime".as_ref(), 100).await.ok()?;
    let (seconds, _) = str::from_utf8(&file.bytes).ok()?.split_once('.')?;
    seconds.parse().ok().map(Duration::from_secs)
}
