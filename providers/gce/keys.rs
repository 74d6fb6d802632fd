//! The query keys of `provider=gce`, and the settings parsed from them.
//!
//! This module does no I/O. Values are inserted into a filter expression, so characters that could
//! end a string literal are escaped or rejected. go-discover inserts them unchanged.

use regex_lite::Regex;

use crate::common::answer::States;
use crate::{Key, Query, QueryError};

/// Provider-specific query keys, sorted by name. They are compatible with go-discover.
pub(super) const KEYS: &[Key] = &[
    Key::optional(
        "credentials_file",
        "JSON file of a service account, a user, a workload identity or an impersonation; default: gcloud's own file, the metadata server",
    )
    .variable("GOOGLE_APPLICATION_CREDENTIALS"),
    Key::optional(
        "filter",
        "a filter in the API's syntax, such as `machineType:n2-*`; combined with the other keys",
    ),
    Key::optional(
        "instance_group",
        "name of a managed instance group, zonal or regional",
    )
    .checked(check_name),
    Key::optional("label_key", "key of the label to match; with `label_value`")
        .checked(check_label_key),
    Key::optional(
        "label_value",
        "value of the label to match; with `label_key`",
    )
    .checked(check_text),
    Key::optional(
        "project_name",
        "project id; default: this machine's project; outside Google Cloud, `GOOGLE_CLOUD_PROJECT` or the project in the credentials file",
    )
    .checked(check_project),
    Key::optional(
        "status",
        "instance states to include, separated by commas, or `any`; default: `RUNNING`",
    )
    .checked(|list| STATES.check(list, Some("any"))),
    Key::optional("tag_value", "network tag to match").checked(check_text),
    Key::optional(
        "zone_pattern",
        "regular expression that matches the whole name of a zone; default: all zones",
    )
    .checked(|text| anchored(text).map(drop)),
];

/// The states of an instance (<https://cloud.google.com/compute/docs/instances/instance-lifecycle>,
/// accessed in 2026). A `TERMINATED` instance can be started again; a deleted one is not listed.
pub(super) const STATES: States = States {
    running: &["RUNNING"],
    starting: &["PENDING", "PROVISIONING", "STAGING", "REPAIRING"],
    stopped: &[
        "PENDING_STOP",
        "STOPPING",
        "STOPPED",
        "SUSPENDING",
        "SUSPENDED",
        "DEPROVISIONING",
        "TERMINATED",
    ],
    ended: &[],
};

/// Maximum length of a name or label in the API.
const NAME_CHARS_MAX: usize = 63;

/// Maximum length of a project id, including a domain prefix as in `example.com:my-project`.
pub(super) const PROJECT_CHARS_MAX: usize = 3 * NAME_CHARS_MAX;

/// The settings of a validated query.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    /// The API's filter; `None` for all instances.
    pub(super) filter: Option<String>,
    pub(super) group: Option<String>,
    tag: Option<String>,
    zones: Option<Regex>,
    /// The allowed states; empty for any.
    pub(super) states: Vec<String>,
}

impl Settings {
    /// Parses and validates the query without any I/O.
    pub(super) fn from_query(query: &Query) -> Result<Self, QueryError> {
        let group = query.value("instance_group").map(str::to_owned);
        let filter = filter(query)?;
        if filter.is_none() && group.is_none() {
            let reason = "is missing: set `tag_value`, `label_key`, `filter` or `instance_group` \
                       to select instances";
            return Err(query.refusal("tag_value", reason));
        }
        let zones = query.value("zone_pattern").map(anchored).transpose();
        let zones = zones.map_err(|reason| query.refusal("zone_pattern", reason))?;
        let states = match query.value("status") {
            None => vec!["RUNNING".to_owned()],
            Some("any") => Vec::new(),
            Some(list) => list.split(',').map(|one| one.trim().to_owned()).collect(),
        };
        Ok(Self {
            filter,
            group,
            tag: query.value("tag_value").map(str::to_owned),
            zones,
            states,
        })
    }

    /// Returns the required network tag if `tags` does not contain it. The comparison ignores case,
    /// because GCE tags are always lowercase.
    ///
    /// The API already filters by tag, but its filter may also match substrings.
    pub(super) fn lacks_tag(&self, tags: &[String]) -> Option<&str> {
        let tag = self.tag.as_deref()?;
        let mut tags = tags.iter();
        (!tags.any(|known| known.eq_ignore_ascii_case(tag))).then_some(tag)
    }

    /// Whether the query limits the zones.
    pub(super) const fn has_pattern(&self) -> bool {
        self.zones.is_some()
    }

    /// Whether the query includes a zone.
    pub(super) fn includes_zone(&self, zone: &str) -> bool {
        self.zones.as_ref().is_none_or(|zones| zones.is_match(zone))
    }

    /// Whether the query includes instances in this state.
    pub(super) fn includes_state(&self, state: &str) -> bool {
        self.states.is_empty() || self.states.iter().any(|known| known == state)
    }
}

/// Builds the filter expression for listing instances. Tag and label filters use the same syntax as
/// go-discover, so that a query finds the same instances in both tools.
fn filter(query: &Query) -> Result<Option<String>, QueryError> {
    let mut parts = Vec::new();
    if let Some(tag) = query.value("tag_value") {
        parts.push(format!("tags.items:{}", quoted(tag)));
    }
    if let Some((key, value)) = query.pair("label_key", "label_value")? {
        parts.push(format!("labels.{key}={}", quoted(value)));
    }
    parts.extend(query.value("filter").map(str::to_owned));
    Ok(match parts.as_slice() {
        [] => None,
        [one] => Some(one.clone()),
        several => Some(format!("({})", several.join(") AND ("))),
    })
}

/// Quotes a string for the filter.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

