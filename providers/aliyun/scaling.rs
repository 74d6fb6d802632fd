//! Lists the members of a scaling group, so that the other instances of the region need not be read.
//!
//! Auto Scaling API 2014-08-28, `DescribeScalingInstances`. Pagination: 50 instances per page, by
//! number.

use serde::Deserialize;

use super::sign::client;
use crate::common::machine::Account;
use crate::{Pages, ResolveError, Rest};

/// The tag that the vendor puts on the members of a group.
pub(super) const TAG: &str = "acs:autoscaling:scalingGroupId";

const OPERATION: &str = "DescribeScalingInstances";

/// The most ids that `DescribeInstances` takes at once.
const BATCH: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    total_count: usize,
    scaling_instances: List,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct List {
    scaling_instance: Vec<Member>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    instance_id: String,
}

/// The ids of the members, in batches. Empty if they cannot be read: the permission is optional,
/// because the list of the whole region has the same members.
pub(super) async fn batches(rest: &Rest<'_>, account: &Account, group: &str) -> Vec<Vec<String>> {
    let ids = members(rest, account, group).await.unwrap_or_else(|error| {
        let step = format!("lists the whole region, because {error}");
        rest.lookup().io.step(&step);
        Vec::new()
    });
    ids.chunks(BATCH).map(<[String]>::to_vec).collect()
}

async fn members(
    rest: &Rest<'_>,
    account: &Account,
    group: &str,
) -> Result<Vec<String>, ResolveError> {
    // Leave time for the list of the region.
    let share = rest.lookup().limits.deadline / 4;
    let rest = client(rest, account, ["ess", OPERATION, "2014-08-28"])?.within(share);
    let call = rest.get(OPERATION, "").query("RegionId", &account.region);
    let call = call.query("ScalingGroupId", group).query("PageSize", "50");
    let (mut pages, mut ids) = (Pages::new(&rest, OPERATION), Vec::new());
    for number in (1_u32..).map(|number| number.to_string()) {
        pages.turn(&number)?;
        let page: Page = call.clone().query("PageNumber", &number).json().await?;
        let found = page.scaling_instances.scaling_instance;
        let is_last = found.is_empty() || ids.len() + found.len() >= page.total_count;
        ids.extend(found.into_iter().map(|member| member.instance_id));
        if is_last {
            break;
        }
    }
    Ok(ids)
}
