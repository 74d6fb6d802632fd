//! The TLS connection on which a client enrols: the server is authenticated, the client is not.

use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use rustls::client::Resumption;
use rustls::{ClientConfig, ConnectionCommon, version};

use super::stream::connect;
use super::verify::Verifier;
use super::{Fault, Tls};
use crate::host::Stream;

/// The ALPN name that selects enrolment on the server port.
pub(super) const PROTOCOL: &[u8] = b"quorate-enrol/2";

/// An encrypted connection for one enrolment.
#[derive(Debug)]
pub struct Channel {
    pub stream: Stream,
    /// A value that both ends derive from this connection, and that no other connection has.
    pub challenge: [u8; 32],
}

/// The channel binding of RFC 9266.
pub(super) fn challenge<T>(session: &ConnectionCommon<T>) -> Result<[u8; 32], Fault> {
    let exported = session.export_keying_material([0; 32], b"EXPORTER-Channel-Binding", Some(&[]));
    exported.map_err(|error| Fault::Handshake(error.to_string()))
}

/// The SHA-256 digest, which is also how a CA's certificate is pinned.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut out = [0; 32];
    out.copy_from_slice(digest(&SHA256, bytes).as_ref());
    out
}

fn failed(reason: &str) -> Fault {
    Fault::Handshake(reason.to_owned())
}

impl Tls {
    /// Starts TLS for an enrolment. The server needs a certificate for its role from a CA that this
    /// agent trusts. Or it presents the CA that has signed it, and whose digest is in `pins`.
    ///
    /// # Errors
    /// The server is not authenticated, or does not enrol nodes.
    pub async fn dial_enrolment(
        &self,
        stream: Stream,
        pins: impl IntoIterator<Item = [u8; 32]>,
    ) -> Result<Channel, Fault> {
        let pins: Vec<_> = pins.into_iter().collect();
        let material = self.material.load_full();
        if material.roots.is_none() && pins.is_empty() {
            return Err(failed("this agent has no ca_file"));
        }
        self.open_channel(Verifier::Pinned(pins, material.roots.clone()), stream)
            .await
    }

    /// Like [`Self::dial_enrolment`], but accepts any server. Nothing secret may be sent on it, and no
    /// answer may be believed.
    pub async fn dial_unverified(&self, stream: Stream) -> Result<Channel, Fault> {
        self.open_channel(Verifier::AnyCertificate, stream).await
    }

    async fn open_channel(&self, verifier: Verifier, stream: Stream) -> Result<Channel, Fault> {
        let mut config = ClientConfig::builder_with_provider(Arc::new(crate::tls::cryptography()))
            .with_protocol_versions(&[&version::TLS13])
            .map_err(|error| failed(&error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        let name = self.material.load().server_name.clone();
        let stream = connect(Arc::new(config), name, stream).await?;
        let (_, session) = stream.get_ref();
        if session.alpn_protocol() != Some(PROTOCOL) {
            return Err(failed(
                "it enrols no nodes; configure auto_encrypt, auto_config or secure_join on all \
                 servers",
            ));
        }
        Ok(Channel {
            challenge: challenge(session)?,
            stream: Box::new(stream),
        })
    }

    /// The operator's CA certificates that a joiner gets, in DER. The first one has signed this
    /// server's certificate.
    pub fn server_cas(&self) -> Vec<Vec<u8>> {
        let material = self.material.load();
        material.server_cas.iter().map(|ca| ca.to_vec()).collect()
    }
}
