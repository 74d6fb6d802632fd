//! Finds the region and access key for cloud APIs that need both. Values missing from the
//! `provider=...` string are read from this machine's metadata service.

use serde::Deserialize;

use super::{Cloud, Metadata};
use crate::{ResolveError, Rest, Secret};

/// An access key. Temporary keys also have a session token.
#[derive(Debug, Clone)]
pub struct KeyPair {
    pub id: String,
    pub secret: Secret,
    pub token: Option<Secret>,
}

/// The access key and the region.
#[derive(Debug, Clone)]
pub struct Account {
    pub region: String,
    pub pair: KeyPair,
}

/// The temporary access key of a machine's role, as returned by Alibaba's and Tencent's metadata
/// services.
#[derive(Deserialize)]
struct Role {
    #[serde(alias = "AccessKeyId", alias = "TmpSecretId")]
    id: String,
    #[serde(alias = "AccessKeySecret", alias = "TmpSecretKey")]
    secret: String,
    #[serde(alias = "SecurityToken", alias = "Token")]
    token: String,
}

/// The metadata service path that lists the IAM roles attached to this machine.
const fn roles(cloud: Cloud) -> &'static str {
    match cloud {
        Cloud::Alibaba => "latest/meta-data/ram/security-credentials/",
        _ => "latest/meta-data/cam/security-credentials/",
    }
}

impl Account {
    /// Reads `region`, `access_key_id`, `access_key_secret` and `security_token` from the
    /// `provider=...` string. A missing region or access key is fetched from this machine's
    /// metadata service.
    pub async fn find(rest: &Rest<'_>, cloud: Cloud) -> Result<Self, ResolveError> {
        let mut pair = pair(rest).await?;
        if pair.is_none()
            && let Some(metadata) = super::inside(rest, cloud).await?
        {
            pair = role(&metadata, roles(cloud)).await?;
        }
        let cause = "no `access_key_id` with `access_key_secret`, and this machine has no role";
        let pair = pair.ok_or_else(|| rest.lookup().no_credentials(cause))?;
        let region = super::region(rest, cloud, "region").await?;
        Ok(Self { region, pair })
    }
}

/// Reads the access key from the `provider=...` string or from the environment.
async fn pair(rest: &Rest<'_>) -> Result<Option<KeyPair>, ResolveError> {
    let lookup = rest.lookup();
    let secret = lookup
        .secret_of("access_key_secret", "access_key_id")
        .await?;
    match (lookup.value("access_key_id"), secret) {
        (Some(id), Some(secret)) => Ok(Some(KeyPair {
            id,
            secret,
            token: lookup.secret_of("security_token", "access_key_id").await?,
        })),
        (None, None) => Ok(None),
        _ => Err(lookup.no_credentials("`access_key_id` and `access_key_secret` go together")),
    }
}

async fn role(metadata: &Metadata<'_>, path: &str) -> Result<Option<KeyPair>, ResolveError> {
    let Some(name) = metadata.text(path).await? else {
        return Ok(None);
    };
    let role: Role = metadata.json(&format!("{path}{name}")).await?;
    Ok(Some(KeyPair {
        id: role.id,
        secret: Secret::new(role.secret),
        token: Some(Secret::new(role.token)),
    }))
}
