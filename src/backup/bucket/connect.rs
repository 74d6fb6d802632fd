//! Sets up `object_store` for a location, with the credentials that discovery would find.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, FutureExt as _};
use object_store::aws::{AmazonS3Builder, AwsCredential, Checksum};
use object_store::azure::{AzureCredential, MicrosoftAzureBuilder};
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    BackoffConfig, CredentialProvider, ObjectStore, RetryConfig, StaticCredentialProvider,
};
use quorate_base::host::run_blocking;
use quorate_base::types::aws_domain;
use quorate_discovery::{AwsSource, Io, Query, ResolveError, StorageAccess};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::error::{Action, refuses_credentials};
use super::transport::Transport;
use super::{Bucket, BucketError, RECORD_TIMEOUT, silence};
use crate::{Location, Service};

/// The clouds hand out credentials that last at least five minutes.
const CREDENTIALS_TTL: Duration = Duration::from_mins(4);

/// How long the machine's credentials are tried. Outside a cloud, no metadata service answers, and
/// the store's refusal is the error to show.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(5);

type Store = Arc<dyn ObjectStore>;
type Credentials<T> = Arc<dyn CredentialProvider<Credential = T>>;

/// The keys by which a provider string names credentials of its own.
const CREDENTIAL_KEYS: [&str; 3] = ["access_key_id", "client_id", "credentials_file"];

impl Bucket {
    /// Opens a place with the credentials of its URL, or of this machine.
    pub async fn open(location: &Location, io: &Io) -> Result<Self, BucketError> {
        Box::pin(Self::open_datacenter(location, "", io, &[])).await
    }

    /// Opens a datacenter's folder for its agent. `queries` are those of `retry_join`, which may have
    /// credentials for the same cloud.
    ///
    /// Those may be meant only for listing machines. If the store refuses them and accepts those of
    /// the machine, the machine's are used.
    pub async fn open_datacenter(
        location: &Location,
        datacenter: &str,
        io: &Io,
        queries: &[Query],
    ) -> Result<Self, BucketError> {
        let connecting = async {
            let of_provider = connect(location, io, queries).await?.below(datacenter);
            if uses_credentials_of(queries, location)
                && let Err(error) = of_provider.try_to_list().await
                && refuses_credentials(&error)
                && let Ok(place) = Box::pin(connect(location, io, &[])).await
                && let of_machine = place.below(datacenter)
                && let Ok(Ok(())) = timeout(FALLBACK_TIMEOUT, of_machine.try_to_list()).await
            {
                return Ok::<_, BucketError>(of_machine);
            }
            Ok(of_provider)
        };
        let opened = timeout(RECORD_TIMEOUT, Box::pin(connecting)).await;
        let opened = opened.unwrap_or_else(|_| Err(silence(RECORD_TIMEOUT)));
        opened.map_err(|why| why.during(&format!("cannot open {location}")))
    }

    /// Lists a folder that has no objects, so that the answer is short. It lies in the datacenter's
    /// folder, because a policy may allow nothing else.
    async fn try_to_list(&self) -> object_store::Result<()> {
        let folder = self.path("access-check");
        self.store
            .list_with_delimiter(Some(&folder))
            .await
            .map(drop)
    }
}

fn uses_credentials_of(queries: &[Query], location: &Location) -> bool {
    let provider = provider_of(location.service);
    let query = queries
        .iter()
        .find(|query| Some(query.provider()) == provider);
    let has_key = |key| query.is_some_and(|query| query.value(key).is_some());
    location.credentials.is_none() && CREDENTIAL_KEYS.into_iter().any(has_key)
}

const fn provider_of(service: Service) -> Option<&'static str> {
    match service {
        Service::Folder => None,
        Service::S3 => Some("aws"),
        Service::Azure => Some("azure"),
        Service::Google => Some("gce"),
    }
}

