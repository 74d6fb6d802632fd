//! Assumes a role with `sts:AssumeRole`.
//!
//! API: <https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRole.html>, accessed in
//! 2026. The call goes to the first region of the query, because the global endpoint is far away
//! for most users.

use aws_config::{Region, SdkConfig};
use aws_sdk_ec2::config::retry::RetryConfig;
use aws_sdk_ec2::config::timeout::TimeoutConfig;
use aws_sdk_ec2::config::{Credentials, SharedCredentialsProvider, StalledStreamProtectionConfig};
use aws_sdk_sts::{Client, config};

use crate::{Environment, ResolveError};

use super::failure;
use super::settings::Role;
use super::transport::Transport;
use super::truncation::EndsWith;

const OPERATION: &str = "AssumeRole";

/// Assumes an IAM role and returns the role's credentials. `source` is used only to sign the
/// `AssumeRole` request.
pub(super) async fn assume(
    transport: &Transport,
    shared: &SdkConfig,
    role: &Role,
    region: &str,
    source: Credentials,
) -> Result<Credentials, ResolveError> {
    let mut builder = config::Builder::from(shared)
        .region(Region::new(region.to_owned()))
        .credentials_provider(SharedCredentialsProvider::new(source))
        .http_client(transport.calls(OPERATION))
        .time_source(transport.clock().clone())
        .retry_config(RetryConfig::disabled())
        .timeout_config(TimeoutConfig::disabled())
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .interceptor(EndsWith("</AssumeRoleResponse>"));
    let environment = transport.lookup().io.environment();
    if let Environment::Fixed(_) = environment {
        builder.set_endpoint_url(
            environment
                .value("AWS_ENDPOINT_URL_STS")
                .or_else(|| shared.endpoint_url().map(str::to_owned)),
        );
    }
    let call = Client::from_conf(builder.build())
        .assume_role()
        .role_arn(&role.arn)
        .role_session_name(&role.session)
        .set_external_id(role.external_id.clone());
    let request = || {
        let sent = Box::pin(call.clone().send());
        async { sent.await.map_err(|error| failure::call(OPERATION, &error)) }
    };
    let reply = transport.retry_on_skew(request).await;
    let reply = reply.map_err(|error| error.with("role", &role.arn))?;
    let issued = reply
        .credentials()
        .filter(|issued| {
            !issued.access_key_id().is_empty() && !issued.secret_access_key().is_empty()
        })
        .ok_or_else(|| failure::malformed(OPERATION, "without credentials"))?;
    let token = Some(issued.session_token().to_owned());
    let (id, secret) = (issued.access_key_id(), issued.secret_access_key());
    Ok(Credentials::new(id, secret, token, None, "role"))
}
