//! The reasons why a server has not bootstrapped a cluster yet. Each reason has a stable code.
//!
//! Tests and users match on the codes in `docs/codes.md`. The messages may change.

use std::fmt;

use quorate_base::types::{Address, ClusterId, NodeName, Reason, short_list};

use super::Expectation;

/// Why a server is waiting instead of bootstrapping.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Waiting {
    /// This server has neither `bootstrap_expect` nor `-bootstrap` (rule 3 of
    /// `docs/internals/one-cluster.md`).
    NotAsked,
    /// The server has raft data, but no record of which cluster the data belongs to.
    LedgerLost,
    /// More than one cluster is known.
    Ambiguous {
        /// The clusters, in ascending order.
        clusters: Vec<ClusterId>,
    },
    /// Servers have different bootstrap settings (rule 3 of `docs/internals/one-cluster.md`).
    Mismatch {
        /// This server's setting.
        own: Expectation,
        /// The servers with a different setting.
        others: Vec<(NodeName, Expectation)>,
    },
    /// Some servers or `retry_join` addresses do not respond. This server waits, because it cannot
    /// rule out that they already belong to a cluster (rules 4 and 5 of
    /// `docs/internals/one-cluster.md`).
    UnknownPeers {
        /// Servers that were discovered through gossip but did not respond.
        silent: Vec<NodeName>,
        /// Addresses from `retry_join` that this server has not reached.
        unreached: Vec<Address>,
        /// `retry_join` entries whose lookup has not returned a complete result.
        sources: Vec<String>,
    },
    /// This server would create a cluster alone, but its provider does not list it (rule 10 of
    /// `docs/internals/one-cluster.md`).
    Unlisted {
        /// The `retry_join` entry.
        source: String,
    },
    /// Fewer than `bootstrap_expect` servers are available to form a cluster (rule 2 of
    /// `docs/internals/one-cluster.md`).
    Servers {
        /// Names of the available servers, including this server.
        here: Vec<NodeName>,
        /// The number of servers required.
        expect: u32,
    },
    /// Another server is about to propose a new cluster (rule 6 of
    /// `docs/internals/one-cluster.md`).
    StandBy {
        /// The server that will propose.
        proposer: NodeName,
    },
    /// A bootstrap proposal is in progress.
    InProgress {
        /// The id of the proposed cluster.
        cluster: ClusterId,
        /// The proposer, or another server of the attempt if the proposer does not answer.
        proposer: Option<NodeName>,
    },
    /// A bootstrap attempt is stuck. Some of the proposed voters do not respond. Without them, the
    /// other voters can neither complete nor abort the attempt (rule 9 of
    /// `docs/internals/one-cluster.md`).
    Blocked {
        /// The id of the proposed cluster.
        cluster: ClusterId,
        /// The unresponsive servers of the proposed cluster.
        silent: Vec<NodeName>,
    },
}

impl Waiting {
    /// The [`Reason`] reported to operators for this state.
    pub const fn reason(&self) -> Reason {
        match self {
            Self::NotAsked => Reason::FoundNotAsked,
            Self::LedgerLost => Reason::LedgerLost,
            Self::Ambiguous { .. } => Reason::AmbiguousCluster,
            Self::Mismatch { .. } => Reason::ExpectMismatch,
            Self::UnknownPeers { .. } | Self::Unlisted { .. } => Reason::WaitingUnknownPeers,
            Self::Servers { .. } => Reason::WaitingForServers,
            Self::StandBy { .. } => Reason::WaitingForProposer,
            Self::InProgress { .. } => Reason::FoundingInProgress,
            Self::Blocked { .. } => Reason::FoundingBlocked,
        }
    }

    /// The stable code for this state, as shown in the log and in the `quorate.founding` value of
    /// `quorate info`.
    pub const fn code(&self) -> &'static str {
        self.reason().code()
    }

    /// Lists what is holding up the bootstrap, such as server names, addresses, `retry_join`
    /// entries or cluster ids.
    pub fn missing(&self) -> Vec<String> {
        match self {
            Self::NotAsked | Self::LedgerLost => Vec::new(),
            Self::Ambiguous { clusters } => texts(clusters),
            Self::Mismatch { others, .. } => {
                others.iter().map(|(name, _)| name.to_string()).collect()
            }
            Self::UnknownPeers {
                silent,
                unreached,
                sources,
            } => [texts(silent), texts(unreached), sources.clone()].concat(),
            Self::Servers { here, expect } => {
                let expect = usize::try_from(*expect).unwrap_or(usize::MAX);
                let more = expect.saturating_sub(here.len());
                let plural = if more == 1 { "" } else { "s" };
                vec![format!("{more} more server{plural}")]
            }
            Self::Unlisted { source } => vec![source.clone()],
            Self::StandBy { proposer } => vec![proposer.to_string()],
            Self::InProgress { proposer, .. } => proposer.iter().map(ToString::to_string).collect(),
            Self::Blocked { silent, .. } => texts(silent),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAsked => f.write_str(
                "this server has no bootstrap_expect and is waiting for a cluster to add it",
            ),
            Self::LedgerLost => {
                f.write_str("the data directory holds raft data but no record of its cluster")
            }
            Self::Ambiguous { clusters } => {
                let clusters = short_list(clusters);
                write!(f, "more than one cluster was found: {clusters}")
            }
            Self::Mismatch { own, others } => {
                let others = others
                    .iter()
                    .map(|(name, value)| format!("{name} has {value}"));
                write!(f, "this server has {own}, {}", short_list(others))
            }
            Self::UnknownPeers {
                silent,
                unreached,
                sources,
            } => unknown_peers(f, silent, unreached, sources),
            Self::Servers { here, expect } => {
                let (count, names) = (here.len(), short_list(here));
                write!(f, "{count} of {expect} servers are here: {names}")
            }
            Self::Unlisted { source } => write!(
                f,
                "{source} does not list this server, so it may lack other servers too; tag this \
                 machine, or correct the entry"
            ),
            Self::StandBy { proposer } => {
                write!(f, "waiting for {proposer} to start the bootstrap")
            }
            Self::InProgress { cluster, proposer } => match proposer {
                Some(proposer) => write!(f, "{proposer} is bootstrapping cluster {cluster}"),
                None => write!(f, "cluster {cluster} is being bootstrapped"),
            },
            Self::Blocked { cluster, silent } => {
                let silent = short_list(silent);
                write!(
                    f,
                    "the bootstrap of cluster {cluster} waits for servers that do not answer \
                     ({silent}); bring them back, or, if they are lost for good, run `quorate \
                     operator bootstrap abandon`"
                )
            }
        }
    }
}

fn unknown_peers(
    f: &mut fmt::Formatter<'_>,
    silent: &[NodeName],
    unreached: &[Address],
    sources: &[String],
) -> fmt::Result {
    f.write_str("no answer from peers that may already be in a cluster:")?;
    let mut separator = " ";
    for (what, names) in [
        ("servers", short_list(silent)),
        ("addresses", short_list(unreached)),
        ("sources", short_list(sources)),
    ] {
        if !names.is_empty() {
            write!(f, "{separator}{what} {names}")?;
            separator = "; ";
        }
    }
    Ok(())
}

fn texts<T: fmt::Display>(items: &[T]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}
