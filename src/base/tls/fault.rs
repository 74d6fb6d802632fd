//! TLS failures between agents, with messages for the operator.
//!
//! The agent that rejects a connection knows the exact cause. Its peer only receives a one-byte TLS
//! alert code, so the peer's error message lists the possible causes.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, OtherError};

/// The error code for TLS failures. When an agent rejects an RPC because of TLS, the error message
/// starts with this code.
const CODE: &str = "tls-mismatch";

/// Why a certificate was rejected. A wrong clock can cause all reasons but the last.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("it has expired; renew it, or correct the clock")]
    Expired,
    #[error("it is not valid yet; correct the clock")]
    NotYetValid,
    #[error(
        "it is expired or not yet valid by the other agent's clock; renew it, or correct the clock"
    )]
    OutOfDateThere,
    #[error("{0}")]
    Other(String),
}

/// Why a connection failed because of TLS.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// We connected in plaintext, but the other agent requires TLS.
    #[error(
        "it requires TLS, but this agent connects in plaintext; set ca_file, cert_file, key_file \
         and verify_outgoing in this agent's tls block"
    )]
    WantsTls,
    /// We connected with TLS, but the other agent supports only plaintext.
    #[error(
        "it accepts only plaintext, but this agent connects with TLS; set ca_file, cert_file and \
         key_file in the other agent's tls block"
    )]
    SpeaksPlain,
    /// The other agent connected in plaintext, but we require TLS.
    #[error(
        "it connects in plaintext, but this agent's verify_incoming requires TLS; set ca_file, \
         cert_file, key_file and verify_outgoing in the other agent's tls block"
    )]
    CallsInPlain,
    /// The other agent connected with TLS, but we have no certificate.
    #[error(
        "it connects with TLS, but this agent has no certificate; set cert_file and key_file in \
         this agent's tls block"
    )]
    CallsWithTls,
    /// We rejected the other agent's certificate.
    #[error("its certificate was rejected: {0}")]
    Theirs(Rejection),
    /// The other agent rejected our certificate.
    #[error("it rejected this agent's certificate: {0}")]
    Ours(Rejection),
    /// The peer acted as a Raft server without a certificate for `server.<datacenter>.consul`. The
    /// field holds the required name.
    #[error(
        "a server must present a certificate for {0}, but this certificate is for another name; \
         create one with `quorate tls cert create -server`"
    )]
    NotServer(String),
    /// Any other failure of the handshake.
    #[error("the TLS handshake failed: {0}")]
    Handshake(String),
    /// The connection ended without a TLS error, as when the other agent stops. That says nothing
    /// about the settings of either side.
    #[error("the connection ended during the TLS handshake")]
    Interrupted,
    /// An enrolled client connected with a certificate that it must renew, or that this server is
    /// not yet able to verify. That says nothing about the settings of either side.
    #[error(
        "its node certificate has expired, or is from a node CA that this server does not know"
    )]
    UnknownNode,
    /// A server does not know an enrolled client, but may not have received its record yet. That
    /// says nothing about the certificate or the settings of either side.
    #[error("the server has not caught up with a leader, so it cannot check this node yet")]
    NotReady,
}

impl Fault {
    /// Extracts the TLS failure from an I/O error; `None` if the error is unrelated to TLS.
    pub fn of_io(error: &io::Error) -> Option<Self> {
        let inner = error.get_ref()?;
        inner.downcast_ref::<Error>().map(Self::of)
    }

    /// Whether a certificate was rejected for its dates.
    pub fn is_about_dates(&self) -> bool {
        matches!(self, Self::Theirs(why) | Self::Ours(why) if !matches!(why, Rejection::Other(_)))
    }

    /// Parses the `reason` that a peer gave for rejecting an RPC. Returns `None` unless `reason` is
    /// a TLS failure formatted by [`Self::as_refusal`].
    pub fn of_refusal(reason: &str) -> Option<Self> {
        let message = reason.strip_prefix(CODE)?.trim_start_matches(": ");
        Some(Self::Ours(Rejection::Other(message.to_owned())))
    }

    /// Formats the fault as an RPC rejection message. The peer parses the message with
    /// [`Self::of_refusal`].
    pub fn as_refusal(&self) -> String {
        format!("{CODE}: {self}")
    }

    /// The rejection of an RPC whose node certificate does not, or no longer, fit a record.
    pub fn not_enrolled() -> String {
        format!(
            "{CODE}: the node is revoked, its certificate has expired, or it is not enrolled at this server with this name and key"
        )
    }

    /// Classifies a handshake error.
    pub(super) fn of_handshake(error: &io::Error) -> Self {
        Self::of_io(error).unwrap_or(Self::Interrupted)
    }

