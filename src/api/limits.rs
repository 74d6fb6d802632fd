//! What an operator asks about the quota and the callers. A [`Report`] is sent between agents.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::acl::{Authorizer, Level, Resource};
use crate::limits::callers::{Activity, Addition};
use crate::limits::quota::Thresholds;
use crate::state::limits::{EACH, Subject};
use crate::state::parts::Part;
use crate::types::bytes;

/// Replaces a name that the reader has no right to see.
const HIDDEN: &str = "<hidden>";

/// The header in which the answer to a restore carries a [`quota_warning`].
pub(crate) const WARNING_HEADER: &str = "x-quorate-warning";

/// The warning for a state that is so large that the servers refuse writes. Both sizes are in bytes.
pub(crate) fn quota_warning(used: usize, quota: usize) -> Option<String> {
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
pub(crate) enum Scope {
    /// That of all servers, added up.
    Cluster,
    /// The memory and the callers of the server that is asked.
    Server,
}

/// Who uses the servers, and which limits apply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Report {
    pub(crate) quota: usize,
    /// Whether an operator has set the quota. Otherwise it follows the servers' memory.
    pub(crate) quota_is_set: bool,
    /// The bytes that the smallest server may use.
    pub(crate) memory: usize,
    pub(crate) smallest_server: String,
    pub(crate) bytes: usize,
    pub(crate) parts: Vec<Share>,
    pub(crate) prefixes: Vec<Prefix>,
    /// The busiest callers of the last five to ten minutes.
    pub(crate) callers: Vec<Activity>,
    /// The callers that have added the most in that time.
    pub(crate) additions: Vec<Addition>,
    pub(crate) rates: Vec<Rate>,
    /// The servers whose callers are missing, because they did not answer.
    pub(crate) silent_servers: Vec<String>,
    /// Whether the server that reports writes an audit log.
    pub(crate) is_audited: bool,
}

/// A folder or a single key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Prefix {
    #[serde(rename = "Prefix")]
    pub(crate) name: String,
    pub(crate) keys: usize,
    pub(crate) bytes: usize,
}

impl Prefix {
    /// Keeps an operator from deleting `jobs/` in place of `/jobs/`.
    pub(crate) fn slash_note(&self) -> Option<&'static str> {
        self.name.starts_with('/').then_some(
            "`quorate kv` drops a leading slash, so give a prefix that has one with one more: \
             //a/ for /a/.",
        )
    }
}

/// The bytes that one part of the state takes, and the most that it may take beside the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Share {
    pub(crate) part: Part,
    pub(crate) bytes: usize,
    pub(crate) limit: usize,
}

/// The body of `GET /v1/operator/limits`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AgentReport {
    #[serde(flatten)]
    pub(crate) servers: Report,
    /// What the agent that was asked has lately refused itself, by rule.
    #[serde(default)]
    pub(crate) refused_by_agent: BTreeMap<String, usize>,
}

/// The limit of a token or a node, in requests per second at each server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Rate {
    pub(crate) subject: Subject,
    pub(crate) name: String,
    #[serde(rename = "ReadRate")]
    pub(crate) reads: Option<NonZeroU32>,
    #[serde(rename = "WriteRate")]
    pub(crate) writes: Option<NonZeroU32>,
}

impl Report {
    /// Replaces the names that `reader` may not read.
    pub(crate) fn hide(&mut self, reader: &Authorizer) {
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
            let is_token = it.subject == Subject::Token;
            hide(
                if is_token {
                    Resource::Acl
                } else {
                    Resource::Node
                },
                &mut it.name,
            );
        }
    }
}
