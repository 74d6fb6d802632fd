//! Settings for the agent's name and ids, and its data directory.

use serde_json::{Value, json};

use super::setting::Group::Identity;
use super::setting::{Kind, Setting};

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "node_name",
        Kind::Text,
        Identity,
        |c| json!(c.node_name.as_str()),
        "Name of this node, unique in its cluster. Without it, the host name.",
    )
    .flag("node"),
    Setting::new(
        "node_id",
        Kind::Text,
        Identity,
        |c| c.node_id.map_or(Value::Null, |id| json!(id.to_string())),
        "UUID of this node. Without it, the first start creates one and stores it in data_dir.",
    )
    .flag("node-id"),
    Setting::new(
        "datacenter",
        Kind::Text,
        Identity,
        |c| json!(c.datacenter.as_str()),
        "Datacenter of this node: letters, digits, - and _. It is converted to lower case.",
    )
    .flag("datacenter")
    .default("dc1"),
    Setting::new(
        "node_meta",
        Kind::Map,
        Identity,
        |c| json!(c.node_meta),
        "Metadata of this node in the catalogue: at most 64 pairs. Names have up to 128 letters, \
         digits, - and _, and don't begin with consul-. Values have up to 512 characters. The flag \
         takes name:value and may be repeated.",
    )
    .flag("node-meta")
    .reloaded(),
    Setting::new(
        "data_dir",
        Kind::Text,
        Identity,
        |c| json!(c.data_dir),
        "Directory for all data that must survive a restart. Required, except with -dev.",
    )
    .flag("data-dir"),
    Setting::new(
        "pid_file",
        Kind::Text,
        Identity,
        |c| json!(c.pid_file),
        "File that the process id is written to.",
    )
    .flag("pid-file"),
    Setting::new(
        "disable_host_node_id",
        Kind::Switch,
        Identity,
        |c| json!(c.disable_host_node_id),
        "Create a random node id. If false, it is derived from the machine's id, which cloned \
         machines and containers may share.",
    )
    .flag("disable-host-node-id")
    .default("true"),
    Setting::new(
        "auto_reload_config",
        Kind::Switch,
        Identity,
        |c| json!(c.auto_reload_config),
        "Reload within seconds after a configuration file or a certificate has changed.",
    )
    .flag("auto-reload-config")
    .default("false"),
];
