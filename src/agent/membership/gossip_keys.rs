//! Loads the gossip encryption keys from the configuration and from the keyring file in the data
//! directory.

use tracing::{info, warn};

use crate::agent::common::{AgentError, chain};
use crate::config::{Config, GossipKey, Mode};
use crate::datadir::DataDir;
use crate::gossip::{Key, KeyChange, KeyError, Keyring, KeyringFile, Keys, StoredKeyring};

/// The name of the keyring in the data directory.
const RECORD: &str = "keyring";
/// The record that says that Consul's keyring was read. Nothing updates that keyring afterwards.
const ADOPTED: &str = "consul-keyring-adopted";

/// Returns the gossip encryption keys from `config`, or `None` if encryption is off.
pub(crate) fn of(config: &Config) -> Result<Option<Keys>, KeyError> {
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
pub(crate) const fn toggles_encryption(before: &Config, next: &Config) -> bool {
    before.encrypt.is_some() != next.encrypt.is_some()
}

/// Loads the gossip keyring. Also returns the encryption keys that gossip should use at startup.
/// An agent that has never been in a cluster (`is_new`) adopts the keyring that Consul left.
pub(crate) async fn open(
    config: &Config,
    dir: &DataDir,
    is_new: bool,
) -> Result<(Keyring, Option<Keys>), AgentError> {
    let (configured, has_file) = (of(config)?, !config.disable_keyring_file);
    let is_client = config.mode == Mode::Client;
    let opening = dir.work(move |dir| {
        let mut keyring = if has_file {
            Keyring::with_file(Box::new(dir.clone()), dir.load(RECORD)?)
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
        let mut keys = keys.map_err(AgentError::Keyring)?;
        if has_file && is_new {
            keys = adopt(dir, &mut keyring)?.or(keys);
        }
        Ok((keyring, keys))
    });
    opening.await
}

/// Copies Consul's keys into the keyring, once. As in Consul, they take precedence over `encrypt`,
/// which may be absent or hold a key that was retired long ago.
fn adopt(dir: &DataDir, keyring: &mut Keyring) -> Result<Option<Keys>, AgentError> {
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
    let keys = keys.map_err(|error| AgentError::Keyring(format!("serf/local.keyring: {error}")))?;
    keyring.store(&keys).map_err(AgentError::Keyring)?;
    dir.store(ADOPTED, &())?;
    info!(target: "agent", key = %keys.own().fingerprint(),
        "adopted Consul's gossip keyring, which takes precedence over `encrypt`");
    Ok(Some(keys))
}

impl KeyringFile for DataDir {
    fn save(&self, content: Option<&StoredKeyring>) -> Result<(), String> {
        let saved = match content {
            Some(content) => self.store(RECORD, content),
            None => self.remove(RECORD),
        };
        saved.map_err(|error| chain(&error))
    }
}
