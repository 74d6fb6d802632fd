//! Lets a program ask which cloud it is in, and read the metadata service there.

use crate::machine::{self, Cloud, Facts, recognise};
use crate::provider::OwnedLookup;
use crate::{Io, Kind, Query, ResolveError, Rest, Secret};

/// Detects the cloud as `provider=auto` does, from local information only. Returns the word that
/// its key `cloud` takes, such as `aws` or `k8s`.
pub async fn detect_cloud(io: &Io) -> Option<&'static str> {
    recognise(&Facts::read(io).await).map(|(cloud, _)| cloud.word())
}

/// Reads the text at `path` from the metadata service of `cloud`, a word of [`detect_cloud`].
///
/// Call this only in that cloud: elsewhere, any host could have the service's address.
///
/// # Errors
/// The cloud is unknown, its service is disabled or does not answer, or it has no such value.
pub async fn instance_metadata(io: &Io, cloud: &str, path: &str) -> Result<Secret, ResolveError> {
    let error = |kind, cause| {
        ResolveError::new(kind, "auto", "ask the machine's metadata service").with("cause", cause)
    };
    let cloud = Cloud::from_name(cloud).ok_or_else(|| error(Kind::Query, "unknown cloud"))?;
    let mut inputs = OwnedLookup::new(own_query()?, io);
    inputs.io.assumed_cloud = Some(cloud.word());
    let rest = Rest::open(inputs.lookup(), &machine::metadata_url(io, cloud)).await?;
    let service = machine::inside(&rest, cloud).await?;
    let service = service.ok_or_else(|| error(Kind::Query, "a variable disables the service"))?;
    let bytes = service.bytes(path).await?;
    let bytes =
        bytes.ok_or_else(|| error(Kind::Credentials, "the machine has no role or identity"))?;
    Ok(Secret::new(String::from_utf8_lossy(&bytes).trim()))
}

/// The query of requests that belong to no lookup. It has no settings.
pub(crate) fn own_query() -> Result<Query, ResolveError> {
    Query::parse("provider=auto").map_err(|it| ResolveError::query("auto", it))
}
