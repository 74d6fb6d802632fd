//! The rule that admits a group of machines by a lasting token and by their addresses (ADR 64).

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_base::acl::{NodeRights, Secret};
use quorate_base::types::Loose;
use quorate_discovery::{ADDRESS_KEYS, HTTP_KEYS, is_secret, read_pairs};

use super::enrolment::{parse_digests, rule_field};
use super::network::parse_network;
use super::{JoinSource, mask};

/// The placeholder in `name` for what the provider's list calls a machine.
const INSTANCE_NAME: &str = "${instance_name}";
/// Maximum length of a group's name, in bytes: that of a DNS label.
const GROUP_BYTES_MAX: usize = 63;

/// An entry of `secure_join.rules` with a `token_digest`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRule {
    /// Identifies the rule, so that its other fields can change while its nodes stay enrolled.
    pub group: String,
    /// The SHA-256 digests of the tokens' secrets. There are two while a token is being replaced.
    pub digests: Vec<[u8; 32]>,
    /// A `provider=...` string, which may hold credentials.
    pub machines: Option<Secret>,
    networks: Vec<IpNet>,
    name: String,
    name_prefix: String,
    pub(crate) rights: NodeRights,
}

impl TokenRule {
    /// The fields that tell this kind of rule from that of a platform.
    pub(super) const FIELDS: [&str; 4] = ["group", "token_digest", "machines", "networks"];

    pub(super) fn parse(mut block: Loose) -> Result<Self, String> {
        let has_networks = block.has("networks");
        let networks = block.texts("networks").map_err(|error| error.to_string())?;
        if has_networks && networks.is_empty() {
            return Err("`networks` is empty; give it a value, or remove it".to_owned());
        }
        let networks = networks.iter().map(String::as_str).map(network);
        let machines = rule_field(&mut block, "machines")?;
        let rule = Self {
            group: rule_field(&mut block, "group")?,
            digests: parse_digests(&rule_field(&mut block, "token_digest")?).unwrap_or_default(),
            machines: (!machines.is_empty()).then(|| machines.trim().into()),
            networks: networks.collect::<Result<_, _>>()?,
            name: rule_field(&mut block, "name")?,
            name_prefix: rule_field(&mut block, "name_prefix")?,
            rights: NodeRights::take_from(&mut block)?,
        };
        if let Some(name) = block.left().next() {
            return Err(format!("`{name}` is unknown for a lasting token"));
        }
        rule.check()?;
        Ok(rule)
    }

