//! The answers to an [`Operation`](quorate_api::enrolment::Operation).
//!
//! The server sends them as JSON, which agents of the previous release and users of the HTTP API read. So
//! fields keep their names. Times are in RFC 3339. The types have no `Debug`, because some hold tokens.

use std::net::IpAddr;

use quorate_base::acl::NodeRights;
use quorate_base::types::NodeName;
use quorate_pki::Stage;
use serde::Serialize;

use crate::admission::Verdict;
use crate::{Digests, Status};

#[derive(Serialize)]
#[serde(untagged)]
pub enum Answer {
    Flag(bool),
    Name(NodeName),
    Names(Vec<String>),
    Roots(Roots),
    Nodes(Vec<ListedNode>),
    Token(ListedToken),
    Tokens(Vec<ListedToken>),
    Groups(Vec<ListedGroup>),
    AdmittedGroup(AdmittedGroup),
    DeletedGroup(DeletedGroup),
    Status(Status),
    Stage(Stage),
    Digests(Digests),
    Verdict(Verdict),
    /// The reply for the joiner, in base64.
    Relayed(String),
}

impl From<()> for Answer {
    /// An operation that has nothing to tell answers `true`.
    fn from((): ()) -> Self {
        Self::Flag(true)
    }
}

/// The body of `/v1/agent/connect/ca/roots`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Roots {
    #[serde(rename = "ActiveRootID")]
    pub active_id: Option<String>,
    pub trust_domain: String,
    #[serde(rename = "Roots")]
    pub all: Vec<Root>,
}

/// A node CA, with the fields of a root in Consul.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Root {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: &'static str,
    pub serial_number: u64,
    #[serde(rename = "SigningKeyID")]
    pub signing_key_id: String,
    pub external_trust_domain: &'static str,
    pub not_before: String,
    pub not_after: String,
    #[serde(rename = "RootCert")]
    pub certificate: String,
    pub intermediate_certs: Option<Vec<String>>,
    pub active: bool,
    pub private_key_type: &'static str,
    pub private_key_bits: u16,
    pub create_index: u64,
    pub modify_index: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Grants {
    pub services: Vec<String>,
    pub policies: Vec<String>,
    #[serde(rename = "DNS")]
    pub dns: bool,
}