fn anchored(pattern: &str) -> Result<Regex, String> {
    let parsed = Regex::new(&format!("^(?:{pattern})$"));
    parsed.map_err(|error| format!("is not a regular expression: {error}"))
}

fn check_text(text: &str) -> Result<(), String> {
    let is_text = text.chars().count() <= NAME_CHARS_MAX && !text.chars().any(char::is_control);
    is_text.ok_or_else(|| format!("must have at most {NAME_CHARS_MAX} characters, all printable"))
}

fn check_label_key(text: &str) -> Result<(), String> {
    let is_letter = |c: char| (c.is_alphanumeric() && !c.is_uppercase()) || c == '-' || c == '_';
    let is_valid = text.chars().count() <= NAME_CHARS_MAX && text.chars().all(is_letter);
    is_valid.ok_or_else(|| "must contain only lower-case letters, digits, `-` and `_`".to_owned())
}

fn check_name(text: &str) -> Result<(), String> {
    let is_letter = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_name = text.starts_with(|c: char| c.is_ascii_lowercase());
    let is_valid = is_name && text.len() <= NAME_CHARS_MAX && text.chars().all(is_letter);
    let reason =
        "must be a name of lower-case letters, digits and hyphens, without its zone or region";
    is_valid.ok_or_else(|| reason.to_owned())
}

fn check_project(text: &str) -> Result<(), String> {
    let is_letter = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.:".contains(c);
    let is_valid = text.len() <= PROJECT_CHARS_MAX && text.chars().all(is_letter);
    is_valid
        .ok_or_else(|| "must be a project id such as `my-project-1`, not a display name".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::mock::{Treated, assert_states};

    fn settings(keys: &str) -> Result<Settings, QueryError> {
        let query = Query::parse(&format!("provider=gce {keys}"))?;
        Settings::from_query(&query)
    }

    #[test]
    fn filter_matches_go_discover_and_is_escaped() {
        let rows = [
            ("tag_value=server", "tags.items:\"server\""),
            ("label_key=role label_value=a", "labels.role=\"a\""),
            (
                "tag_value=t label_key=k label_value=v",
                "(tags.items:\"t\") AND (labels.k=\"v\")",
            ),
            (
                r#"tag_value="x\" OR name:\"" "#,
                r#"tags.items:"x\" OR name:\"""#,
            ),
            (r#"tag_value="a\\""#, r#"tags.items:"a\\""#),
            (
                "tag_value=t filter=\"a=1 OR b=2\"",
                "(tags.items:\"t\") AND (a=1 OR b=2)",
            ),
            ("filter=name:web-*", "name:web-*"),
        ];
        for (keys, wanted) in rows {
            let filter = settings(keys).unwrap().filter;
            assert_eq!(filter.as_deref(), Some(wanted), "{keys}");
        }
        assert_eq!(settings("instance_group=web").unwrap().filter, None);
    }

    #[test]
    fn invalid_value_error_names_key() {
        let rows = [
            ("", "tag_value"),
            ("zone_pattern=eu-.*", "tag_value"),
            ("label_key=role", "label_value"),
            ("label_value=role", "label_key"),
            ("tag_value=t label_value=v", "label_key"),
            ("label_key=\"a b\" label_value=v", "label_key"),
            ("label_key=Role label_value=v", "label_key"),
            ("tag_value=t zone_pattern=\"eu-(\"", "zone_pattern"),
            ("tag_value=t status=RUNING", "status"),
            ("tag_value=t status=running", "status"),
            ("instance_group=zones/a/x", "instance_group"),
            ("tag_value=t project_name=\"My Project\"", "project_name"),
            ("tag_value=t project_name=a/b", "project_name"),
        ];
        for (keys, key) in rows {
            let error = settings(keys).unwrap_err().to_string();
            assert!(error.contains(&format!("`{key}`")), "{keys}: {error}");
        }
    }

    #[test]
    fn zone_pattern_matches_the_whole_name() {
        let all = settings("tag_value=t").unwrap();
        assert!(all.includes_zone("us-east1-b"));
        let some = settings("tag_value=t zone_pattern=\"us-east1-b|eu-.*\"").unwrap();
        let taken = ["us-east1-b", "eu-west1-a", "us-east1-bb", "my-eu-west1-a"];
        let taken: Vec<bool> = taken
            .into_iter()
            .map(|zone| some.includes_zone(zone))
            .collect();
        assert_eq!(taken, [true, true, false, false]);
    }

    #[test]
    fn all_documented_states_are_accepted() {
        for state in ["STOPPED", "DEPROVISIONING", "STOPPED,TERMINATED"] {
            let settings = settings(&format!("tag_value=t status={state}")).unwrap();
            assert!(!settings.includes_state("RUNNING"), "{state}");
        }
    }

    #[test]
    fn default_state_is_running() {
        let states = ["RUNNING", "STAGING", "TERMINATED"];
        let rows = [
            ("", [true, false, false]),
            ("status=RUNNING,STAGING", [true, true, false]),
            ("status=any", [true, true, true]),
        ];
        for (key, wanted) in rows {
            let settings = settings(&format!("tag_value=t {key}")).unwrap();
            assert_eq!(states.map(|state| settings.includes_state(state)), wanted);
        }
    }

    /// `Instance.Status` in Google's client library.
    #[test]
    fn every_state_of_the_vendor_is_mapped() {
        assert_states(
            &STATES,
            &[
                (Treated::Joined, "RUNNING"),
                (
                    Treated::Starting,
                    "PENDING, PROVISIONING, REPAIRING, STAGING",
                ),
                (
                    Treated::Stopped,
                    "DEPROVISIONING, PENDING_STOP, STOPPED, STOPPING, SUSPENDED, SUSPENDING, \
                 TERMINATED",
                ),
            ],
        );
    }
}
