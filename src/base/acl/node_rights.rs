//! What a rule or a join token grants an enrolled node, beside the right to write its own node.

use serde::{Deserialize, Serialize};

use super::{Identity, Link, Links, template};
use crate::types::Loose;

/// Maximum number of services, and of policies, in one grant.
const NAMES_MAX: usize = 64;
/// Maximum length of a policy's name, in bytes.
const POLICY_BYTES_MAX: usize = 128;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRights {
    /// The services that the node may register. A name that ends with `*` stands for all that begin like it.
    pub services: Vec<String>,
    /// The names of policies. One that does not exist yet counts once it does.
    pub policies: Vec<String>,
    /// Whether the node may answer DNS queries.
    pub dns: bool,
}

impl NodeRights {
    /// Takes the fields `services`, `policies` and `dns` out of a rule or a request.
    pub fn take_from(block: &mut Loose) -> Result<Self, String> {
        let rights = Self {
            services: block.texts("services")?,
            policies: block.texts("policies")?,
            dns: block.flag("dns")?,
        };
        rights.check().map(|()| rights)
    }

    pub fn check(&self) -> Result<(), String> {
        if self.services.len().max(self.policies.len()) > NAMES_MAX {
            return Err("at most 64 services and 64 policies can be granted".to_owned());
        }
        for name in &self.services {
            if name == "*" {
                return Err(
                    "`*` would let a node pose as any service; grant a name, or a prefix \
                            such as app-*"
                        .to_owned(),
                );
            }
            // A prefix may end with a dash, which a name may not.
            let example = name.strip_suffix('*').map(|prefix| format!("{prefix}0"));
            let name = example.as_ref().unwrap_or(name);
            let service = template::find(template::SERVICE);
            if let Some(Err(why)) = service.map(|service| service.check_name(name)) {
                return Err(format!("a granted service {why}"));
            }
        }
        let is_fit = |name: &String| (1..=POLICY_BYTES_MAX).contains(&name.len());
        if !self.policies.iter().all(is_fit) {
            return Err("the name of a granted policy needs 1 to 128 bytes".to_owned());
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The links of the node's token. `policy_id` finds a policy by its name.
    ///
    /// A token with grants has its node as a templated policy instead of a node identity. That
    /// marks it for [`Self::were_granted`], and gives the same rights.
    pub fn links(
        &self,
        node: &str,
        datacenter: &str,
        policy_id: impl Fn(&str) -> Option<String>,
    ) -> Links {
        let identity = |template: &str, name: &str| Identity {
            template: template.to_owned(),
            name: name.to_owned(),
            datacenters: vec![datacenter.to_owned()],
        };
        let mut links = Links::default();
        if self.is_empty() {
            links.nodes.push(identity(template::NODE, node));
            return links;
        }
        links.templates.push(identity(template::NODE, node));
        let dns = self.dns.then(|| identity("builtin/dns", ""));
        links.templates.extend(dns);
        let services = self.services.iter();
        links.services = services.map(|it| identity(template::SERVICE, it)).collect();
        let ids = self.policies.iter().filter_map(|name| policy_id(name));
        let name = String::new;
        links.policies = ids.map(|id| Link { id, name: name() }).collect();
        links
    }

    /// Whether a node's token has had grants. Otherwise an operator may have added its links.
    pub const fn were_granted(links: &Links) -> bool {
        links.nodes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn grant_that_cannot_work_is_refused() {
        for (block, words) in [
            (json!({"services": ["*"]}), "any service"),
            (json!({"services": ["**"]}), "invalid name"),
            (json!({"services": ["a*b"]}), "invalid name"),
            (json!({"services": [""]}), "missing the name"),
            (json!({"policies": [""]}), "1 to 128"),
            (json!({"policies": vec!["a"; 65]}), "at most 64"),
        ] {
            let error = NodeRights::take_from(&mut Loose::new(block).unwrap()).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