async fn connect(location: &Location, io: &Io, queries: &[Query]) -> Result<Bucket, BucketError> {
    let bucket = |store, root| Bucket {
        store,
        root,
        location: location.clone(),
        keys: None,
    };
    let Some(provider) = provider_of(location.service) else {
        return Ok(bucket(folder(location).await?, Path::default()));
    };
    let access = StorageAccess::new(io, provider, queries)?;
    let http = Transport {
        io: io.clone(),
        route: Arc::new(access.route().await?),
    };
    let store = match location.service {
        Service::Azure => azure(location, http, access)?,
        Service::Google => google(location, http, access)?,
        _ => s3(location, http, access).await?,
    };
    let root = Path::parse(location.path.join("/"));
    let root = root.map_err(|error| BucketError::store(error.to_string()))?;
    Ok(bucket(store, root))
}

/// The folder has to exist, because a missing one may be a disk that is not mounted.
async fn folder(location: &Location) -> Result<Store, BucketError> {
    let place = location.clone();
    let opening = run_blocking(move || {
        let path = place.folder();
        std::fs::read_dir(&path)
            .map_err(|error| BucketError::diagnose(&error, Action::List, &place))?;
        LocalFileSystem::new_with_prefix(path).map_err(BucketError::from)
    });
    let stopped = || BucketError::store("the agent is stopping");
    let opened = opening.await.ok_or_else(stopped)?;
    Ok(Arc::new(opened?.with_fsync(true)))
}

/// The retries take over a second, because Google and Cloudflare allow one change of an object a
/// second. After that the callers try again by themselves, and show the error meanwhile.
fn retries() -> RetryConfig {
    RetryConfig {
        max_retries: 2,
        backoff: BackoffConfig {
            init_backoff: Duration::from_millis(550),
            ..BackoffConfig::default()
        },
        ..RetryConfig::default()
    }
}

