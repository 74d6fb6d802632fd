//! Whether a server can leave without breaking the quorum.

use std::fmt;

use quorate_base::types::{MemberStatus, RaftId, join_with};

use super::{Peer, Server, holder};

/// The error for a server whose departure would leave too few live voters for a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumBreaks {
    /// The voters that would remain, as `(name, is_alive)` pairs sorted by name.
    pub rest: Vec<(String, bool)>,
}

/// Checks whether the cluster would lose its quorum if server `own` left. Returns `None` if a
/// majority of the remaining voters is alive. Voters that are also leaving do not count as
/// remaining. The last voter may always leave.
pub fn breaks_quorum(own: RaftId, peers: &[Peer], servers: &[Server]) -> Option<QuorumBreaks> {
    let voters = || peers.iter().filter(|peer| peer.is_voter);
    if !voters().any(|peer| peer.raft_id == own) {
        return None;
    }
    let status = |peer: &Peer| holder(servers, peer.raft_id, Some(peer)).map(|it| it.status);
    let is_leaving = |peer: &Peer| {
        peer.raft_id == own
            || matches!(
                status(peer),
                Some(MemberStatus::Leaving | MemberStatus::Left)
            )
    };
    let rest = voters().filter(|peer| !is_leaving(peer));
    let mut rest: Vec<(String, bool)> = rest
        .map(|peer| {
            let is_alive = status(peer) == Some(MemberStatus::Alive);
            (peer.name.clone(), is_alive)
        })
        .collect();
    rest.sort();
    let alive = rest.iter().filter(|(_, is_alive)| *is_alive).count();
    let is_broken = !rest.is_empty() && alive * 2 <= rest.len();
    is_broken.then_some(QuorumBreaks { rest })
}

impl fmt::Display for QuorumBreaks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let voters = self.rest.iter().map(|(name, is_alive)| {
            format!("{name} ({})", if *is_alive { "alive" } else { "missing" })
        });
        let (voters, needed) = (join_with(voters, ", "), self.rest.len() / 2 + 1);
        write!(
            f,
            "leaving would break the quorum: the remaining voters would be {voters}, \
             of which {needed} must be alive; restart or remove the missing voters first, stop \
             this server instead (it stays a voter), or leave anyway with `quorate leave -force`"
        )
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::types::NodeId;

    use super::*;

    fn peer(id: u128, is_voter: bool) -> Peer {
        Peer {
            raft_id: RaftId::new(id),
            name: format!("s{id}"),
            addr: "192.0.2.1:8300".parse().unwrap(),
            is_voter,
            matched: 0,
            is_answering: true,
            last_answer: None,
        }
    }

    fn server(id: u128, status: MemberStatus) -> Server {
        Server {
            raft_id: RaftId::new(id),
            node_id: NodeId::new(id),
            name: format!("s{id}").parse().unwrap(),
            addr: "192.0.2.1:8300".parse().unwrap(),
            cluster: None,
            status,
        }
    }

    #[test]
    fn leave_requires_remaining_quorum() {
        use MemberStatus::{Alive, Failed, Leaving, Left};
        let rows: [(&[MemberStatus], bool); 9] = [
            (&[Alive], true),
            (&[Alive, Alive], true),
            (&[Alive, Failed], false),
            (&[Alive, Alive, Alive], true),
            (&[Alive, Alive, Failed], false),
            (&[Alive, Alive, Leaving], true),
            (&[Alive, Alive, Left], true),
            (&[Alive, Alive, Alive, Failed, Failed], false),
            (&[Alive, Alive, Alive, Alive, Failed], true),
        ];
        for (statuses, may) in rows {
            let ids = || (1..).zip(statuses.iter());
            let peers: Vec<Peer> = ids().map(|(id, _)| peer(id, true)).collect();
            let servers: Vec<Server> = ids().map(|(id, status)| server(id, *status)).collect();
            let breaks = breaks_quorum(RaftId::new(1), &peers, &servers);
            assert_eq!(breaks.is_none(), may, "{statuses:?}: {breaks:?}");
        }
    }

    #[test]
    fn unknown_voter_counts_as_missing_and_learner_may_leave() {
        let peers = [peer(1, true), peer(2, true), peer(3, false)];
        let servers = [
            server(1, MemberStatus::Alive),
            server(3, MemberStatus::Alive),
        ];
        let breaks = breaks_quorum(RaftId::new(1), &peers, &servers).unwrap();
        assert_eq!(breaks.rest, [("s2".to_owned(), false)]);
        assert_eq!(breaks_quorum(RaftId::new(3), &peers, &servers), None);
    }

    #[test]
    fn leave_error_names_remaining_voters_and_force_flag() {
        let peers = [peer(1, true), peer(2, true), peer(3, true)];
        let servers = [
            server(2, MemberStatus::Alive),
            server(3, MemberStatus::Failed),
        ];
        let text = breaks_quorum(RaftId::new(1), &peers, &servers)
            .unwrap()
            .to_string();
        assert!(
            text.contains("s2 (alive), s3 (missing), of which 2 must be alive"),
            "{text}"
        );
        assert!(
            text.contains("`quorate leave -force`") && !text.contains('\n'),
            "{text}"
        );
    }
}
