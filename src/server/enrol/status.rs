//! How far a rotation of the secret file has come in one datacenter, and which nodes are running.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::tls::Stage;
use quorate_base::types::{Health, MemberStatus};
use quorate_state::enrolment::Record;
use quorate_state::{SERF_HEALTH, State};
use serde::{Deserialize, Serialize};

use super::Issuer;
use super::issuer::JOINING_MS;

/// The body of `/v1/secure-join/status`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Status {
    pub datacenter: String,
    /// The datacenters that this one is linked to. The caller's may not be linked to all of them.
    pub linked: Vec<String>,
    pub servers: Vec<ServerStatus>,
    /// The running nodes that trust other CAs than the leader.
    pub lagging: Vec<String>,
    /// The enrolled nodes that do not run.
    pub absent: Vec<String>,
    /// The live clients that have no record, or a revoked or replaced one. `keyring` gives them new keys too.
    pub unenrolled: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServerStatus {
    pub name: String,
    pub(crate) address: SocketAddr,
    /// Empty if the server has no secret file, or has not answered.
    #[serde(flatten)]
    pub stage: Stage,
    /// Why it has not answered.
    pub error: Option<String>,
}

impl Status {
    /// Whether the servers that have answered have nothing to do with a file at this stage.
    pub fn has_other_file(&self, file: &Stage) -> bool {
        let mut cas = self.servers.iter().flat_map(|it| &it.stage.cas);
        self.servers.iter().any(|it| it.error.is_none()) && !cas.any(|it| file.cas.contains(it))
    }

    /// Why no server may start with a file at the stage `next`, one line for each obstacle.
    pub fn obstacles(&self, next: &Stage) -> Vec<String> {
        let obstacle = |it: &ServerStatus| {
            let why = match &it.error {
                Some(error) => format!("does not answer: {error}"),
                None if it.stage.works_with(next) => return None,
                None => "runs with another step, or with another file".to_owned(),
            };
            Some(format!("{} in {} {why}", it.name, self.datacenter))
        };
        self.servers.iter().filter_map(obstacle).collect()
    }
}

impl Issuer {
    /// Where this server's secret file stands.
    pub(super) fn stage(&self) -> Stage {
        self.tls.secret().map_or_default(|it| it.stage())
    }

    /// The status, without what only each server itself can tell.
    pub(super) fn status(&self) -> Status {
        let (state, roster) = (self.raft.shared_state(), self.gossip.roster());
        let peers = self.raft.status().peers.into_iter();
        let mut servers: BTreeMap<_, _> =
            peers.map(|it| (it.peer.name, it.peer.rpc_addr)).collect();
        let mut status = Status {
            datacenter: self.gossip.own().datacenter.to_string(),
            ..Status::default()
        };
        for member in roster.iter().filter(|it| it.status == MemberStatus::Alive) {
            let name = member.says.name.to_string();
            let record = state.enrolment().record(&name);
            if let Some(role) = member.says.server() {
                servers.insert(name, role.rpc_addr);
            } else if record.is_none() || state.has_lost_name(&member.says) {
                status.unenrolled.push(name);
            }
        }
        status.unenrolled.sort();
        let own = self.server_cas();
        for record in state.enrolment().records().filter(|it| !it.is_revoked) {
            let name = record.name.to_string();
            if !self.is_running(&state, record) {
                status.absent.push(name);
            } else if self.has_other_cas(&name, &own) {
                status.lagging.push(name);
            }
        }
        let server = |(name, address)| ServerStatus {
            name,
            address,
            stage: Stage::default(),
            error: None,
        };
        status.servers = servers.into_iter().map(server).collect();
        status
    }

    /// This server's member list may be wrong, so a node also counts as running while it passes in
    /// the catalog. So does one that has just enrolled, and that gossip does not know yet.
    pub(super) fn is_running(&self, state: &State, record: &Record) -> bool {
        let name = record.name.as_str();
        let mut named = self.gossip.named(name);
        named.retain(|it| record.is_revoked || !state.has_lost_name(&it.says));
        named.iter().any(|it| it.status == MemberStatus::Alive)
            || state.health(name, SERF_HEALTH) == Some(Health::Passing)
            || named.is_empty() && self.clock.now_ms().abs_diff(record.renewed_ms) < JOINING_MS
    }
}
