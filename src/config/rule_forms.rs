//! Finds settings of secure join that no proof can ever match, or that are unsafe, and shows the right form.
//!
//! `validate` refuses them. An agent only warns: earlier versions started with them, and the other
//! rules of the file may be in use.

use quorate_base::types::NodeId;

use super::enrolment::{JoinRule, Platform, PlatformRule, SecureJoin};

/// The id of Azure Resource Manager. Microsoft's other well-known ids have zeros in the middle.
const RESOURCE_MANAGER: &str = "797f4846-ba00-4fd7-ba43-dac1f8f63013";
/// The only audience that every Azure tenant may register and that gives no rights elsewhere.
pub const AZURE_AUDIENCE: &str =
    "api://<application id>, with the id of an application that only this cluster uses";

/// The application id in an audience of the form [`AZURE_AUDIENCE`].
pub fn azure_application(audience: &str) -> Option<&str> {
    let id = audience.strip_prefix("api://").filter(|id| is_uuid(id))?;
    (!id.contains("-0000-0000-") && !id.eq_ignore_ascii_case(RESOURCE_MANAGER)).then_some(id)
}

fn is_uuid(text: &str) -> bool {
    text.len() == 36 && text.parse::<NodeId>().is_ok()
}

/// Whether a cloud exchanges a pod's token for this audience for its own credentials.
fn is_for_cloud(audience: &str) -> bool {
    let services = [
        ".amazonaws.com",
        "azureadtokenexchange",
        ".googleapis.com",
        ".svc.id.goog",
        "sts.aliyuncs.com",
    ];
    let audience = audience.to_ascii_lowercase();
    services.iter().any(|it| audience.contains(it))
}

impl SecureJoin {
    /// What cannot work or is unsafe, each with what to write instead.
    pub(super) fn flaws(&self) -> Vec<(String, String)> {
        let rules = self.rules.iter().filter_map(JoinRule::flaw);
        let rules = rules.map(|(text, instead)| (format!("secure_join.rules: {text}"), instead));
        let audience = self.audience.as_deref().and_then(azure_application);
        let client = (self.platform == Some(Platform::Azure) && audience.is_none()).then(|| {
            let text = "secure_join.audience cannot be used in Azure".to_owned();
            (text, format!("write {AZURE_AUDIENCE}"))
        });
        rules.chain(client).collect()
    }
}

impl JoinRule {
    /// Why the rule cannot work or is unsafe, and what to write instead.
    pub fn flaw(&self) -> Option<(String, String)> {
        match self {
            Self::Platform(rule) if let Some(instead) = rule.flaw() => {
                Some((format!("{} can never match", rule.describe()), instead))
            }
            Self::Platform(rule) => {
                let is_risky = rule.platform == Platform::Kubernetes
                    && rule.get("audience").is_some_and(is_for_cloud);
                let text = format!(
                    "{} takes tokens that give rights in a cloud",
                    rule.describe()
                );
                is_risky.then(|| {
                    (
                        text,
                        "write an `audience` that only this cluster uses".to_owned(),
                    )
                })
            }
            Self::Token(rule) => {
                let (group, key) = (&rule.group, rule.empty_filter()?);
                let text = format!(
                    "the group {group} admits no new machine, because `{key}` in its `machines` is empty"
                );
                Some((text, "give that key a value, or remove it".to_owned()))
            }
        }
    }
}

impl PlatformRule {
    /// What to write instead, if no proof can match this rule.
    pub fn flaw(&self) -> Option<String> {
        if self
            .get("resource_group")
            .or_else(|| self.get("scale_set"))
            .is_some()
        {
            let text = "Azure proves no `resource_group` or `scale_set`; write `object_id` with \
                        the object id of the VMs' managed identity instead";
            return Some(text.to_owned());
        }
        let options = ["partition", "audience", "name", "name_prefix"];
        let mut fields = self.platform.claims().iter().chain(&options);
        fields.find_map(|field| {
            let form = right_form(self.platform, field, self.get(field)?)?;
            Some(format!("write `{field}` as {form}"))
        })
    }
}

