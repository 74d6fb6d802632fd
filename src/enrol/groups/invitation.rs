//! The flags with which a new machine of a group finds and recognises the servers. None is a secret.

use std::net::SocketAddr;

use quorate_config::{Config, JoinRule, JoinSource};
use quorate_discovery::read_pairs;
use quorate_state::enrolment::Digest;
use serde_json::json;

use super::rule::{is_portable, provider};
use super::show_digest;

const GOSSIP_PORT: u16 = 8301;
const SERVER_PORT: u16 = 8300;

/// Each flag has the form `-name=value`. `servers` are the gossip addresses of today's servers.
pub(super) fn flags(
    config: &Config,
    servers: &[SocketAddr],
    rule: &JoinRule,
    pin: &Digest,
) -> Vec<String> {
    let mut flags = Vec::new();
    if let Some(rule) = rule.of_platform() {
        let audience = rule
            .get("audience")
            .map(|audience| format!(", audience = {}", json!(audience)));
        let (platform, audience) = (rule.platform.as_str(), audience.unwrap_or_default());
        flags.push(format!("-ca-digest={}", show_digest(pin)));
        flags.push(format!(
            "-hcl=secure_join {{ platform = \"{platform}\"{audience} }}"
        ));
    }
    flags.push(format!("-datacenter={}", config.datacenter));
    // The servers' certificates are for a name in this domain.
    let (domain, port) = (config.dns.domain.trim_end_matches('.'), config.ports.server);
    flags.extend((domain != "consul").then(|| format!("-domain={domain}")));
    flags.extend((port != SERVER_PORT).then(|| format!("-server-port={port}")));
    let sources = join_sources(config, servers, rule).into_iter();
    flags.extend(sources.map(|source| format!("-retry-join={source}")));
    flags
}

/// A client uses its own gossip port for an entry without one, so an unusual port is written out.
fn join_sources(config: &Config, servers: &[SocketAddr], rule: &JoinRule) -> Vec<String> {
    let port = config.ports.serf_lan;
    let (mut queries, mut names, mut addresses) = (Vec::new(), Vec::new(), servers.to_vec());
    for entry in config.retry_join.iter().chain(config.start_join.iter()) {
        match JoinSource::parse(entry) {
            Ok(JoinSource::Query(query)) if can_ask(rule, query) => {
                let is_complete = port == GOSSIP_PORT || query.contains(" port=");
                queries.push(if is_complete {
                    query.to_owned()
                } else {
                    format!("{query} port={port}")
                });
            }
            Ok(JoinSource::Address(address)) => match address.to_socket_addr(port) {
                Some(address) => addresses.push(address),
                None => names.push(with_port(address.host(), address.port().unwrap_or(port))),
            },
            _ => {}
        }
    }
    // Addresses go out of date in an image. But a name may resolve only on the servers, so it needs them.
    if queries.is_empty() {
        addresses.sort();
        addresses.dedup();
        names.extend(addresses.iter().map(|address| match address.port() {
            GOSSIP_PORT => address.ip().to_string(),
            _ => address.to_string(),
        }));
    }
    [queries, names].concat()
}

fn with_port(host: &str, port: u16) -> String {
    match port {
        GOSSIP_PORT => host.to_owned(),
        _ => format!("{host}:{port}"),
    }
}

/// Whether a client of this rule can make the lookup. Only a cloud identity gives it access to a cloud's API.
fn can_ask(rule: &JoinRule, query: &str) -> bool {
    let platform = rule.of_platform().map(|rule| rule.platform.as_str());
    read_pairs(query).is_ok_and(|pairs| {
        let name = provider(&pairs);
        let has_access = matches!(name, Some("dns" | "srv"))
            || platform.is_some() && (name == platform || name == Some("auto"));
        has_access && is_portable(&pairs)
    })
}

#[cfg(test)]
mod tests {
    use super::super::testing::server;
    use super::*;

    fn line(settings: &str, rule: &serde_json::Value) -> String {
        let config = server(settings);
        let servers = [SocketAddr::new([10, 0, 0, 1].into(), config.ports.serf_lan)];
        flags(
            &config,
            &servers,
            &JoinRule::parse(rule.clone()).unwrap(),
            &[0; 32],
        )
        .join(" ")
    }

    #[test]
    fn client_gets_only_join_sources_that_it_can_use() {
        let token =
            json!({"group": "web", "token_digest": show_digest(&[0; 32]), "networks": ["::1"]});
        let aws = json!({"platform": "aws", "account": "123456789012", "role": "web"});
        let by_tag = "provider=aws tag_key=role tag_value=server";
        let with_key = format!("{by_tag} access_key_id=a secret_access_key=hunter2");
        for (entry, rule, wanted) in [
            ("10.0.0.2", &token, "10.0.0.1 -retry-join=10.0.0.2"),
            (
                "servers.example.org",
                &token,
                "servers.example.org -retry-join=10.0.0.1",
            ),
            (
                "provider=dns name=a.example.org",
                &token,
                "provider=dns name=a.example.org",
            ),
            (
                "provider=hetzner name=a api_token=hunter2",
                &token,
                "10.0.0.1",
            ),
            (by_tag, &token, "10.0.0.1"),
            (by_tag, &aws, by_tag),
            (&with_key, &aws, "10.0.0.1"),
            // It stands for the scaling group of the machine that asks.
            ("provider=auto", &aws, "10.0.0.1"),
        ] {
            let line = line(&format!("retry_join = [{entry:?}]"), rule);
            assert_eq!(
                line.split_once("-retry-join=").unwrap().1,
                wanted,
                "{entry}"
            );
        }
        let unusual =
            "datacenter = \"fra\"\ndomain = \"corp\"\nports { server = 9300, serf_lan = 9301 }";
        assert_eq!(
            line(unusual, &token),
            "-datacenter=fra -domain=corp -server-port=9300 -retry-join=10.0.0.1:9301"
        );
    }
}
