//! Determines the regions and credentials for a lookup, and assumes `role_arn` if it is set.
//!
//! If the query has no credentials, the SDK's credential chain finds them. With
//! `Environment::Fixed`, only the given variables are used. Credentials are loaded before the first
//! call, so that missing credentials are not reported as a failed API call. If AWS rejects them
//! during a lookup, they are reloaded once, because a role's credentials expire after hours.

use aws_config::provider_config::ProviderConfig;
use aws_config::web_identity_token::WebIdentityTokenCredentialsProvider;
use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_sdk_ec2::config::{Credentials, ProvideCredentials as _, SharedCredentialsProvider};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::{Environment, Kind, Lookup, ResolveError};

use super::chain::Chain;
use super::failure::{self, HOP_LIMIT_HINT, LOAD};
use super::settings::{Role, Settings};
use super::transport::Transport;
use super::{NAME, default_region, role, session};

/// Limits the AWS SDK's search for credentials to a third of the lookup's remaining time. The
/// search asks the EC2 metadata service, which may never respond.
const TIMEOUT_DIVISOR: u32 = 3;

/// Pins the AWS SDK's default behaviour to the version that this code was written for.
fn behavior() -> BehaviorVersion {
    BehaviorVersion::v2026_12_14()
}

/// Regions and credentials for one lookup.
#[derive(Debug)]
pub(super) struct Account {
    pub(super) transport: Transport,
    /// The configuration from which the SDK's clients are built.
    pub(super) shared: SdkConfig,
    /// The regions to search; at least one.
    pub(super) regions: Vec<String>,
    role: Option<Role>,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    credentials: Credentials,
    is_renewed: bool,
}

impl Account {
    /// Finds regions and credentials.
    pub(super) async fn open(
        settings: &Settings,
        lookup: Lookup<'_>,
    ) -> Result<Self, ResolveError> {
        let transport = Transport::open(lookup);
        let pair = key_pair(lookup).await?;
        let config = config(&transport);
        let mut regions = settings.regions.clone();
        if regions.is_empty() {
            let (region, origin) = default_region::find(&transport, &config).await?;
            lookup
                .io
                .searched(&format!("region {region} (from {origin})"));
            regions.push(region);
        }
        let first = regions.first().map_or("", String::as_str);
        let shared = match lookup.io.environment() {
            Environment::Process => from_process(&transport, &config, first, pair).await?,
            Environment::Fixed(_) => from_variables(lookup.io.environment(), first, pair),
        };
        let role = settings.role.clone();
        let credentials = credentials(&transport, &shared, &regions, role.as_ref()).await?;
        Ok(Self {
            transport,
            shared,
            regions,
            role,
            current: Mutex::new(Current {
                credentials,
                is_renewed: false,
            }),
        })
    }

    pub(super) async fn credentials(&self) -> Credentials {
        self.current.lock().await.credentials.clone()
    }

    /// Reloads the credentials, at most once per lookup. `refused` holds the credentials that the
    /// API rejected. Returns `None` if the reloaded credentials are the same.
    ///
    /// # Errors
    /// If they cannot be loaded.
    pub(super) async fn renewed(
        &self,
        refused: &Credentials,
    ) -> Result<Option<Credentials>, ResolveError> {
        let is_refused = |one: &Credentials| {
            (one.access_key_id(), one.session_token())
                == (refused.access_key_id(), refused.session_token())
        };
        let mut current = self.current.lock().await;
        if !current.is_renewed {
            current.is_renewed = true;
            let role = self.role.as_ref();
            current.credentials =
                credentials(&self.transport, &self.shared, &self.regions, role).await?;
        }
        Ok(Some(current.credentials.clone()).filter(|one| !is_refused(one)))
    }
}

/// The settings of the SDK's providers of credentials and regions.
pub(super) fn config(transport: &Transport) -> ProviderConfig {
    ProviderConfig::without_region()
        .with_behavior_version(Some(behavior()))
        .with_http_client(Chain::new(transport.clone()))
}

/// The access key in the query.
async fn key_pair(lookup: Lookup<'_>) -> Result<Option<Credentials>, ResolveError> {
    let Some(id) = lookup.value("access_key_id") else {
        return Ok(None);
    };
    let secret = lookup.secret("secret_access_key").await?;
    let token = lookup.secret("session_token").await?;
    let token = token.map(|token| token.reveal().to_owned());
    Ok(secret.map(|secret| Credentials::new(id, secret.reveal(), token, None, "query")))
}

