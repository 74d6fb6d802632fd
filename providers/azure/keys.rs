//! The query keys of `provider=azure`, and the settings parsed from them.
//!
//! This module does no I/O. Names are inserted into URL paths, so they are validated against
//! Azure's naming rules.

use crate::common::answer::States;
use crate::{Key, Query, QueryError};

/// Provider-specific query keys, sorted by name. They are compatible with go-discover.
pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "client_id",
        "client id of the application or, if no secret is set, of a user-assigned managed identity",
    )
    .variable("ARM_CLIENT_ID")
    .checked(check_name),
    Key::optional(
        "environment",
        "cloud: `AzurePublicCloud` (default), `AzureUSGovernment` or `AzureChina`",
    )
    .choices(&[
        "AzurePublicCloud",
        "AzureUSGovernment",
        "AzureUSGovernmentCloud",
        "AzureChina",
        "AzureChinaCloud",
    ]),
    Key::optional(
        "msft_telemetry_opt_in",
        "no effect: no telemetry is sent",
    )
    .variable("OPT_IN_MSFT_TELEMETRY"),
    Key::optional(
        "resource_group",
        "resource group; required with `vm_scale_set`; with tags, limits the search to this group",
    )
    .checked(check_name),
    Key::secret("secret_access_key", "secret of the application").variable("ARM_CLIENT_SECRET"),
    Key::optional("secret_access_key_file", "file with the secret"),
    Key::optional(
        "status",
        "power states to include, separated by commas, or `any`; default: `running,unknown`",
    )
    .checked(|list| STATES.check(list, Some("any"))),
    Key::optional(
        "subscription_id",
        "subscriptions, separated by commas; default: `ARM_SUBSCRIPTION_ID`, else this machine's subscription",
    )
    .variable("ARM_SUBSCRIPTION_ID")
    .checked(check_subscriptions),
    Key::optional(
        "tag_name",
        "name of the tag to match, on the machine, its interface or its scale set; with `tag_value`",
    ),
    Key::optional("tag_value", "value of the tag to match; with `tag_name`"),
    Key::optional("tenant_id", "the application's tenant (directory) id")
        .variable("ARM_TENANT_ID")
        .checked(check_name),
    Key::optional("vm_scale_set", "name of a scale set; with `resource_group`").checked(check_name),
];

/// The power states
/// (<https://learn.microsoft.com/azure/virtual-machines/states-billing>, read 2026).
pub(super) const STATES: States = States {
    running: &["running", "unknown"],
    starting: &["creating", "starting"],
    stopped: &["stopping", "stopped", "deallocating", "deallocated"],
    ended: &[],
};

/// Maximum length of a name. This is Azure's limit for resource group names.
const NAME_CHARS_MAX: usize = 90;

/// An Azure cloud, such as the public or US Government one, with its API and login URLs
/// (<https://learn.microsoft.com/azure/azure-government/compare-azure-government-global-azure>).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cloud {
    pub(super) manager: &'static str,
    pub(super) login: &'static str,
}

/// How the query selects machines: by tag or by scale set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Wanted {
    Tag { name: String, value: String },
    Set { group: String, set: String },
}

/// The settings of a validated query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) cloud: Cloud,
    pub(super) wanted: Wanted,
    pub(super) group: Option<String>,
    pub(super) wants_public: bool,
    /// The allowed power states; empty for any.
    pub(super) states: Vec<String>,
}

impl Settings {
    /// Parses and validates the query without any I/O.
    pub(super) fn from_query(query: &Query) -> Result<Self, QueryError> {
        let states = match query.value("status") {
            None => vec!["running".to_owned(), "unknown".to_owned()],
            Some("any") => Vec::new(),
            Some(list) => items(list).map(str::to_owned).collect(),
        };
        let kinds = query.value("addr").unwrap_or_default();
        Ok(Self {
            cloud: cloud(query.value("environment").unwrap_or_default()),
            wanted: wanted(query)?,
            group: query.value("resource_group").map(str::to_owned),
            wants_public: kinds.contains("public"),
            states,
        })
    }

    /// The API path of what a tag is searched in: the subscription, or one of its resource groups.
    pub(super) fn scope(&self, subscription: &str) -> String {
        match &self.group {
            Some(group) => format!("subscriptions/{subscription}/resourceGroups/{group}"),
            None => format!("subscriptions/{subscription}"),
        }
    }

