//! Decides which gossip keys to use: those in the configuration, or those set by `quorate keyring`.
//!
//! The set of keys that changed last takes precedence. To tell which set that is, the keyring file
//! records fingerprints of the configured keys. If those fingerprints no longer match, the
//! configuration was edited after the keyring file was written (ADR 22).

use std::fmt;

use quorate_base::log::warn;
use serde::{Deserialize, Serialize};

use super::key::{Fingerprint, Key};
use super::keys::{KeyChange, Keys};

/// How many removed keys a server remembers.
const REMOVED_MAX: usize = 64;

/// The content of the keyring file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredKeyring {
    /// Fingerprints of the keys that were configured when the file was written, primary key first.
    configured: Vec<Fingerprint>,
    keys: Keys,
}

/// Persistent storage for the keyring.
pub trait KeyringFile: fmt::Debug + Send {
    /// Durably replaces the file's content, or removes the file if `content` is `None`. Blocks on
    /// disk I/O.
    fn save(&self, content: Option<&StoredKeyring>) -> Result<(), String>;

    /// The same for the keys that have left the keyring.
    fn save_removed(&self, _keys: &[Fingerprint]) -> Result<(), String> {
        Ok(())
    }
}

/// Decides which gossip encryption keys to use: the configured keys, or the keys saved in the
/// keyring file. Methods that take `&mut self` may block on the disk.
#[derive(Debug, Default)]
pub struct Keyring {
    configured: Vec<Fingerprint>,
    /// The keys that were last set with `quorate keyring`. `None` if there are none, or if a later
    /// edit of the configuration has overridden them.
    managed: Option<Keys>,
    file: Option<Box<dyn KeyringFile>>,
    revision: u64,
    /// The keys that have left the keyring, the latest first, if this agent keeps them across restarts.
    /// They tell a server that another has missed a change, and not it.
    pub removed: Option<Vec<Fingerprint>>,
}

impl Keyring {
    /// Creates a keyring backed by `file`, whose current content is `content`. [`Self::configure`]
    /// must be called next.
    pub fn with_file(file: Box<dyn KeyringFile>, content: Option<StoredKeyring>) -> Self {
        let (configured, managed) = content.map(|it| (it.configured, it.keys)).unzip();
        Self {
            configured: configured.unwrap_or_default(),
            managed,
            file: Some(file),
            revision: 0,
            removed: None,
        }
    }

    /// A number that grows whenever the keys may have changed.
    pub(super) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Applies the configured keys at startup or reload, and returns the keys to use.
    pub fn configure(&mut self, keys: Option<Keys>) -> Result<Option<Keys>, String> {
        // Consul users often remove the `encrypt` setting once a keyring file exists. Therefore,
        // keep using the stored keys instead of turning encryption off.
        let Some(keys) = keys else {
            return Ok(self.managed.clone());
        };
        let configured: Vec<_> = keys.all().map(Key::fingerprint).collect();
        if let Some(managed) = self
            .managed
            .as_ref()
            .filter(|_| configured != self.configured)
        {
            if let Some(next) = self.merged(managed, &keys, &configured) {
                self.save(&configured, Some(&next))?;
                self.managed = Some(next);
            } else {
                self.save(&configured, None)?;
                self.managed = None;
                warn!("gossip keys in the configuration have changed and replace the keyring");
            }
        }
        self.configured = configured;
        self.revision += 1;
        Ok(self.managed.clone().or(Some(keys)))
    }

    /// Like [`Self::configure`], but leaves the file as it is. The next start derives the same keys
    /// from the file and the configuration.
    pub fn configure_unsaved(&mut self, keys: Option<Keys>) -> Result<Option<Keys>, String> {
        let file = self.file.take();
        let keys = self.configure(keys);
        self.file = file;
        keys
    }

    /// Handles an edit of the keys in the configuration, by making the same edit to `managed`.
    /// `managed` holds the keys that were set with `quorate keyring`. Discarding those keys during
    /// a key rotation could cut this agent off from its peers.
    ///
    /// The edit must either promote an installed key to primary or remove keys, but not both.
    /// Returns `None` for any other edit.
    fn merged(&self, managed: &Keys, keys: &Keys, configured: &[Fingerprint]) -> Option<Keys> {
        if configured.get(1..) == self.configured.get(1..) {
            return managed.changed(&KeyChange::Use(keys.own().clone())).ok();
        }
        let only_removes = configured.first() == self.configured.first()
            && configured.iter().all(|key| self.configured.contains(key));
        let removed = managed.all().filter(|key| {
            self.configured.contains(&key.fingerprint()) && !configured.contains(&key.fingerprint())
        });
        // Removal fails if `key` is the primary key, which encrypts messages. Keep it in that case.
        let remove = |kept: Keys, key: &Key| {
            kept.changed(&KeyChange::Remove(key.clone()))
                .unwrap_or(kept)
        };
        only_removes.then(|| removed.fold(managed.clone(), remove))
    }