/// Loads the SDK's configuration from the process environment. The access key in `pair`, if given,
/// replaces the SDK's credential chain.
pub(super) async fn from_process(
    transport: &Transport,
    config: &ProviderConfig,
    region: &str,
    pair: Option<Credentials>,
) -> Result<SdkConfig, ResolveError> {
    let region = Region::new(region.to_owned());
    let mut loader = aws_config::defaults(behavior())
        .http_client(Chain::new(transport.clone()))
        .region(region.clone());
    let io = transport.lookup().io;
    let has = |name| io.environment().value(name).is_some();
    let has_pair = has("AWS_ACCESS_KEY_ID") && has("AWS_SECRET_ACCESS_KEY");
    if let Some(pair) = pair {
        loader = loader.credentials_provider(pair);
    } else if has("AWS_WEB_IDENTITY_TOKEN_FILE") && !has_pair {
        // Use the web identity directly. The SDK's credential chain would prefer a profile, and a
        // pod's image may contain a profile for another account.
        // The SDK refuses an endpoint of the operator's together with dual stack.
        let is_dual_stack = io.environment().wants_aws_dual_stack() && !has("AWS_ENDPOINT_URL_STS");
        let config = config
            .clone()
            .with_region(Some(region))
            .with_use_dual_stack(Some(is_dual_stack));
        let mut provider = WebIdentityTokenCredentialsProvider::builder().configure(&config);
        if let Some(named) = session::of_web_identity(io) {
            provider = provider.static_configuration(named);
        }
        loader = loader.credentials_provider(provider.build());
    } else {
        loader = Box::pin(session::name_in_profile(io, loader)).await;
    }
    with_timeout(transport, Box::pin(loader.load())).await
}

/// Runs one step of loading AWS credentials with a timeout, because the EC2 metadata service may
/// never respond.
async fn with_timeout<T>(
    transport: &Transport,
    step: impl Future<Output = T>,
) -> Result<T, ResolveError> {
    let outcome = timeout(transport.left() / TIMEOUT_DIVISOR, step).await;
    outcome.map_err(|_elapsed| {
        ResolveError::new(Kind::Timeout, NAME, LOAD).with("hint", HOP_LIMIT_HINT)
    })
}

/// Builds the SDK's configuration without reading profiles or metadata. Credentials and endpoint
/// come from the standard `AWS_*` variables, but `pair` overrides the credentials
/// (<https://docs.aws.amazon.com/sdkref/latest/guide/settings-reference.html>).
fn from_variables(variables: &Environment, region: &str, pair: Option<Credentials>) -> SdkConfig {
    let value = |name| variables.value(name);
    let own = || {
        let id = value("AWS_ACCESS_KEY_ID")?;
        let secret = value("AWS_SECRET_ACCESS_KEY")?;
        let token = value("AWS_SESSION_TOKEN");
        Some(Credentials::new(id, secret, token, None, "variables"))
    };
    let mut config = SdkConfig::builder()
        .behavior_version(behavior())
        .region(Region::new(region.to_owned()))
        .use_fips(variables.is_true("AWS_USE_FIPS_ENDPOINT"))
        .use_dual_stack(variables.wants_aws_dual_stack());
    config.set_endpoint_url(value("AWS_ENDPOINT_URL"));
    config.set_credentials_provider(pair.or_else(own).map(SharedCredentialsProvider::new));
    config.build()
}

/// Loads the credentials that sign API calls. If the query has `role_arn`, assumes that role.
pub(super) async fn credentials(
    transport: &Transport,
    shared: &SdkConfig,
    regions: &[String],
    role: Option<&Role>,
) -> Result<Credentials, ResolveError> {
    let Some(provider) = shared.credentials_provider() else {
        return Err(ResolveError::new(Kind::Credentials, NAME, LOAD).with(
            "cause",
            "neither the query nor the environment has an access key",
        ));
    };
    let own = with_timeout(transport, provider.provide_credentials()).await?;
    let own = own.map_err(|error| failure::credentials(&error, transport.has_timed_out()))?;
    match (role, regions.first()) {
        (Some(role), Some(region)) => role::assume(transport, shared, role, region, own).await,
        _ => Ok(own),
    }
}
