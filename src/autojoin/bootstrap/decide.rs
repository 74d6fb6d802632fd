//! Decides a server's next bootstrap step from everything it knows.
//!
//! The rules are tried in order, and the first applicable rule decides.
//! The decision depends only on the `View`, so it can be repeated at any time. Rules 2 to 5 all
//! mean "wait", so they are safe in any order; the most informative rule comes first. The `bound`
//! module handles stalled bootstrap attempts (rule 9).

use std::collections::BTreeSet;

use quorate_base::types::{ClusterId, NodeName};

use super::{
    BootstrapState, Contact, Expectation, Ledger, LedgerState, Proposal, Raft, Server, View,
    Waiting, bound,
};

/// A server's next bootstrap step. The caller of `decide` must handle every variant.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Decision {
    /// Write this bootstrap state and sync it to disk, then call [`decide`] again.
    Write {
        /// The bootstrap state to persist.
        ledger: Ledger,
        /// What has changed.
        change: Change,
    },
    /// Delete the raft state left by the aborted attempt to bootstrap this cluster, then write
    /// [`Ledger::wiped`].
    Wipe(ClusterId),
    /// Call raft's `initialize` with exactly the voters in this proposal (rule 8 of
    /// `docs/internals/one-cluster.md`). The proposal is already on disk, so the step is
    /// retried after a crash.
    Initialize(Proposal),
    /// Query these servers, then decide again with their responses.
    Ask(Vec<Question>),
    /// Propose a new cluster (rule 6 of `docs/internals/one-cluster.md`). The caller generates
    /// a cluster id, then starts a [`Tally`](super::Tally) to count the servers that agree.
    Propose(Draft),
    /// Do not bootstrap; wait until the leader of the given cluster adds this server (rule 1 of
    /// `docs/internals/one-cluster.md`).
    Join(ClusterId),
    /// The bootstrap is complete: run as a member of this cluster.
    Serve(ClusterId),
    /// Do nothing for now, and report this reason.
    Wait(Waiting),
}

/// The state change that a [`Decision::Write`] persists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Change {
    /// This server learned that another server already belongs to this cluster (rule 1 of
    /// `docs/internals/one-cluster.md`).
    Heard(ClusterId),
    /// This cluster has committed its first entry.
    Committed(ClusterId),
    /// This server withdrew its support for the proposed cluster, because the proposing server
    /// stopped responding (rule 9 of `docs/internals/one-cluster.md`).
    Refused(ClusterId),
    /// This server supports the proposed cluster again. It had withdrawn its support to abort the
    /// bootstrap, but aborting is no longer possible (rule 9 of
    /// `docs/internals/one-cluster.md`).
    Lifted(ClusterId),
    /// The proposed cluster can never form, so this server stops taking part in that bootstrap
    /// attempt (rule 9 of `docs/internals/one-cluster.md`).
    Released(ClusterId),
}

/// A status query to send to one server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Question {
    /// The server to ask.
    pub to: Server,
    /// The proposal to ask about, or `None` to ask for the server's bootstrap state.
    pub about: Option<Proposal>,
}

/// A proposal for a new cluster, without the cluster id. The caller generates the random id,
/// because this module is deterministic.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Draft {
    /// The initial voters of the new cluster, including this server, in ascending order of node id.
    pub members: Vec<Server>,
    /// The servers to send `Prepare` to. These are all peers that are [in no cluster or bootstrap
    /// attempt](BootstrapState::Blank), even peers that are not in `members`.
    pub ask: Vec<Server>,
}

/// One bootstrap rule. Returns `None` if the rule does not apply.
type Rule = fn(&View) -> Option<Decision>;

/// Returns a server's next bootstrap step. `view` is what the server knows about itself and its
/// peers.
pub fn decide(view: &View) -> Decision {
    let rules: [Rule; 15] = [
        lost,
        remember,
        resume,
        bound::decide,
        join,
        not_asked,
        ask,
        mismatch,
        silent,
        in_progress,
        too_few_blank,
        too_few,
        unseen,
        unlisted,
        stand_by,
    ];
    rules
        .iter()
        .find_map(|rule| rule(view))
        .unwrap_or_else(|| propose(view))
}

/// What would keep this server and all peers in `view` from bootstrapping, once none of them has a
/// cluster. A server gives up its data for a successor only if nothing would.
pub fn obstacle_once_blank(mut view: View) -> Option<Waiting> {
    for peer in view.peers.values_mut() {
        peer.announced = None;
        peer.contact = Contact::Answered;
        peer.last_state = Some(BootstrapState::Blank);
        // A server without the setting takes part in another's proposal.
        if !view.own.expectation.is_set() {
            view.own.expectation = peer.expectation;
        }
    }
    let rules: [Rule; 5] = [not_asked, mismatch, too_few, too_few_blank, unseen];
    match rules.iter().find_map(|rule| rule(&view)) {
        Some(Decision::Wait(waiting)) => Some(waiting),
        _ => None,
    }
}

