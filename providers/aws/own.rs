//! Finds this program's own credentials and region, in the same way as a lookup does.

use crate::common::provider::OwnedLookup;
use crate::{AwsCredentials, Io, Query, ResolveError, Secret};

use super::transport::Transport;
use super::{NAME, account, default_region};

fn transport(io: &Io) -> Result<Transport, ResolveError> {
    // The only kind of query that needs no settings.
    let query = Query::parse("provider=auto").map_err(|it| ResolveError::query(NAME, it))?;
    Ok(Transport::open(OwnedLookup::new(query, io).lookup()))
}

pub(crate) async fn region(io: &Io) -> Result<String, ResolveError> {
    let transport = transport(io)?;
    let (region, _origin) = default_region::find(&transport, &account::config(&transport)).await?;
    Ok(region)
}

pub(crate) async fn credentials(io: &Io, region: &str) -> Result<AwsCredentials, ResolveError> {
    let transport = transport(io)?;
    let config = account::config(&transport);
    let shared = account::from_process(&transport, &config, region, None).await?;
    let found = account::credentials(&transport, &shared, &[], None).await?;
    Ok(AwsCredentials {
        access_key_id: found.access_key_id().to_owned(),
        secret_access_key: Secret::new(found.secret_access_key()),
        session_token: found.session_token().map(Secret::new),
    })
}
