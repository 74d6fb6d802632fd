//! Finds the region to search if the query sets none. As in go-discover, it is the region that this
//! machine runs in.
//!
//! ECS task and instance metadata take precedence, because environment variables and profiles are
//! often set to a different region for command-line tools.

use std::time::Duration;

use aws_config::imds::region::ImdsRegionProvider;
use aws_config::meta::region::ProvideRegion as _;
use aws_config::profile::ProfileFileRegionProvider;
use aws_config::provider_config::ProviderConfig;
use tokio::time::timeout;

use crate::{Environment, Kind, ResolveError};

use super::failure::HOP_LIMIT_HINT;
use super::transport::Transport;
use super::{NAME, task};

/// Timeout for reading the region from the EC2 metadata service. The read normally takes
/// milliseconds, but takes two seconds if the initial `IMDSv2` token request times out (see
/// [`super::chain`]).
const TIMEOUT: Duration = Duration::from_secs(3);

/// The environment variables from which AWS tools read the region, in order of precedence.
const VARIABLES: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

/// Environment variables that identify an EKS pod that has an IAM role. Such a pod takes its region
/// from the environment, where EKS puts it. The pod avoids the EC2 metadata service, which many
/// clusters block.
const POD: [&str; 2] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

/// A region's name, and where that name was found, for use in messages.
pub(super) type RegionAndOrigin = (String, &'static str);

/// Finds the default AWS region. Tries ECS task metadata, EC2 instance metadata, environment
/// variables and the AWS profile, in that order. EKS pods may skip instance metadata; see [`POD`].
pub(super) async fn find(
    transport: &Transport,
    config: &ProviderConfig,
) -> Result<RegionAndOrigin, ResolveError> {
    let environment = transport.lookup().io.environment();
    let named = VARIABLES.iter().find_map(|name| {
        let region = environment.value(name)?;
        Some((region, *name))
    });
    match (task::place(transport).await, &named) {
        (Ok(Some(task)), _) => return Ok((task.region, "the ECS task")),
        (Err(error), None) => return Err(error),
        (Ok(None) | Err(_), _) => {}
    }
    let is_real_environment = matches!(environment, Environment::Process);
    let is_pod = POD.iter().any(|name| environment.value(name).is_some());
    if is_real_environment && !(is_pod && named.is_some()) {
        let instance = ImdsRegionProvider::builder().configure(config).build();
        match timeout(TIMEOUT, instance.region()).await {
            Ok(Some(region)) => return Ok((region.as_ref().to_owned(), "the instance")),
            Ok(None) => {}
            Err(_elapsed) => transport.note_timeout(),
        }
    }
    if let Some(named) = named {
        return Ok(named);
    }
    if is_real_environment {
        let profile = ProfileFileRegionProvider::builder().configure(config);
        if let Some(region) = profile.build().region().await {
            return Ok((region.as_ref().to_owned(), "the profile"));
        }
    }
    let error = ResolveError::new(Kind::Unavailable, NAME, "find the region").with(
        "cause",
        "no region found in the metadata service, AWS_REGION or the profile; set `region`",
    );
    Err(if transport.has_timed_out() {
        error.with("hint", HOP_LIMIT_HINT)
    } else {
        error
    })
}
