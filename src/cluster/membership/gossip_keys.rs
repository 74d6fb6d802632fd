//! Loads the gossip encryption keys from the configuration and from the keyring file in the data
//! directory.

use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64;
use quorate_base::datadir::DataDir;
use quorate_base::log::{info, warn};
use quorate_base::types::{Announcement, ClusterId, chain};
use quorate_config::{Config, GossipKey, Mode};
use quorate_gossip::{
    Fingerprint, Gossip, Key, KeyChange, KeyError, Keyring, KeyringFile, Keys, StoredKeyring,
};
use quorate_server::protocol::KeyOffer;

use crate::error::StartError;

/// How long a server waits for the gossip keys of another. It allows one lost packet.
pub const KEYS_TIMEOUT: Duration = Duration::from_secs(2);

/// The name of the keyring in the data directory.
const RECORD: &str = "keyring";
/// The record with the fingerprints of the keys that have left a server's keyring.
const REMOVED: &str = "removed-keys";
/// The record that says that Consul's keyring was read. Nothing updates that keyring afterwards.
const ADOPTED: &str = "consul-keyring-adopted";

/// Returns the gossip encryption keys from `config`, or `None` if encryption is off.
pub fn of(config: &Config) -> Result<Option<Keys>, KeyError> {
    let key = |key: &GossipKey| Key::new(key.as_bytes());
    let Some(own) = &config.encrypt else {
        return Ok(None);
    };
    let accepted = config.encrypt_accept.iter().map(key);
    let accepted = accepted.collect::<Result<_, _>>()?;
    Ok(Some(Keys::new(key(own)?, accepted)))
}

/// Whether the new configuration turns gossip encryption on or off. A reload does not apply this
/// change, because the agent could no longer talk to the other members.
pub const fn toggles_encryption(before: &Config, next: &Config) -> bool {
    before.encrypt.is_some() != next.encrypt.is_some()
}

/// Loads the gossip keyring. Also returns the encryption keys that gossip should use at startup.
/// An agent that has never been in a cluster (`is_new`) adopts the keyring that Consul left.
pub async fn open(
    config: &Config,
    dir: &DataDir,
    is_new: bool,
) -> Result<(Keyring, Option<Keys>), StartError> {
    let configured = of(config)?;
    let has_file = !config.disable_keyring_file;
    let is_client = config.mode == Mode::Client;
    let secret = config.secret.content.as_ref();
    let fetches_keys = secret.is_some();
    let moves_to_secret = fetches_keys && configured.is_some();
    let first = if configured.is_none() { secret } else { None };
    let first = first.map(|secret| Key::new(&secret.active.gossip_key_bytes()));
    let first = first.transpose()?;
    let opening = dir.work(move |dir| {
        let mut keyring = if has_file {
            Keyring::with_file(Box::new(KeyringRecords(dir.clone())), dir.load(RECORD)?)
        } else {
            Keyring::default()
        };
        let keys = match keyring.configure(configured.clone()) {
            // A client has to start even if its disk is full.
            Err(error) if is_client => {
                warn!(target: "agent", error, "cannot update the keyring file");
                keyring.configure_unsaved(configured)
            }
            keys => keys,
        };
        let mut keys = keys.map_err(StartError::Keyring)?;
        if has_file && is_new {
            keys = adopt(dir, &mut keyring)?.or(keys);
        }
        // The members have this key and not the file's, so it has to outlast `encrypt`.
        if moves_to_secret && let Some(keys) = &keys {
            keyring.store(keys).map_err(StartError::Keyring)?;
        }
        // The secret file has only the key to begin with. Later the keyring counts.
        if let Some(first) = first && (is_new || keys.is_none()) {
            if has_file && !is_new {
                warn!(target: "agent", key = %first.fingerprint(),
                    "no gossip key is stored, using the secret file's; members with another cannot join");
            }
            let first = keys.insert(Keys::new(first, Vec::new()));
            keyring.store(first).map_err(StartError::Keyring)?;
        }
        if has_file && fetches_keys {
            keyring.removed = Some(dir.load(REMOVED)?.unwrap_or_default());
        }
        Ok((keyring, keys))
    });
    opening.await
}

/// What this server answers to another that asks for its keys.
pub fn offer(gossip: &Gossip, cluster: Option<ClusterId>) -> KeyOffer {
    let keys = gossip.keys();
    let keys = keys.iter().flat_map(Keys::all);
    KeyOffer {
        cluster,
        alive: gossip.roster().alive(),
        keys: keys
            .map(|key| BASE64.encode(key.secret()).as_str().into())
            .collect(),
    }
}

