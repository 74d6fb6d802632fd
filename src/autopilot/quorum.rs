//! Whether enough voters are available to elect a leader and, if not, which are missing.

use std::collections::BTreeSet;
use std::fmt;

use super::{Peer, Server};
use crate::types::{MemberStatus, RaftId};

/// Maximum number of names listed in a message. The rest appear as "N more".
const NAMES_SHOWN: usize = 8;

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

/// The missing voters, if the available voters are not a majority. A voter is available if gossip
/// sees it alive and it is not in `deaf`, the servers whose server port does not answer.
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

impl QuorumLost {
    fn has_unresponsive(&self) -> bool {
        let mut missing = self.missing.iter();
        missing.any(|voter| voter.absence == Absence::Deaf)
    }
}

impl fmt::Display for QuorumLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (missing, voters) = (self.missing.len(), self.voters);
        write!(f, "{missing} of {voters} voters are missing: ")?;
        for (place, Missing { name, absence }) in self.missing.iter().take(NAMES_SHOWN).enumerate()
        {
            let separator = if place == 0 { "" } else { ", " };
            let what = match absence {
                Absence::Silent => "does not answer",
                Absence::Deaf => "is alive, but its server port does not answer",
                Absence::OtherDisk => "is back with another disk",
            };
            write!(f, "{separator}{name} ({what})")?;
        }
        let more = missing.saturating_sub(NAMES_SHOWN);
        if more > 0 {
            write!(f, ", {more} more")?;
        }
        if self.has_unresponsive() {
            f.write_str("; check whether the live servers hang, and open their server ports")?;
        }
        f.write_str(
            "; start the servers whose data is intact, or, if they are lost for good, see \
             `quorate operator raft recover --plan`",
        )
    }
}
