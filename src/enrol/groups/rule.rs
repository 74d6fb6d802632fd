//! Turns a stored group into a rule like those in the servers' files.
//!
//! A group comes through the API and ends up in backups. So it holds no provider's credentials, and cannot
//! make a server read a file, run a program, or send its own credentials to another host. Each server takes
//! such keys from its own `retry_join`.

use quorate_base::tls::sha256;
use quorate_base::types::chain;
use quorate_config::{Config, JoinRule, JoinSource};
use quorate_discovery::{Pairs, Query, read_pairs, write_pairs};
use quorate_state::enrolment::Group;
use serde_json::{Map, Value, json};

use super::show_digest;

/// The fields of a rule that a group may have as conditions.
const FIELDS: [&str; 16] = [
    "account",
    "audience",
    "issuer",
    "machines",
    "name",
    "name_prefix",
    "namespace",
    "object_id",
    "partition",
    "platform",
    "project",
    "role",
    "service_account",
    "sts_endpoint",
    "subscription",
    "tenant",
];

/// The keys of providers that choose machines.
const SELECTORS: [&str; 19] = [
    "addrs",
    "category_name",
    "ecs_family",
    "ecs_service",
    "field_selector",
    "filter",
    "instance_group",
    "label_key",
    "label_selector",
    "label_value",
    "name",
    "role",
    "stateful_set",
    "tag",
    "tag_key",
    "tag_name",
    "tag_value",
    "tags",
    "vm_scale_set",
];

/// The keys that say where to look, and which addresses count.
const SCOPES: [&str; 18] = [
    "addr",
    "addr_type",
    "address_type",
    "compartment_id",
    "ecs_cluster",
    "location",
    "namespace",
    "network",
    "organization",
    "project",
    "project_id",
    "project_name",
    "region",
    "resource_group",
    "service",
    "subscription_id",
    "zone",
    "zone_pattern",
];

/// The keys that choose machines by the one that asks.
const RELATIVE: [&str; 2] = ["group_of", "instance_id"];

pub(crate) fn rule_of(name: &str, group: &Group, config: &Config) -> Result<JoinRule, String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if !(1..=63).contains(&name.len()) || !name.bytes().all(is_plain) {
        return Err("a group's name has up to 63 letters, digits, dots or dashes".to_owned());
    }
    let mut fields = Map::new();
    for (field, value) in &group.conditions {
        let value = match field.as_str() {
            "machines" => with_access(value, config)?,
            field if FIELDS.contains(&field) => value.clone(),
            field => {
                return Err(format!(
                    "`{field}` is unknown, or works only in a rule in the servers' files"
                ));
            }
        };
        fields.insert(field.clone(), value.into());
    }
    if !group.networks.is_empty() {
        fields.insert("networks".to_owned(), json!(group.networks));
    }
    if !group.secrets.is_empty() {
        let digests: Vec<_> = group
            .secrets
            .iter()
            .map(|secret| show_digest(&sha256(secret)))
            .collect();
        fields.insert("group".to_owned(), name.into());
        fields.insert("token_digest".to_owned(), digests.join(",").into());
    }
    fields.insert("services".to_owned(), json!(group.rights.services));
    fields.insert("policies".to_owned(), json!(group.rights.policies));
    fields.insert("dns".to_owned(), group.rights.dns.into());
    JoinRule::parse(Value::Object(fields))
}

/// Refuses a rule about which a file would only cause a warning, because it can admit no machine or is unsafe.
pub(super) fn check(rule: &JoinRule) -> Result<(), String> {
    if let Some((what, remedy)) = rule.flaw() {
        return Err(format!("{what}: {remedy}"));
    }
    let machines = rule.of_token().and_then(|rule| rule.machines.as_ref());
    // Each server loads a plug-in by itself.
    match machines.filter(|text| !JoinSource::needs_plugin(text.expose())) {
        Some(text) => Query::parse(text.expose())
            .map(drop)
            .map_err(|error| format!("`machines`: {}", chain(&error))),
        None => Ok(()),
    }
}

