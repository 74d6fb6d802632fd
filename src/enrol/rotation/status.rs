//! How far a rotation of the secret file has come in one datacenter.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use quorate_gossip::members::alive_servers;
use quorate_pki::{HasSecret as _, Stage};
use serde::{Deserialize, Serialize};

use super::{PendingStep, Rotation};
use crate::trust::{has_other_cas, server_cas};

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
    /// What is left of a rotation after the leader has dropped the old file.
    #[serde(default)]
    pub next: Option<PendingStep>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServerStatus {
    pub name: String,
    pub address: SocketAddr,
    /// Empty if the server has no secret file, or has not answered.
    #[serde(flatten)]
    pub stage: Stage,
    /// Why it has not answered.
    pub error: Option<String>,
}

impl Status {
    /// Whether the servers that have answered have nothing to do with a file at this stage.
    pub fn has_other_file(&self, file: &Stage) -> bool {
        let mut cas = self.servers.iter().flat_map(|server| &server.stage.cas);
        self.servers.iter().any(|server| server.error.is_none())
            && !cas.any(|ca| file.cas.contains(ca))
    }

    /// The servers for which one at the stage `own` has to wait, each with the reason.
    pub fn awaited(&self, own: &Stage) -> Vec<String> {
        let only_follows =
            |server: &&ServerStatus| server.error.is_none() && own.has_same_file(&server.stage);
        let (following, stuck): (Vec<_>, Vec<_>) = self
            .servers
            .iter()
            .filter(|server| server.error.is_some() || own.waits_for(&server.stage))
            .partition(only_follows);
        let reason = |server: &ServerStatus| {
            let why = match &server.error {
                Some(error) => &format!("does not answer ({error})"),
                None if only_follows(&server) => "has not taken the next step yet",
                None if own.cas.first() == server.stage.cas.first() => {
                    "has a file with another token or gossip key"
                }
                None => "has another secret file",
            };
            format!("{} in {} {why}", server.name, self.datacenter)
        };
        // Those that follow wait too, and would hide the one that needs attention.
        let shown = if stuck.is_empty() { following } else { stuck };
        shown.into_iter().map(reason).collect()
    }
}

impl Rotation {
    /// Where this server's secret file stands. Only a rotation makes anybody ask.
    pub(crate) fn tell_stage(&self) -> Stage {
        self.is_asked_for_stage.store(true, Ordering::Relaxed);
        self.tls.secret().map_or_default(|secret| secret.stage())
    }

    /// Whether the stage was asked for since the last call, so that there may be a new secret file.
    pub fn was_asked_for_stage(&self) -> bool {
        self.is_asked_for_stage.swap(false, Ordering::Relaxed)
    }

    /// A status with only the servers, and without what only each of them can tell.
    pub(crate) fn servers_status(&self) -> Status {
        let peers = self.raft.status().peers.into_iter();
        let mut servers: BTreeMap<_, _> = peers
            .map(|row| (row.peer.name, row.peer.rpc_addr))
            .collect();
        for (member, role) in alive_servers(&self.gossip.servers()) {
            servers.insert(member.info.name.to_string(), role.rpc_addr);
        }
        let server = |(name, address)| ServerStatus {
            name,
            address,
            stage: Stage::default(),
            error: None,
        };
        Status {
            datacenter: self.gossip.own().datacenter.to_string(),
            servers: servers.into_iter().map(server).collect(),
            ..Status::default()
        }
    }

    pub(crate) fn status(&self) -> Status {
        let mut status = Status {
            unenrolled: self.nodes.unenrolled(),
            next: self.pending_step(),
            ..self.servers_status()
        };
        let state = self.raft.shared_state();
        let own = server_cas(&self.tls);
        let records = state.enrolment().records();
        for record in records.filter(|record| !record.is_revoked) {
            let name = record.name.to_string();
            if !self.nodes.is_running(&state, record) {
                status.absent.push(name);
            } else if has_other_cas(&state, &name, &own, &own) {
                status.lagging.push(name);
            }
        }
        status
    }
}
