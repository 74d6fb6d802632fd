//! The search state (disks and messages in flight) and the parameters of a run.
//!
//! Messages are never removed: a lost message is simply not delivered, and a duplicate is delivered
//! again. A server may decide on anything that the others ever truthfully said, so views are not
//! stored and every stale view is tried.

use std::fmt;
use std::hash::{Hash, Hasher};

use quorate_autojoin::bootstrap::{Expectation, Ledger, Proposal, Raft, Safety, SenderCluster};
use quorate_base::types::ClusterId;

use super::code::Code;
use super::terms::{Door, SERVERS};

/// The maximum number of proposals in a run.
pub(super) const PROPOSALS: usize = 3;

/// Marks raft data of the pre-existing cluster.
pub(super) const OLD_RAFT: u8 = 9;

/// The envelope of that cluster's raft messages.
pub(super) const OLD_CLUSTER: SenderCluster = SenderCluster {
    cluster: ClusterId::new(99),
    has_committed: true,
};

/// Marks raft data of a second pre-existing cluster.
pub(super) const OTHER_RAFT: u8 = 8;

/// The envelope of that cluster's raft messages.
pub(super) const OTHER_CLUSTER: SenderCluster = SenderCluster {
    cluster: ClusterId::new(98),
    has_committed: true,
};

/// A set of servers, one bit each.
pub(super) type Set = u8;

/// The parameters of a run.
#[expect(
    clippy::struct_excessive_bools,
    reason = "switches of a run, each independent of the others"
)]
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    /// The initial number of servers.
    pub(super) servers: usize,
    /// Each server's bootstrap setting.
    pub(super) expects: [Expectation; SERVERS],
    /// `bootstrap_safety`.
    pub(super) safety: Safety,
    /// How many proposals may be begun.
    pub(super) proposals: usize,
    /// How incomplete a server's view of its peers may be; see [`Knowledge`].
    pub(super) knowledge: Knowledge,
    /// How many of the initial servers, counted from the last, are already in a cluster.
    pub(super) living: usize,
    /// Whether the last of the `living` servers is in a second pre-existing cluster.
    pub(super) is_other: bool,
    /// Whether the new servers have already heard of the pre-existing cluster.
    pub(super) has_heard: bool,
    /// The servers that start only after the first proposal has begun.
    pub(super) latecomers: Set,
    /// Whether the new servers restore a backup from a store that accepts only one successor.
    pub(super) restores: bool,
    /// Which servers may lose their disk or be gone for ever.
    pub(super) losses: Set,
    /// The maximum number of lost servers.
    pub(super) most_lost: u32,
    /// What replaces a lost server.
    pub(super) heir: Heir,
    /// Which servers may lose their bootstrap record but keep their raft data.
    pub(super) ledger_losses: Set,
    /// Whether reporting `founding-blocked` is an acceptable final state.
    pub(super) may_block: bool,
    /// No crashes or timeouts; only the order of events varies.
    pub(super) is_calm: bool,
    /// The rule that is deliberately broken, if any.
    pub(super) lie: Lie,
}

impl Setup {
    /// The number of server slots, including replacements.
    pub(super) const fn places(&self) -> usize {
        match self.heir {
            Heir::Nobody => self.servers,
            Heir::Stranger | Heir::Namesake => self.servers * 2,
        }
    }

    /// The server whose name, address and node id server `n` has.
    pub(super) const fn twin(&self, n: usize) -> usize {
        match self.heir {
            Heir::Namesake if n >= self.servers => n - self.servers,
            _ => n,
        }
    }
}

/// What replaces a lost server. A replacement always has an empty disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Heir {
    /// Nothing: it is gone for ever.
    Nobody,
    /// A server with a new identity.
    Stranger,
    /// A server with the old name, address and node id: the same machine with its disk wiped.
    Namesake,
}

