//! Settings for the agent's name and ids, and its data directory.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr as _;

use quorate_base::types::{Datacenter, NodeId, NodeName};

use super::reader::Reader;
use crate::ConfigError;

/// Limits for the `node_meta` setting: the number of pairs, and the lengths of names and values.
/// They match Consul's.
const META_PAIRS_MAX: usize = 64;
const META_NAME_CHARS_MAX: usize = 128;
const META_VALUE_CHARS_MAX: usize = 512;

settings! {
    /// Name of this node, unique in its cluster. Defaults to the host name.
    "node_name" => node_name = node_name, flag("node");

    /// UUID of this node. By default, one is generated at the first start and stored in data_dir.
    "node_id" => node_id = |it| it.parse(NodeId::from_str), flag("node-id");

    /// Datacenter of this node: letters, digits, - and _. It is converted to lower case.
    "datacenter" => datacenter = |it| it.parse_required(Datacenter::from_str),
        flag("datacenter"), default("dc1");

    /// Metadata of this node in the catalog: at most 64 pairs. The flag takes name:value and may be
    /// repeated.
    "node_meta" => node_meta = node_meta, flag("node-meta"), reloaded;

    /// Directory for all data that must survive a restart. Required, except with -dev.
    "data_dir" => data_dir = data_dir, flag("data-dir");

    /// File that the process id is written to.
    "pid_file" => pid_file, flag("pid-file");

    /// If true, a new node gets a random id. If false, the node id is derived from the machine's
    /// id, which cloned machines and containers may share.
    "disable_host_node_id" => disable_host_node_id, flag("disable-host-node-id"), default("true");

    /// Reload within seconds after a configuration file or a certificate has changed.
    "auto_reload_config" => auto_reload_config, flag("auto-reload-config"), default("false");
}

fn node_name(it: &mut Reader<'_>) -> Option<NodeName> {
    if it.text().is_some() {
        return it.parse(|text| text.trim().parse::<NodeName>());
    }
    let host_name = it.machine.host_name.as_deref().unwrap_or_default();
    let hint = match host_name.parse() {
        Ok(name) => return Some(name),
        Err(_) if host_name.is_empty() => "this machine has no host name".to_owned(),
        Err(why) => format!("the host name cannot be used: {why}"),
    };
    it.report.error(ConfigError::Missing {
        key: "node_name",
        hint: format!("{hint}; set -node or node_name"),
    });
    None
}

fn node_meta(it: &mut Reader<'_>) -> Option<BTreeMap<String, String>> {
    let meta = it.map(|name, value| match check_pair(name, value) {
        Ok(()) => Ok(value.to_owned()),
        Err(why) => Err(format!("for {name:?} {why}")),
    });
    let pairs = it.value()?.as_dict()?;
    if pairs.len() > META_PAIRS_MAX {
        let why = format!("is one of {} pairs; at most 64 are allowed", pairs.len());
        it.refuse(pairs.values().next_back()?, why);
    }
    meta
}

fn data_dir(it: &mut Reader<'_>) -> Option<PathBuf> {
    let path = it.text().map(PathBuf::from);
    if it.config.dev && path.is_some() {
        it.report
            .warn("data_dir has no effect with -dev: everything is kept in memory");
    }
    if !it.config.dev && path.is_none() {
        it.report.error(ConfigError::Missing {
            key: "data_dir",
            hint: "set -data-dir or data_dir, or use -dev to keep everything in memory".to_owned(),
        });
    }
    path.filter(|_| !it.config.dev)
}

fn check_pair(name: &str, value: &str) -> Result<(), &'static str> {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if name.is_empty() || !name.chars().all(is_valid) {
        return Err("has a name with characters other than letters, digits, - and _");
    }
    if name.chars().count() > META_NAME_CHARS_MAX {
        return Err("has a name of more than 128 characters");
    }
    if name.starts_with("consul-") {
        return Err("has a name that begins with consul-, which is reserved");
    }
    if value.chars().count() > META_VALUE_CHARS_MAX {
        return Err("is longer than 512 characters");
    }
    Ok(())
}
