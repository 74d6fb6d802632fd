//! The chain of a secret file's CAs, as a joiner verifies it.

use quorate_base::tls::{Issued, Verifier, sha256};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::UnixTime;

use crate::{ClusterSecret, Step};

const NAME: &str = "server.dc1.consul";

fn issue(file: &ClusterSecret) -> Issued {
    file.sign_server(NAME, UnixTime::now().as_secs() * 1_000)
        .unwrap()
}

/// Whether a joiner that has the digest of `known` accepts a server that has `file` and shows `chain`.
fn accepts(known: &ClusterSecret, file: &ClusterSecret, chain: &[Vec<u8>]) -> bool {
    let pin = sha256(&issue(known).server_cas[0]);
    let server = issue(file);
    let shown = chain.iter().chain(&server.server_cas).cloned();
    let shown: Vec<_> = shown.map(Into::into).collect();
    let name = NAME.try_into().unwrap();
    Verifier::Pinned(vec![pin], None)
        .verify_server_cert(
            &server.certificate.into(),
            &shown,
            &name,
            &[],
            UnixTime::now(),
        )
        .is_ok()
}

#[test]
fn joiner_follows_64_rotations_forwards_and_none_backwards() {
    let mut files = vec![ClusterSecret::new().unwrap()];
    let mut chain = Vec::new();
    for _ in 0..64 {
        let mut file = files.last().unwrap().clone();
        file.rotate(false).unwrap();
        chain.splice(..0, file.chain().take(2));
        files.push(file.at(Step::Done));
    }
    let bytes: usize = chain.iter().map(|der| der.len() + 5).sum();
    assert!(
        bytes < 62 << 10,
        "{bytes} bytes do not fit into a handshake"
    );
    for known in [0, 30, 63, 64] {
        assert!(accepts(&files[known], &files[64], &chain), "{known}");
    }
    assert!(!accepts(&files[31], &files[30], &chain));
    assert!(!accepts(&ClusterSecret::new().unwrap(), &files[64], &chain));

    // The last byte of a certificate belongs to its signature.
    *chain[60].last_mut().unwrap() ^= 1;
    assert!(!accepts(&files[0], &files[64], &chain));
}
