//! Settings of services, checks and sessions.

use serde_json::{Value, json};

use super::setting::Group::Services;
use super::setting::{Kind, Setting};
use super::shown;
use crate::config::ScriptChecks;

/// Only the names of definitions, because the rest may contain tokens and passwords.
fn names(definitions: &[Value]) -> Value {
    let name = |definition: &Value| {
        let keys = ["name", "id", "type"];
        let mut named = keys.iter().filter_map(|key| definition.get(key));
        named.next().cloned().unwrap_or_default()
    };
    definitions.iter().map(name).collect()
}

/// This group's rows in the table of settings.
pub(super) const ROWS: &[Setting] = &[
    Setting::new(
        "services",
        Kind::Blocks,
        Services,
        |c| names(&c.definitions.services),
        "Services on this node, each a block such as { name = \"web\" port = 80 }. `service` is \
         another name for it.",
    )
    .reloaded(),
    Setting::new(
        "checks",
        Kind::Blocks,
        Services,
        |c| names(&c.definitions.checks),
        "Checks of this node, or of the service in service_id, each a block. `check` is another \
         name for it.",
    )
    .reloaded(),
    Setting::new(
        "watches",
        Kind::Blocks,
        Services,
        |c| names(&c.definitions.watches),
        "Programs to run or URLs to call when data in the cluster changes, each a block such as { \
         type = \"key\" key = \"app/mode\" args = [\"/bin/reload\"] }.",
    )
    .reloaded(),
    Setting::new(
        "enable_script_checks",
        Kind::Switch,
        Services,
        |c| json!(c.script_checks == ScriptChecks::All),
        "Allow checks that run programs, including those registered through the API: every client \
         of the API can then run any program. enable_local_script_checks is safer.",
    )
    .flag("enable-script-checks")
    .default("false"),
    Setting::new(
        "enable_local_script_checks",
        Kind::Switch,
        Services,
        |c| json!(c.script_checks != ScriptChecks::Off),
        "Allow checks that run programs if they are defined in configuration files.",
    )
    .flag("enable-local-script-checks")
    .default("false"),
    Setting::new(
        "check_update_interval",
        Kind::Duration,
        Services,
        |c| shown(c.check_update_interval),
        "How long a new output of a check may wait before it is written to the catalogue, if the \
         check's state is unchanged.",
    )
    .default("5m"),
    Setting::new(
        "check_output_max_size",
        Kind::Integer,
        Services,
        |c| json!(c.check_output_max_size),
        "The most bytes that are kept of a check's output.",
    )
    .flag("check_output_max_size")
    .default("4096"),
    Setting::new(
        "discard_check_output",
        Kind::Switch,
        Services,
        |c| json!(c.discard_check_output),
        "Keep no output of checks.",
    )
    .default("false")
    .reloaded(),
    Setting::new(
        "session_ttl_min",
        Kind::Duration,
        Services,
        |c| shown(c.session_ttl_min),
        "The shortest TTL that a session may have.",
    )
    .default("10s"),
    Setting::new(
        "enable_agent_tls_for_checks",
        Kind::Switch,
        Services,
        |c| json!(c.enable_agent_tls_for_checks),
        "Checks trust the CA of tls.internal_rpc instead of the operating system's CAs, and send \
         the agent's certificate.",
    )
    .default("false")
    .reloaded(),
];
