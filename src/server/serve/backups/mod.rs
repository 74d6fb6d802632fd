//! A server's places for backups, and the state of its backups that the dispatcher reads. The crate
//! `recovery` takes and restores them.

pub(super) mod last_voter;
mod status;

pub use status::{BackupStatus, RestoreState, Saved};

use quorate_backup::Location;
use quorate_backup::bucket::{Bucket, BucketError, Keys};
use quorate_base::tls::Tls;
use quorate_config::{BackupConfig, Config, GossipKey};
use quorate_discovery::{Io, Query};
use quorate_pki::HasSecret as _;

/// A server's places for backups, and their keys.
#[derive(Debug, Clone)]
pub struct Stores {
    pub config: BackupConfig,
    /// It has the secret file, which a rotation replaces.
    tls: Tls,
    first_keys: Keys,
    pub io: Io,
    /// The provider strings of `retry_join`.
    pub queries: Vec<Query>,
    datacenter: String,
}

impl Stores {
    /// `None` if the agent takes no backups.
    pub fn new(config: &Config, tls: &Tls, io: &Io, queries: &[Query]) -> Option<Self> {
        let backup = &config.backup;
        backup.locations().next()?;
        Some(Self {
            first_keys: keys(backup, tls)?,
            tls: tls.clone(),
            config: backup.clone(),
            io: io.clone(),
            queries: queries.to_vec(),
            datacenter: config.datacenter.to_string(),
        })
    }

    pub fn keys(&self) -> Keys {
        keys(&self.config, &self.tls).unwrap_or_else(|| self.first_keys.clone())
    }

    /// Fails unless this server can write and list at the first place right now.
    pub async fn check(&self) -> Result<(), BucketError> {
        self.first().await?.refuses_second_create().await.map(drop)
    }

    /// The provider strings without their secrets.
    pub fn sources(&self) -> Vec<String> {
        self.queries.iter().map(Query::to_string).collect()
    }

    pub async fn open(&self, location: &Location) -> Result<Bucket, BucketError> {
        let bucket = Bucket::open_datacenter(location, &self.datacenter, &self.io, &self.queries);
        Ok(bucket.await?.signing_with(self.keys()))
    }

    /// This datacenter's part of the first place, which has the manifest.
    pub async fn first(&self) -> Result<Bucket, BucketError> {
        let none = || BucketError::store("backup.url is not set");
        self.open(self.config.locations().next().ok_or_else(none)?)
            .await
    }
}

fn keys(backup: &BackupConfig, tls: &Tls) -> Option<Keys> {
    let key = backup.key.as_ref().map(GossipKey::as_bytes);
    let old_keys = backup.old_keys.iter().map(GossipKey::as_bytes);
    let secret = tls.secret();
    Keys::new(key, secret.as_deref(), old_keys.collect::<Vec<_>>())
}