    /// Persists the keys that result from a keyring operation.
    pub fn store(&mut self, keys: &Keys) -> Result<(), String> {
        self.note_removed(Some(keys))?;
        self.save(&self.configured, Some(keys))?;
        self.managed = Some(keys.clone());
        self.revision += 1;
        Ok(())
    }

    /// Like [`Self::store`], for the keys of an enrolment. They count even if they cannot be saved.
    pub(super) fn adopt(&mut self, keys: Option<&Keys>) -> Result<(), String> {
        let noted = self.note_removed(keys);
        self.managed = keys.cloned();
        self.revision += 1;
        self.save(&self.configured, keys).and(noted)
    }

    /// Remembers the keys that `next` lacks.
    fn note_removed(&mut self, next: Option<&Keys>) -> Result<(), String> {
        let is_gone = |key: &&Key| next.into_iter().flat_map(Keys::all).all(|it| it != *key);
        let gone = self.managed.iter().flat_map(Keys::all).filter(is_gone);
        let gone: Vec<Fingerprint> = gone.map(Key::fingerprint).collect();
        let Some(removed) = self.removed.as_mut().filter(|_| !gone.is_empty()) else {
            return Ok(());
        };
        removed.splice(..0, gone);
        removed.truncate(REMOVED_MAX);
        self.file
            .as_ref()
            .map_or(Ok(()), |it| it.save_removed(removed))
    }

    fn save(&self, configured: &[Fingerprint], keys: Option<&Keys>) -> Result<(), String> {
        let configured = configured.to_vec();
        let content = keys.cloned().map(|keys| StoredKeyring { configured, keys });
        let file = self.file.as_ref();
        file.map_or(Ok(()), |file| file.save(content.as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::testing::keys;

    type File = Arc<Mutex<Option<StoredKeyring>>>;

    impl KeyringFile for File {
        fn save(&self, content: Option<&StoredKeyring>) -> Result<(), String> {
            *self.lock().unwrap() = content.cloned();
            Ok(())
        }
    }

    fn start(file: &File, configured: Option<Keys>) -> (Keyring, Option<Keys>) {
        let content = file.lock().unwrap().clone();
        let mut keyring = Keyring::with_file(Box::new(Arc::clone(file)), content);
        let used = keyring.configure(configured).unwrap();
        (keyring, used)
    }

    #[test]
    fn source_that_was_changed_last_wins_after_a_restart() {
        let managed = || keys(2, &[3]);
        for (configured, expected) in [
            (Some(keys(1, &[])), managed()),
            (None, managed()),
            (Some(keys(2, &[])), managed()),
            (Some(keys(3, &[])), keys(3, &[2])),
            (Some(keys(4, &[])), keys(4, &[])),
            (Some(keys(2, &[4])), keys(2, &[4])),
        ] {
            let file = File::default();
            let (mut keyring, _) = start(&file, Some(keys(1, &[])));
            assert_eq!(*file.lock().unwrap(), None, "no file before an operation");
            keyring.store(&managed()).unwrap();
            for _restart in 0..2 {
                assert_eq!(start(&file, configured.clone()).1.as_ref(), Some(&expected));
            }
            assert_eq!(file.lock().unwrap().is_none(), configured == Some(expected));
        }
    }

    #[test]
    fn removing_an_accepted_key_does_not_bring_a_retired_primary_key_back() {
        let file = File::default();
        let (mut keyring, _) = start(&file, Some(keys(1, &[9])));
        keyring.store(&keys(2, &[3, 9])).unwrap();
        assert_eq!(start(&file, Some(keys(1, &[]))).1, Some(keys(2, &[3])));
    }

    #[test]
    fn keyring_file_bytes_are_pinned() {
        let file = File::default();
        let (mut keyring, _) = start(&file, Some(keys(1, &[])));
        keyring.store(&keys(2, &[3])).unwrap();
        let bytes = postcard::to_stdvec(file.lock().unwrap().as_ref().unwrap());
        let expected = [
            &[1, 0x72, 0xcd, 0x6e, 0x84, 32][..],
            &[2; 32],
            &[1, 32],
            &[3; 32],
        ];
        assert_eq!(bytes.unwrap(), expected.concat());
    }
}
