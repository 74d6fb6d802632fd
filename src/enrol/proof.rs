//! Fetches the proof of this machine's identity from its platform.

use std::path::Path;

use quorate_providers::{Io, detect_cloud, instance_metadata};
use tokio::io::AsyncReadExt as _;

use super::message::Proof;
use crate::config::{Platform, SecureJoin, is_platform_audience};
use crate::login::{Credentials, Signer, container_credentials};

/// The audience of Google's tokens if none is set. The challenge makes each one unique.
pub(super) const AUDIENCE: &str = "quorate";
/// Where a pod has its projected token by default.
const POD_TOKEN: &str = "/var/run/secrets/quorate/token";
/// Maximum size of a file with a token, in bytes: the most that a verifier accepts.
const FILE_BYTES_MAX: u64 = 32 << 10;

/// Returns the proof for this connection's `challenge`.
pub(super) async fn of_platform(
    settings: &SecureJoin,
    io: &Io,
    challenge: &str,
    now_ms: u64,
) -> Result<Proof, String> {
    let platform = match (settings.platform, detect_cloud(io).await) {
        (Some(platform), _) => platform,
        (None, Some("ecs")) => Platform::Aws,
        (None, detected) => Platform::parse(detected.unwrap_or_default()).map_err(|_other| {
            "this machine is not in AWS, Azure, Google Cloud or Kubernetes; set \
             secure_join.platform, or use a join token"
        })?,
    };
    let audience = settings.audience.as_deref();
    let bearer = match platform {
        Platform::Aws => {
            let signer = Signer {
                credentials: aws_credentials(io, true).await?,
                region: aws_region(io, true).await?,
                sts_endpoint: None,
                server_id: None,
                now_ms,
            };
            signer
                .bearer(Some(challenge))
                .map_err(|error| error.to_string())?
        }
        Platform::Azure => {
            let audience = audience.filter(|it| !is_platform_audience(it));
            let audience = audience.ok_or("Azure needs secure_join.audience")?;
            let path = "metadata/identity/oauth2/token?api-version=2018-02-01&resource=";
            let json = metadata(io, platform, &format!("{path}{audience}")).await?;
            let json: serde_json::Value = serde_json::from_str(&json).unwrap_or_default();
            let token = json.get("access_token").and_then(|it| it.as_str());
            token
                .ok_or("Azure's metadata service returns no token")?
                .to_owned()
        }
        Platform::Gce => {
            let audience = audience.unwrap_or(AUDIENCE);
            let path = "computeMetadata/v1/instance/service-accounts/default/identity";
            let path = format!("{path}?format=full&audience={audience}/{challenge}");
            metadata(io, platform, &path).await?
        }
        Platform::Kubernetes => {
            let path = settings.kubernetes_token_file.as_deref();
            read_token(path.unwrap_or_else(|| Path::new(POD_TOKEN))).await?
        }
    };
    let name = platform.as_str().to_owned();
    Ok(Proof::Platform { name, bearer })
}

/// Reads a file that holds one token.
pub(crate) async fn read_token(path: &Path) -> Result<String, String> {
    let read = async {
        let mut text = String::new();
        let file = tokio::fs::File::open(path).await?;
        file.take(FILE_BYTES_MAX).read_to_string(&mut text).await?;
        Ok(text.trim().to_owned())
    };
    read.await
        .map_err(|error: std::io::Error| format!("read {}: {error}", path.display()))
}

async fn metadata(io: &Io, platform: Platform, path: &str) -> Result<String, String> {
    let text = instance_metadata(io, platform.as_str(), path).await;
    let text = text.map_err(|error| error.to_string())?;
    Ok(text.reveal().to_owned())
}

/// Finds AWS credentials: in the environment, of the ECS task, or of the instance's role. The
/// metadata service is used only if `is_in_aws`: elsewhere any host could have its address.
pub(crate) async fn aws_credentials(io: &Io, is_in_aws: bool) -> Result<Credentials, String> {
    let variable = |name| io.environment().value(name);
    if let Some(access_key_id) = variable("AWS_ACCESS_KEY_ID")
        && let Some(secret_access_key) = variable("AWS_SECRET_ACCESS_KEY")
    {
        return Ok(Credentials {
            access_key_id,
            secret_access_key,
            token: variable("AWS_SESSION_TOKEN"),
        });
    }
    if let Some(path) = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        return container_credentials(&path)
            .await
            .map_err(|error| error.to_string());
    }
    if !is_in_aws {
        return Err("AWS credentials not found".to_owned());
    }
    let roles = "latest/meta-data/iam/security-credentials/";
    let role = metadata(io, Platform::Aws, roles).await?;
    let json = metadata(io, Platform::Aws, &format!("{roles}{role}")).await?;
    serde_json::from_str(&json).map_err(|_quotes_it| "the instance's role has no key".to_owned())
}

/// Finds the AWS region, like [`aws_credentials`].
pub(crate) async fn aws_region(io: &Io, is_in_aws: bool) -> Result<String, String> {
    let variable = |name| io.environment().value(name);
    match variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")) {
        Some(region) => Ok(region),
        None if is_in_aws => metadata(io, Platform::Aws, "latest/meta-data/placement/region").await,
        None => Err("AWS region not found".to_owned()),
    }
}
