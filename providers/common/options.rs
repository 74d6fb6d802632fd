//! The options shared by all providers that call an HTTP API, such as `endpoint=` and `proxy=`.
//!
//! Validating the options does no I/O. During a lookup, [`endpoint`] returns the API's URL, and
//! [`route`] loads the proxy settings and certificate files.

use std::net::Ipv6Addr;
use std::path::Path;

use reqwest::Url;

use crate::io::{Identity, Route};
use crate::keys::Key;
use crate::provider::Lookup;
use crate::{Kind, ResolveError};

/// Hosts that are reached without the proxy.
#[doc(hidden)]
pub const NO_PROXY: Key = Key::optional(
    "no_proxy",
    "hosts, domains and ranges without proxy, separated by commas; default: `NO_PROXY`",
);

/// The proxy.
#[doc(hidden)]
pub const PROXY: Key = Key::secret(
    "proxy",
    "URL of a proxy, optionally with user and password; default: `HTTPS_PROXY`, `HTTP_PROXY`",
)
.checked(check_proxy);

/// The options that say how to reach an API: endpoint, proxy and certificates. Every provider that
/// uses HTTP includes them in `Provider::keys`.
pub const HTTP_KEYS: &[Key] = &http_keys([None; 3], ENDPOINT);

/// The URL of the API.
#[doc(hidden)]
pub const ENDPOINT: Key = Key::optional(
    "endpoint",
    "URL of the API: scheme and host, optionally a port and a path prefix",
)
.checked(check_url);

/// Selects the vendor's hosts for machines without internet access.
#[doc(hidden)]
pub const ENDPOINT_TYPE: Key = Key::optional(
    "endpoint_type",
    "`private` uses the API hosts that Alibaba, IBM and Tencent offer to machines without internet access; default: `public`",
)
.choices(&["public", "private"]);

/// [`HTTP_KEYS`] with the vendor's variables for the CA, the client certificate and its key.
#[doc(hidden)]
pub const fn http_keys([ca, cert, key]: [Option<&'static str>; 3], endpoint: Key) -> [Key; 6] {
    const fn file(name: &'static str, variable: Option<&'static str>, doc: &'static str) -> Key {
        Key {
            variable,
            ..Key::optional(name, doc)
        }
    }
    [
        file(
            "ca_file",
            ca,
            "PEM file with the roots to trust; default: `SSL_CERT_FILE`, the system's",
        ),
        file(
            "client_cert_file",
            cert,
            "PEM file with a client certificate; with `client_key_file`",
        ),
        file("client_key_file", key, "PEM file with its key"),
        endpoint,
        NO_PROXY,
        PROXY,
    ]
}

/// The options for HTTP basic and bearer authentication. Providers use them if the vendor has no
/// credential options of its own.
pub const LOGIN_KEYS: &[Key] = &[
    Key::secret("basic_password", "password; with `basic_user`"),
    Key::optional("basic_password_file", "file with the password"),
    Key::optional("basic_user", "user; with `basic_password`"),
    Key::secret("bearer_token", "token"),
    Key::token_file("bearer_token_file"),
];

/// Maximum size of a PEM file. For comparison, a system's root certificates total 220 KiB.
const PEM_BYTES_MAX: usize = 4 << 20;

/// Checks that `text` is a base URL: nothing but scheme, host, port and path.
#[doc(hidden)]
pub fn check_url(text: &str) -> Result<(), String> {
    let plain = |url: Url| {
        let is_web = matches!(url.scheme(), "https" | "http");
        let has_user = !url.username().is_empty() || url.password().is_some();
        is_web && url.has_host() && !has_user && url.query().is_none() && url.fragment().is_none()
    };
    let reason = "must be https:// or http:// with only a host and an optional port and path";
    Url::parse(text)
        .is_ok_and(plain)
        .ok_or_else(|| reason.to_owned())
}

fn check_proxy(text: &str) -> Result<(), String> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "https" | "http") && url.has_host() => Ok(()),
        _ => Err("must be https:// or http:// with a host".to_owned()),
    }
}

/// The URL of the API: the key `endpoint`, its variable, or the vendor's default.
#[doc(hidden)]
pub fn endpoint(lookup: Lookup<'_>, default: &str) -> String {
    match lookup.value("endpoint") {
        // Some vendors' variables hold only a host.
        Some(host) if !host.contains("://") => format!("https://{host}"),
        given => given.unwrap_or_else(|| default.to_owned()),
    }
}

/// Whether the query selects the vendor's private hosts.
#[doc(hidden)]
pub fn is_private(lookup: Lookup<'_>) -> bool {
    lookup.query.value(ENDPOINT_TYPE.name) == Some("private")
}

/// The path in an address such as `unix:///run/api.sock`.
#[doc(hidden)]
pub fn socket_path(address: &str) -> Option<&Path> {
    let path = address.strip_prefix("unix://")?;
    (!path.is_empty()).then(|| Path::new(path))
}

/// Converts the value of a `host` key to a URL. The value is a name or an IP address with an
/// optional port, or already a URL. `port` is the default for a value that is no URL.
#[doc(hidden)]
pub fn host_url(host: &str, port: u16) -> String {
    let (authority, path) = host.split_at(host.find('/').unwrap_or(host.len()));
    if host.contains("://") {
        // The configuration of other tools includes the path of the API.
        let url = host.trim_end_matches('/').trim_end_matches("/api2/json");
        url.trim_end_matches("/sdk").to_owned()
    } else if authority.parse::<Ipv6Addr>().is_ok() {
        format!("https://[{authority}]:{port}{path}")
    } else if authority.ends_with(']') || !authority.contains(':') {
        format!("https://{authority}:{port}{path}")
    } else {
        format!("https://{host}")
    }
}

