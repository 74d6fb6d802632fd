//! Whether enough voters are available to elect a leader and, if not, which are missing.

use std::collections::BTreeSet;
use std::fmt;

use quorate_base::types::{MemberStatus, RaftId, short_list};

use super::{Peer, Server};

/// Too many voters are missing. No leader can be elected until enough return with their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumLost {
    /// How many voters there are.
    pub voters: usize,
    /// The missing voters, sorted by name.
    pub missing: Vec<Missing>,
}

/// A voter that is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// The voter's node name in the raft configuration.
    pub name: String,
    /// Why the voter counts as missing.
    pub absence: Absence,
}

/// Why a voter counts as missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Gossip does not see the voter alive. Its data may be intact.
    Silent,
    /// Gossip sees the voter alive, but its server port does not respond: the process hangs or the
    /// port is blocked.
    Deaf,
    /// A live server has the voter's name but another raft id, so the voter's data is probably
    /// lost.
    OtherDisk,
}

/// Checks whether the cluster has lost its quorum, and if so, returns the missing voters.
///
/// A voter is missing if it is not alive in gossip, or if it is in `deaf`. `deaf` lists the servers
/// whose RPC port does not respond.
pub fn quorum_lost(
    peers: &[Peer],
    servers: &[Server],
    deaf: &BTreeSet<RaftId>,
) -> Option<QuorumLost> {
    let alive = || {
        servers
            .iter()
            .filter(|server| server.status == MemberStatus::Alive)
    };
    let absence = |peer: &Peer| {
        let has_name = |server: &Server| server.name.as_str().eq_ignore_ascii_case(&peer.name);
        if alive().any(|server| server.raft_id == peer.raft_id) {
            deaf.contains(&peer.raft_id).then_some(Absence::Deaf)
        } else if alive().any(has_name) {
            Some(Absence::OtherDisk)
        } else {
            Some(Absence::Silent)
        }
    };
    let voters = || peers.iter().filter(|peer| peer.is_voter);
    let mut missing: Vec<Missing> = voters()
        .filter_map(|peer| {
            let absence = absence(peer)?;
            let name = peer.name.clone();
            Some(Missing { name, absence })
        })
        .collect();
    missing.sort_by(|a, b| a.name.cmp(&b.name));
    let voters = voters().count();
    let is_lost = missing.len() * 2 >= voters && !missing.is_empty();
    is_lost.then_some(QuorumLost { voters, missing })
}

impl fmt::Display for QuorumLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missing, voters) = (self.missing.len(), self.voters);
        let names = short_list(self.missing.iter().map(|Missing { name, absence }| {
            let what = match absence {
                Absence::Silent => "does not answer",
                Absence::Deaf => "is alive, but its server port does not answer",
                Absence::OtherDisk => "restarted with a different data directory",
            };
            format!("{name} ({what})")
        }));
        write!(f, "{missing} of {voters} voters are missing: {names}")?;
        if self.missing.iter().any(|it| it.absence == Absence::Deaf) {
            f.write_str("; check whether the live servers hang, and open their server ports")?;
        }
        f.write_str(
            "; start the servers whose data is intact, or, if they are lost for good, see \
             `quorate operator raft recover`",
        )
    }
}
