//! Fetches the proof of this machine's identity from its platform.

use std::path::Path;

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use quorate_api::login::{AzureProof, Credentials, Signer};
use quorate_base::tls::sha256;
use quorate_config::{AZURE_AUDIENCE, Platform, SecureJoin, azure_application};
use quorate_discovery::{AwsSource, Io, aws_region, decode_text, detect_cloud, instance_metadata};
use tokio::io::AsyncReadExt as _;

use super::message::Proof;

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
    let platform = match settings.platform {
        Some(platform) => platform,
        None => match detect_cloud(io).await {
            Some("ecs") => Ok(Platform::Aws),
            detected => Platform::parse(detected.unwrap_or_default()),
        }
        .map_err(|_other| {
            "this machine is not in AWS, Azure, Google Cloud or Kubernetes; set \
             secure_join.platform, or use a join token"
        })?,
    };
    let audience = settings.audience.as_deref();
    let bearer = match platform {
        Platform::Aws => of_aws(settings, io, challenge, now_ms).await?,
        Platform::Azure => of_azure(settings, io, challenge).await?,
        Platform::Gce => {
            let audience = audience.unwrap_or(AUDIENCE);
            let path = "computeMetadata/v1/instance/service-accounts/default/identity";
            let path = format!("{path}?format=full&audience={audience}/{challenge}");
            metadata(io, platform, &path).await?
        }
        Platform::Kubernetes => pod_token(settings).await?,
    };
    let name = platform.as_str().to_owned();
    Ok(Proof::Platform { name, bearer })
}

async fn pod_token(settings: &SecureJoin) -> Result<String, String> {
    let path = settings.kubernetes_token_file.as_deref();
    read_token(path.unwrap_or_else(|| Path::new(POD_TOKEN))).await
}

/// The pod that this client's token was issued to, if it has such a token.
pub(super) async fn pod_uid(settings: &SecureJoin) -> Option<String> {
    if !matches!(settings.platform, None | Some(Platform::Kubernetes)) {
        return None;
    }
    let token = pod_token(settings).await.ok()?;
    let payload = BASE64URL_NOPAD.decode(token.split('.').nth(1)?.as_bytes());
    let claims: serde_json::Value = serde_json::from_slice(&payload.ok()?).ok()?;
    Some(claims.pointer("/kubernetes.io/pod/uid")?.as_str()?.into())
}

/// Reads a file that holds one token.
pub async fn read_token(path: &Path) -> Result<String, String> {
    let read = async {
        let mut bytes = Vec::new();
        let file = tokio::fs::File::open(path).await?;
        file.take(FILE_BYTES_MAX).read_to_end(&mut bytes).await?;
        let text = decode_text(&bytes).map_err(std::io::Error::other)?;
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

async fn of_azure(settings: &SecureJoin, io: &Io, challenge: &str) -> Result<String, String> {
    let audience = settings.audience.as_deref();
    let audience = audience.filter(|it| azure_application(it).is_some());
    let audience = audience
        .ok_or_else(|| format!("in Azure, set secure_join.audience to {AZURE_AUDIENCE}"))?;
    let path = format!("identity/oauth2/token?api-version=2018-02-01&resource={audience}");
    let variable = |name| io.environment().value(name);
    let client = settings.azure_client_id.clone();
    let client =
        client.or_else(|| variable("AZURE_CLIENT_ID").or_else(|| variable("ARM_CLIENT_ID")));
    let selector = client.map(|id| format!("&client_id={id}"));
    let selected = format!("{path}{}", selector.as_deref().unwrap_or_default());
    let mut token = azure_field(io, &selected, "access_token").await;
    // As in discovery: a variable may name an application, and no identity of this VM.
    if token.is_err() && selector.is_some() && settings.azure_client_id.is_none() {
        token = azure_field(io, &path, "access_token").await.or(token);
    }
    let token = token.map_err(|error| {
        format!("{error}; secure_join.azure_client_id chooses among several identities")
    })?;
    let nonce = AzureProof::nonce(challenge);
    let path = format!("attested/document?api-version=2020-09-01&nonce={nonce}");
    let document = azure_field(io, &path, "signature").await?;
    serde_json::to_string(&AzureProof { token, document }).map_err(|error| error.to_string())
}

async fn azure_field(io: &Io, path: &str, name: &str) -> Result<String, String> {
    let json = metadata(io, Platform::Azure, &format!("metadata/{path}")).await?;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap_or_default();
    let text = json.get(name).and_then(|it| it.as_str()).map(str::to_owned);
    text.ok_or_else(|| format!("Azure's metadata service returns no {name}"))
}

async fn of_aws(
    settings: &SecureJoin,
    io: &Io,
    challenge: &str,
    now_ms: u64,
) -> Result<String, String> {
    let source = if settings.aws_instance_role {
        AwsSource::InstanceRole
    } else {
        AwsSource::Chain
    };
    let region = aws_region(io, source).await.map_err(|it| it.to_string())?;
    let mut credentials = aws_credentials(io, source, &region).await?;
    // No rule admits an IAM user, whose key is usually there for discovery.
    if credentials.session_token().is_none() && is_ec2_instance(io).await {
        let role = aws_credentials(io, AwsSource::InstanceRole, &region).await;
        credentials = role.unwrap_or(credentials);
    }
    let signer = Signer {
        credentials,
        region,
        sts_endpoint: None,
        server_id: None,
        now_ms,
    };
    signer.bearer(Some(challenge)).map_err(|it| it.to_string())
}

/// The name of this machine's role sessions. The servers take a session for a machine, and the SDK
/// would name each one by its time. STS allows 2 to 64 of some characters.
pub(super) fn aws_session_name(machine: &str) -> String {
    let is_allowed = |it: &char| it.is_ascii_alphanumeric() || "_+=,.@-".contains(*it);
    let allowed = || machine.chars().filter(is_allowed);
    if (2..=64).contains(&machine.len()) && allowed().count() == machine.len() {
        return machine.to_owned();
    }
    let digest = HEXLOWER.encode(&sha256(machine.as_bytes()));
    let kept = allowed().take(47).chain(['-']);
    kept.chain(digest.chars().take(16)).collect()
}

/// Whether this program runs directly on an EC2 instance, and not in a pod or task.
async fn is_ec2_instance(io: &Io) -> bool {
    let endpoint = io.environment().value("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    let cloud = detect_cloud(io).await;
    cloud == Some("aws") || endpoint.is_some() && !matches!(cloud, Some("k8s" | "ecs"))
}

/// Finds the AWS credentials that sign a proof.
pub async fn aws_credentials(
    io: &Io,
    source: AwsSource,
    region: &str,
) -> Result<Credentials, String> {
    let found = quorate_discovery::aws_credentials(io, source, region).await;
    let found = found.map_err(|error| error.to_string())?;
    let (id, secret) = (found.access_key_id, found.secret_access_key);
    let token = found.session_token.map(|token| token.reveal().to_owned());
    Ok(Credentials::new(id, secret.reveal(), token, None, "found"))
}