/// Checks the value of a `host` key.
#[doc(hidden)]
pub fn check_host(host: &str) -> Result<(), String> {
    let reason = "must be a name or an IP address with an optional port, or a URL";
    check_url(&host_url(host, 443)).map_err(|_no_url| reason.to_owned())
}

/// Parses a base URL and adds a slash at its end.
pub(crate) fn parse_base(lookup: Lookup<'_>, text: &str) -> Result<Url, ResolveError> {
    let invalid = |why: &str| {
        lookup
            .error(Kind::Query, "find the endpoint")
            .with("cause", why)
    };
    check_url(text).map_err(|why| invalid(&format!("the endpoint {why}")))?;
    let mut url = Url::parse(text).map_err(|error| invalid(&error.to_string()))?;
    if !url.path().ends_with('/') {
        url.set_path(&format!("{}/", url.path()));
    }
    Ok(url)
}

/// Reads the proxy and certificate settings from the `provider=...` string, or else from the
/// environment.
#[doc(hidden)]
pub async fn route(lookup: Lookup<'_>) -> Result<Route, ResolveError> {
    // `value` also falls back to the vendor's environment variable, if the provider defines one.
    let given = |key| lookup.value(key);
    let usual = Route::from_environment(lookup.io.environment());
    Ok(Route {
        https_proxy: given("proxy").or(usual.https_proxy),
        http_proxy: given("proxy").or(usual.http_proxy),
        no_proxy: given("no_proxy").unwrap_or(usual.no_proxy),
        roots_pem: roots(lookup).await?,
        identity: identity(lookup).await?,
    })
}

/// Reads the roots to trust; `None` for those of the system.
async fn roots(lookup: Lookup<'_>) -> Result<Option<Vec<u8>>, ResolveError> {
    let (file, environment) = (lookup.value("ca_file"), lookup.io.environment());
    let folder = match lookup.query.provider() {
        "consul" => environment.value("CONSUL_CAPATH"),
        "nomad" => environment.value("NOMAD_CAPATH"),
        _ => None,
    };
    let Some(folder) = folder.filter(|_| file.is_none()) else {
        return match file.or_else(|| environment.value("SSL_CERT_FILE")) {
            Some(path) => pem(lookup, &path).await.map(Some),
            None => Ok(None),
        };
    };
    let failed = || {
        let error = lookup.error(Kind::Credentials, "read a folder of certificates");
        error.with("folder", &folder)
    };
    let paths = lookup.io.files().list(Path::new(&folder)).await;
    let mut all = Vec::new();
    for path in paths.map_err(|error| failed().with_source(error))? {
        // Kubernetes mounts a secret with links such as `..data`, which lead to folders.
        let name = path.file_name().unwrap_or_default();
        if !name.as_encoded_bytes().starts_with(b".") && all.len() <= PEM_BYTES_MAX {
            all.extend(pem(lookup, &path.to_string_lossy()).await?);
            all.push(b'\n');
        }
    }
    if all.is_empty() || all.len() > PEM_BYTES_MAX {
        return Err(failed().with("cause", "it is empty, or has more than 4 MiB"));
    }
    Ok(Some(all))
}

async fn identity(lookup: Lookup<'_>) -> Result<Option<Identity>, ResolveError> {
    let file = |key, other| lookup.value(key).filter(|_| !lookup.is_foreign(key, other));
    let (chain, key) = ("client_cert_file", "client_key_file");
    let files = [file(chain, key), file(key, chain)];
    match files.each_ref().map(Option::as_deref) {
        [None, None] => Ok(None),
        [Some(chain), Some(key)] => Ok(Some(Identity {
            chain_pem: pem(lookup, chain).await?,
            key_pem: pem(lookup, key).await?,
        })),
        [_, _] => Err(lookup
            .error(Kind::Query, "read the client certificate")
            .with(
                "cause",
                "`client_cert_file` and `client_key_file` go together",
            )),
    }
}

async fn pem(lookup: Lookup<'_>, path: &str) -> Result<Vec<u8>, ResolveError> {
    let file = lookup.io.files().read(Path::new(path), PEM_BYTES_MAX).await;
    let file = file.map_err(|error| {
        let failed = lookup.error(Kind::Credentials, "read a certificate file");
        failed.with("file", path).with_source(error)
    })?;
    Ok(file.bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_host_becomes_a_url() {
        let rows = [
            ("pve", "https://pve:8006"),
            ("pve:443", "https://pve:443"),
            ("pve/below", "https://pve:8006/below"),
            ("::1", "https://[::1]:8006"),
            ("[::1]", "https://[::1]:8006"),
            ("[::1]:7", "https://[::1]:7"),
            ("https://pve:8006/api2/json", "https://pve:8006"),
            ("https://vcenter/sdk", "https://vcenter"),
        ];
        for (host, url) in rows {
            assert_eq!(host_url(host, 8006), url);
            assert_eq!(check_host(host), Ok(()), "{host}");
        }
    }
}
