//! Finds the scaling group of an instance, with the Auto Scaling API 2018-04-19.

use serde::Deserialize;
use serde_json::json;

use super::PAGE;
use super::reply::Envelope;
use super::sign::{Action, Tc3};
use crate::common::machine::{Account, group};
use crate::{Pages, ResolveError, Rest};

const ACTION: Action = Action {
    service: "as",
    version: "2018-04-19",
    name: "DescribeAutoScalingInstances",
};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    auto_scaling_instance_set: Vec<Member>,
    total_count: usize,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Member {
    instance_id: String,
    auto_scaling_group_id: String,
}

/// The ids of all instances in the same scaling group as the given instance.
pub(super) async fn members(
    rest: &Rest<'_>,
    account: Account,
    id: &str,
) -> Result<Vec<String>, ResolveError> {
    let rest = super::client(rest, "as", &account)?.signed_by(Tc3(account, ACTION));
    let local = list(&rest, "instance-id", id).await?;
    let local = local.iter().find(|one| one.instance_id == id);
    let local = local.ok_or_else(|| group::absent(&rest, id, "scaling group"))?;
    let mut all = list(&rest, "auto-scaling-group-id", &local.auto_scaling_group_id).await?;
    all.retain(|one| one.auto_scaling_group_id == local.auto_scaling_group_id);
    Ok(all.into_iter().map(|one| one.instance_id).collect())
}

async fn list(rest: &Rest<'_>, name: &str, value: &str) -> Result<Vec<Member>, ResolveError> {
    let mut pages = Pages::new(rest, ACTION.name);
    let mut all: Vec<Member> = Vec::new();
    loop {
        let filters = json!([{"Name": name, "Values": [value]}]);
        let body = json!({"Filters": filters, "Limit": PAGE, "Offset": all.len()});
        let reply: Envelope<Page> = rest.post(ACTION.name, "").body(&body)?.json().await?;
        all.extend(reply.response.auto_scaling_instance_set);
        if all.len() >= reply.response.total_count {
            return Ok(all);
        }
        pages.turn(all.last().map_or("", |last| &last.instance_id))?;
    }
}
