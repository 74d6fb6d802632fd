//! The certificates by which each CA of the secret file has vouched for its successor.
//!
//! The file holds only the last four rotations, because secret stores limit its size. The cluster keeps
//! the earlier ones, so that an image with an old digest or an old token still recognises its servers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::State;

/// Maximum number of certificates. Each rotation adds two, and a TLS handshake holds 64 KiB.
const CERTIFICATES_MAX: usize = 2 * 64;

/// In DER, the latest first. All are public.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServerChain(Arc<Vec<Vec<u8>>>);

impl ServerChain {
    /// Puts `later` in front. What both have is kept once.
    pub(super) fn add(&mut self, later: &[Vec<u8>]) {
        let earlier = self.0.iter().filter(|known| !later.contains(known));
        let all = later.iter().chain(earlier).take(CERTIFICATES_MAX);
        self.0 = Arc::new(all.cloned().collect());
    }
}

impl State {
    pub fn server_chain(&self) -> &[Vec<u8>] {
        &self.server_chain.0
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
        assert_eq!(postcard::to_stdvec(&chain).unwrap(), [3, 1, 3, 1, 2, 1, 1]);
        for number in 4..=200 {
            chain.add(&[vec![number]]);
        }
        assert_eq!((chain.0.len(), &chain.0[0]), (CERTIFICATES_MAX, &vec![200]));
    }
}