/// What a server knows of the others when it decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// Every server is known through gossip.
    Full,
    /// Some servers are known only as addresses that have not been reached.
    Addresses,
    /// A server may never have heard of some servers that its peers know.
    Blind,
    /// Some live servers appear dead, as in a lasting partition.
    Cut,
    /// Any server may appear dead: a new one before it has answered, an old one with its cluster.
    Failed,
    /// A provider may have listed only some servers.
    Partial,
    /// Like `Addresses`, but a provider's list may still be empty.
    Lagging,
    /// The last server's machine may be starting, stopped or being deleted. If that server is in a cluster, the first one may
    /// also have no list yet, and know only those that have joined it.
    Starting,
}

/// A deliberately broken rule, used to verify that the search detects the violation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lie {
    None,
    /// Rule 0: the decision sees a part of the member list.
    PartOfTheList,
    /// Rule 1: a cluster member claims to have no cluster.
    ClusterDenied,
    /// Rule 1: after a restart, a server forgets that it heard of a cluster.
    HeardForgotten,
    /// Rule 2: servers bootstrap without waiting for `bootstrap_expect`.
    TooFewFound,
    /// Rule 3: a different `bootstrap_expect` does not block the bootstrap.
    MismatchIgnored,
    /// Rule 4: a silent server does not block the bootstrap.
    SilenceIgnored,
    /// Rule 5: servers accept a proposal without reporting how many servers they know.
    ElectorateUntold,
    /// Rule 5: the members' consent is enough.
    MembersAlone,
    /// Rule 5: a partial list counts as one more server.
    PartialListCounted,
    /// Rule 5: a restore ignores failed servers, although the store accepts any successor.
    ClaimNotExclusive,
    /// Rule 1: a restore also ignores a failed server that is in a cluster.
    RestoreIgnoresCluster,
    /// Rule 6: any server proposes.
    AnyProposes,
    /// Rule 6: after a restart, a proposer forgets its pending proposal and round.
    PreparingForgotten,
    /// Rule 7: a promise to support a proposal is not persisted.
    PromiseForgotten,
    /// Rule 7: a second promise takes the place of the first.
    TwoPromises,
    /// Rule 8: a member's promise is taken for granted.
    MemberUnheard,
    /// Rule 8: raft is initialised before the new cluster is on disk.
    FoundedUnwritten,
    /// Rule 8: a proposer that has bootstrapped reports its proposal as abandoned.
    FoundedIsOver,
    /// Rule 8: every member initialises.
    AllInitialize,
    /// Rule 9: no member refuses.
    NobodyRefuses,
    /// Rule 9: the refusal count is one too high.
    OneRefusalTooMany,
    /// Rule 9: a member that refused admits raft messages as if the proposal had committed.
    RefusalBindsNot,
    /// Rule 9: a refusal is never lifted.
    NeverLifted,
    /// Rule 9: a member rejects a proposal permanently but does not persist the rejection.
    RenounceForgotten,
    /// Rule 9: a server declares a proposal dead without knowing its outcome.
    AnyoneEnds,
    /// Rule 9: a proposer that returns does not release its dead proposal.
    ProposerHoldsOn,
    /// Rule 9: the raft state of a dead proposal is not wiped.
    NotWiped,
    /// Rule 10: a server that expects only itself ignores silent addresses.
    BootstrapLooksNot,
    /// Rule 10: such a server believes a list that lacks even itself.
    EmptyListBelieved,
    /// Rule 12: a stopped machine is left out.
    StoppedLeftOut,
    /// Rule 12: a pod that is being deleted is left out.
    DeletedLeftOut,
    /// Rule 11: blank servers that are a majority do not wait for an attempt of others.
    AttemptIgnored,
    /// Rule 12: a machine that is starting is left out.
    StartingLeftOut,
    /// Rule 12: a machine that is starting only counts as a possible server.
    StartingOutvoted,
    /// Rule 12: a server that waits for a starting machine still promises.
    PromiseWhileStarting,
    /// I3: a cluster member accepts a bootstrap proposal.
    MemberPromises,
    /// I4: a server is assumed to have no cluster because gossip has not said otherwise.
    BlankByHearsay,
}

/// One server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct Node {
    /// The interned index of its bootstrap record.
    pub(super) ledger: u16,
    /// The interned index of its vote tally plus one, or 0 if it has none.
    pub(super) tally: u16,
    /// The proposal that its raft data belongs to (index plus one), or 0 if it has no data.
    pub(super) raft: u8,
}

