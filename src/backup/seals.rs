//! Keeps the proof that servers were replaced, after their successor has changed its key.
//!
//! Each manifest is signed with the keys that its writer has now, and servers that return may have
//! none of them. So a verdict also gets a signature of its own, a seal, when it is first recorded.
//! Later writers copy the seal for as long as the verdict stands, whether or not they can verify it.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::ClusterId;
use serde::{Deserialize, Serialize};

use super::records::Server;

/// Says that a cluster or a server was replaced. A seal covers this text, so its form never changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Verdict(String);

impl Verdict {
    pub(crate) fn replaced(cluster: ClusterId) -> Self {
        Self(format!("replaced {cluster}"))
    }

    /// The server's disk has taken over on another machine.
    pub(crate) fn moved(server: &Server) -> Self {
        let machine = server.machine.as_ref().map_or_default(|machine| {
            format!(" from {}/{}/{}", machine.cloud, machine.scope, machine.id)
        });
        Self(format!("moved {}{machine}", server.raft_id))
    }
}

/// The seals of a manifest that was read from a store.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seals {
    /// What the next record copies.
    pub(crate) stored: BTreeMap<Verdict, String>,
    /// The verdicts that the reader's keys have sealed for this store.
    pub(crate) valid: BTreeSet<Verdict>,
}
