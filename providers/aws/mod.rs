//! Amazon EC2 instances and ECS tasks by tag, in one or several regions.
//!
//! APIs: EC2 `DescribeInstances`, version 2016-11-15, through Amazon's SDK
//! (<https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeInstances.html>), one call
//! per page of 1,000, filtered by the tags and the state `running`; ECS by REST (see the module
//! `ecs`). The keys, their defaults and the results are those of go-discover. This provider adds
//! multi-region lookups, role assumption, and proxy and certificate settings.
//!
//! - Region: the query's, or else that of the ECS task or the instance, as in go-discover; outside
//!   of Amazon's cloud that of a variable or the profile.
//! - Credentials: the access key of the query, or else that of the environment, a web identity, and
//!   the rest of the SDK's chain (profile, container, instance role); with `role_arn` those of that
//!   role.
//! - Permissions: `ec2:DescribeInstances`; for ECS `ecs:ListClusters` (not with `ecs_cluster`),
//!   `ecs:ListTasks` and `ecs:DescribeTasks`; for a role `sts:AssumeRole` on it.
//! - Rate limits: a token bucket per account and region; a lookup retries within its time limit.
//! - Address kinds: `private_v4` and `public_v4` of the instance, IPv6 of all interfaces; of a task
//!   `private_v4` and IPv6 of its interface.
//!
//! Nothing here logs or keeps state between lookups.

mod account;
mod chain;
mod clock;
mod default_region;
mod ec2;
mod ecs;
mod failure;
mod instances;
mod keys;
mod machines;
pub(crate) mod own;
mod regions;
mod role;
mod search;
mod session;
mod settings;
mod states;
mod task;
#[cfg(test)]
mod tests;
mod transport;
mod truncation;

use std::sync::Arc;

use crate::{ADDRESS_KEYS, About, AddressKind, Definition, Lookup, Pace, ResolveError, Seen};

use account::Account;
use settings::{Service, Settings};

const NAME: &str = "aws";

const ABOUT: About = About {
    finds: "running EC2 instances or ECS tasks with one or more tags, in one or more regions",
    credentials: "the access key in the query; `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`; web identity; the profile of `AWS_PROFILE`; the container's credentials; the instance's role; any of them can be used to assume `role_arn`",
    permissions: "`ec2:DescribeInstances` on `*`; with `service=ecs` instead `ecs:ListClusters` (not with `ecs_cluster`), `ecs:ListTasks` and `ecs:DescribeTasks`; with `role_arn` the role needs these, and the caller needs `sts:AssumeRole` on the role",
    link: "https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeInstances.html",
};

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[keys::KEYS, ADDRESS_KEYS],
    order: |_| &[AddressKind::PrivateV4],
    check: |query| Settings::from_query(query).map(drop),
    // Three calls a second, of the 20 that EC2 allows an account in one region.
    pace: |_| Pace::every(1),
    machines: || Some(Arc::new(machines::Instances { is_task: false })),
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let mut settings =
        Settings::from_query(lookup.query).map_err(|error| ResolveError::query(NAME, error))?;
    if lookup.io.keeps_stopped {
        settings.states = &["pending", "running", "stopping", "stopped"];
    }
    let account = Account::open(&settings, lookup).await?;
    if settings.service == Service::Ec2 && lookup.io.environment().value(task::VARIABLE).is_some() {
        let hint = "EC2 instances were searched, and `service=ecs` searches tasks";
        lookup.io.hint(hint);
    }
    regions::read(&account, &settings, seen).await
}