async fn s3(
    location: &Location,
    http: Transport,
    access: StorageAccess,
) -> Result<Store, BucketError> {
    let (io, variable) = (http.io.clone(), |name| http.io.environment().value(name));
    let endpoint = location.endpoint.clone();
    let endpoint = endpoint
        .or_else(|| variable("AWS_ENDPOINT_URL_S3"))
        .or_else(|| variable("AWS_ENDPOINT_URL"));
    let region = match location.region.clone().or_else(|| variable("AWS_REGION")) {
        Some(region) => region,
        // Other stores mostly ignore the region, and their machines have no metadata service.
        None if endpoint.is_some() => "us-east-1".to_owned(),
        None => {
            let found = quorate_discovery::aws_region(&io, AwsSource::Chain).await;
            found.map_err(BucketError::from).map_err(|error| {
                BucketError::store(format!("add ?region=NAME to the URL: {error}"))
            })?
        }
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(&location.bucket)
        .with_region(&region)
        .with_retry(retries())
        .with_disable_bulk_delete(true)
        // Each upload is read back, which shows more than a signed payload.
        .with_unsigned_payload(true)
        .with_http_connector(http);
    let service = if io.environment().wants_aws_dual_stack() {
        "s3.dualstack"
    } else {
        "s3"
    };
    let mut endpoint =
        endpoint.unwrap_or_else(|| format!("https://{service}.{region}.{}", aws_domain(&region)));
    if location.addressing.as_deref() == Some("virtual") {
        endpoint = endpoint.replacen("://", &format!("://{}.", location.bucket), 1);
        builder = builder.with_virtual_hosted_style_request(true);
    }
    builder = builder.with_endpoint(endpoint);
    // Amazon's Object Lock demands a checksum, which some other stores refuse.
    let default = location.endpoint.is_none().then_some("sha256");
    if location.checksum.as_deref().or(default) == Some("sha256") {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(sse) = &location.sse {
        builder = builder.with_config("aws_server_side_encryption".parse()?, sse);
    }
    if let Some(key) = &location.kms_key {
        builder = builder.with_sse_kms_encryption(key);
    }
    let credentials: Credentials<AwsCredential> = match &location.credentials {
        Some(given) => Arc::new(StaticCredentialProvider::new(AwsCredential {
            key_id: given.id.clone(),
            secret_key: given.key.expose().to_owned(),
            token: (given.session_token.as_ref()).map(|token| token.expose().to_owned()),
        })),
        None => renewed(move || aws_credential(access.clone(), region.clone()).boxed()),
    };
    Ok(Arc::new(builder.with_credentials(credentials).build()?))
}

async fn aws_credential(
    access: StorageAccess,
    region: String,
) -> Result<AwsCredential, ResolveError> {
    let found = access.aws_credentials(&region).await?;
    Ok(AwsCredential {
        key_id: found.access_key_id,
        secret_key: found.secret_access_key.reveal().to_owned(),
        token: found.session_token.map(|token| token.reveal().to_owned()),
    })
}

fn azure(
    location: &Location,
    http: Transport,
    access: StorageAccess,
) -> Result<Store, BucketError> {
    let io = http.io.clone();
    let mut builder = MicrosoftAzureBuilder::new()
        .with_account(location.account.clone().unwrap_or_default())
        .with_container_name(&location.bucket)
        .with_retry(retries())
        .with_http_connector(http);
    if let Some(endpoint) = &location.endpoint {
        builder = builder.with_endpoint(endpoint.clone());
    }
    let given = location.credentials.as_ref();
    let given = given.map(|given| given.key.expose().to_owned());
    builder = match given.or_else(|| io.environment().value("AZURE_STORAGE_KEY")) {
        Some(key) => builder.with_access_key(key),
        None => builder.with_credentials(bearer(access, AzureCredential::BearerToken)),
    };
    Ok(Arc::new(builder.build()?))
}

fn google(
    location: &Location,
    http: Transport,
    access: StorageAccess,
) -> Result<Store, BucketError> {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(&location.bucket)
        .with_credentials(bearer(access, |bearer| GcpCredential { bearer }))
        .with_retry(retries())
        .with_disable_bulk_delete(true)
        .with_http_connector(http);
    if let Some(endpoint) = &location.endpoint {
        builder = builder.with_base_url(endpoint);
    }
    Ok(Arc::new(builder.build()?))
}

fn bearer<T: Send + Sync + 'static>(
    access: StorageAccess,
    wrap: fn(String) -> T,
) -> Credentials<T> {
    renewed(move || {
        let access = access.clone();
        Box::pin(async move {
            let token = access.token().await?;
            Ok(wrap(token.reveal().to_owned()))
        })
    })
}

type Dated<T> = (Arc<T>, Instant);
type Fetched<T> = BoxFuture<'static, Result<T, ResolveError>>;

/// Credentials that are fetched again during a long transfer.
struct Renewed<T> {
    fetch: Box<dyn Fn() -> Fetched<T> + Send + Sync>,
    last: Mutex<Option<Dated<T>>>,
}

fn renewed<T: Send + Sync + 'static>(
    fetch: impl Fn() -> Fetched<T> + Send + Sync + 'static,
) -> Credentials<T> {
    let (fetch, last) = (Box::new(fetch), Mutex::default());
    Arc::new(Renewed { fetch, last })
}

#[async_trait]
impl<T: Send + Sync> CredentialProvider for Renewed<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut last = self.last.lock().await;
        if let Some((fresh, at)) = &*last
            && at.elapsed() < CREDENTIALS_TTL
        {
            return Ok(Arc::clone(fresh));
        }
        let failed = |error| object_store::Error::Generic {
            store: "credentials",
            source: Box::new(BucketError::from(error)),
        };
        let fetched = Arc::new((self.fetch)().await.map_err(failed)?);
        *last = Some((Arc::clone(&fetched), Instant::now()));
        Ok(fetched)
    }
}

impl<T> fmt::Debug for Renewed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(hidden)")
    }
}