/// The keys of an offer; `None` if it has none, or an invalid one.
pub fn of_offer(offer: &KeyOffer) -> Option<Keys> {
    let mut keys = offer.keys.iter().map(|text| {
        let bytes = BASE64.decode(text.expose().as_bytes()).ok()?;
        Key::new(&bytes).ok()
    });
    let primary = Keys::new(keys.next()??, Vec::new());
    keys.try_fold(primary, |all, key| {
        all.changed(&KeyChange::Install(key?)).ok()
    })
}

/// Whether an agent that is new, or in the cluster `own`, may take the keys of an offer. A server
/// that is alone may be the one that has missed a change.
pub fn outranks(offer: &KeyOffer, own: Option<ClusterId>) -> bool {
    offer.cluster.is_some() && (own.is_none() || own == offer.cluster && offer.alive > 1)
}

/// The changes after which `key` is the only one of members that have the keys `current`.
pub fn changes_to_only(key: &Key, current: Option<&Keys>) -> Vec<KeyChange> {
    let mut changes = vec![KeyChange::Install(key.clone()), KeyChange::Use(key.clone())];
    for old in current.into_iter().flat_map(Keys::all) {
        changes.extend((old != key).then(|| KeyChange::Remove(old.clone())));
    }
    changes
}

/// Makes the key of a backup the only one of a new cluster, which has begun with that of the secret
/// file. The lost cluster may have retired that key.
pub async fn restore(gossip: &Gossip, key: Key) -> Result<(), String> {
    let has_others = |keys: &Keys| keys.all().any(|other| *other != key);
    let Some(own) = gossip.keys().filter(has_others) else {
        return Ok(());
    };
    // Clients fetch the keys that they lack.
    let clients = async |members: Vec<Arc<Announcement>>| {
        members
            .iter()
            .filter(|member| member.server().is_none())
            .map(|member| member.name.to_string())
            .collect()
    };
    for change in changes_to_only(&key, Some(&own)) {
        let report = gossip.keyring(Some(change), clients).await;
        for member in report.members {
            member.keys?;
        }
    }
    info!(target: "agent", key = %key.fingerprint(), "restored the gossip key");
    Ok(())
}

/// Copies Consul's keys into the keyring, once. As in Consul, they take precedence over `encrypt`,
/// which may be absent or hold a key that was retired long ago.
fn adopt(dir: &DataDir, keyring: &mut Keyring) -> Result<Option<Keys>, StartError> {
    if dir.load::<()>(ADOPTED)?.is_some() || dir.load::<StoredKeyring>(RECORD)?.is_some() {
        return Ok(None);
    }
    let parse = |text: &str| Key::new(GossipKey::parse(text).ok()?.as_bytes()).ok();
    let mut stored = dir.consul_keyring(parse)?.into_iter().flatten();
    let Some(primary) = stored.next() else {
        return Ok(None);
    };
    let install = |keys: Keys, key| keys.changed(&KeyChange::Install(key));
    let keys = stored.try_fold(Keys::new(primary, Vec::new()), install);
    let keys = keys.map_err(|error| StartError::Keyring(format!("serf/local.keyring: {error}")))?;
    keyring.store(&keys).map_err(StartError::Keyring)?;
    dir.store(ADOPTED, &())?;
    info!(target: "agent", key = %keys.own().fingerprint(),
        "adopted Consul's gossip keyring, which takes precedence over `encrypt`");
    Ok(Some(keys))
}

/// The keyring's records in the data directory.
#[derive(Debug)]
struct KeyringRecords(DataDir);

impl KeyringFile for KeyringRecords {
    fn save(&self, content: Option<&StoredKeyring>) -> Result<(), String> {
        let saved = match content {
            Some(content) => self.0.store(RECORD, content),
            None => self.0.remove(RECORD),
        };
        saved.map_err(|error| chain(&error))
    }

    fn save_removed(&self, keys: &[Fingerprint]) -> Result<(), String> {
        self.0.store(REMOVED, &keys).map_err(|error| chain(&error))
    }
}

#[cfg(test)]
mod tests {
    use quorate_config::testing::dev_config;
    use quorate_pki::ClusterSecret;

    use super::*;

    #[tokio::test]
    async fn server_with_a_secret_file_keeps_its_key_when_encrypt_is_removed() {
        let place = tempfile::tempdir().unwrap();
        let dir = DataDir::open(quorate_base::host::Location::real(place.path())).unwrap();
        let mut config = dev_config(&["--encrypt=MDEyMzQ1Njc4OWFiY2RlZg=="]);
        config.disable_keyring_file = false;
        config.secret.content = Some(ClusterSecret::new().unwrap());
        let configured = of(&config).unwrap();
        assert_eq!(open(&config, &dir, false).await.unwrap().1, configured);
        config.encrypt = None;
        assert_eq!(open(&config, &dir, false).await.unwrap().1, configured);
    }
}
