//! For each broken rule, the run that must detect it and the invariant that must fail.

use quorate_autojoin::bootstrap::Safety;

use super::runs::{
    ALL_KNOWN, BESIDE_ONE, BESIDE_STARTING, BLIND, BOOTSTRAP, CUT_IN_TWO, DISAGREE_KNOWN,
    EACH_ALONE, HEARD, LAGGING, LATECOMERS, PARTIAL, PROPOSER_LOST, RESTORING,
    RESTORING_BESIDE_ONE, THREE, TWO_OF_THREE,
};
use super::world::{Knowledge, Lie, Setup};

/// One broken rule.
pub(super) struct Broken {
    /// The rule or invariant, as numbered in `docs/internals/one-cluster.md`.
    pub(super) rule: &'static str,
    /// The faulty behaviour that replaces the rule.
    pub(super) instead: &'static str,
    pub(super) lie: Lie,
    pub(super) setup: Setup,
    /// The property that must fail.
    pub(super) wanted: &'static str,
}

const fn row(
    rule: &'static str,
    instead: &'static str,
    lie: Lie,
    setup: Setup,
    wanted: &'static str,
) -> Broken {
    Broken {
        rule,
        instead,
        lie,
        setup,
        wanted,
    }
}

/// The table of the page "Why there is only one cluster".
pub(super) const TABLE: [Broken; 36] = [
    row(
        "0",
        "a part of the member list is taken for the whole",
        Lie::PartOfTheList,
        EACH_ALONE,
        "I1",
    ),
    row(
        "1",
        "a server in a cluster says that it is blank",
        Lie::ClusterDenied,
        BESIDE_ONE,
        "I1",
    ),
    row(
        "1",
        "a start forgets the cluster that was heard of",
        Lie::HeardForgotten,
        HEARD,
        "I1",
    ),
    row(
        "1",
        "a restore ignores a failed server of a cluster",
        Lie::RestoreIgnoresCluster,
        RESTORING_BESIDE_ONE,
        "I1",
    ),
    row(
        "2",
        "the servers that are present bootstrap",
        Lie::TooFewFound,
        CUT_IN_TWO,
        "I1",
    ),
    row(
        "3",
        "a different `bootstrap_expect` is ignored",
        Lie::MismatchIgnored,
        DISAGREE_KNOWN,
        "P1",
    ),
    row(
        "4",
        "a server that does not answer is ignored",
        Lie::SilenceIgnored,
        BESIDE_ONE,
        "I1",
    ),
    row(
        "5",
        "a promise omits how many servers may exist",
        Lie::ElectorateUntold,
        BLIND,
        "I1",
    ),
    row(
        "5",
        "the members' consent is enough",
        Lie::MembersAlone,
        EACH_ALONE,
        "I1",
    ),
    row(
        "5",
        "a partial list counts as one more server",
        Lie::PartialListCounted,
        PARTIAL,
        "I1",
    ),
    row(
        "5",
        "a restore ignores failed servers, but the store accepts two successors",
        Lie::ClaimNotExclusive,
        RESTORING,
        "I1",
    ),
    row(
        "6",
        "any server proposes",
        Lie::AnyProposes,
        ALL_KNOWN,
        "P2",
    ),
    row(
        "6",
        "a start forgets what was being prepared",
        Lie::PreparingForgotten,
        TWO_OF_THREE,
        "I7",
    ),
    row(
        "7",
        "a start forgets a promise",
        Lie::PromiseForgotten,
        THREE,
        "I7",
    ),
    row(
        "7",
        "a second promise takes the place of the first",
        Lie::TwoPromises,
        THREE_ALONE,
        "I1",
    ),
    row(
        "8",
        "a member's promise is taken for granted",
        Lie::MemberUnheard,
        THREE,
        "I7",
    ),
    row(
        "8",
        "raft is initialised before the new cluster is on disk",
        Lie::FoundedUnwritten,
        THREE,
        "I7",
    ),
    row(
        "8",
        "a proposer that has bootstrapped reports its proposal as ended",
        Lie::FoundedIsOver,
        THREE,
        "I7",
    ),
    row(
        "8, I2",
        "every member initialises",
        Lie::AllInitialize,
        THREE,
        "I2",
    ),
    row(
        "9a",
        "no member refuses",
        Lie::NobodyRefuses,
        PROPOSER_LOST,
        "I6",
    ),
    row(
        "9a",
        "one refusal too few is enough",
        Lie::OneRefusalTooMany,
        THREE,
        "I7",
    ),
    row(
        "9b",
        "a refusal does not bind",
        Lie::RefusalBindsNot,
        THREE,
        "I7",
    ),
    row(
        "9b",
        "a refusal is never lifted",
        Lie::NeverLifted,
        PROPOSER_LOST,
        "I6",
    ),
    row(
        "9c",
        "a refusal ever to promise is sent but not stored",
        Lie::RenounceForgotten,
        THREE,
        "I7",
    ),
    row(
        "9c",
        "a server that cannot tell reports the proposal as ended",
        Lie::AnyoneEnds,
        LEDGER_LOST,
        "I7",
    ),
    row(
        "9d",
        "a proposer that comes back keeps its ended proposal",
        Lie::ProposerHoldsOn,
        THREE,
        "I6",
    ),
    row(
        "9d",
        "an ended proposal leaves its raft state",
        Lie::NotWiped,
        THREE,
        "I6",
    ),
    row(
        "10",
        "`-bootstrap` ignores the addresses that do not answer",
        Lie::BootstrapLooksNot,
        BOOTSTRAP,
        "I1",
    ),
    row(
        "10",
        "a server founds alone although its provider does not list it",
        Lie::EmptyListBelieved,
        LAGGING,
        "I1",
    ),
    row(
        "12",
        "a stopped machine is left out",
        Lie::StoppedLeftOut,
        BESIDE_STARTING,
        "I1",
    ),
    row(
        "12",
        "a pod that is being deleted is left out",
        Lie::DeletedLeftOut,
        BESIDE_STARTING,
        "I1",
    ),
    row(
        "11",
        "a blank majority does not wait for an attempt",
        Lie::AttemptIgnored,
        LATECOMERS,
        "I1",
    ),
    row(
        "12",
        "a starting machine is left out",
        Lie::StartingLeftOut,
        BESIDE_STARTING,
        "I1",
    ),
    row(
        "12",
        "a starting machine only counts as a possible server",
        Lie::StartingOutvoted,
        BESIDE_STARTING,
        "I1",
    ),
    row(
        "12",
        "a server that waits for a starting machine promises",
        Lie::PromiseWhileStarting,
        BESIDE_STARTING,
        "I1",
    ),
    row(
        "I4",
        "a server is blank because gossip does not say otherwise",
        Lie::BlankByHearsay,
        BESIDE_ONE,
        "I1",
    ),
];

