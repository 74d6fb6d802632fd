//! Finds this program's own credentials and region, in the same way as a lookup does.

use crate::common::instance::own_query;
use crate::{AwsCredentials, Io, Limits, Lookup, ResolveError, Secret};

use super::transport::Transport;
use super::{account, default_region};

fn transport(io: &Io) -> Result<Transport, ResolveError> {
    Ok(Transport::open(Lookup {
        query: &own_query()?,
        io,
        limits: &Limits::default(),
    }))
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
