//! The settings of services, checks and the web page.

use serde_json::Value;

/// Services, checks and watches from configuration files, in file order and not yet validated. Keys
/// keep their `snake_case` spelling, and a single block is a JSON object, not a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definitions {
    /// From `service` and `services`.
    pub services: Vec<Value>,
    /// From `check` and `checks`.
    pub checks: Vec<Value>,
    /// From `watches`.
    pub watches: Vec<Value>,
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
    /// The page's path, with a slash at both ends.
    pub content_path: String,
    /// The name of this cluster on the page, to tell clusters apart.
    pub label: Option<String>,
}