/// Three servers that each expect one. Two proposers both rely on the third server's consent.
const THREE_ALONE: Setup = Setup {
    servers: 3,
    ..EACH_ALONE
};

/// Three servers that expect three. Any may lose its bootstrap record but keep its raft data.
const LEDGER_LOST: Setup = Setup {
    knowledge: Knowledge::Full,
    ledger_losses: 0b111,
    proposals: 1,
    may_block: true,
    ..THREE
};

/// Breaks I3 directly. The check of I3 itself must detect it.
pub(super) const PROMISE_OF_A_MEMBER: Broken = row(
    "I3",
    "a member of a cluster promises",
    Lie::MemberPromises,
    Setup {
        knowledge: Knowledge::Addresses,
        ..BESIDE_ONE
    },
    "I3",
);

/// The cases that the rules do not protect against, worded as in
/// `docs/internals/one-cluster.md`.
pub(super) const LIMITS: [(&str, Setup); 4] = [
    (
        "an even cut, `majority`",
        Setup {
            servers: 4,
            is_calm: true,
            knowledge: Knowledge::Cut,
            ..TWO_OF_THREE
        },
    ),
    (
        "a cluster of fewer than half, out of reach, `majority`",
        Setup {
            knowledge: Knowledge::Cut,
            ..BESIDE_ONE
        },
    ),
    (
        "listed addresses that are silent, `open`",
        Setup {
            safety: Safety::Open,
            ..EACH_ALONE
        },
    ),
    (
        "`-bootstrap` beside a cluster that it was not told of",
        Setup {
            knowledge: Knowledge::Blind,
            ..BOOTSTRAP
        },
    ),
];