/// Blocks the bootstrap if this server has raft data but has lost its bootstrap state (the
/// [`Ledger`]). Such a server may already belong to a cluster.
fn lost(view: &View) -> Option<Decision> {
    view.is_lost()
        .then_some(Decision::Wait(Waiting::LedgerLost))
}

/// Records on disk that a cluster exists, so that this server never bootstraps a second cluster
/// (rule 1 of `docs/internals/one-cluster.md`).
///
/// The record is permanent, so it is written only after a report from one of the cluster's own
/// servers. Indirect evidence of a cluster also prevents a bootstrap, but is not saved.
fn remember(view: &View) -> Option<Decision> {
    view.clusters()
        .into_iter()
        .filter(|(_, is_first_hand)| *is_first_hand)
        .find_map(|(cluster, _)| {
            let ledger = view.ledger.with_heard(cluster)?;
            let change = Change::Heard(cluster);
            Some(Decision::Write { ledger, change })
        })
}

/// Picks the next step if the bootstrap state on disk already determines it (rules 8 and 9 of
/// `docs/internals/one-cluster.md`). A cluster member keeps serving. A server whose bootstrap
/// was aborted deletes its raft state. A server whose proposal was accepted initialises raft.
fn resume(view: &View) -> Option<Decision> {
    match view.ledger.seat() {
        LedgerState::Member(cluster) => Some(Decision::Serve(*cluster)),
        LedgerState::Wiping(proposal) => Some(Decision::Wipe(proposal.cluster)),
        LedgerState::Founding(proposal) => {
            let is_proposer = proposal.ballot.proposer == view.own.server.raft_id;
            (is_proposer && view.own.raft == Raft::Pristine)
                .then(|| Decision::Initialize(proposal.clone()))
        }
        LedgerState::Blank | LedgerState::Preparing(_) | LedgerState::Promised { .. } => None,
    }
}

/// Joins the known cluster if there is exactly one. If several are known, joins none (rule 1 of
/// `docs/internals/one-cluster.md`).
fn join(view: &View) -> Option<Decision> {
    let clusters: Vec<ClusterId> = view.clusters().into_keys().collect();
    match clusters.as_slice() {
        [] => None,
        [cluster] => Some(Decision::Join(*cluster)),
        _ => Some(Decision::Wait(Waiting::Ambiguous { clusters })),
    }
}

/// Waits if neither `bootstrap_expect` nor `-bootstrap` is set (rule 3 of
/// `docs/internals/one-cluster.md`). Such a server never proposes a cluster, but another server
/// may still choose it as an initial voter.
fn not_asked(view: &View) -> Option<Decision> {
    let is_set = view.own.expectation.is_set();
    (!is_set).then_some(Decision::Wait(Waiting::NotAsked))
}

/// Queries each live server whose bootstrap state is unknown or stale. A server counts as being [in
/// no cluster or bootstrap attempt](BootstrapState::Blank) only if it reports that state itself.
fn ask(view: &View) -> Option<Decision> {
    let unasked: Vec<Question> = view
        .alive()
        .filter(|peer| peer.contact == Contact::Unasked)
        .map(|peer| Question {
            to: peer.server.clone(),
            about: None,
        })
        .collect();
    (!unasked.is_empty()).then_some(Decision::Ask(unasked))
}

/// Waits while servers have different `bootstrap_expect` values (rule 3 of
/// `docs/internals/one-cluster.md`).
fn mismatch(view: &View) -> Option<Decision> {
    let own = view.own.expectation;
    let others: Vec<(NodeName, Expectation)> = view
        .alive()
        .filter(|peer| peer.expectation.is_set() && peer.expectation != own)
        .map(|peer| (peer.server.name.clone(), peer.expectation))
        .collect();
    (!others.is_empty()).then_some(Decision::Wait(Waiting::Mismatch { own, others }))
}

/// Delays the bootstrap while any live server fails to answer, because that server may already be
/// in a cluster (rule 4 of `docs/internals/one-cluster.md`).
fn silent(view: &View) -> Option<Decision> {
    let silent: Vec<NodeName> = view
        .alive()
        .filter(|peer| matches!(peer.standing(), None | Some(BootstrapState::Lost)))
        .map(|peer| peer.server.name.clone())
        .collect();
    (!silent.is_empty()).then_some(Decision::Wait(Waiting::UnknownPeers {
        silent,
        unreached: Vec::new(),
        sources: Vec::new(),
    }))
}

/// Waits while another live server takes part in a bootstrap attempt (rule 11 of
/// `docs/internals/one-cluster.md`). That attempt may have collected its promises before its
/// servers knew the others, so a majority of blank servers does not prove that it will fail. The
/// servers that take part complete or end it (rule 9).
fn in_progress(view: &View) -> Option<Decision> {
    let attempts = view.alive().filter_map(|peer| {
        let standing = peer.standing()?;
        Some((standing, standing.attempt()?, &peer.server.name))
    });
    let (_, cluster, name) =
        attempts.min_by_key(|(standing, ..)| !matches!(standing, BootstrapState::Proposing(_)))?;
    Some(Decision::Wait(Waiting::InProgress {
        cluster,
        proposer: Some(name.clone()),
    }))
}

