//! Loads the gossip encryption keys from the configuration and from the keyring file in the data
//! directory.

use tracing::warn;

use crate::agent::common::{AgentError, chain};
use crate::config::{Config, Mode};
use crate::datadir::DataDir;
use crate::gossip::{Key, KeyError, Keyring, KeyringFile, Keys, StoredKeyring};

/// The name of the keyring in the data directory.
const RECORD: &str = "keyring";

/// Returns the gossip encryption keys from `config`, or `None` if encryption is off.
pub(crate) fn of(config: &Config) -> Result<Option<Keys>, KeyError> {
    let key = |key: &crate::config::GossipKey| Key::new(key.as_bytes());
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
pub(crate) async fn open(
    config: &Config,
    dir: &DataDir,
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
        Ok((keyring, keys.map_err(AgentError::Keyring)?))
    });
    opening.await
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
