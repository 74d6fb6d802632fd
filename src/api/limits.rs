//! What an operator asks about the quota and the callers. A [`Report`] is sent between agents.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use quorate_base::acl::{Authorizer, Level, Resource};
use quorate_base::types::bytes;
use quorate_state::limits::callers::{Activity, Addition};
use quorate_state::limits::quota::Thresholds;
use quorate_state::operator_limits::{EACH, Subject};
use quorate_state::parts::Part;
use serde::{Deserialize, Serialize};

/// Replaces a name that the reader has no right to see.
const HIDDEN: &str = "<hidden>";

/// The header in which the answer to a restore carries a [`quota_warning`].
pub const WARNING_HEADER: &str = "x-quorate-warning";

/// The warning for a state that is so large that the servers refuse writes. Both sizes are in bytes.
pub fn quota_warning(used: usize, quota: usize) -> Option<String> {
    let refused = Thresholds::new(quota).refused_at(used)?;
    Some(format!(
        "Warning: the state takes {} and the quota is {}, so {refused}. To raise the quota, \
         run `quorate operator limits set -quota=SIZE`.",
        bytes::format(used),
        bytes::format(quota)
    ))
}

/// Whose report is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// That of all servers, added up.
    Cluster,
    /// The memory and the callers of the server that is asked.
    Server,
}

/// Who uses the servers, and which limits apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report {
    pub quota: usize,
    /// Whether an operator has set the quota. Otherwise it follows the servers' memory.
    pub quota_is_set: bool,
    /// The bytes that the smallest server may use.
    pub memory: usize,
    pub smallest_server: String,
    pub bytes: usize,
    pub parts: Vec<Share>,
    pub prefixes: Vec<Prefix>,
    /// The busiest callers of the last five to ten minutes.
    pub callers: Vec<Activity>,
    /// The callers that have added the most in that time.
    pub additions: Vec<Addition>,
    pub rates: Vec<Rate>,
    /// The servers whose callers are missing, because they did not answer.
    pub silent_servers: Vec<String>,
    /// Whether the server that reports writes an audit log.
    pub is_audited: bool,
}

/// A folder or a single key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Prefix {
    #[serde(rename = "Prefix")]
    pub name: String,
    pub keys: usize,
    pub bytes: usize,
}

impl Prefix {
    /// Keeps an operator from deleting `jobs/` in place of `/jobs/`.
    pub fn slash_note(&self) -> Option<&'static str> {
        self.name
            .starts_with('/')
            .then_some("For a prefix that begins with a slash, `quorate kv` needs -literal.")
    }
}

/// The bytes that one part of the state takes, and the most that it may take beside the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Share {
    pub part: Part,
    pub bytes: usize,
    pub limit: usize,
}

/// The body of `GET /v1/operator/limits`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AgentReport {
    #[serde(flatten)]
    pub servers: Report,
    /// What the agent that was asked has lately refused itself, by rule.
    #[serde(default)]
    pub refused_by_agent: BTreeMap<String, usize>,
}

/// The limit of a token or a node, in requests per second at each server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Rate {
    pub subject: Subject,
    pub name: String,
    #[serde(rename = "ReadRate")]
    pub reads: Option<NonZeroU32>,
    #[serde(rename = "WriteRate")]
    pub writes: Option<NonZeroU32>,
}

impl Report {
    /// Replaces the names that `reader` may not read.
    pub fn hide(&mut self, reader: &Authorizer) {
        let hide = |resource, name: &mut String| {
            let subject = if resource == Resource::Acl {
                ""
            } else {
                name.as_str()
            };
            let is_public = resource != Resource::Key && matches!(name.as_str(), "" | EACH);
            if !is_public && !reader.allows(resource, Level::Read, subject) {
                HIDDEN.clone_into(name);
            }
        };
        for it in &mut self.prefixes {
            hide(Resource::Key, &mut it.name);
        }
        for it in &mut self.callers {
            hide(Resource::Acl, &mut it.accessor);
            hide(Resource::Node, &mut it.node);
        }
        for it in &mut self.additions {
            hide(Resource::Acl, &mut it.accessor);
            hide(Resource::Node, &mut it.node);
        }
        for it in &mut self.rates {
            match it.subject {
                Subject::Token => hide(Resource::Acl, &mut it.name),
                Subject::Node => hide(Resource::Node, &mut it.name),
            }
        }
    }
}
