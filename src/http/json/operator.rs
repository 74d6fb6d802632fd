//! JSON types for the operator endpoints, except the raft configuration.

use quorate_api::node::Abandoned;
use serde::{Deserialize, Serialize};

/// The response of `/v1/operator/bootstrap/abandon`. Consul does not have this endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AbandonedJson {
    /// The id of the cluster that the abandoned bootstrap attempt would have created.
    pub cluster: String,
    /// The names of the other servers that took part in the bootstrap attempt. Only this server has
    /// abandoned the attempt; the others may still be trying to complete it.
    pub others: Vec<String>,
    /// Whether the agent restarts to delete the raft data left by the abandoned bootstrap attempt.
    pub wipes_raft: bool,
}

impl From<Abandoned> for AbandonedJson {
    fn from(abandoned: Abandoned) -> Self {
        Self {
            cluster: abandoned.cluster.to_string(),
            others: abandoned.others,
            wipes_raft: abandoned.wipes_raft,
        }
    }
}