/// Describes the form of a field, unless `value` has it.
fn right_form(platform: Platform, field: &str, value: &str) -> Option<String> {
    let has_only = |signs: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || signs.contains(c);
        value.chars().all(is_allowed)
    };
    let is_lower = |signs: &str| has_only(signs) && value == value.to_lowercase();
    let digits: String = value.chars().filter(char::is_ascii_digit).collect();
    let last = value.rsplit(['/', ':']).next().unwrap_or_default();
    let name = |what: &str| {
        if last == value {
            return what.to_owned();
        }
        format!("{what}: {last:?}")
    };
    let (is_right, form) = match (platform, field) {
        (_, "account") if digits.len() == 12 => (value == digits, format!("{digits:?}")),
        (_, "account") => (false, "12 digits in quotes".to_owned()),
        (_, "role") => (
            has_only("_+=,.@-"),
            name("the role's name, without ARN or path"),
        ),
        (_, "partition") => (
            value.starts_with("aws") && is_lower("-"),
            "in an ARN, such as \"aws-cn\" or \"aws-eusc\"".to_owned(),
        ),
        (_, "tenant" | "subscription" | "object_id") => {
            (is_uuid(value), name("a UUID, not a name or path"))
        }
        (Platform::Azure, "audience") => (
            azure_application(value).is_some(),
            AZURE_AUDIENCE.to_owned(),
        ),
        (_, "project") => (
            is_lower("-.:") && value != digits,
            name("the project's id, not its number or name"),
        ),
        (Platform::Gce, "service_account") => (
            value.contains('@') && is_lower("-_.@"),
            name("the account's email address"),
        ),
        (_, "namespace" | "service_account") => {
            (is_lower("-."), name("the bare name in lower case"))
        }
        (_, "name" | "name_prefix") => (
            !value.contains(['*', '/']) && (field == "name" || !value.contains("${")),
            "text without * or /; only `name` takes ${...}".to_owned(),
        ),
        _ => return None,
    };
    (!is_right).then_some(form)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::JoinRule;

    const ID: &str = "6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60";

    fn flaw(platform: &str, field: &str, value: &str) -> Option<String> {
        let audience = format!("api://{ID}");
        let mut rule: Value = match platform {
            "aws" => json!({"account": "012345678901", "role": "Web_1"}),
            "azure" => {
                json!({"tenant": ID, "subscription": ID, "object_id": ID, "audience": audience})
            }
            "gce" => json!({"project": "example.com:shop", "service_account": "1-a@b.com"}),
            _ => json!({"namespace": "shop", "service_account": "a.b", "audience": "quorate"}),
        };
        rule["platform"] = platform.into();
        assert_eq!(
            JoinRule::parse(rule.clone())
                .unwrap()
                .of_platform()
                .unwrap()
                .flaw(),
            None
        );
        rule[field] = value.into();
        JoinRule::parse(rule).unwrap().of_platform().unwrap().flaw()
    }

    #[test]
    fn rule_that_cannot_match_gets_the_right_form() {
        let graph = "00000003-0000-0000-c000-000000000000";
        for (platform, field, value, words) in [
            ("aws", "role", "arn:aws:iam::1:role/web", ": \"web\""),
            ("aws", "role", "team/web", ": \"web\""),
            ("aws", "account", "1234-5678-9012", "\"123456789012\""),
            ("aws", "account", "12345678901", "12 digits"),
            ("aws", "partition", "china", "aws-cn"),
            ("aws", "name_prefix", "web-*", "without *"),
            ("aws", "name_prefix", "${instance_name}", "only `name`"),
            ("azure", "tenant", "shop.onmicrosoft.com", "a UUID"),
            (
                "azure",
                "subscription",
                &*format!("/subscriptions/{ID}"),
                ID,
            ),
            ("azure", "resource_group", "shop", "`object_id`"),
            (
                "azure",
                "audience",
                "https://management.azure.com:443/",
                "api://<",
            ),
            ("azure", "audience", "https://vault.azure.cn", "api://<"),
            ("azure", "audience", graph, "api://<"),
            ("azure", "audience", &*format!("api://{graph}"), "api://<"),
            ("azure", "audience", "api://AzureADTokenExchange", "api://<"),
            ("gce", "project", "123456789012", "not its number"),
            ("gce", "service_account", "web", "email"),
            ("gce", "service_account", "serviceAccount:a@b", ": \"a@b\""),
            (
                "k8s",
                "service_account",
                "system:serviceaccount:a:b",
                ": \"b\"",
            ),
        ] {
            let flaw = flaw(platform, field, value).unwrap_or_default();
            assert!(flaw.contains(words), "{value}: {flaw}");
        }
    }
}
