//! Finds this program's own credentials and region, in the same way as a lookup does.

use std::sync::Arc;

use crate::common::provider::OwnedLookup;
use crate::{AwsCredentials, AwsSdk, Io, Query, ResolveError, Secret};

use super::machines::Instances;
use super::transport::Transport;
use super::{NAME, account, default_region};

pub(crate) const SDK: AwsSdk = AwsSdk {
    region: |io| Box::pin(region(io)),
    credentials: |io, region| Box::pin(credentials(io, region)),
    task_machines: || Arc::new(Instances { is_task: true }),
};

fn transport(io: &Io) -> Result<Transport, ResolveError> {
    // The only kind of query that needs no settings.
    let query = Query::parse("provider=auto").map_err(|it| ResolveError::query(NAME, it))?;
    Ok(Transport::open(OwnedLookup::new(query, io).lookup()))
}

async fn region(io: &Io) -> Result<String, ResolveError> {
    let transport = transport(io)?;
    let (region, _origin) = default_region::find(&transport, &account::config(&transport)).await?;
    Ok(region)
}

async fn credentials(io: &Io, region: &str) -> Result<AwsCredentials, ResolveError> {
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
