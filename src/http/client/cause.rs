//! Errors of the HTTP client. They are worded like the errors of Consul and Go, so that users can
//! search for them.

use std::error::Error;
use std::io;
use std::path::Path;

use quorate_base::tls::{Rejection, TlsError};
use rustls::{AlertDescription, CertificateError};

use super::url::host_and_port;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// A certificate file or server name cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The agent's address, a key or the token cannot be put into a request.
    #[error("{0}")]
    Input(String),
    /// Sending the request or reading the response failed. The message matches Go's.
    #[error("{verb} \"{url}\": {why}")]
    Sent {
        /// The method: Get, Put, Post or Delete.
        verb: &'static str,
        /// The URL.
        url: String,
        /// The innermost cause.
        why: String,
    },
    /// The agent accepts connections but does not answer anything, for example because its process
    /// is suspended.
    #[error(
        "{verb} \"{url}\": the agent at {addr} accepts connections but has \
         not responded for {seconds} s: check whether its process is hung or stopped \
         (state D or T in `ps`), and resume or restart it"
    )]
    Silent {
        /// The method: Get, Put, Post or Delete.
        verb: &'static str,
        /// The URL.
        url: String,
        /// The agent's host and port.
        addr: String,
        /// How long the client waited, in seconds.
        seconds: u64,
    },
    /// The agent responded with a status other than 200. The message matches Consul's.
    #[error("Unexpected response code: {status} ({body})")]
    Status {
        /// The status code.
        status: u16,
        /// The body as text.
        body: String,
    },
    /// The response is not in the API's format, probably because another program listens at this
    /// address.
    #[error("unexpected response from {url}: {why}")]
    Shape {
        /// The URL.
        url: String,
        /// What could not be parsed.
        why: String,
    },
}

/// Describes the root cause of `error`. Connection failures use Go's wording, so that users can
/// search for the message. `socket` is the path of the agent's Unix socket, or `None` for TCP.
pub(super) fn innermost(error: &reqwest::Error, socket: Option<&Path>) -> String {
    let cause = quorate_base::types::root_cause(error);
    let addr = error.url().map_or_default(host_and_port);
    let io = cause.downcast_ref::<io::Error>();
    if let Some(tls) = tls_in(error) {
        return of_tls(tls);
    }
    if let (Some(io), Some(path), true) = (io, socket, error.is_connect()) {
        return format!(
            "dial unix {}: connect: {}; check that an agent is listening on this socket and that \
             this user has write access to it",
            path.display(),
            io.kind()
        );
    }
    match io {
        Some(io) if io.kind() == io::ErrorKind::ConnectionRefused => {
            format!(
                "dial tcp {addr}: connect: connection refused; check that the agent is running, \
                 or set its address with -http-addr or CONSUL_HTTP_ADDR"
            )
        }
        _ if error.is_timeout() && error.is_connect() => {
            format!("dial tcp {addr}: i/o timeout")
        }
        _ if error.is_timeout() => "request timed out".to_owned(),
        _ => cause.to_string(),
    }
}

/// Finds the TLS error inside another error.
fn tls_in<'a>(mut error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    loop {
        if let Some(found) = error.downcast_ref() {
            return Some(found);
        }
        let io = error.downcast_ref::<io::Error>();
        error = match io.and_then(io::Error::get_ref) {
            Some(inner) => inner,
            None => error.source()?,
        };
    }
}

/// Describes a failed TLS handshake: Go's error message, followed by advice.
fn of_tls(error: &rustls::Error) -> String {
    use rustls::Error as E;
    match error {
        E::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "x509: certificate signed by unknown authority; specify the CA file with -ca-file or \
             CONSUL_CACERT"
                .to_owned()
        }
        E::InvalidCertificate(
            why @ (CertificateError::NotValidForName
            | CertificateError::NotValidForNameContext { .. }),
        ) => format!(
            "x509: {why}; set a matching name with -tls-server-name or CONSUL_TLS_SERVER_NAME"
        ),
        E::InvalidCertificate(why) => format!("x509: certificate rejected: {}", Rejection::of(why)),
        E::InvalidMessage(_) => {
            "http: server gave HTTP response to HTTPS client; use an http:// address".to_owned()
        }
        E::AlertReceived(AlertDescription::CertificateRequired) => {
            "remote error: tls: certificate required; set one with -client-cert and -client-key, or \
             CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY"
                .to_owned()
        }
        E::AlertReceived(alert) => format!("remote error: tls: {alert:?}"),
        other => format!("tls: {other}"),
    }
}
