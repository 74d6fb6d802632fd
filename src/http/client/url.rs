//! Builds request URLs from agent addresses and KV keys.

use std::path::PathBuf;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;

use super::ClientError;

/// The address of an agent's API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    /// The base URL.
    pub(super) base: Url,
    /// The agent's Unix socket, if one is used.
    pub(super) socket: Option<PathBuf>,
}

/// Parses a user-supplied agent address. If `wants_tls` is set, TLS is used even if the address
/// begins with `http://`.
pub(super) fn parse_address(address: &str, wants_tls: bool) -> Result<Target, ClientError> {
    let scheme = if wants_tls { "https" } else { "http" };
    let (text, socket) = match address.split_once("://") {
        None => (format!("{scheme}://{address}"), None),
        Some(("http", rest)) => (format!("{scheme}://{rest}"), None),
        Some(("https", rest)) => (format!("https://{rest}"), None),
        Some(("unix", path)) if !path.is_empty() => {
            (format!("{scheme}://localhost"), Some(PathBuf::from(path)))
        }
        Some(_) => return Err(wrong(address, ADDRESS_HINT)),
    };
    let url = Url::parse(&text).map_err(|_not_a_url| wrong(address, ADDRESS_HINT))?;
    if url.query().is_some() || url.fragment().is_some() || !url.username().is_empty() {
        return Err(wrong(address, "remove the user, query or fragment"));
    }
    Ok(Target { base: url, socket })
}

const ADDRESS_HINT: &str = "use host:port, http://host:port, https://host:port or unix:///path";

fn wrong(address: &str, why: &str) -> ClientError {
    ClientError::Input(format!("agent address {address:?}: {why}"))
}

/// Formats the host and port of `url` as they appear in Go's error messages.
pub(super) fn host_and_port(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    let port = url.port_or_known_default();
    port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// Percent-encodes a path. If any segment is `.` or `..`, the slashes are encoded too, so that URL
/// parsing doesn't resolve those segments.
pub(crate) fn encode_path(path: &str) -> String {
    const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    const PATH: &AsciiSet = &SEGMENT.remove(b'/');
    let has_steps = path.split('/').any(|segment| matches!(segment, "." | ".."));
    utf8_percent_encode(path, if has_steps { SEGMENT } else { PATH }).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_tls_is_never_downgraded() {
        for (address, wants_tls, wanted) in [
            ("a:1", false, "http://a:1/"),
            ("a:1", true, "https://a:1/"),
            ("http://a:1", true, "https://a:1/"),
            ("https://a:1", false, "https://a:1/"),
            ("unix:///run/api.sock", false, "http://localhost/"),
            ("unix://run/api.sock", false, "http://localhost/"),
        ] {
            let target = parse_address(address, wants_tls).unwrap();
            assert_eq!(target.base.as_str(), wanted);
            assert_eq!(target.socket.is_some(), address.starts_with("unix"));
        }
        for address in ["unix://", "tcp://a:1", "a:1?b"] {
            assert!(parse_address(address, false).is_err(), "{address}");
        }
    }
}
