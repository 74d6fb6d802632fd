//! `operator raft list-peers`: lists the raft configuration.

use quorate_http::{RaftConfigurationJson, RaftServerJson};

use crate::cli::connect::ReadOptions;
use crate::cli::format::Format;
use crate::cli::table::columns;
use crate::cli::{Failure, World};

/// List the servers in the raft configuration
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator raft list-peers -stale")]
pub(in crate::cli) struct ListPeers {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

impl ListPeers {
    /// Prints the raft peers as a table. The leader answers the query, unless `-stale` allows any
    /// server to answer.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let path = "/v1/operator/raft/configuration";
        let failed = "Error getting peers: Failed to retrieve raft configuration";
        let configuration = client.get_json(path, &self.read.params()).await;
        let configuration: RaftConfigurationJson =
            configuration.map_err(Failure::context(failed))?;
        let lines = columns(&rows(&configuration.servers));
        self.format.print(&configuration, lines, world)
    }
}

fn rows(servers: &[RaftServerJson]) -> Vec<Vec<String>> {
    let head = [
        "Node",
        "ID",
        "Address",
        "State",
        "Voter",
        "RaftProtocol",
        "Commit Index",
        "Trails Leader By",
    ];
    let leader = servers.iter().find(|server| server.leader);
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(servers.iter().map(|server| {
        let state = if server.leader { "leader" } else { "follower" };
        let protocol = match server.protocol_version.as_str() {
            "" => "<=1",
            version => version,
        };
        vec![
            server.node.clone(),
            server.id.clone(),
            server.address.clone(),
            state.to_owned(),
            server.voter.to_string(),
            protocol.to_owned(),
            last_index(server).map_or_else(dash, |index| index.to_string()),
            lag(server, leader).unwrap_or_else(dash),
        ]
    }));
    rows
}

/// Returns the last log index of `server`, or `None` if it is unknown. The API reports 0 for an
/// unknown index, as when a follower has not yet responded to the leader.
fn last_index(server: &RaftServerJson) -> Option<u64> {
    Some(server.last_index).filter(|index| *index > 0)
}

/// Returns how far `server` trails the leader, in log entries. Returns `None` unless both of their
/// last log indexes are known.
fn lag(server: &RaftServerJson, leader: Option<&RaftServerJson>) -> Option<String> {
    let leader = leader.filter(|_| !server.leader)?;
    let behind = last_index(leader)?.saturating_sub(last_index(server)?);
    let plural = if behind == 1 { "" } else { "s" };
    Some(format!("{behind} commit{plural}"))
}

fn dash() -> String {
    "-".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(leader: bool, last_index: u64) -> RaftServerJson {
        RaftServerJson {
            id: String::new(),
            node: String::new(),
            address: String::new(),
            leader,
            protocol_version: String::new(),
            voter: true,
            last_index,
        }
    }

    #[test]
    fn unknown_progress_is_dash() {
        let told = [(142, 141), (142, 142), (142, 0), (0, 0)].map(|(first, second)| {
            let rows = rows(&[server(true, first), server(false, second)]);
            [1, 2].map(|row| rows[row][6..].join(" "))
        });
        let wanted = [
            ["142 -", "141 1 commit"],
            ["142 -", "142 0 commits"],
            ["142 -", "- -"],
            ["- -", "- -"],
        ];
        assert_eq!(told, wanted);
    }
}
