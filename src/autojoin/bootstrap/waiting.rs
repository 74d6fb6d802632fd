//! The reasons why a server has not bootstrapped a cluster yet. Each reason has a stable code.
//!
//! Tests and users match on the codes in `docs/codes.md`. The messages may change.

use std::fmt;

use quorate_base::types::{Address, ClusterId, NodeName, Reason, join_with, short_list};

use super::Expectation;

/// Why a server is waiting instead of bootstrapping.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Waiting {
    /// This server has neither `bootstrap_expect` nor `-bootstrap` (rule 3 of
    /// `docs/internals/one-cluster.md`).
    #[error("this server has no bootstrap_expect and is waiting for a cluster to add it")]
    NotAsked,
    /// The server has raft data, but no record of which cluster the data belongs to.
    #[error("the data directory holds raft data but no record of its cluster")]
    LedgerLost,
    /// More than one cluster is known.
    #[error("more than one cluster was found: {}", short_list(clusters))]
    Ambiguous {
        /// The clusters, in ascending order.
        clusters: Vec<ClusterId>,
    },
    /// Servers have different bootstrap settings (rule 3 of `docs/internals/one-cluster.md`).
    #[error("this server has {own}, {}", settings_of(others))]
    Mismatch {
        /// This server's setting.
        own: Expectation,
        /// The servers with a different setting.
        others: Vec<(NodeName, Expectation)>,
    },
    /// Some servers or `retry_join` addresses do not respond. This server waits, because it cannot
    /// rule out that they already belong to a cluster (rules 4 and 5 of
    /// `docs/internals/one-cluster.md`).
    #[error("{}", unknown_peers(silent, unreached, sources))]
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
    #[error(
        "{entry} does not list this server, so it may lack other servers too; tag this machine, \
         or correct the entry"
    )]
    Unlisted {
        /// The `retry_join` entry.
        entry: String,
    },
    /// Fewer than `bootstrap_expect` servers are available to form a cluster (rule 2 of
    /// `docs/internals/one-cluster.md`).
    #[error("{} of {expect} servers are here: {}", here.len(), short_list(here))]
    Servers {
        /// Names of the available servers, including this server.
        here: Vec<NodeName>,
        /// The number of servers required.
        expect: u32,
    },
    /// Another server is about to propose a new cluster (rule 6 of
    /// `docs/internals/one-cluster.md`).
    #[error("waiting for {proposer} to start the bootstrap")]
    StandBy {
        /// The server that will propose.
        proposer: NodeName,
    },
    /// A bootstrap proposal is in progress.
    #[error("{}", in_progress(*cluster, proposer.as_ref()))]
    InProgress {
        /// The id of the proposed cluster.
        cluster: ClusterId,
        /// The proposer, or another server of the attempt if the proposer does not answer.
        proposer: Option<NodeName>,
    },
    /// A bootstrap attempt is stuck. Some of the proposed voters do not respond. Without them, the
    /// other voters can neither complete nor abort the attempt (rule 9 of
    /// `docs/internals/one-cluster.md`).
    #[error(
        "the bootstrap of cluster {cluster} waits for servers that do not answer ({}); bring them \
         back, or, if they are lost for good, run `quorate operator bootstrap abandon`",
        short_list(silent)
    )]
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
            Self::Unlisted { entry } => vec![entry.clone()],
            Self::StandBy { proposer } => vec![proposer.to_string()],
            Self::InProgress { proposer, .. } => proposer.iter().map(ToString::to_string).collect(),
            Self::Blocked { silent, .. } => texts(silent),
        }
    }
}

fn settings_of(servers: &[(NodeName, Expectation)]) -> String {
    let describe = |(name, value): &(NodeName, Expectation)| format!("{name} has {value}");
    short_list(servers.iter().map(describe))
}

fn in_progress(cluster: ClusterId, proposer: Option<&NodeName>) -> String {
    match proposer {
        Some(proposer) => format!("{proposer} is bootstrapping cluster {cluster}"),
        None => format!("cluster {cluster} is being bootstrapped"),
    }
}

fn unknown_peers(silent: &[NodeName], unreached: &[Address], sources: &[String]) -> String {
    let lists = [
        ("servers", short_list(silent)),
        ("addresses", short_list(unreached)),
        ("sources", short_list(sources)),
    ];
    let shown = lists.iter().filter(|(_, names)| !names.is_empty());
    let shown = join_with(shown.map(|(what, names)| format!(" {what} {names}")), ";");
    format!("no answer from peers that may already be in a cluster:{shown}")
}

fn texts<T: fmt::Display>(items: &[T]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}
