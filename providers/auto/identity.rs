//! This machine's identity and group, whichever cloud, pod or task they were read from.

use std::net::IpAddr;
use std::path::Path;

use super::NAME;
use super::plan::Pairs;
use crate::{Host, Instance, Kind, Lookup, ResolveError};

/// Maximum size of a local file. cloud-init's instance data is about 20 KiB.
const FILE_BYTES_MAX: usize = 1 << 20;

/// This machine's identity, location and group.
#[derive(Debug, Default)]
pub(super) struct ThisMachine {
    /// The machine's id, in the form that appears in lookup results.
    pub(super) id: Option<String>,
    /// The machine's name. Identifies the machine in a lookup's results if its id is unknown.
    pub(super) name: Option<String>,
    /// The machine's addresses. Each identifies the machine in results that have no ids, such as
    /// DNS records.
    pub(super) ips: Vec<IpAddr>,
    /// The `key=value` pairs that restrict a query to this machine's region, project or the like.
    pub(super) location: Pairs,
    pub(super) group: Group,
    /// `true` if this machine is known to have the tag that the query searches for.
    pub(super) has_tag: bool,
}

/// How to find the other members of this machine's instance group, such as an Auto Scaling group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Group {
    /// Pass this machine's id to the provider. The provider then finds the machine's group.
    #[default]
    ById,
    /// List the group's members by running a query with these `key=value` pairs.
    Of(Pairs),
    /// All machines in the group share the same value for a tag. Holds the tag's name, and the
    /// wildcard that a query uses to match any value.
    Tagged(&'static str, &'static str),
}

impl ThisMachine {
    /// Whether an instance is this machine.
    pub(super) fn is(&self, instance: &Instance) -> bool {
        let same = |id: &String| {
            let local = self.id.as_deref();
            local.is_some_and(|local| local.eq_ignore_ascii_case(id))
        };
        let mut hosts = instance.addresses.iter().map(|address| &address.host);
        instance.id.as_ref().is_some_and(same)
            || (self.name.is_some() && self.name == instance.name)
            || hosts.any(|host| matches!(host, Host::Ip(ip) if self.ips.contains(ip)))
    }

    /// Whether this machine is among the instances.
    pub(super) fn is_among(&self, instances: &[Instance]) -> bool {
        instances.iter().any(|instance| self.is(instance))
    }

    /// Identifies the machine in messages: its id, else its name, else its address.
    pub(super) fn label(&self) -> String {
        let ip = self.ips.first().map(ToString::to_string);
        self.id
            .clone()
            .or_else(|| self.name.clone())
            .or(ip)
            .unwrap_or_default()
    }
}

pub(super) async fn file(lookup: Lookup<'_>, path: &str) -> Option<String> {
    let file = lookup
        .io
        .files()
        .read(Path::new(path), FILE_BYTES_MAX)
        .await;
    String::from_utf8(file.ok()?.bytes).ok()
}

pub(super) fn no_group_error(group: &str, id: &str) -> ResolveError {
    let cause = format!(
        "{id} is in no {group}; add `tag_key` and `tag_value`, and tag the machines to match"
    );
    ResolveError::new(Kind::Query, NAME, "find the group of this machine").with("cause", &cause)
}
