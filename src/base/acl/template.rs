//! Templated policies. Service and node identities are two of them.
//!
//! A template builds rules as data. So a name can hold any character, and never adds a rule.

use super::Level::{List, Read, Write};
use super::Resource::{Acl, Agent, Key, Mesh, Node, Operator, Query, Service, Session};
use super::{Level, Resource, Rule};

/// The template of a service identity.
pub const SERVICE: &str = "builtin/service";
/// The template of a node identity.
pub const NODE: &str = "builtin/node";
/// The template behind the read-only link of `quorate ui`.
pub const UI: &str = "builtin/ui";

/// A templated policy.
#[derive(Debug)]
pub struct Template {
    pub name: &'static str,
    /// The last digits of Consul's id for it.
    number: u8,
    pub description: &'static str,
    /// Rules for all names.
    common: &'static [(Resource, Level)],
    /// Write access to the given name, followed by each of these suffixes.
    named: &'static [(Resource, &'static str)],
    /// Access to the keys below a folder, in which `NAME` stands for the given name.
    folder: Option<(&'static str, Level)>,
}

pub const ALL: &[Template] = &[
    Template {
        name: SERVICE,
        number: 3,
        description: "Register a service, and discover all services and nodes",
        common: &[(Service, Read), (Node, Read)],
        named: &[(Service, ""), (Service, "-sidecar-proxy")],
        folder: None,
    },
    Template {
        name: NODE,
        number: 4,
        description: "Register a node and keep it in sync, as its agent does",
        common: &[(Service, Read)],
        named: &[(Node, "")],
        folder: None,
    },
    Template {
        name: "builtin/dns",
        number: 5,
        description: "Answer DNS queries for all services, nodes and prepared queries",
        common: &[(Node, Read), (Service, Read), (Query, Read)],
        named: &[],
        folder: None,
    },
    Template {
        name: "builtin/nomad-server",
        number: 6,
        description: "Run a Nomad server",
        common: &[(Acl, Write), (Agent, Read), (Node, Read), (Service, Write)],
        named: &[],
        folder: None,
    },
    Template {
        name: "builtin/api-gateway",
        number: 8,
        description: "Register an API gateway, and discover all services and nodes",
        common: &[(Mesh, Read), (Node, Read), (Service, Read)],
        named: &[(Service, "")],
        folder: None,
    },
    Template {
        name: "builtin/nomad-client",
        number: 9,
        description: "Run a Nomad client",
        common: &[(Agent, Read), (Node, Read), (Service, Write), (Key, Read)],
        named: &[],
        folder: None,
    },
    // Consul lacks these. Their numbers leave room for its future ones.
    Template {
        name: "builtin/vault",
        number: 101,
        description: "Run Vault, whose path and service have the given name",
        common: &[(Session, Write), (Agent, Read)],
        named: &[(Service, "")],
        folder: Some(("NAME/", Write)),
    },
    Template {
        name: "builtin/nomad",
        number: 102,
        description: "Run a Nomad server or client whose jobs log in by themselves",
        // After a restart, Nomad deregisters the services of ended jobs with its own token.
        common: &[(Agent, Read), (Node, Read), (Service, Write)],
        named: &[],
        folder: None,
    },
    Template {
        name: "builtin/patroni",
        number: 103,
        description: "Run Patroni, whose scope has the given name",
        common: &[(Session, Write)],
        named: &[(Service, "")],
        folder: Some(("service/NAME/", Write)),
    },
    Template {
        name: "builtin/consul-template",
        number: 104,
        description: "Read the keys in the folder with the given name, and discover all services and nodes",
        common: &[(Service, Read), (Node, Read)],
        named: &[],
        folder: Some(("NAME/", Read)),
    },
    Template {
        name: "builtin/traefik",
        number: 105,
        description: "Discover all services and nodes",
        common: &[(Service, Read), (Node, Read)],
        named: &[],
        folder: None,
    },
    Template {
        name: "builtin/prometheus",
        number: 106,
        description: "Discover all services and nodes, and read the agents' metrics",
        common: &[(Service, Read), (Node, Read), (Agent, Read)],
        named: &[],
        folder: None,
    },
    Template {
        name: "builtin/viewer",
        number: 107,
        description: "See the cluster's health, nodes, services and logs, but no keys",
        common: &[
            (Operator, Read),
            (Agent, Read),
            (Node, Read),
            (Service, Read),
        ],
        named: &[],
        folder: None,
    },
    Template {
        name: UI,
        number: 108,
        description: "Read what the web UI shows: health, catalog, keys, sessions and ACLs, but no credentials",
        common: &[
            (Operator, Read),
            (Agent, Read),
            (Node, Read),
            (Service, Read),
            (Key, List),
            (Session, Read),
            (Acl, Read),
        ],
        named: &[],
        folder: None,
    },
];

pub fn find(name: &str) -> Option<&'static Template> {
    ALL.iter().find(|template| template.name == name)
}

impl Template {
    pub fn id(&self) -> String {
        super::object::builtin_id(self.number)
    }

    /// Whether it needs the variable `Name`.
    pub const fn takes_name(&self) -> bool {
        !self.named.is_empty() || self.folder.is_some()
    }

    /// A service's name may end with `*`, which grants a prefix. Only enrolment writes such a name, because
    /// [`Self::check_name`] refuses it.
    pub fn rules(&self, name: &str) -> Vec<Rule> {
        let prefix = name.strip_suffix('*').filter(|_| self.name == SERVICE);
        let named = self.named.iter().map(|(resource, suffix)| {
            let name = prefix.map_or_else(|| format!("{name}{suffix}"), str::to_owned);
            Rule {
                is_prefix: prefix.is_some(),
                ..Rule::new(*resource, &name, Write)
            }
        });
        let common = self.common.iter();
        let common = common.map(|(resource, level)| Rule::new(*resource, "", *level));
        let folder = self.folder.map(|(folder, level)| Rule {
            is_prefix: true,
            ..Rule::new(Key, &folder.replace("NAME", name), level)
        });
        named.chain(folder).chain(common).collect()
    }

    /// Checks the variable `Name`. Unlike in Consul, a node may have any name.
    pub fn check_name(&self, name: &str) -> Result<(), &'static str> {
        let is_edge = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_label = name.chars().all(|c| is_edge(c) || matches!(c, '-' | '_'))
            && name.starts_with(is_edge)
            && name.ends_with(is_edge);
        if !self.takes_name() || (name.len() <= 256 && is_label) {
            Ok(())
        } else if name.is_empty() {
            Err("is missing the name")
        } else if self.folder.is_some() {
            let is_path = name.len() <= 256 && !name.split('/').any(str::is_empty);
            is_path
                .then_some(())
                .ok_or("has an invalid name. Give at most 256 bytes, without a slash at either end")
        } else if self.name == NODE {
            Ok(())
        } else {
            Err(
                "has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed",
            )
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn folder_may_be_nested_and_have_any_case() {
        let template = super::find("builtin/consul-template").unwrap();
        for (name, is_valid) in [("config/Shop_DB.1", true), ("app/", false), ("/", false)] {
            assert_eq!(template.check_name(name).is_ok(), is_valid, "{name}");
        }
    }
}
