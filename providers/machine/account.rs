//! Region and access key, for vendors that need both. They come from the query, or else from this
//! machine's metadata.

use serde::Deserialize;

use super::{Cloud, Facts, Metadata, recognise};
use crate::{Kind, ResolveError, Rest, Secret};

/// An access key. A temporary one has a token.
#[derive(Debug, Clone)]
pub(crate) struct KeyPair {
    pub(crate) id: String,
    pub(crate) secret: Secret,
    pub(crate) token: Option<Secret>,
}

/// The access key and the region.
#[derive(Debug, Clone)]
pub(crate) struct Account {
    pub(crate) region: String,
    pub(crate) pair: KeyPair,
}

/// The temporary access key of a machine's role, as Alibaba and Tencent write it.
#[derive(Deserialize)]
struct Role {
    #[serde(alias = "AccessKeyId", alias = "TmpSecretId")]
    id: String,
    #[serde(alias = "AccessKeySecret", alias = "TmpSecretKey")]
    secret: String,
    #[serde(alias = "SecurityToken", alias = "Token")]
    token: String,
}

/// The paths of the region and of the role names in a cloud's metadata.
const fn paths(cloud: Cloud) -> (&'static str, &'static str) {
    match cloud {
        Cloud::Alibaba => (
            "latest/meta-data/region-id",
            "latest/meta-data/ram/security-credentials/",
        ),
        _ => (
            "latest/meta-data/placement/region",
            "latest/meta-data/cam/security-credentials/",
        ),
    }
}

impl Account {
    /// Reads the keys `region`, `access_key_id`, `access_key_secret` and `security_token`, and
    /// takes what is missing from the machine's metadata.
    pub(crate) async fn find(rest: &Rest<'_>, cloud: Cloud) -> Result<Self, ResolveError> {
        let lookup = rest.lookup();
        let given = (lookup.value("region"), pair(rest).await?);
        let (region, pair) = match given {
            (Some(region), Some(pair)) => (Some(region), Some(pair)),
            (region, pair) => from_machine(rest, cloud, region, pair).await?,
        };
        let missing = |what: &'static str, keys: &str| {
            let elsewhere = format!("no {keys}, and this machine says none");
            let error = rest.error(Kind::Credentials, what);
            error.with("cause", &elsewhere)
        };
        let region = region.ok_or_else(|| missing("find the region", "`region`"))?;
        let pair = pair.ok_or_else(|| {
            missing(
                "find the credentials",
                "`access_key_id` with `access_key_secret`",
            )
        })?;
        super::searched(lookup, "region", &region);
        Ok(Self { region, pair })
    }
}

/// The access key from the query or the environment.
async fn pair(rest: &Rest<'_>) -> Result<Option<KeyPair>, ResolveError> {
    let lookup = rest.lookup();
    let secret = lookup.secret("access_key_secret").await?;
    match (lookup.value("access_key_id"), secret) {
        (Some(id), Some(secret)) => Ok(Some(KeyPair {
            id,
            secret,
            token: lookup.secret("security_token").await?,
        })),
        (None, None) => Ok(None),
        _ => Err(rest.error(Kind::Credentials, "find the credentials").with(
            "cause",
            "`access_key_id` and `access_key_secret` go together",
        )),
    }
}

/// Adds missing values from the metadata, if the machine is in this cloud.
async fn from_machine(
    rest: &Rest<'_>,
    cloud: Cloud,
    region: Option<String>,
    pair: Option<KeyPair>,
) -> Result<(Option<String>, Option<KeyPair>), ResolveError> {
    let facts = Facts::read(rest.lookup().io).await;
    if recognise(&facts).is_none_or(|(found, _sign)| found != cloud) {
        return Ok((region, pair));
    }
    let metadata = Metadata::open(rest, cloud).await?;
    let (region_at, roles_at) = paths(cloud);
    let region = match region {
        None => metadata.text(region_at).await?,
        given => given,
    };
    let pair = match pair {
        None => role(&metadata, roles_at).await?,
        given => given,
    };
    Ok((region, pair))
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
