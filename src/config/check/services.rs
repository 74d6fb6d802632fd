//! Checks the settings of services, checks and the web page.

use serde_json::Value;

use super::Checker;
use crate::config::{Definitions, ScriptChecks, UiConfig};
use crate::definition::{CheckDefinition, DefinitionError, ServiceDefinition, WatchDefinition};
use crate::types::Loose;

/// The error for a block that runs a program while scripts are disabled.
const NO_SCRIPTS: &str = "runs a program, and scripts are disabled on this agent; to enable, configure \
                          'enable_script_checks' or 'enable_local_script_checks' to true";

/// Types of watches that Consul has for its proxies.
const MESH_WATCHES: [&str; 3] = ["agent_service", "connect_leaf", "connect_roots"];

/// Checks a block. Returns the checks in it, and whether it wants a proxy.
type ReadBlock = fn(Loose) -> Result<(Vec<CheckDefinition>, bool), DefinitionError>;

impl Checker<'_> {
    pub(super) fn definitions(&mut self) -> Definitions {
        let services = self.blocks("services", |block| {
            let service = ServiceDefinition::read(block)?;
            Ok((service.checks, service.wants_sidecar))
        });
        let checks = self.blocks("checks", |block| {
            Ok((vec![CheckDefinition::read(block)?], false))
        });
        Definitions {
            services,
            checks,
            watches: self.blocks("watches", |block| {
                WatchDefinition::read(block).map(|_watch| (Vec::new(), false))
            }),
        }
    }

    /// The blocks of a setting as JSON.
    fn blocks(&mut self, key: &'static str, read: ReadBlock) -> Vec<Value> {
        let runs_scripts = self.script_checks() != ScriptChecks::Off;
        let mut all = Vec::new();
        for block in self.elements(key) {
            // This fails only for keys that are not strings, and there are none.
            let mut shown = serde_json::to_value(&block).unwrap_or_default();
            if key == "checks" {
                name_after_id(&mut shown);
            }
            let kind = shown.get("type").and_then(Value::as_str);
            if let Some(kind) = kind.filter(|kind| key == "watches" && MESH_WATCHES.contains(kind))
            {
                self.report.warn(format!(
                    "watches: the type {kind} never fires: there is no service mesh"
                ));
                continue;
            }
            let asked = Loose::new(shown.clone()).map_err(DefinitionError::from);
            match asked.and_then(read) {
                Err(why) => {
                    let name = shown.get("name").and_then(Value::as_str);
                    let name = name.map_or_else(String::new, |name| format!(" ({name})"));
                    self.refuse(key, &block, format!("is refused{name}: {why}"));
                }
                Ok((checks, _))
                    if !runs_scripts && checks.iter().any(|it| it.probe.is_script()) =>
                {
                    // If a file is checked alone, the setting that enables scripts may be in
                    // another file.
                    if self.machine.is_any {
                        let name = shown
                            .get("name")
                            .and_then(Value::as_str)
                            .unwrap_or_default();
                        self.report.warn(format!("{key}: `{name}` {NO_SCRIPTS}"));
                        all.push(shown);
                    } else {
                        self.refuse(key, &block, NO_SCRIPTS);
                    }
                }
                Ok((_, wants_sidecar)) => {
                    if wants_sidecar {
                        let name = shown.get("name").and_then(Value::as_str);
                        let name = name.unwrap_or_default();
                        self.report.warn(format!(
                            "{key}: `{name}` gets no proxy beside it: there is no service mesh"
                        ));
                    }
                    all.push(shown);
                }
            }
        }
        all
    }

    pub(super) fn script_checks(&mut self) -> ScriptChecks {
        if self.get("enable_script_checks") {
            ScriptChecks::All
        } else if self.get("enable_local_script_checks") {
            ScriptChecks::Local
        } else {
            ScriptChecks::Off
        }
    }

    /// `ui_config.dir` names a folder with another page, so the operator wants a page, and this
    /// program's own is switched on.
    pub(super) fn ui(&mut self) -> UiConfig {
        let path = self.parse("ui_config.content_path", |text| {
            let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '/');
            let parts: Vec<&str> = text.split('/').filter(|part| !part.is_empty()).collect();
            let is_version = |part: &str| {
                let digits = part.strip_prefix('v').unwrap_or_default();
                !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit())
            };
            if !text.chars().all(is_good) {
                Err("has other characters than letters, digits, -, _ and /")
            } else if parts.first().is_none_or(|part| is_version(part)) {
                Err("is where the API is; take another path, such as /ui/")
            } else {
                Ok(format!("/{}/", parts.join("/")))
            }
        });
        UiConfig {
            enabled: self.get("ui_config.enabled") || self.text("ui_config.dir").is_some(),
            content_path: path.unwrap_or_default(),
            label: self.get("ui_config.label"),
        }
    }
}

/// In a file, unlike in the API, Consul accepts a check that has only an id.
fn name_after_id(check: &mut Value) {
    let Ok(mut fields) = Loose::new(check.clone()) else {
        return;
    };
    if !fields.has("Name")
        && let (Some(id), Value::Object(check)) = (fields.take("ID"), check)
    {
        check.insert("name".to_owned(), id);
    }
}
