//! Decides which proxy a request takes. `NO_PROXY` follows the rules of Go's package `httpproxy`,
//! except that `.corp.test` also covers `corp.test`, as in curl and in our earlier releases.
//!
//! This module does no I/O.

use std::net::IpAddr;

use ipnet::IpNet;
use reqwest::Url;

use super::{Environment, Route};

impl Route {
    /// The proxies of `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`, which may also be in
    /// lower case, with the system's certificates.
    pub fn from_environment(environment: &Environment) -> Self {
        let variable = |upper: &str| {
            let lower = || environment.value(&upper.to_lowercase());
            environment.value(upper).or_else(lower)
        };
        Self {
            https_proxy: variable("HTTPS_PROXY").or_else(|| variable("ALL_PROXY")),
            http_proxy: variable("HTTP_PROXY").or_else(|| variable("ALL_PROXY")),
            no_proxy: variable("NO_PROXY").unwrap_or_default(),
            ..Self::default()
        }
    }

    /// The proxy for `url`, which may contain a password. It is `None` if no valid one is set, or
    /// if `no_proxy` covers the URL. Loopback gets no special treatment.
    pub fn proxy_for(&self, url: &Url) -> Option<Url> {
        let proxy = match url.scheme() {
            "https" => self.https_proxy.as_ref()?,
            _ => self.http_proxy.as_ref()?,
        };
        let host = url.host_str()?;
        let port = url.port_or_known_default()?;
        let entries = self.no_proxy.to_lowercase();
        if entries
            .split(',')
            .any(|entry| covers(entry.trim(), host, port))
        {
            return None;
        }
        let scheme = if proxy.contains("://") { "" } else { "http://" };
        Url::parse(&format!("{scheme}{proxy}")).ok()
    }
}

fn parse_ip(host: &str) -> Option<IpAddr> {
    let ip: IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
    Some(ip.to_canonical())
}

/// Whether one entry of `NO_PROXY` covers a host and port.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    let ip = parse_ip(host);
    if let Ok(range) = entry.parse::<IpNet>() {
        return ip.is_some_and(|ip| range.contains(&ip));
    }
    let name = match entry.rsplit_once(':').filter(|_| parse_ip(entry).is_none()) {
        Some((name, wanted)) if wanted.is_empty() || wanted.parse() == Ok(port) => name,
        Some(_) => return false,
        None => entry,
    };
    if ip.is_some() {
        return ip == parse_ip(name);
    }
    if let Some(parent) = name.strip_prefix("*.") {
        return host.ends_with(&format!(".{parent}"));
    }
    let domain = name.strip_prefix('.').unwrap_or(name);
    !domain.is_empty() && (host == domain || host.ends_with(&format!(".{domain}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_takes_names_wildcards_ranges_and_ports() {
        for (entries, url, is_direct) in [
            ("", "http://corp.test.", false),
            ("*", "http://10.0.0.5:9000", true),
            ("other, *", "https://corp.test", true),
            ("CORP.test", "http://corp.TEST", true),
            ("corp.test", "http://api.corp.test", true),
            ("corp.test", "http://mycorp.test", false),
            (".corp.test", "http://api.corp.test", true),
            (".corp.test", "http://corp.test", true),
            ("*.corp.test", "http://api.corp.test:9000", true),
            ("*.corp.test", "http://corp.test", false),
            ("api.corp.test:9000", "http://api.corp.test:9000", true),
            ("api.corp.test:9000", "http://api.corp.test", false),
            ("corp.test:443", "https://api.corp.test", true),
            (":80", "http://corp.test", false),
            ("10.0.0.9/24", "http://10.0.0.5", true),
            ("10.0.0.0/24", "http://10.0.1.5", false),
            ("10.0.0.5:80", "http://10.0.0.5", true),
            ("0.5", "http://10.0.0.5", false),
            ("fd00::/8", "http://[fd00::1]", true),
            ("fd00:0::1", "http://[fd00::1]:9000", true),
            ("[fd00::1]:80", "http://[fd00::1]", true),
            ("[fd00::1]:81", "http://[fd00::1]", false),
        ] {
            let variables =
                Environment::fixed([("ALL_PROXY", "proxy:3128"), ("no_proxy", entries)]);
            let proxy = Route::from_environment(&variables).proxy_for(&url.parse().unwrap());
            let wanted = (!is_direct).then_some("http://proxy:3128/");
            assert_eq!(proxy.as_ref().map(Url::as_str), wanted, "{entries} {url}");
        }
    }
}