impl From<NodeRights> for Grants {
    fn from(rights: NodeRights) -> Self {
        Self {
            services: rights.services,
            policies: rights.policies,
            dns: rights.dns,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedNode {
    pub node: NodeName,
    pub method: String,
    pub instance: String,
    /// Empty if it has no ACL token.
    #[serde(rename = "AccessorID")]
    pub accessor_id: String,
    pub renew_time: String,
    pub running: bool,
    #[serde(flatten)]
    pub grants: Grants,
    #[serde(rename = "LacksCA")]
    pub lacks_ca: bool,
    pub revoked: bool,
    pub address: Option<IpAddr>,
    pub machine: Option<String>,
    /// Where it was last seen, if its record may name another machine than the one there.
    pub unconfirmed_at: Option<IpAddr>,
    pub admitted_again_by: Option<Readmission>,
    /// When it last met its rule.
    pub check_time: Option<String>,
    pub token_digest: Option<String>,
    pub problem: Option<String>,
}

/// What would let a revoked machine in again, with an empty disk and another name.
#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "PascalCase")]
pub enum Readmission {
    Group {
        group: String,
        in_file: bool,
        token_digest: String,
    },
    JoinToken {
        join_token: String,
    },
}

/// A one-time join token.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedToken {
    #[serde(rename = "ID")]
    pub id: String,
    pub expiration_time: String,
    pub uses: u32,
    pub node: String,
    pub node_prefix: String,
    #[serde(flatten)]
    pub grants: Grants,
    /// The secret, which is known only when the token is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedGroup {
    pub name: String,
    #[serde(flatten)]
    pub rule: GroupRule,
}

/// A group that was created or changed, with what a new machine needs.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct AdmittedGroup {
    pub name: String,
    #[serde(flatten)]
    pub rule: GroupRule,
    pub changed: bool,
    pub shut_out: Vec<NodeName>,
    pub token: Option<String>,
    pub flags: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeletedGroup {
    pub name: String,
    /// `None` if only its nodes were left.
    #[serde(flatten)]
    pub rule: Option<GroupRule>,
    pub shut_out: Vec<NodeName>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GroupRule {
    pub origin: GroupOrigin,
    pub admits: String,
    /// `None` if this server cannot make a rule of the stored group.
    #[serde(flatten)]
    pub details: Option<RuleDetails>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupOrigin {
    File,
    Cluster,
    #[serde(rename = "cluster, hidden by a file")]
    HiddenByFile,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct RuleDetails {
    #[serde(flatten)]
    pub grants: Grants,
    pub token_digests: Vec<String>,
    /// How many records the rule has.
    pub nodes: usize,
    pub running: usize,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn grants() -> Grants {
        Grants {
            services: vec!["s".to_owned()],
            policies: Vec::new(),
            dns: true,
        }
    }

    #[test]
    fn json_of_a_node_is_pinned() {
        let node = ListedNode {
            node: "n".parse().unwrap(),
            method: "m".to_owned(),
            instance: "i".to_owned(),
            accessor_id: String::new(),
            renew_time: "t".to_owned(),
            running: true,
            grants: grants(),
            lacks_ca: false,
            revoked: false,
            address: Some([10, 0, 0, 1].into()),
            machine: None,
            unconfirmed_at: None,
            admitted_again_by: Some(Readmission::Group {
                group: "g".to_owned(),
                in_file: true,
                token_digest: "d".to_owned(),
            }),
            check_time: None,
            token_digest: None,
            problem: None,
        };
        let wanted = json!([{
            "Node": "n", "Method": "m", "Instance": "i", "AccessorID": "", "RenewTime": "t",
            "Running": true, "Services": ["s"], "Policies": [], "DNS": true, "LacksCA": false,
            "Revoked": false, "Address": "10.0.0.1", "Machine": null, "UnconfirmedAt": null,
            "AdmittedAgainBy": {"Group": "g", "InFile": true, "TokenDigest": "d"},
            "CheckTime": null, "TokenDigest": null, "Problem": null,
        }]);
        assert_eq!(json!(Answer::Nodes(vec![node])), wanted);
        let by_token = Readmission::JoinToken {
            join_token: "j".to_owned(),
        };
        assert_eq!(json!(by_token), json!({"JoinToken": "j"}));
        assert_eq!(json!(Answer::from(())), true);
    }

    #[test]
    fn json_of_a_token_has_the_secret_only_at_its_creation() {
        let mut token = ListedToken {
            id: "i".to_owned(),
            expiration_time: "t".to_owned(),
            uses: 2,
            node: String::new(),
            node_prefix: "p".to_owned(),
            grants: grants(),
            token: None,
        };
        let mut wanted = json!({
            "ID": "i", "ExpirationTime": "t", "Uses": 2, "Node": "", "NodePrefix": "p",
            "Services": ["s"], "Policies": [], "DNS": true,
        });
        assert_eq!(json!(token), wanted);
        token.token = Some("secret".to_owned());
        wanted["Token"] = json!("secret");
        assert_eq!(json!(Answer::Token(token)), wanted);
    }

    #[test]
    fn json_of_a_group_has_only_what_is_known() {
        let rule = |origin, details| GroupRule {
            origin,
            admits: "a".to_owned(),
            details,
        };
        let details = RuleDetails {
            grants: grants(),
            token_digests: Vec::new(),
            nodes: 2,
            running: 1,
        };
        let admitted = AdmittedGroup {
            name: "g".to_owned(),
            rule: rule(GroupOrigin::Cluster, Some(details)),
            changed: true,
            shut_out: Vec::new(),
            token: None,
            flags: Vec::new(),
        };
        let wanted = json!({
            "Name": "g", "Origin": "cluster", "Admits": "a", "Services": ["s"], "Policies": [],
            "DNS": true, "TokenDigests": [], "Nodes": 2, "Running": 1, "Changed": true,
            "ShutOut": [], "Token": null, "Flags": [],
        });
        assert_eq!(json!(Answer::AdmittedGroup(admitted)), wanted);
        let listed = ListedGroup {
            name: "g".to_owned(),
            rule: rule(GroupOrigin::File, None),
        };
        assert_eq!(
            json!(listed),
            json!({"Name": "g", "Origin": "file", "Admits": "a"})
        );
        let deleted = DeletedGroup {
            name: "g".to_owned(),
            rule: None,
            shut_out: vec!["n".parse().unwrap()],
        };
        assert_eq!(json!(deleted), json!({"Name": "g", "ShutOut": ["n"]}));
    }
}
