//! Detects, before there is a cluster, which servers cannot reach this server's port.
//!
//! Every blank server asks every other one about once a second. If a server is alive in gossip and
//! never asks, its calls do not arrive: this server's port is closed, or its advertised address is
//! wrong. It still answers what it is asked, so without this check both sides would wait, and only
//! one of them would know why.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::common::lock;
use crate::types::{Member, MemberStatus, NodeId};

/// How long a living server may be silent. Chosen: it asks once a second and an answer may take a
/// second, and the correct reason must be shown within ten.
const PATIENCE: Duration = Duration::from_secs(3);

/// The servers that have called, and those that should.
#[derive(Debug, Default)]
pub(crate) struct Callers {
    /// When each server last called; for a server that never did, since when this one has waited
    /// for it.
    heard: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Callers {
    /// Records a call.
    pub(super) fn note(&self, from: NodeId) {
        lock(&self.heard).insert(from, Instant::now());
    }

    /// Names of the living servers that should call this one and do not. A server that is new in
    /// `members` gets its full time from now on.
    pub(crate) fn missing(&self, members: &[Member], own: NodeId) -> Vec<String> {
        let mut heard = lock(&self.heard);
        let awaited: Vec<&Member> = members
            .iter()
            .filter(|member| member.says.node_id != own && calls(member))
            .collect();
        heard.retain(|id, _| awaited.iter().any(|member| member.says.node_id == *id));
        let mut missing = Vec::new();
        for member in awaited {
            let at = heard
                .entry(member.says.node_id)
                .or_insert_with(Instant::now);
            if at.elapsed() >= PATIENCE {
                missing.push(member.says.name.to_string());
            }
        }
        missing
    }
}

/// Whether this member asks all others: it is blank, and `bootstrap_expect` is set.
fn calls(member: &Member) -> bool {
    let is_told = |server: &crate::types::ServerRole| server.expect.is_some() && !server.bootstrap;
    member.status == MemberStatus::Alive
        && member.says.cluster.is_none()
        && member.says.server().is_some_and(is_told)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::http::fake::server;

    #[tokio::test(start_paused = true)]
    async fn a_live_server_that_never_calls_is_named_after_a_while() {
        let callers = Callers::default();
        let mut members = [1, 2, 3].map(|n| server(n, &format!("s{n}"), MemberStatus::Alive));
        for member in &mut members {
            Arc::make_mut(&mut member.says).cluster = None;
        }
        let own = members[0].says.node_id;
        assert!(callers.missing(&members, own).is_empty());
        tokio::time::advance(PATIENCE).await;
        callers.note(members[1].says.node_id);
        assert_eq!(callers.missing(&members, own), ["s3"]);
        members[2].status = MemberStatus::Failed;
        assert!(callers.missing(&members, own).is_empty());
    }
}
