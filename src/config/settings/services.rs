//! Settings of services, checks and sessions.

use std::collections::BTreeMap;

use quorate_base::types::{Health, Loose};
use quorate_definitions::{CheckDefinition, DefinitionError, ServiceDefinition, WatchDefinition};
use serde_json::{Value, json};

use super::needs::TLS_FILES;
use super::reader::{COUNT_MAX, Reader};
use crate::ScriptChecks;

/// The error message for a script check that is configured while script checks are disabled.
const NO_SCRIPTS: &str = "runs a program, and scripts are disabled on this agent; to enable, configure \
                          'enable_local_script_checks' to true";

/// Watch types that only Consul's service mesh uses.
const MESH_WATCHES: [&str; 3] = ["agent_service", "connect_leaf", "connect_roots"];

settings! {
    /// Services on this node, each a block such as { name = "web" port = 80 }. `service` is an
    /// alias.
    "services" => definitions.services = |it| blocks(it, service), reloaded, nested;

    /// Checks of this node, or of the service in service_id, each a block. `check` is an alias.
    "checks" => definitions.checks = |it| blocks(it, check), reloaded, nested;

    /// Programs to run or URLs to call when data in the cluster changes, each a block such as {
    /// type = "key" key = "app/mode" args = ["/bin/reload"] }.
    "watches" => definitions.watches = |it| blocks(it, watch), reloaded, nested;

    /// Allow checks that run programs, including those registered through the API: every client of
    /// the API can then run any program. enable_local_script_checks is safer.
    "enable_script_checks" => script_checks = |it| Some(script_checks(it)),
        flag("enable-script-checks"), default("false"),
        show(|c| json!(c.script_checks == ScriptChecks::All));

    /// Allow checks that run programs if they are defined in configuration files.
    "enable_local_script_checks" => script_checks = |it| Some(script_checks(it)),
        flag("enable-local-script-checks"), default("false"),
        show(|c| json!(c.script_checks != ScriptChecks::Off));

    /// Maximum delay before a check's new output is written to the catalog when its status has
    /// not changed.
    "check_update_interval" => check_update_interval, default("5m");

    /// Maximum size of a check's stored output, in bytes.
    "check_output_max_size" => check_output_max_size = |it| it.number::<usize>(1..=COUNT_MAX),
        flag("check_output_max_size"), default("4096");

    /// Do not store the output of checks.
    "discard_check_output" => discard_check_output, default("false"), reloaded;

    /// Minimum session TTL.
    "session_ttl_min" => session_ttl_min, default("10s"), zero_is_default;

    /// Checks trust the CA of tls.internal_rpc instead of the operating system's CAs, and send the
    /// agent's certificate.
    "enable_agent_tls_for_checks" => enable_agent_tls_for_checks, default("false"), reloaded,
        needs(&[TLS_FILES]);
}

/// The result of parsing a service, check or watch block. On success, it holds the block's health
/// checks and a flag that is true if the block requests a sidecar proxy.
type Parsed = Result<(Vec<CheckDefinition>, bool), DefinitionError>;

fn service(block: Loose) -> Parsed {
    ServiceDefinition::read(block).map(|service| (service.checks, service.wants_sidecar))
}

fn check(block: Loose) -> Parsed {
    CheckDefinition::read(block).map(|check| (vec![check], false))
}

fn watch(block: Loose) -> Parsed {
    WatchDefinition::read(block, "/bin/sh").map(|_watch| (Vec::new(), false))
}

/// Validates the blocks of a setting with `parse`, and returns them as JSON.
fn blocks(it: &mut Reader<'_>, parse: fn(Loose) -> Parsed) -> Option<Vec<Value>> {
    let key = it.setting.key;
    let runs_scripts = script_checks(it) != ScriptChecks::Off;
    let mut all = Vec::new();
    for block in it.elements()? {
        // Conversion to JSON fails only if a map has a non-string key. Configuration keys are
        // always strings.
        let mut json = serde_json::to_value(block).unwrap_or_default();
        if key == "checks" {
            default_name_to_id(&mut json);
        }
        let [kind, name] = ["type", "name"].map(|field| json.get(field).and_then(Value::as_str));
        if let Some(kind) = kind.filter(|kind| key == "watches" && MESH_WATCHES.contains(kind)) {
            it.report.warn(format!(
                "watches: the type {kind} never fires: there is no service mesh"
            ));
            continue;
        }
        if let Some(state) = json.get("state").and_then(Value::as_str)
            && key == "watches"
            && !matches!(state, "" | "any")
            && Health::stored_for(state).is_err()
        {
            it.report.warn(format!(
                "watches: no check has the state {state:?}; use passing, warning, critical or any"
            ));
        }
        let subject = format!("{key}: `{}`", name.unwrap_or_default());
        if key == "services" && json.get("ai").is_some() {
            it.report.warn(format!(
                "{subject} has an `ai` block without effect: there is no service mesh"
            ));
        }
        let fields = Loose::new(json.clone()).map_err(DefinitionError::from);
        match fields.and_then(parse) {
            Err(why) => {
                let name = name.map_or_default(|name| format!(" ({name})"));
                it.refuse(block, format!("is invalid{name}: {why}"));
            }
            Ok((checks, _)) if !runs_scripts && checks.iter().any(|one| one.probe.is_script()) => {
                // `quorate validate` may see only some of the agent's files, and another file may
                // enable scripts. So warn instead of failing.
                if it.machine.is_placeholder {
                    it.report.warn(format!("{subject} {NO_SCRIPTS}"));
                } else {
                    it.refuse(block, NO_SCRIPTS);
                }
            }
            Ok((_, true)) => it.report.warn(format!(
                "{subject} gets no sidecar proxy: there is no service mesh"
            )),
            Ok((_, false)) => {}
        }
        all.push(json);
    }
    if key == "services" {
        warn_of_shared_ids(it, &all);
    }
    Some(all)
}

/// As in Consul, the last of several services with one id replaces the others.
fn warn_of_shared_ids(it: &mut Reader<'_>, services: &[Value]) {
    let mut by_id = BTreeMap::new();
    for json in services {
        if let Ok(fields) = Loose::new(json.clone())
            && let Ok(ServiceDefinition { service, .. }) = ServiceDefinition::read(fields)
            && by_id
                .insert(service.id.clone(), json)
                .is_some_and(|earlier| earlier != json)
        {
            it.report.warn_without_effect(format!(
                "services: several have the id `{}`, and only the last counts; give each its own `id`",
                service.id
            ));
        }
    }
}

fn script_checks(it: &Reader<'_>) -> ScriptChecks {
    if it.merged.is_on("enable_script_checks") {
        ScriptChecks::All
    } else if it.merged.is_on("enable_local_script_checks") {
        ScriptChecks::Local
    } else {
        ScriptChecks::Off
    }
}

/// If a check has no name, uses its ID as the name. Consul allows unnamed checks in configuration
/// files, but not in the API.
fn default_name_to_id(check: &mut Value) {
    let Ok(mut fields) = Loose::new(check.clone()) else {
        return;
    };
    if !fields.has("Name")
        && let (Some(id), Value::Object(check)) = (fields.take("ID"), check)
    {
        check.insert("name".to_owned(), id);
    }
}
