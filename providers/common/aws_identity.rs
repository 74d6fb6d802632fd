//! Lets a program find its AWS credentials and region without the SDK.
//!
//! A build with the feature `aws` uses this only where the SDK's chain is not wanted: see
//! [`AwsSource`].

use serde_json::Value;

use super::instance::{instance_metadata, own_query};
use crate::provider::OwnedLookup;
use crate::{Io, Kind, ResolveError, Rest, Secret};

const OPERATION: &str = "load credentials";
/// Where an ECS task gets its credentials.
const TASK_ENDPOINT: &str = "http://169.254.170.2";
/// Variables that give a pod a role of its own, which only the SDK can load.
const POD: [&str; 2] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

/// Where to look for AWS credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AwsSource {
    /// Wherever `provider=aws` does. Without the feature `aws`, or with a fixed environment: in the
    /// variables, the ECS task and the instance's role.
    Chain,
    /// Only the role of the EC2 instance.
    InstanceRole,
    /// Only where variables point: an access key, or an ECS task. Safe outside of AWS, where any
    /// host could have the address of the metadata service.
    Variables,
}

/// An AWS access key.
#[derive(Debug, Clone)]
pub struct AwsCredentials {
    /// The id of the key.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: Secret,
    /// The token of temporary credentials. The key of an IAM user has none.
    pub session_token: Option<Secret>,
}

fn missing(cause: &str) -> ResolveError {
    ResolveError::new(Kind::Credentials, "aws", OPERATION).with("cause", cause)
}

/// Reads the region from the variables that the tools of AWS read.
pub(crate) fn named_region(io: &Io) -> Option<String> {
    let variable = |name| io.environment().value(name);
    variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"))
}

pub(crate) async fn instance_region(io: &Io, source: AwsSource) -> Result<String, ResolveError> {
    if source == AwsSource::Variables {
        return Err(missing("AWS region not found; set AWS_REGION"));
    }
    let region = instance_metadata(io, "aws", "latest/meta-data/placement/region").await?;
    Ok(region.reveal().to_owned())
}

pub(crate) async fn credentials(
    io: &Io,
    source: AwsSource,
) -> Result<AwsCredentials, ResolveError> {
    let variable = |name: &str| {
        let value = io.environment().value(name);
        value.filter(|_| source != AwsSource::InstanceRole)
    };
    if let Some(access_key_id) = variable("AWS_ACCESS_KEY_ID")
        && let Some(secret) = variable("AWS_SECRET_ACCESS_KEY")
    {
        return Ok(AwsCredentials {
            access_key_id,
            secret_access_key: Secret::new(secret),
            session_token: variable("AWS_SESSION_TOKEN").map(Secret::new),
        });
    }
    if let Some(path) = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        return parse(&of_task(io, &path).await?);
    }
    if source == AwsSource::Variables {
        return Err(missing("AWS credentials not found"));
    }
    // The pod must not pass for its host.
    if let Some(name) = POD.into_iter().find(|name| variable(name).is_some()) {
        let cause = format!("{name} needs a build with the feature `aws`");
        return Err(missing(&cause));
    }
    let roles = "latest/meta-data/iam/security-credentials/";
    let role = instance_metadata(io, "aws", roles).await?;
    let json = instance_metadata(io, "aws", &format!("{roles}{}", role.reveal())).await?;
    parse(json.reveal().as_bytes())
}

async fn of_task(io: &Io, path: &str) -> Result<Vec<u8>, ResolveError> {
    let inputs = OwnedLookup::new(own_query()?, io);
    let rest = Rest::open(inputs.lookup(), TASK_ENDPOINT).await?.direct();
    let call = rest.get(OPERATION, path.trim_start_matches('/'));
    Ok(call.accept(call.exchange().await?)?.body)
}

fn parse(json: &[u8]) -> Result<AwsCredentials, ResolveError> {
    let json: Value = serde_json::from_slice(json).unwrap_or_default();
    let text = |name: &str| json.get(name).and_then(Value::as_str);
    let pair = text("AccessKeyId").zip(text("SecretAccessKey"));
    let (id, secret) = pair.ok_or_else(|| missing("the role has no key"))?;
    Ok(AwsCredentials {
        access_key_id: id.to_owned(),
        secret_access_key: Secret::new(secret),
        session_token: text("Token").map(Secret::new),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Environment, FakeDns};

    #[tokio::test]
    async fn pod_with_its_own_role_does_not_get_that_of_its_host() {
        for name in POD {
            let variables = [(name, "set"), ("AWS_EC2_METADATA_DISABLED", "true")];
            let io = Io::new(Environment::fixed(variables), FakeDns::default());
            let error = credentials(&io, AwsSource::Chain).await.unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
        }
    }
}
