//! Generates the table of a rule's fields. The parser says which kinds of rules take or need each.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::json;

use crate::config::{JoinRule, Platform, TokenRule};

const KINDS: [&str; 5] = ["aws", "azure", "gce", "k8s", "token"];

/// Fields of version 0.3, which admit nobody.
const RETIRED: [&str; 2] = ["resource_group", "scale_set"];

#[rustfmt::skip]
pub(crate) const FIELDS: &[(&str, &str)] = &[
    ("platform", "`aws`, `azure`, `gce` or `k8s`"),
    ("account", "the account's 12 digits, in quotes"),
    ("role", "the IAM role's name"),
    ("partition", "`aws` (default), `aws-cn`, `aws-us-gov` or `aws-eusc`"),
    ("sts_endpoint", "the URL at which the servers reach STS, such as a VPC endpoint"),
    ("tenant", "the tenant's id"),
    ("subscription", "the subscription's id"),
    ("object_id", "the object id of the managed identity"),
    ("project", "the project's id"),
    ("namespace", "the pod's namespace"),
    ("service_account", "its email address in Google Cloud, its name in Kubernetes"),
    ("audience", "the audience of the client's proof; in Google Cloud, `quorate` by default"),
    ("issuer", "the URL of the proofs' issuer, outside the public cloud"),
    ("public_key_file", "the issuer's key, for servers that cannot fetch it"),
    ("host", "the API server's URL, for servers outside Kubernetes"),
    ("token_file", "the servers' token for that API"),
    ("ca_file", "the CA of that API, or of Azure's attested documents"),
    ("group", "the rule's name"),
    ("token_digest", "the digests of the lasting tokens, separated by commas"),
    ("machines", "a provider string that lists the group"),
    ("networks", "the group's address ranges; required without `machines`"),
    ("name", "the only node name allowed, such as `${instance_name}`, or `${pod.node}` for a pod's host"),
    ("name_prefix", "how node names must begin, instead of `name`"),
    ("services", "the services that the client may register"),
    ("dns", "whether it may answer DNS queries"),
    ("policies", "further ACL policies for it"),
];

/// A valid rule of one kind, without optional fields.
pub(crate) fn smallest_rule(kind: &str) -> BTreeMap<&'static str, &'static str> {
    let fields = match kind {
        "aws" => "platform=aws account=123456789012 role=web",
        "azure" => {
            "platform=azure tenant=6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60 \
             subscription=6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f61 \
             object_id=6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f62 \
             audience=api://6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f63"
        }
        "gce" => "platform=gce project=shop service_account=web@shop",
        "k8s" => "platform=k8s namespace=shop service_account=web audience=prod",
        _ => {
            "group=web machines=provider=aws \
             token_digest=sha256:0000000000000000000000000000000000000000000000000000000000000000"
        }
    };
    let fields = fields.split(' ');
    fields.filter_map(|field| field.split_once('=')).collect()
}

/// Names `kind` if its rules take the field, in bold if they need it.
fn cell(kind: &str, field: &'static str) -> Option<String> {
    let mut rule = smallest_rule(kind);
    JoinRule::parse(json!(rule)).unwrap();
    // `networks` can take the place of `machines`.
    if field != "machines" && rule.remove(field).is_some() {
        JoinRule::parse(json!(rule)).unwrap_err();
        return Some(format!("**{kind}**"));
    }
    rule.insert(field, "aws");
    let is_unknown =
        JoinRule::parse(json!(rule)).is_err_and(|error| error.contains("is unknown for"));
    (!is_unknown).then(|| kind.to_owned())
}

#[test]
fn table_of_a_rules_fields_is_up_to_date() {
    let platforms = KINDS.iter().filter_map(|kind| Platform::parse(kind).ok());
    let known = platforms.flat_map(|platform| [platform.claims(), platform.options()].concat());
    for field in known.chain(TokenRule::FIELDS) {
        let is_described = FIELDS.iter().any(|(name, _)| *name == field);
        assert!(is_described || RETIRED.contains(&field), "{field}");
    }
    let mut table = "\n| field | rules | meaning |\n|---|---|---|\n".to_owned();
    for &(field, meaning) in FIELDS {
        let kinds: Vec<_> = KINDS.iter().filter_map(|kind| cell(kind, field)).collect();
        let kinds = if kinds == KINDS {
            "all".to_owned()
        } else {
            kinds.join(", ")
        };
        writeln!(table, "| `{field}` | {kinds} | {meaning} |").unwrap();
    }
    table.push('\n');
    super::generated::check("secure-join.md", "src/config/tests/rule_fields.rs", &table);
}
