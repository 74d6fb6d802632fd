//! The settings of services, checks and the web page.

use serde_json::Value;

/// The service, check and watch definitions from the configuration files, as JSON in file order.
///
/// Keys keep their `snake_case` spelling. A single nested block, such as `check { ... }`, becomes a
/// JSON object and not a one-element list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definitions {
    /// From `service` and `services`.
    pub services: Vec<Value>,
    /// From `check` and `checks`.
    pub checks: Vec<Value>,
    /// From `watches`.
    pub watches: Vec<Value>,
}

impl Definitions {
    /// The programs that checks and watches run.
    pub fn programs(&self) -> impl Iterator<Item = &String> {
        fn collect<'a>(value: &'a Value, programs: &mut Vec<&'a String>) {
            for (name, field) in value.as_object().into_iter().flatten() {
                match field.get(0) {
                    Some(Value::String(program)) if name.eq_ignore_ascii_case("args") => {
                        programs.push(program);
                    }
                    _ => collect(field, programs),
                }
            }
            for item in value.as_array().into_iter().flatten() {
                collect(item, programs);
            }
        }
        let mut programs = Vec::new();
        for definition in self
            .services
            .iter()
            .chain(&self.checks)
            .chain(&self.watches)
        {
            collect(definition, &mut programs);
        }
        programs.into_iter()
    }
}

/// Which checks may run programs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ScriptChecks {
    /// No check may run a program.
    #[default]
    Off,
    /// Only checks from configuration files: `enable_local_script_checks`.
    Local,
    /// Also checks registered over HTTP: `enable_script_checks`.
    All,
}

/// The web page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UiConfig {
    /// Whether the web page is served.
    pub enabled: bool,
    /// The URL path of the web UI. It starts and ends with a slash, as in `/ui/`.
    pub content_path: String,
    /// A cluster name to display in the web UI, so that users can tell clusters apart.
    pub label: Option<String>,
}
