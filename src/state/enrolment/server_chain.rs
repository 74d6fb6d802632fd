//! The certificates by which each CA of the secret file has vouched for its successor.
//!
//! The file holds only the last four rotations, because secret stores limit its size. The cluster keeps
//! the earlier ones, so that an image with an old digest or an old token still recognises its servers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::State;

/// Maximum number of certificates. Each rotation adds two, and a TLS handshake holds 64 KiB.
const CERTIFICATES_MAX: usize = 2 * 64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerChain {
    /// In DER, the latest first. All are public.
    certificates: Arc<Vec<Vec<u8>>>,
    rotation: Option<RotationNote>,
}

/// What the leader has done since all servers took a rotated secret file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationNote {
    /// The digest of that file's CA.
    pub ca: String,
    pub is_after_theft: bool,
    pub reached: Milestone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Milestone {
    /// After a theft, the stored groups have new tokens.
    TokensReplaced,
    /// The operator has confirmed that all members may get the new gossip key.
    Reviewed,
    /// The gossip key and the node CA are replaced.
    Completed,
}

impl ServerChain {
    /// Puts `later` in front. What both have is kept once.
    pub(super) fn add(&mut self, later: &[Vec<u8>]) {
        let earlier = self
            .certificates
            .iter()
            .filter(|known| !later.contains(known));
        let all = later.iter().chain(earlier).take(CERTIFICATES_MAX);
        self.certificates = Arc::new(all.cloned().collect());
    }

    pub(super) fn note(&mut self, note: &RotationNote) {
        if note.is_after_theft {
            self.certificates = Arc::default();
        }
        self.rotation = Some(note.clone());
    }

    /// Adds the cluster's own to that of a backup, which must not bring a stolen CA back.
    pub(super) fn keep(&mut self, current: &Self) {
        if let Some(note) = &current.rotation {
            self.note(note);
        }
        self.add(&current.certificates);
    }
}

impl State {
    pub fn server_chain(&self) -> &[Vec<u8>] {
        &self.server_chain.certificates
    }

    /// Whether the last rotation has followed a theft, and nobody has reviewed the members since.
    pub fn awaits_review_of_theft(&self) -> bool {
        let note = self.server_chain.rotation.as_ref();
        note.is_some_and(|note| note.reached == Milestone::TokensReplaced)
    }

    /// How far the leader has come with the rotation to the CA with this digest.
    pub fn rotation_to(&self, ca: &str) -> Option<Milestone> {
        let note = self.server_chain.rotation.as_ref()?;
        (note.ca == ca).then_some(note.reached)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chain_keeps_the_latest_certificates_once_and_its_bytes_are_pinned() {
        let mut chain = ServerChain::default();
        chain.add(&[vec![2], vec![1]]);
        chain.add(&[vec![3], vec![2]]);
        assert_eq!(
            postcard::to_stdvec(&chain).unwrap(),
            [3, 1, 3, 1, 2, 1, 1, 0]
        );
        for number in 4..=200 {
            chain.add(&[vec![number]]);
        }
        let kept = &chain.certificates;
        assert_eq!((kept.len(), &kept[0]), (CERTIFICATES_MAX, &vec![200]));
    }

    #[test]
    fn backup_brings_no_link_to_a_stolen_ca_back() {
        let mut backup = ServerChain::default();
        backup.add(&[vec![1]]);
        let mut current = backup.clone();
        current.note(&RotationNote {
            ca: "b".to_owned(),
            is_after_theft: true,
            reached: Milestone::Completed,
        });
        backup.keep(&current);
        assert_eq!(postcard::to_stdvec(&backup).unwrap(), [0, 1, 1, b'b', 1, 2]);
    }
}
