//! What a program needs to reach a cloud's object storage as a lookup reaches that cloud's API.

use crate::options;
use crate::provider::OwnedLookup;
use crate::{
    AwsCredentials, AwsSource, BuiltIn, Io, Kind, Query, ResolveError, Route, Secret,
    aws_credentials, built_in_providers, tables,
};

/// The credentials, proxies and root certificates for the object storage of one cloud.
#[derive(Debug, Clone)]
pub struct StorageAccess(OwnedLookup);

impl StorageAccess {
    /// Takes the settings of the first of `queries` for `provider`, which is `aws`, `azure` or `gce`.
    /// Without such a query, the vendor's variables and the machine's identity count.
    ///
    /// # Errors
    /// The default settings are invalid.
    pub fn new(io: &Io, provider: &str, queries: &[Query]) -> Result<Self, ResolveError> {
        let bare = |name: &str| {
            Query::from_pairs(
                vec![("provider".to_owned(), name.to_owned())],
                &tables(built_in_providers()),
            )
        };
        let query = match queries.iter().find(|query| query.provider() == provider) {
            Some(query) => Ok(query.clone()),
            // S3 also works in a build without the provider.
            None => bare(provider).or_else(|_| bare("auto")),
        };
        let query = query.map_err(|error| ResolveError::query("auto", error))?;
        Ok(Self(OwnedLookup::new(query, io)))
    }

    /// The proxies and root certificates.
    ///
    /// # Errors
    /// A file of certificates cannot be read.
    pub async fn route(&self) -> Result<Route, ResolveError> {
        options::route(self.0.lookup()).await
    }

    /// The credentials for S3. A key in the environment comes before that of the query, because it is
    /// the only way to give the store a key of its own. The query's `role_arn` is not assumed,
    /// because that usually leads into another account.
    ///
    /// # Errors
    /// There are no credentials.
    pub async fn aws_credentials(&self, region: &str) -> Result<AwsCredentials, ResolveError> {
        let lookup = self.0.lookup();
        if lookup.io.environment().value("AWS_ACCESS_KEY_ID").is_none()
            && let Some(id) = lookup.query.value("access_key_id")
            && let Some(secret_access_key) = lookup.secret("secret_access_key").await?
        {
            return Ok(AwsCredentials {
                access_key_id: id.to_owned(),
                secret_access_key,
                session_token: lookup.secret("session_token").await?,
            });
        }
        aws_credentials(lookup.io, AwsSource::Chain, region).await
    }

    /// Fetches a token for Azure's or Google's storage.
    ///
    /// # Errors
    /// There are no credentials, they are refused, or this build lacks the provider.
    pub async fn token(&self) -> Result<Secret, ResolveError> {
        let lookup = self.0.lookup();
        let fetch = match lookup.query.provider() {
            "azure" => BuiltIn::linked().azure_storage_token,
            "gce" => BuiltIn::linked().gce_storage_token,
            _ => None,
        };
        let Some(fetch) = fetch else {
            let error = lookup.error(Kind::Query, "get a token for storage");
            return Err(error.with("cause", "this build has no such provider"));
        };
        fetch(lookup).await
    }
}
