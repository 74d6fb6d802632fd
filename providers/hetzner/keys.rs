//! The query keys of `provider=hetzner`, and the settings parsed from them.
//!
//! This module does no I/O.

use crate::common::answer::States;
use crate::{Key, Query, QueryError};

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::secret("api_token", "token of the project; default: `HCLOUD_TOKEN`")
        .variable("HCLOUD_TOKEN"),
    Key::token_file("api_token_file"),
    Key::optional(
        "label_selector",
        "labels of the servers, such as `role=prod-server,env!=test`; default: every server of the project",
    ),
    Key::optional("location", "location, such as `fsn1`; default: any"),
    Key::optional("name", "name of the servers; may end with the wildcard `*`"),
    Key::secret(
        "robot_password",
        "password of the web service; for `role=robot`",
    ),
    Key::optional("robot_password_file", "file with the password"),
    Key::optional("robot_user", "user of the web service; for `role=robot`"),
    Key::optional(
        "role",
        "`hcloud` (default): cloud servers; `robot`: dedicated servers",
    )
    .choices(&["hcloud", "robot"]),
    Key::optional(
        "status",
        "cloud server states to include, separated by commas; default: `running,migrating,unknown`",
    )
    .checked(|list| STATES.check(list, None)),
];

/// The states that a cloud server can be in (API documentation, Servers, accessed in 2026).
pub(super) const STATES: States = States {
    running: &["running", "migrating", "unknown"],
    starting: &["initializing", "starting", "rebuilding"],
    stopped: &["stopping", "off"],
    ended: &["deleting"],
};

/// Whether the query asks for dedicated servers.
pub(super) fn is_robot(query: &Query) -> bool {
    query.value("role") == Some("robot")
}

/// Rejects keys that would have no effect with the query's `role`, which selects cloud or dedicated
/// servers.
pub(super) fn check(query: &Query) -> Result<(), QueryError> {
    let of_cloud = [
        "api_token",
        "api_token_file",
        "label_selector",
        "network",
        "status",
    ];
    let of_robot = ["robot_password", "robot_password_file", "robot_user"];
    let (others, role) = if is_robot(query) {
        (&of_cloud[..], "applies only to `role=hcloud`")
    } else {
        (&of_robot[..], "applies only to `role=robot`")
    };
    if let Some(key) = others.iter().find(|key| query.value(key).is_some()) {
        return Err(query.refusal(key, role));
    }
    // Require `name`: dedicated servers have no labels, so the query would otherwise match every
    // server of the account.
    if is_robot(query) && query.value("name").is_none() {
        return Err(query.missing("name"));
    }
    Ok(())
}

/// Returns why the keys `location` and `name` exclude a server, if they do.
pub(super) fn exclusion_reason(
    query: &Query,
    name: &str,
    location: Option<&str>,
) -> Option<String> {
    if let Some(wanted) = query.value("location")
        && location != Some(wanted)
    {
        return Some(format!("is not in {wanted}"));
    }
    let pattern = query.value("name")?;
    let is_named = match pattern.strip_suffix('*') {
        Some(beginning) => name.starts_with(beginning),
        None => name == pattern,
    };
    (!is_named).then(|| "does not match `name`".to_owned())
}
