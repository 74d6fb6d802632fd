//! Checks the settings of the HTTP API.

use std::net::IpAddr;

use ipnet::IpNet;

use super::Checker;
use super::value::{COUNT_MAX, plain_text};
use crate::config::http::WRITE_BYTES_MAX;
use crate::config::{HttpConfig, UnixSockets};

/// The largest configurable value: together with its key it must fit into one write.
const VALUE_BYTES_MAX: usize = WRITE_BYTES_MAX - (64 << 10);

impl Checker<'_> {
    pub(super) fn http(&mut self) -> HttpConfig {
        let headers = self.pairs("http_config.response_headers");
        for (name, value) in &headers {
            if !is_header(name, &plain_text(value)) {
                let why =
                    format!("cannot be the value of a header {name:?}; take letters and digits");
                self.refuse("http_config.response_headers", value, why);
            }
        }
        HttpConfig {
            response_headers: headers
                .into_iter()
                .map(|(name, value)| (name, plain_text(&value)))
                .collect(),
            block_endpoints: self.blocked(),
            allow_write_from: self.networks("http_config.allow_write_http_from"),
            use_cache: self.get("http_config.use_cache"),
            max_conns_per_client: self.limit("limits.http_max_conns_per_client"),
            handshake_within: self.get("limits.https_handshake_timeout"),
            max_value_bytes: self.size("limits.kv_max_value_size"),
            max_txn_bytes: self.size("limits.txn_max_req_len"),
            default_wait: self.get("default_query_time"),
            max_wait: self.get("max_query_time"),
            discovery_max_stale: self.get("discovery_max_stale"),
            enable_debug: self.get("enable_debug"),
        }
    }

    /// Reads the blocked path prefixes. An empty prefix would block every path.
    fn blocked(&mut self) -> Vec<String> {
        const KEY: &str = "http_config.block_endpoints";
        let mut paths = Vec::new();
        for value in self.elements(KEY) {
            let path = plain_text(&value);
            if path.starts_with('/') {
                paths.push(path);
            } else {
                self.refuse(KEY, &value, "is no path; write it as /v1/agent/self");
            }
        }
        paths
    }

    /// Reads networks or single addresses.
    fn networks(&mut self, key: &'static str) -> Vec<IpNet> {
        let mut networks = Vec::new();
        for value in self.elements(key) {
            let text = plain_text(&value);
            let network = text.parse::<IpNet>();
            match network.or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
                Ok(network) => networks.push(network),
                Err(_no_network) => {
                    self.refuse(key, &value, "is no network; write it as 10.0.0.0/8");
                }
            }
        }
        networks
    }

    /// Reads a size limit. If it is larger than one write, it is reduced, with a warning.
    fn size(&mut self, key: &'static str) -> usize {
        let asked: usize = self.number(key, 0..=COUNT_MAX);
        if asked > VALUE_BYTES_MAX {
            self.report.warn(format!(
                "{key} = {asked} is too large; {VALUE_BYTES_MAX} is used, the largest possible write"
            ));
        }
        asked.min(VALUE_BYTES_MAX)
    }

    pub(super) fn unix_sockets(&mut self) -> UnixSockets {
        UnixSockets {
            user: self.get("unix_sockets.user"),
            group: self.get("unix_sockets.group"),
            mode: self.parse("unix_sockets.mode", |text| {
                let mode = u32::from_str_radix(text, 8).ok();
                mode.filter(|mode| *mode <= 0o7777)
                    .ok_or("is no mode; write octal digits such as 0660")
            }),
        }
    }
}

/// Whether this is a valid name and value of a header.
fn is_header(name: &str, value: &str) -> bool {
    let is_in_name = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    !name.is_empty() && name.bytes().all(is_in_name) && !value.chars().any(char::is_control)
}
