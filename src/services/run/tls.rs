//! TLS for checks. Certificates are verified with the operating system's root certificates or the
//! agent's CA, unless the check disables verification.

use std::io;
use std::sync::{Arc, OnceLock};

use quorate_base::tls::{Caller, TlsError};
use quorate_definitions::ProbeTls;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

/// Makes the TLS settings for checks. The root certificates are read when they are first needed.
#[derive(Debug, Default)]
pub(crate) struct Connector {
    caller: Caller,
    strict: OnceLock<ClientConfig>,
    lax: OnceLock<ClientConfig>,
}

impl Connector {
    /// Creates a connector that uses the CA and client certificate from these TLS client settings.
    pub(crate) fn new(caller: Caller) -> Self {
        Self {
            caller,
            ..Self::default()
        }
    }

    /// Returns the rustls configuration for a health check. The configuration is built on first use
    /// and then cached.
    ///
    /// # Errors
    /// A certificate or key that cannot be used.
    pub(super) fn config(&self, skips_verify: bool) -> Result<ClientConfig, TlsError> {
        let place = if skips_verify {
            &self.lax
        } else {
            &self.strict
        };
        if let Some(config) = place.get() {
            return Ok(config.clone());
        }
        let caller = Caller {
            skips_verify,
            ..self.caller.clone()
        };
        let config = caller.config()?;
        Ok(place.get_or_init(|| config).clone())
    }

    /// Performs the TLS handshake on a connection that a TCP or HTTP/2 check has opened.
    pub(super) async fn secure(
        &self,
        stream: TcpStream,
        host: &str,
        with: &ProbeTls,
        alpn: Option<&[u8]>,
    ) -> io::Result<Stream> {
        let name = if with.server_name.is_empty() {
            host
        } else {
            &with.server_name
        };
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let mut config = self.config(with.skips_verify).map_err(io::Error::other)?;
        config.alpn_protocols = alpn.into_iter().map(<[u8]>::to_vec).collect();
        let connector = TlsConnector::from(Arc::new(config));
        let stream = connector.connect(name, stream).await?;
        Ok(Stream::Right(Box::new(stream)))
    }
}

/// A TCP connection opened by a check, optionally wrapped in TLS.
pub(super) type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;
