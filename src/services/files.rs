//! Stores registered services and checks in files, so that they survive a restart. The files have
//! the same names and contents as Consul's.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use futures_util::future::BoxFuture;
use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::types::{Check, Health, Service};
use quorate_definitions::{CheckDefinition, encode_check, encode_service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Directory of the services.
pub(super) const SERVICES: &str = "services";
/// Directory of the checks.
pub(super) const CHECKS: &str = "checks";
/// The directory that stores the last reported state of each TTL check.
pub(super) const STATES: &str = "checks/state";

/// The file in [`STATES`] that holds [`Runs`]. Consul has no such file, and ignores it.
pub(super) const RUNS: &str = "last-runs";

/// When the checks last ran, or got a report.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Runs {
    /// Identifies the machine's boot; empty if that is unknown.
    pub(super) boot: String,
    /// By check id, in milliseconds since the Unix epoch.
    pub(super) ended_ms: BTreeMap<String, u64>,
}

/// The names and contents of files.
type Files = Vec<(String, Vec<u8>)>;

/// Persistent storage for services and checks, backed by the data directory.
pub trait FileStore: Send + Sync + 'static {
    /// Writes or removes files, in the order given by `changes`. Each file is replaced atomically.
    fn keep(&self, changes: Vec<FileChange>) -> BoxFuture<'_, Result<(), String>>;

    /// The names and contents of the files in a directory.
    fn kept(&self, folder: &'static str) -> BoxFuture<'_, Result<Files, String>>;

    /// The wall clock, in milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;
}

/// A file to write or remove.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileChange {
    /// The file's directory, relative to the data directory.
    pub folder: &'static str,
    /// The file name.
    pub name: String,
    /// The new content; `None` removes the file.
    pub content: Option<Vec<u8>>,
    /// Whether to fsync the file, so that it survives a power failure as well as a process crash.
    pub is_synced: bool,
}

impl FileChange {
    fn of(folder: &'static str, id: &str, content: Option<&Value>) -> Self {
        Self {
            folder,
            name: name_of(id),
            content: content.map(|value| value.to_string().into_bytes()),
            is_synced: true,
        }
    }

    pub(super) fn service(service: &Service, caller: &ApiCaller) -> Self {
        Self::of(
            SERVICES,
            &service.id,
            Some(&with_token(encode_service(service), caller)),
        )
    }

    pub(super) fn check(
        check: &Check,
        definition: Option<&CheckDefinition>,
        caller: &ApiCaller,
    ) -> Self {
        Self::of(
            CHECKS,
            &check.id,
            Some(&with_token(encode_check(check, definition), caller)),
        )
    }

    /// Builds the `FileChange` that persists a TTL check's latest state. The write skips fsync,
    /// because the file is rewritten each time the TTL is renewed.
    pub(super) fn state(id: &str, status: Health, output: &str, expires_ms: u64) -> Self {
        let content = json!({
            "CheckID": id,
            "Status": status.as_str(),
            "Output": output,
            "Expires": expires_ms / 1000,
        });
        Self {
            is_synced: false,
            ..Self::of(STATES, id, Some(&content))
        }
    }

    /// The write skips fsync, because the file does not count after a power failure.
    pub(super) fn runs(runs: &Runs) -> Self {
        Self {
            folder: STATES,
            name: RUNS.to_owned(),
            content: serde_json::to_vec(runs).ok(),
            is_synced: false,
        }
    }

    pub(super) fn no_service(id: &str) -> Self {
        Self::of(SERVICES, id, None)
    }

    /// Removes both files of a check.
    pub(super) fn no_check(id: &str) -> [Self; 2] {
        [Self::of(CHECKS, id, None), Self::of(STATES, id, None)]
    }
}

/// The field that names the agent's token for what its administrator has stored without one.
const SETTING: &str = "TokenSetting";

/// Removes that field from a stored file, and returns its value.
pub(super) fn take_setting(content: &mut Value) -> TokenSetting {
    let name = content
        .as_object_mut()
        .and_then(|fields| fields.remove(SETTING));
    name.and_then(|name| TokenSetting::parse(name.as_str()?))
        .unwrap_or_default()
}

fn with_token(mut content: Value, caller: &ApiCaller) -> Value {
    if let Some(token) = content.get_mut("Token") {
        *token = caller.secret().into();
    }
    if let Some(fields) = content
        .as_object_mut()
        .filter(|_| caller.setting != TokenSetting::Default)
    {
        fields.insert(SETTING.to_owned(), caller.setting.name().into());
    }
    content
}

/// The caller whose token stands in a stored file, or in a definition of a configuration file.
pub(super) fn caller_of(content: &Value, setting: TokenSetting) -> ApiCaller {
    let fields = content.as_object().into_iter().flatten();
    let mut tokens = fields.filter(|(name, _)| name.eq_ignore_ascii_case("token"));
    // A token of another type must not count as absent, which would select the agent's token.
    let token = tokens.find_map(|(_, token)| match token {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    });
    ApiCaller {
        setting,
        ..ApiCaller::with_token(&token.unwrap_or_default())
    }
}

/// Returns the name of the file that stores the service or check `id`. An id may contain characters
/// that are invalid in file names, so the name is the id's SHA-256 hash in hexadecimal.
pub(super) fn name_of(id: &str) -> String {
    data_encoding::HEXLOWER.encode(digest(&SHA256, id.as_bytes()).as_ref())
}
