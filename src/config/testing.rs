//! Configurations and rules for the tests of any crate.

#![expect(
    clippy::unwrap_used,
    reason = "a test panics after an unexpected result"
)]

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Builds a test configuration from command-line flags of `quorate agent`.
pub fn test_config(flags: &[&str]) -> crate::Config {
    let matches = crate::command().try_get_matches_from([&["agent"], flags].concat());
    let loaded = crate::load(&matches.unwrap(), |_| Ok(()));
    loaded.unwrap().config
}

/// Like `test_config`, for an in-memory server with random gossip and server ports.
pub fn dev_config(flags: &[&str]) -> crate::Config {
    test_config(&[&["--dev", "--server-port=0", "--serf-lan-port=0"], flags].concat())
}

/// Returns the settings of a client that was given nothing but its name, address and directory.
pub fn defaults() -> crate::Config {
    static LOADED: LazyLock<crate::Config> =
        LazyLock::new(|| test_config(&["--node=test", "--bind=127.0.0.1", "--data-dir=/"]));
    LOADED.clone()
}

/// The fields of an enrolment rule, each with its text in the manual.
#[rustfmt::skip]
pub const RULE_FIELDS: &[(&str, &str)] = &[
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
pub fn smallest_rule(kind: &str) -> BTreeMap<&'static str, &'static str> {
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

#[cfg(test)]
impl crate::Config {
    /// Returns the TCP addresses on which the API serves plain HTTP.
    pub(crate) fn http_binds(&self) -> Vec<std::net::SocketAddr> {
        let ports = self.api_ports().into_iter();
        let plain = ports.filter(|port| !port.is_tls);
        plain
            .filter_map(|port| match port.place {
                crate::ApiPlace::Tcp(addr) => Some(addr),
                crate::ApiPlace::Socket(_) => None,
            })
            .collect()
    }
}