    /// Names the cause if a caller has rejected this server, and has `asked` for another name than its `own`.
    pub(super) fn with_names(self, asked: Option<&str>, own: &str) -> Self {
        let parts = |name: &str| {
            let (datacenter, domain) = name.strip_prefix("server.")?.split_once('.')?;
            Some([datacenter, domain].map(str::to_lowercase))
        };
        let setting = match asked.and_then(parts).zip(parts(own)) {
            Some(([theirs, _], [ours, _])) if theirs != ours => "datacenter",
            Some((theirs, ours)) if theirs != ours => "domain",
            _ => return self,
        };
        match (self, asked) {
            (Self::Ours(Rejection::Other(_)), Some(asked)) => {
                Self::Ours(Rejection::Other(format!(
                    "it has the wrong name: the caller asks for {asked}, and this server is {own}, so the two \
                     agents differ in `{setting}`"
                )))
            }
            (other, _) => other,
        }
    }

    fn of(error: &Error) -> Self {
        match error {
            // See `node::UNKNOWN_NODE` and `node::EXPIRED_NODE`.
            Error::InvalidCertificate(
                CertificateError::UnknownRevocationStatus | CertificateError::NotValidYet,
            ) => Self::UnknownNode,
            // See `node::NOT_READY`.
            Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)
            | Error::AlertReceived(AlertDescription::AccessDenied) => Self::NotReady,
            Error::InvalidCertificate(why) => Self::Theirs(Rejection::of(why)),
            Error::NoCertificatesPresented => Self::Theirs(Rejection::Other(
                "none was presented; set cert_file and key_file in the other agent's tls block"
                    .to_owned(),
            )),
            Error::AlertReceived(alert) => of_alert(*alert),
            Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType) => Self::SpeaksPlain,
            Error::PeerIncompatible(why) => Self::Handshake(format!("{why:?}")),
            other => Self::Handshake(other.to_string()),
        }
    }
}

/// Explains an alert that the other side sent.
fn of_alert(alert: AlertDescription) -> Fault {
    let message = match alert {
        AlertDescription::CertificateRequired => {
            "a certificate is required; set cert_file and key_file in this agent's tls block"
        }
        // `DecryptError` also means an untrusted CA. The peer sends this alert if its CA and ours
        // have the same name but different keys.
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it is signed by a CA that the other agent does not trust"
        }
        AlertDescription::CertificateExpired => return Fault::Ours(Rejection::OutOfDateThere),
        AlertDescription::BadCertificate => {
            "it has the wrong name or is damaged; a server's certificate must be for \
             server.<datacenter>.<domain>"
        }
        AlertDescription::UnsupportedCertificate => "it was issued for another purpose",
        AlertDescription::CertificateUnknown | AlertDescription::CertificateRevoked => {
            "no reason was given"
        }
        other => return Fault::Handshake(format!("it sent the alert {other:?}")),
    };
    Fault::Ours(Rejection::Other(message.to_owned()))
}

impl Rejection {
    /// Puts the error of a verification into plain words.
    pub fn of(why: &CertificateError) -> Self {
        Self::Other(match why {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                // The CA may come from a secret file, a join token or a setting, so the advice names it.
                "it is not signed by a CA that this agent trusts".to_owned()
            }
            // The server's chain reaches the trusted CA only through one that may sign no other CA.
            CertificateError::Other(OtherError(why))
                if why.downcast_ref() == Some(&webpki::Error::PathLenConstraintViolated) =>
            {
                "the server shows no valid chain from its CA to the one that this agent trusts"
                    .to_owned()
            }
            CertificateError::Other(OtherError(why))
                if why.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) =>
            {
                "it is marked as a CA, as many self-signed ones are; use one that a CA has issued"
                    .to_owned()
            }
            CertificateError::Other(OtherError(why)) => format!("it is invalid ({why})"),
            CertificateError::NotValidForName => "it is for another name".to_owned(),
            CertificateError::NotValidForNameContext {
                expected,
                presented,
            } => format!(
                "it must be valid for {}, but is for {}",
                expected.to_str(),
                names(presented)
            ),
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                return Self::Expired;
            }
            CertificateError::NotValidYetContext { .. } => return Self::NotYetValid,
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                "it was issued for another purpose: a client certificate cannot be used by a server"
                    .to_owned()
            }
            other => other.to_string(),
        })
    }
}

/// Formats a certificate's names for an error message. Shows only the first few, because an
/// untrusted peer may present thousands.
fn names(presented: &[String]) -> String {
    const SHOWN: usize = 4;
    if presented.is_empty() {
        return "no name".to_owned();
    }
    let shown: Vec<String> = presented
        .iter()
        .take(SHOWN)
        .map(|name| bare(name).chars().take(80).collect())
        .collect();
    shown.join(", ")
}

/// Strips rustls's wrapper from a name: `DnsName("a.example")` becomes `a.example`.
fn bare(name: &str) -> &str {
    let inner = name.split_once('(').map_or(name, |(_kind, rest)| rest);
    inner.trim_end_matches(')').trim_matches('"')
}