/// Adds the keys of this server's own entry for the same provider, except those that choose machines.
fn with_access(machines: &str, config: &Config) -> Result<String, String> {
    let mut pairs = read_pairs(machines).map_err(|error| format!("`machines`: {error}"))?;
    let is_allowed =
        |key: &str| key == "provider" || SELECTORS.contains(&key) || SCOPES.contains(&key);
    if let Some((key, _)) = pairs.iter().find(|(key, _)| !is_allowed(key)) {
        return Err(format!(
            "`machines` of a stored group only chooses machines, so it cannot have `{key}`. The servers take \
             credentials, hosts and files from their own `retry_join` entry for that provider, or from their \
             environment. Otherwise write a rule for their files with `quorate secure-join lasting-token`"
        ));
    }
    if !selects(&pairs) {
        return Err(
            "`machines` needs a key that chooses the group's machines, such as a tag".to_owned(),
        );
    }
    let entries = config.retry_join.iter().chain(config.start_join.iter());
    let mut entries = entries.filter_map(|entry| read_pairs(entry).ok());
    let own = entries.find(|own| provider(own) == provider(&pairs));
    for (key, value) in own.unwrap_or_default() {
        let chooses = SELECTORS.contains(&key.as_str()) || RELATIVE.contains(&key.as_str());
        if !chooses && pairs.iter().all(|(stated, _)| *stated != key) {
            pairs.push((key, value));
        }
    }
    Ok(write_pairs(&pairs))
}

pub(super) fn provider(pairs: &Pairs) -> Option<&str> {
    let (_, name) = pairs.iter().find(|(key, _)| key == "provider")?;
    Some(name)
}

fn selects(pairs: &Pairs) -> bool {
    pairs
        .iter()
        .any(|(key, _)| SELECTORS.contains(&key.as_str()))
}

/// Whether a provider string finds the same machines from anywhere, and holds nothing of this server's own.
pub(super) fn is_portable(pairs: &Pairs) -> bool {
    let is_public = |key: &str| {
        ["provider", "port", "endpoint_type"].contains(&key)
            || SELECTORS.contains(&key)
            || SCOPES.contains(&key)
    };
    selects(pairs) && pairs.iter().all(|(key, _)| is_public(key))
}

#[cfg(test)]
mod tests {
    use super::super::testing::server;
    use super::*;

    fn group(field: &str, value: &str) -> Group {
        Group {
            conditions: [(field.to_owned(), value.to_owned())].into(),
            secrets: vec![[1; 32]],
            ..Group::default()
        }
    }

    #[test]
    fn list_has_the_servers_own_credentials_and_the_groups_filter() {
        let config = server(
            r#"retry_join = ["10.0.0.1", "provider=hetzner api_token=hunter2 location=fsn1 name=server"]"#,
        );
        let web = group("machines", r#"provider=hetzner label_selector="role=web""#);
        let rule = rule_of("web", &web, &config).unwrap();
        assert_eq!(
            rule.of_token().unwrap().machines.as_ref().unwrap().expose(),
            r#"provider=hetzner label_selector="role=web" api_token=hunter2 location=fsn1"#
        );
        assert!(!rule.demands().contains("hunter2"));
    }

    #[test]
    fn group_can_reach_neither_the_servers_disk_nor_their_credentials() {
        let config = server("");
        for (field, value, words) in [
            ("machines", "provider=exec command=id name=a", "`command`"),
            ("machines", "provider=file path=/etc/shadow", "`path`"),
            (
                "machines",
                "provider=hetzner name=a endpoint=http://a",
                "`endpoint`",
            ),
            ("machines", "provider=proxmox tag_name=a host=a", "`host`"),
            (
                "machines",
                "provider=hetzner name=a api_token=hunter2",
                "`api_token`",
            ),
            ("machines", "provider=hetzner", "such as a tag"),
            ("host", "https://a", "`host`"),
            ("token_file", "/etc/shadow", "`token_file`"),
        ] {
            let error = rule_of("web", &group(field, value), &config).unwrap_err();
            assert!(
                error.contains(words) && !error.contains("hunter2"),
                "{value}: {error}"
            );
        }
    }
}
