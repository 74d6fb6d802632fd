//! The keys of `provider=aws`, and checks of their values.
//!
//! This module does no I/O. [`super::settings`] checks combinations of keys.

use crate::Key;
use crate::common::machine::group::INSTANCE_ID;
use crate::common::options::{NO_PROXY, PROXY, check_url};

/// The keys of `provider=aws`, sorted. The common HTTP keys are repeated here, so that `ca_file`
/// can default to `AWS_CA_BUNDLE`.
pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "access_key_id",
        "access key; with `secret_access_key`. Default: the AWS SDK's credential chain",
    ),
    Key::optional(
        "addr_type",
        "`private_v4` (default), `public_v4` (not with `service=ecs`) or `public_v6`: every IPv6 address",
    )
    .choices(&["private_v4", "public_v4", "public_v6"]),
    Key::optional(
        "ca_file",
        "PEM file with the roots to trust; default: `AWS_CA_BUNDLE`, `SSL_CERT_FILE`, the system's",
    )
    .variable("AWS_CA_BUNDLE"),
    Key::optional(
        "client_cert_file",
        "PEM file with a client certificate; with `client_key_file`",
    ),
    Key::optional("client_key_file", "PEM file with its key"),
    Key::optional(
        "ecs_cluster",
        "for `service=ecs`: name or ARN of the only cluster to look in; default: every cluster",
    )
    .checked(check_cluster),
    Key::optional(
        "ecs_family",
        "for `service=ecs`: only tasks of this family of task definitions",
    )
    .checked(check_family),
    Key::optional(
        "ecs_service",
        "with `ecs_cluster`: only tasks of this ECS service, so no tag is needed",
    )
    .checked(check_family),
    Key::optional(
        "endpoint",
        "URL of the EC2 or ECS API, used for all regions. Default: the regional endpoint, unless overridden by `AWS_ENDPOINT_URL_EC2`, `AWS_ENDPOINT_URL_ECS`, `AWS_ENDPOINT_URL`",
    )
    .checked(check_url),
    Key::optional(
        "external_id",
        "external id that the role requires; with `role_arn`",
    )
    .checked(check_external_id),
    INSTANCE_ID,
    NO_PROXY,
    PROXY,
    Key::optional(
        "region",
        "region, or several separated by commas. Default, in this order: the region of this ECS task or instance, `AWS_REGION`, `AWS_DEFAULT_REGION`, the profile's region",
    ),
    Key::optional(
        "role_arn",
        "role to assume, such as `arn:aws:iam::123456789012:role/discover`",
    )
    .checked(check_role),
    Key::secret("secret_access_key", "secret key; with `access_key_id`"),
    Key::optional("secret_access_key_file", "file that holds `secret_access_key`"),
    Key::optional("service", "`ec2` (default) or `ecs`").choices(&["ec2", "ecs"]),
    Key::optional(
        "session_name",
        "name of the session, shown to the role's owner; with `role_arn`. Default: `quorate`",
    )
    .checked(check_session),
    Key::secret("session_token", "session token for a temporary access key"),
    Key::optional("session_token_file", "file with the session token"),
    Key::optional("tag_key", "key of the tag to match; required without `tags` or `ecs_service`"),
    Key::optional(
        "tag_value",
        "value of the tag to match; with `service=ec2`, `*` and `?` are wildcards",
    ),
    Key::optional(
        "tags",
        "several tags that must all match, in quotes, such as `\"role=server,cluster=prod\"`; with or without `tag_key`",
    ),
];

/// Whether `text` is at most `max_len` long and has only letters, digits and characters in
/// `others`.
fn is_valid_name(text: &str, max_len: usize, others: &str) -> bool {
    text.len() <= max_len
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// Checks that `text` is an ECS cluster's name or ARN, by the naming rules of ECS and IAM.
fn check_cluster(text: &str) -> Result<(), String> {
    let name = text.rsplit('/').next().unwrap_or_default();
    let is_arn = text == name || (text.starts_with("arn:") && text.contains(":cluster/"));
    let is_name = !name.is_empty() && is_valid_name(name, 255, "-_");
    let is_valid = is_arn && is_name && is_valid_name(text, 512, ":/-_");
    is_valid.ok_or_else(|| "must be a cluster name or ARN".to_owned())
}

fn check_family(text: &str) -> Result<(), String> {
    let is_valid = is_valid_name(text, 255, "-_");
    is_valid.ok_or_else(|| "must contain only letters, digits, hyphens and underscores".to_owned())
}

fn check_role(text: &str) -> Result<(), String> {
    let is_role = text.starts_with("arn:") && text.contains(":role/");
    if is_role && !text.ends_with('/') && is_valid_name(text, 2_048, ":/+=,.@_-") {
        return Ok(());
    }
    Err("must be an ARN such as `arn:aws:iam::123456789012:role/discover`".to_owned())
}

fn check_external_id(text: &str) -> Result<(), String> {
    let is_valid = text.len() >= 2 && is_valid_name(text, 1_224, "+=,.@:/_-");
    is_valid.ok_or_else(|| {
        "must have 2 to 1,224 characters: letters, digits and `+=,.@:/_-`".to_owned()
    })
}

fn check_session(text: &str) -> Result<(), String> {
    let is_valid = text.len() >= 2 && is_valid_name(text, 64, "+=,.@_-");
    is_valid.ok_or_else(|| "must have 2 to 64 characters: letters, digits and `+=,.@_-`".to_owned())
}
