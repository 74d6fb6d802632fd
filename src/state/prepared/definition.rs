//! The definition of a prepared query: its fields, their validation, and templates.
//!
//! The structs are stored and sent between agents, and their serde names are those of Consul's JSON.

use std::collections::BTreeMap;

use quorate_base::acl::{HIDDEN, Secret};
use quorate_base::types::{Datacenter, Health, Loose, LooseError, duration, encoded_len};
use regex_lite::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use crate::Instance;

/// Maximum length of a query's name, and of a name that is looked up, in bytes. DNS allows half.
pub(super) const NAME_BYTES_MAX: usize = 512;

/// Maximum size in bytes of a definition, and of its compiled regular expression. Together with
/// [`NAME_BYTES_MAX`], it bounds what a template can expand to.
const DEFINITION_BYTES_MAX: usize = 64 << 10;

/// A stored lookup of healthy service instances.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PreparedQuery {
    /// A UUID in lower case.
    #[serde(rename = "ID")]
    pub id: String,
    /// For a template, the prefix of the names that it serves.
    pub name: String,
    /// The session with which the query ends; empty for none.
    pub(crate) session: String,
    /// The token with which the query runs. If it is empty, the caller's applies.
    pub token: Secret,
    pub(crate) template: Template,
    pub service: Lookup,
    #[serde(rename = "DNS")]
    pub dns: Dns,
    pub create_index: u64,
    pub modify_index: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Template {
    /// `name_prefix_match`, or empty if the query is no template.
    #[serde(rename = "Type")]
    kind: String,
    regexp: String,
    remove_empty_tags: bool,
}

/// Which instances a query returns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Lookup {
    pub service: String,
    failover: Failover,
    only_passing: bool,
    #[serde(rename = "IgnoreCheckIDs")]
    ignore_check_ids: Vec<String>,
    pub(super) near: String,
    /// A tag that starts with `!` must be absent.
    tags: Vec<String>,
    node_meta: BTreeMap<String, String>,
    service_meta: BTreeMap<String, String>,
    /// Asks for proxies of the service mesh, so nothing is found.
    connect: bool,
    /// Asks for a peered cluster, so nothing is found.
    peer: String,
}

/// Other datacenters to try while no instance is healthy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Failover {
    nearest_n: u32,
    datacenters: Vec<String>,
    targets: Vec<BTreeMap<String, String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dns {
    /// A duration such as `10s`. If it is empty, `dns_config.service_ttl` applies.
    #[serde(rename = "TTL")]
    pub ttl: String,
}

impl PreparedQuery {
    /// Reads Consul's JSON, without the indexes. Checks only the types of the fields.
    pub fn parse(body: &mut Loose) -> Result<Self, LooseError> {
        let mut service = body.object("Service")?.unwrap_or_default();
        Self::parse_parts(body, &mut service)
    }

    /// Like [`Self::parse`], with the object `Service` apart. Unknown fields remain in both.
    pub fn parse_parts(body: &mut Loose, service: &mut Loose) -> Result<Self, LooseError> {
        let mut template = body.object("Template")?.unwrap_or_default();
        let mut failover = service.object("Failover")?.unwrap_or_default();
        let target = |mut given: Loose| {
            let fields = ["Peer", "Datacenter"].into_iter();
            let fields = fields.map(|name| Ok((name.to_owned(), given.text(name)?)));
            fields.collect::<Result<_, LooseError>>()
        };
        let targets = failover.objects("Targets")?.into_iter().map(target);
        Ok(Self {
            id: body.text("ID")?.to_ascii_lowercase(),
            name: body.text("Name")?,
            session: body.text("Session")?.to_ascii_lowercase(),
            token: body.text("Token")?.as_str().into(),
            template: Template {
                kind: template.text("Type")?,
                regexp: template.text("Regexp")?,
                remove_empty_tags: template.flag("RemoveEmptyTags")?,
            },
            service: Lookup {
                service: service.text("Service")?,
                failover: Failover {
                    nearest_n: failover.number("NearestN")?.unwrap_or_default(),
                    datacenters: failover.texts("Datacenters")?,
                    targets: targets.collect::<Result<_, _>>()?,
                },
                only_passing: service.flag("OnlyPassing")?,
                ignore_check_ids: service.texts("IgnoreCheckIDs")?,
                near: service.text("Near")?,
                tags: service.texts("Tags")?,
                node_meta: service.map("NodeMeta")?,
                service_meta: service.map("ServiceMeta")?,
                connect: service.flag("Connect")?,
                peer: service.text("Peer")?,
            },
            dns: Dns {
                ttl: body.object("DNS")?.unwrap_or_default().text("TTL")?,
            },
            ..Self::default()
        })
    }

    /// Checks everything that does not depend on the state.
    pub fn validate(&self) -> Result<(), String> {
        let ttl = &self.dns.ttl;
        Err(if self.known_as().is_none() && self.session.is_empty() {
            "Must be bound to a session".to_owned()
        } else if self.service.service.is_empty() {
            "Must provide a Service name to query".to_owned()
        } else if self.token.expose() == HIDDEN {
            "Bad Token: it is the placeholder for a hidden token; send the real one".to_owned()
        } else if self.name.len() > NAME_BYTES_MAX {
            format!("the name exceeds {NAME_BYTES_MAX} bytes")
        } else if encoded_len(self) > DEFINITION_BYTES_MAX {
            format!("it exceeds {DEFINITION_BYTES_MAX} bytes")
        } else if !ttl.is_empty() && (ttl.starts_with('-') || duration::parse(ttl).is_none()) {
            format!("Bad DNS TTL '{ttl}': use a duration such as 10s")
        } else {
            return self.render(&self.name).map(drop);
        })
    }

