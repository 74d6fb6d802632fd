//! The proxy that the environment sets for checks, logins and commands.

use std::net::IpAddr;

use quorate_discovery::{Environment, Route};
use reqwest::Url;

/// The proxy for `url`. As in Go, requests within the machine take none.
pub fn proxy_for(url: &Url) -> Option<Url> {
    let route = Route::from_environment(&Environment::Process);
    route.proxy_for(url).filter(|_| !is_local(url))
}

fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    #[test]
    fn local_addresses_are_recognised() {
        for (url, wanted) in [
            ("http://127.1.2.3", true),
            ("http://0.0.0.0", true),
            ("http://[::1]:8500", true),
            ("http://localhost:8500", true),
            ("http://10.0.0.5:8500", false),
            ("http://localhost.example.org", false),
        ] {
            assert_eq!(super::is_local(&url.parse().unwrap()), wanted, "{url}");
        }
    }
}
