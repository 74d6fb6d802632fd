//! The keys of `provider=os`.
//!
//! This module does no I/O. The keys fall back to the same environment variables that `OpenStack`'s
//! own tools read. Clouds offer an `openrc` file that sets these variables.

use crate::common::machine::group;
use crate::common::options::check_url;
use crate::{Key, Query, QueryError};

/// Provider-specific query keys, sorted by name.
pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "application_credential_id",
        "id of an application credential",
    )
    .variable("OS_APPLICATION_CREDENTIAL_ID"),
    Key::secret(
        "application_credential_secret",
        "secret of the application credential",
    )
    .variable("OS_APPLICATION_CREDENTIAL_SECRET"),
    Key::optional(
        "application_credential_secret_file",
        "file with the secret; read again for each lookup",
    ),
    Key::optional(
        "auth_url",
        "URL of the identity service, such as `https://auth.cloud.ovh.net/v3`",
    )
    .variable("OS_AUTH_URL")
    .checked(check_auth_url),
    Key::optional(
        "domain_id",
        "id of the domain of user and project; default: `default`",
    )
    .variable("OS_DOMAIN_ID"),
    Key::optional("domain_name", "name of the domain of user and project")
        .variable("OS_DOMAIN_NAME"),
    Key::optional(
        "group_of",
        "server id: selects that server's group, so no tag is needed",
    ),
    Key::optional(
        "insecure",
        "only `false`: certificates are always checked; use `ca_file` for a private CA",
    )
    .checked(check_insecure),
    Key::secret("password", "password of the user").variable("OS_PASSWORD"),
    Key::optional(
        "password_file",
        "file with the password; read again for each lookup",
    ),
    Key::optional(
        "project_id",
        "id of the project; default: this instance's project",
    )
    .variable("OS_PROJECT_ID"),
    Key::optional("project_name", "name of the project").variable("OS_PROJECT_NAME"),
    Key::optional(
        "region",
        "region; default: the cloud's only region, else `RegionOne`",
    )
    .variable("OS_REGION_NAME"),
    Key::optional("tag_key", "key of the metadata pair to match"),
    Key::optional("tag_value", "value of the metadata pair to match"),
    Key::secret("token", "token in place of user and password").variable("OS_AUTH_TOKEN"),
    Key::token_file("token_file"),
    Key::optional("user_name", "user").variable("OS_USERNAME"),
    Key::optional("username", "alias of `user_name`").variable("OS_USERNAME"),
];

pub(super) fn check(query: &Query) -> Result<(), QueryError> {
    if query.value("user_name").is_some() && query.value("username").is_some() {
        return Err(query.refusal(
            "username",
            "is an alias of `user_name`; set only one of them",
        ));
    }
    group::check(query, &["tag_key", "tag_value"])
}

fn check_auth_url(text: &str) -> Result<(), String> {
    check_url(text)?;
    if text.trim_end_matches('/').ends_with("/v2.0") {
        return Err("points to version 2, which was removed; use `/v3`".to_owned());
    }
    Ok(())
}

fn check_insecure(text: &str) -> Result<(), String> {
    let reason =
        "is not supported: certificates are always checked; set `ca_file` to the cloud's CA";
    matches!(text, "false" | "0" | "no").ok_or_else(|| reason.to_owned())
}