    /// Says which part of the definition has no effect in Quorate, if any.
    pub fn unsupported(&self) -> Option<&'static str> {
        if self.service.is_remote() {
            Some("it finds nothing, because Connect and Peer need the service mesh")
        } else {
            (self.service.near == "_ip").then_some("Near = \"_ip\" does not sort the results")
        }
    }

    /// What anyone who runs the query may know of it.
    pub(super) fn outline(self) -> Self {
        let mut outline = Self::default();
        (outline.service.service, outline.dns) = (self.service.service, self.dns);
        outline.service.failover = self.service.failover;
        outline
    }

    pub(super) const fn is_template(&self) -> bool {
        !self.template.kind.is_empty()
    }

    /// The name for lookups and ACL rules. A query without one can be reached only by its id. The
    /// name of a template may be empty.
    pub(crate) fn known_as(&self) -> Option<&str> {
        (self.is_template() || !self.name.is_empty()).then_some(&self.name)
    }

    /// Fills in a template for the name that was looked up. Other queries stay as they are.
    pub(super) fn render(&self, name: &str) -> Result<Self, String> {
        let mut query = self.clone();
        match self.template.kind.as_str() {
            "" => return Ok(query),
            "name_prefix_match" => {}
            other => return Err(format!("Bad Template.Type '{other}'")),
        }
        let groups = self.regex()?.and_then(|regex| regex.captures(name));
        let variable = |expression: &str| match expression {
            "name.full" => Some(name),
            "name.prefix" => Some(self.name.as_str()),
            "name.suffix" => name.get(self.name.len()..),
            "agent.segment" => Some(""),
            call => {
                let number = call.strip_prefix("match(")?.strip_suffix(')')?;
                let number = number.trim().parse().ok()?;
                let group = groups.as_ref().and_then(|groups| groups.get(number));
                Some(group.map_or("", |group| group.as_str()))
            }
        };
        let lookup = &mut query.service;
        let texts = [&mut lookup.service, &mut lookup.near, &mut lookup.peer].into_iter();
        let texts = texts
            .chain(&mut lookup.tags)
            .chain(&mut lookup.ignore_check_ids)
            .chain(&mut lookup.failover.datacenters)
            .chain(lookup.node_meta.values_mut())
            .chain(lookup.service_meta.values_mut());
        for text in texts {
            *text = interpolate(text, variable).ok_or_else(|| {
                format!("Bad format '{text}': use name.full, name.prefix, name.suffix or match(N)")
            })?;
        }
        if self.template.remove_empty_tags {
            lookup.tags.retain(|tag| !tag.is_empty());
        }
        Ok(query)
    }

    fn regex(&self) -> Result<Option<Regex>, String> {
        let text = Some(&self.template.regexp).filter(|text| !text.is_empty());
        let build = |text: &String| {
            let mut builder = RegexBuilder::new(text);
            builder.size_limit(DEFINITION_BYTES_MAX).build()
        };
        let regex = text.map(build).transpose();
        regex.map_err(|error| format!("Bad Regexp: {error}"))
    }
}

/// Replaces each `${...}`; `$${` stands for a literal `${`. `None` if an expression is invalid.
fn interpolate<'a>(mut rest: &str, variable: impl Fn(&str) -> Option<&'a str>) -> Option<String> {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once("${") {
        text.push_str(before);
        rest = if before.ends_with('$') {
            text.push('{');
            after
        } else {
            let (expression, after) = after.split_once('}')?;
            text.push_str(variable(expression.trim())?);
            after
        };
    }
    Some(text + rest)
}

impl Lookup {
    const fn is_remote(&self) -> bool {
        self.connect || !self.peer.is_empty()
    }

    /// Whether the query names other datacenters to try.
    pub fn fails_over(&self) -> bool {
        self.failover != Failover::default()
    }

    /// The datacenters to try, in order and each once. `known` has the nearest first.
    pub fn failover_order<'a>(&self, known: &'a [Datacenter]) -> Vec<&'a Datacenter> {
        let nearest = usize::try_from(self.failover.nearest_n).unwrap_or(usize::MAX);
        let mut order: Vec<&Datacenter> = known.iter().take(nearest).collect();
        let targets = self.failover.targets.iter();
        let targets = targets.filter_map(|target| target.get("Datacenter"));
        for name in self.failover.datacenters.iter().chain(targets) {
            let found = known.iter().find(|it| it.as_str() == name);
            order.extend(found.filter(|it| !order.contains(it)));
        }
        order
    }

    /// Whether an instance of the service belongs in the result.
    pub fn accepts(&self, instance: &Instance) -> bool {
        let service = &instance.service.service;
        let has_tag = |tag: &str| service.tags.iter().any(|own| own.eq_ignore_ascii_case(tag));
        let fits = |tag: &String| match tag.strip_prefix('!') {
            Some(tag) => !has_tag(tag),
            None => has_tag(tag),
        };
        let has_all = |own: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>| {
            wanted.iter().all(|(key, it)| own.get(key) == Some(it))
        };
        let checks = instance.checks.iter().map(|entry| &entry.check);
        let mut checks = checks.filter(|check| !self.ignore_check_ids.contains(&check.id));
        let is_healthy = checks.all(|check| match check.status {
            Health::Passing => true,
            Health::Warning => !self.only_passing,
            Health::Critical => false,
        });
        is_healthy
            && !self.is_remote()
            && self.tags.iter().all(fits)
            && has_all(&instance.node.info.meta, &self.node_meta)
            && has_all(&service.meta, &self.service_meta)
    }
}