/// Waits until at least `bootstrap_expect` servers are available as initial members (rule 2 of
/// `docs/internals/one-cluster.md`).
fn too_few(view: &View) -> Option<Decision> {
    let Expectation::Servers(expect) = view.own.expectation else {
        return None;
    };
    let here: Vec<NodeName> = candidates(view).map(|server| server.name.clone()).collect();
    let is_enough = usize::try_from(expect).is_ok_and(|expect| here.len() >= expect);
    (!is_enough).then_some(Decision::Wait(Waiting::Servers { here, expect }))
}

/// Waits until a majority of servers report that they are [in no cluster or bootstrap
/// attempt](BootstrapState::Blank). By default, each unreached `retry_join` address counts towards the
/// total, because it may be a server. [`Safety::Strict`](super::Safety::Strict) requires all
/// servers instead of a majority. See rule 5 of `docs/internals/one-cluster.md`.
fn too_few_blank(view: &View) -> Option<Decision> {
    if view.is_enough(view.consent(), view.electorate()) {
        return None;
    }
    let silent = view
        .peers
        .values()
        .filter(|peer| view.counts(peer) && peer.standing() != Some(BootstrapState::Blank))
        .map(|peer| peer.server.name.clone())
        .collect();
    Some(Decision::Wait(Waiting::UnknownPeers {
        silent,
        unreached: view.unreached.iter().cloned().collect(),
        sources: view.open_sources.iter().cloned().collect(),
    }))
}

/// Waits while no majority is enough. An unread part of a list may hold any number of servers (rule 5
/// of `docs/internals/one-cluster.md`). An awaited machine may hold a cluster, and can
/// still say so (rule 12).
fn unseen(view: &View) -> Option<Decision> {
    let partial = view.open_sources.intersection(&view.partial_sources);
    let sources: Vec<String> = partial.chain(&view.awaited).cloned().collect();
    (view.is_guarded() && !sources.is_empty()).then_some(Decision::Wait(Waiting::UnknownPeers {
        silent: Vec::new(),
        unreached: Vec::new(),
        sources,
    }))
}

/// Keeps a server from founding alone until a provider lists it (rule 10 of
/// `docs/internals/one-cluster.md`). Of two such servers, the later one then sees the earlier one.
fn unlisted(view: &View) -> Option<Decision> {
    let founds_alone = view.is_guarded() && view.own.expectation == Expectation::Servers(1);
    let entry = view.unlisted_by.clone().filter(|_| founds_alone)?;
    Some(Decision::Wait(Waiting::Unlisted { entry }))
}

/// Waits if another server is supposed to propose the cluster. Among the servers with
/// `bootstrap_expect`, the server with the lowest node id proposes (rule 6 of
/// `docs/internals/one-cluster.md`).
fn stand_by(view: &View) -> Option<Decision> {
    let proposer = with_same_setting(view).into_iter().next()?;
    (proposer != &view.own.server).then(|| {
        Decision::Wait(Waiting::StandBy {
            proposer: proposer.name.clone(),
        })
    })
}

/// Drafts a proposal for a new cluster: who its initial voters are, and who is asked to agree.
///
/// With `bootstrap_expect = N`, the voters are the first `N` servers from `candidates`, so servers
/// with the same view choose the same voters. Every peer that is [in no cluster or bootstrap
/// attempt](BootstrapState::Blank) is asked, even if it will not be a voter (rule 6 of
/// `docs/internals/one-cluster.md`).
fn propose(view: &View) -> Decision {
    let Expectation::Servers(expect) = view.own.expectation else {
        return Decision::Wait(Waiting::NotAsked);
    };
    let count = usize::try_from(expect).unwrap_or(usize::MAX);
    let ask = view.blank().map(|peer| peer.server.clone()).collect();
    let mut members: Vec<Server> = candidates(view).take(count).cloned().collect();
    members.sort();
    Decision::Propose(Draft { members, ask })
}

/// Returns the servers that could be a new cluster's initial voters: this server, and the peers
/// that are [in no cluster or bootstrap attempt](BootstrapState::Blank).
///
/// Servers that share this server's `bootstrap_expect` come first. Servers without the setting
/// follow; Consul accepts them too. Each group is sorted by node id.
fn candidates(view: &View) -> impl Iterator<Item = &Server> {
    let without_setting: BTreeSet<&Server> = view
        .blank()
        .filter(|peer| !peer.expectation.is_set() && view.admits(&peer.server))
        .map(|peer| &peer.server)
        .collect();
    with_same_setting(view).into_iter().chain(without_setting)
}

/// This server, plus the servers that share its bootstrap setting and are [in no cluster or
/// bootstrap attempt](BootstrapState::Blank).
fn with_same_setting(view: &View) -> BTreeSet<&Server> {
    let others = view
        .blank()
        .filter(|peer| peer.expectation == view.own.expectation && view.admits(&peer.server))
        .map(|peer| &peer.server);
    others.chain([&view.own.server]).collect()
}