/// One state of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct World {
    pub(super) nodes: [Node; SERVERS],
    /// The interned index of each started proposal, plus one.
    pub(super) begun: [u16; PROPOSALS],
    /// Per proposal, the servers it was sent to.
    pub(super) asked: [Set; PROPOSALS],
    /// Per proposal, the servers that sent a yes.
    pub(super) yes: [Set; PROPOSALS],
    /// Per proposal, the servers that ever refused it.
    pub(super) refused: [Set; PROPOSALS],
    /// Per proposal, the servers that ever started raft for it.
    pub(super) founding: [Set; PROPOSALS],
    /// Members on whose disk raft wrote its first entry at some time.
    pub(super) acked: [Set; PROPOSALS],
    /// Per proposal, the servers that declared it dead without recording that. Empty unless a rule
    /// is broken.
    pub(super) denied: [Set; PROPOSALS],
    /// Per proposal, whether raft was initialised.
    pub(super) initialized: [bool; PROPOSALS],
    /// The servers that are permanently lost.
    pub(super) lost: Set,
    /// The servers that have ever started.
    pub(super) here: Set,
}

impl Hash for World {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for node in &self.nodes {
            let wide = u64::from(node.ledger) << 32 | u64::from(node.tally) << 8;
            state.write_u64(wide | u64::from(node.raft));
        }
        for place in 0..PROPOSALS {
            let sets = [
                self.asked[place],
                self.yes[place],
                self.refused[place],
                self.founding[place],
                self.acked[place],
                self.denied[place],
                u8::from(self.initialized[place]),
            ];
            let wide = sets.iter().fold(0, |wide, set| wide << 8 | u64::from(*set));
            state.write_u64(wide ^ u64::from(self.begun[place]) << 56);
        }
        state.write_u64(u64::from(self.lost) << 8 | u64::from(self.here));
    }
}

/// One step of a trace: the server, its action, and the proposal concerned.
#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub(super) server: usize,
    pub(super) what: &'static str,
    pub(super) place: Option<usize>,
    /// The sender has since been lost. The message may arrive, but progress must not depend on it.
    pub(super) is_late: bool,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server {} {}", self.server, self.what)?;
        match self.place {
            Some(place) => write!(f, " {place}"),
            None => Ok(()),
        }
    }
}

/// A step, or the name of the rule that it broke.
pub(super) type Next = Result<(Event, World), String>;

pub(super) const fn bit(server: usize) -> Set {
    1 << server
}

pub(super) const fn has(set: Set, server: usize) -> bool {
    set >> server & 1 == 1
}

/// The initial state.
pub(super) fn start(setup: &Setup, code: &mut Code) -> World {
    let mut world = World::default();
    let blank = code.ledgers.of(&Ledger::default());
    let told = Ledger::default().with_heard(OLD_CLUSTER.cluster).unwrap();
    let told = code.ledgers.of(&told);
    for server in 0..setup.places() {
        world.nodes[server].ledger = blank;
        if server >= setup.servers || has(setup.latecomers, server) {
            continue;
        }
        world.here |= bit(server);
        if setup.has_heard {
            world.nodes[server].ledger = told;
        }
        if server >= setup.servers - setup.living {
            let is_other = setup.is_other && server == setup.servers - 1;
            let (sender, raft) = if is_other {
                (OTHER_CLUSTER, OTHER_RAFT)
            } else {
                (OLD_CLUSTER, OLD_RAFT)
            };
            let Door::Adopt(ledger) = code.admit((server, blank, Raft::Pristine, sender)) else {
                panic!("a blank server is adopted");
            };
            world.nodes[server].ledger = ledger;
            world.nodes[server].raft = raft;
        }
    }
    world
}

/// The index of a proposal among those that were begun.
pub(super) fn place_of(proposal: &Proposal) -> Option<usize> {
    (0..PROPOSALS).find(|place| proposal.cluster == cluster_of(*place))
}

pub(super) fn cluster_of(place: usize) -> ClusterId {
    ClusterId::new(100 + u128::try_from(place).unwrap())
}

pub(super) fn raft_number(place: usize) -> u8 {
    u8::try_from(place).unwrap() + 1
}