    fn check(&self) -> Result<(), &'static str> {
        let is_plain = |text: &str| {
            let mut bytes = text.bytes();
            bytes.all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        };
        let machines = self.machines.as_ref().map(Secret::expose);
        let has_name = !self.name.is_empty();
        if !(1..=GROUP_BYTES_MAX).contains(&self.group.len()) || !is_plain(&self.group) {
            Err("it needs a `group`: a name of up to 63 letters, digits, dots or dashes")
        } else if self.digests.is_empty() {
            Err("it needs a `token_digest`, as `quorate secure-join lasting-token` prints it")
        } else if machines.is_none() && self.networks.is_empty() {
            Err("without `machines` or `networks`, its token would work from anywhere")
        } else if machines.is_some_and(|text| !JoinSource::is_query(text)) {
            Err("`machines` is no provider=... string; for fixed addresses, use `networks`")
        } else if has_name && !self.name_prefix.is_empty() {
            Err("`name` and `name_prefix` exclude each other")
        } else if machines.is_none() && self.name.contains(INSTANCE_NAME) {
            Err("only `machines` gives a machine an `instance_name`")
        } else if !is_plain(&self.name.replace(INSTANCE_NAME, "")) || !is_plain(&self.name_prefix) {
            Err("a name takes letters, digits, dots and dashes, and `name` also ${instance_name}")
        } else {
            Ok(())
        }
    }

    /// Whether `networks` allows a caller, or is not set.
    pub fn allows_address(&self, address: IpAddr) -> bool {
        self.networks.is_empty() || self.networks.iter().any(|range| range.contains(&address))
    }

    /// The name that a machine must take, unless it may have the name that it has `asked` for.
    pub fn other_name(&self, asked: &str, instance_name: &str) -> Option<String> {
        if self.name.is_empty() {
            let prefix = &self.name_prefix;
            let is_allowed = asked.to_lowercase().starts_with(&prefix.to_lowercase());
            return (!is_allowed).then(|| format!("{prefix}{instance_name}"));
        }
        let name = self.name.replace(INSTANCE_NAME, instance_name);
        (!name.eq_ignore_ascii_case(asked)).then_some(name)
    }

    /// A key in `machines` that has no value, as a template leaves it. Providers ignore such a key, so the
    /// list would have more machines than were meant. Keys that choose no machines do not count.
    pub fn empty_filter(&self) -> Option<String> {
        let pairs = read_pairs(self.machines.as_ref()?.expose()).ok()?;
        let (_, provider) = pairs.iter().find(|(key, _)| key == "provider")?;
        let is_filter = |key: &str| {
            let mut common = HTTP_KEYS.iter().chain(ADDRESS_KEYS);
            common.all(|it| it.name != key) && !key.ends_with("_file") && !is_secret(provider, key)
        };
        let mut pairs = pairs.iter();
        let (key, _) = pairs.find(|(key, value)| value.trim().is_empty() && is_filter(key))?;
        Some(key.clone())
    }

    /// Whether a node's record, or a token, could belong to either rule.
    pub(super) fn clashes_with(&self, other: &Self) -> bool {
        let mut digests = self.digests.iter();
        self.group == other.group || digests.any(|digest| other.digests.contains(digest))
    }

    /// What the rule demands of a machine, for people.
    pub(super) fn demands(&self) -> String {
        let networks: Vec<_> = self.networks.iter().map(ToString::to_string).collect();
        let machines = self.machines.as_ref();
        let machines = machines.map(|text| format!("'{}'", mask::query(text.expose())));
        let fields = [
            ("networks", networks.join(",")),
            ("machines", machines.unwrap_or_default()),
            ("name", self.name.clone()),
            ("name_prefix", self.name_prefix.clone()),
        ];
        let set = fields.iter().filter(|(_, value)| !value.is_empty());
        set.fold("token".to_owned(), |text, (field, value)| {
            format!("{text} {field}={value}")
        })
    }

    /// What the rule demands of a machine, without the provider's credentials.
    pub(super) fn conditions(&self) -> String {
        let machines = self.machines.as_ref();
        let machines = machines.map(|text| mask::query(text.expose()));
        let networks: Vec<_> = self.networks.iter().map(ToString::to_string).collect();
        let names = [&self.group, &self.name, &self.name_prefix];
        serde_json::json!([names, self.digests, machines, networks]).to_string()
    }
}

fn network(text: &str) -> Result<IpNet, String> {
    let text = text.trim();
    parse_network(text).map_err(|_invalid| {
        let shown = mask::brief(text);
        format!("`networks` has {shown:?}, which is no address or range such as 10.0.0.0/24")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn rule(more: &Value) -> Result<TokenRule, String> {
        let mut rule = json!({"group": "web", "token_digest": format!("sha256:{:064}", 0)});
        let fields = rule.as_object_mut().unwrap();
        fields.extend(more.as_object().unwrap().clone());
        TokenRule::parse(Loose::new(rule).unwrap())
    }

    #[test]
    fn invalid_condition_is_never_treated_as_absent() {
        let list = "provider=file path=a";
        for (fields, words) in [
            (json!({}), "from anywhere"),
            (json!({"machines": list, "networks": []}), "is empty"),
            (json!({"machines": " ", "networks": ["::1"]}), "is empty"),
            (json!({"machines": "10.0.0.1"}), "no provider"),
            (json!({"networks": ["10.0.0.0/33"]}), "no address"),
            (json!({"machines": list, "network": "::1"}), "unknown"),
            (json!({"machines": list, "token_digest": "a"}), "prints it"),
            (json!({"machines": list, "group": "a zone=b"}), "`group`"),
            (json!({"machines": list, "name_prefix": "a*"}), "letters"),
            (json!({"networks": ["::1"], "name": INSTANCE_NAME}), "only"),
        ] {
            let error = rule(&fields).unwrap_err();
            assert!(error.contains(words), "{fields}: {error}");
        }
    }

    #[test]
    fn key_without_a_value_is_an_empty_filter_unless_it_chooses_no_machines() {
        for (keys, wanted) in [
            (r#"label_selector="""#, Some("label_selector")),
            (r#"label_selector=web name=" ""#, Some("name")),
            (
                r#"label_selector=web api_token="" endpoint="" ca_file="" addr="""#,
                None,
            ),
        ] {
            let rule = rule(&json!({"machines": format!("provider=hetzner {keys}")})).unwrap();
            assert_eq!(rule.empty_filter().as_deref(), wanted, "{keys}");
        }
    }

    #[test]
    fn rule_hides_the_providers_credentials() {
        let rule = rule(&json!({"machines": "provider=hetzner api_token=hunter2"})).unwrap();
        assert!(!format!("{rule:?} {}", rule.conditions()).contains("hunter2"));
    }
}