    /// Whether the query filters by power state. Fetching power states can cost an extra API call.
    pub(super) const fn wants_power(&self) -> bool {
        !self.states.is_empty()
    }

    /// Whether the query accepts machines in this power state.
    pub(super) fn includes_state(&self, state: &str) -> bool {
        self.states.is_empty() || self.states.iter().any(|known| known == state)
    }
}

pub(super) fn cloud(name: &str) -> Cloud {
    match name {
        "AzureUSGovernment" | "AzureUSGovernmentCloud" => Cloud {
            manager: "https://management.usgovcloudapi.net",
            login: "https://login.microsoftonline.us",
        },
        "AzureChina" | "AzureChinaCloud" => Cloud {
            manager: "https://management.chinacloudapi.cn",
            login: "https://login.chinacloudapi.cn",
        },
        _ => Cloud {
            manager: "https://management.azure.com",
            login: "https://login.microsoftonline.com",
        },
    }
}

fn wanted(query: &Query) -> Result<Wanted, QueryError> {
    let invalid = |key, why: &str| query.refusal(key, why);
    let value = |key| query.value(key).map(str::to_owned);
    let tag = query.pair("tag_name", "tag_value")?;
    match (tag, value("resource_group"), value("vm_scale_set")) {
        (None, Some(group), Some(set)) => Ok(Wanted::Set { group, set }),
        (Some((name, value)), _, None) => Ok(Wanted::Tag {
            name: name.to_owned(),
            value: value.to_owned(),
        }),
        (None, None, Some(_)) => Err(invalid("resource_group", "is required with `vm_scale_set`")),
        (Some(_), _, Some(_)) => Err(invalid(
            "vm_scale_set",
            "cannot be combined with tags; choose one",
        )),
        (None, _, None) => Err(invalid(
            "tag_name",
            "is missing: select machines with `tag_name` and `tag_value`, or with `resource_group` and `vm_scale_set`",
        )),
    }
}

/// The parts of a comma-separated list.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}

pub(super) fn check_name(text: &str) -> Result<(), String> {
    let is_letter = |c: char| c.is_alphanumeric() || "-_.()".contains(c);
    let is_name = text.chars().count() <= NAME_CHARS_MAX && !text.ends_with('.');
    let reason = "must contain only letters, digits, `-`, `_`, `.` and parentheses";
    (is_name && text.chars().all(is_letter)).ok_or_else(|| reason.to_owned())
}

/// Checks a list of subscription ids.
pub(super) fn check_subscriptions(text: &str) -> Result<(), String> {
    let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '-';
    let is_id = |one: &str| !one.is_empty() && one.len() <= 64 && one.chars().all(is_letter);
    match items(text).find(|one| !is_id(one)) {
        Some(one) => Err(format!("must be a list of subscription ids, not `{one}`")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_value_error_names_key() {
        let rows = [
            ("", "tag_name"),
            ("tag_name=a", "tag_value"),
            ("tag_value=a", "tag_name"),
            ("vm_scale_set=a", "resource_group"),
            ("resource_group=a", "tag_name"),
            (
                "tag_name=a tag_value=b resource_group=c vm_scale_set=d",
                "vm_scale_set",
            ),
            ("resource_group=a/b vm_scale_set=c", "resource_group"),
            ("resource_group=a vm_scale_set=..", "vm_scale_set"),
            (
                "tag_name=a tag_value=b subscription_id=a/b",
                "subscription_id",
            ),
            (
                "tag_name=a tag_value=b subscription_id=a,,b",
                "subscription_id",
            ),
            (
                "tag_name=a tag_value=b environment=AzureMars",
                "environment",
            ),
            ("tag_name=a tag_value=b status=up", "status"),
            ("tag_name=a tag_value=b tenant_id=a/b", "tenant_id"),
        ];
        for (keys, key) in rows {
            let error = Query::parse(&format!("provider=azure {keys}")).unwrap_err();
            let error = error.to_string();
            assert!(error.contains(&format!("`{key}`")), "{keys}: {error}");
        }
    }

    #[test]
    fn secret_is_redacted() {
        let text = "provider=azure tag_name=a tag_value=b secret_access_key=hush";
        assert!(!crate::redact(text).contains("hush"));
    }
}
