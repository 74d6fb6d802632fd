//! The named model configurations.

use quorate_autojoin::bootstrap::{Expectation, Safety};

use super::terms::SERVERS;
use super::world::{Heir, Knowledge, Lie, Setup};

/// The same `bootstrap_expect` on every server.
const fn each(expect: u32) -> [Expectation; SERVERS] {
    [Expectation::Servers(expect); SERVERS]
}

/// Three servers that expect two, with up to two proposals.
pub(super) const TWO_OF_THREE: Setup = Setup {
    servers: 3,
    expects: each(2),
    safety: Safety::Majority,
    proposals: 2,
    knowledge: Knowledge::Addresses,
    living: 0,
    is_other: false,
    has_heard: false,
    latecomers: 0,
    restores: false,
    losses: 0,
    most_lost: 0,
    heir: Heir::Nobody,
    ledger_losses: 0,
    may_block: false,
    is_calm: false,
    lie: Lie::None,
};

/// Three servers that expect three, with up to two proposals.
pub(super) const THREE: Setup = Setup {
    expects: each(3),
    ..TWO_OF_THREE
};

/// Two servers that each expect one.
pub(super) const EACH_ALONE: Setup = Setup {
    servers: 2,
    expects: each(1),
    ..TWO_OF_THREE
};

/// Four servers, whose proposers know as few others as possible.
pub(super) const BLIND: Setup = Setup {
    servers: 4,
    knowledge: Knowledge::Blind,
    is_calm: true,
    ..TWO_OF_THREE
};

/// Two new servers, and a third that is already in a cluster and may or may not answer.
pub(super) const BESIDE_ONE: Setup = Setup {
    knowledge: Knowledge::Full,
    living: 1,
    ..TWO_OF_THREE
};

/// Like `BESIDE_ONE`, with a partition after the new servers have learned of the cluster.
pub(super) const HEARD: Setup = Setup {
    knowledge: Knowledge::Cut,
    has_heard: true,
    ..BESIDE_ONE
};

/// Two servers that expect two. Each may wrongly consider the other dead.
pub(super) const CUT_IN_TWO: Setup = Setup {
    servers: 2,
    knowledge: Knowledge::Cut,
    ..TWO_OF_THREE
};

/// Three servers expect three, and the one with the smallest id may be lost.
pub(super) const PROPOSER_LOST: Setup = Setup {
    knowledge: Knowledge::Full,
    losses: 0b001,
    most_lost: 1,
    ..THREE
};

/// A server with `-bootstrap` that may know another, which is in a cluster, only as an address.
pub(super) const BOOTSTRAP: Setup = Setup {
    servers: 2,
    expects: each(1),
    knowledge: Knowledge::Addresses,
    ..BESIDE_ONE
};

/// Two servers that each expect one, and whose provider lists them late.
pub(super) const LAGGING: Setup = Setup {
    knowledge: Knowledge::Lagging,
    ..EACH_ALONE
};

/// Three servers that disagree: two expect two, and one expects three.
const MIXED: [Expectation; SERVERS] = [
    Expectation::Servers(2),
    Expectation::Servers(2),
    Expectation::Servers(3),
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
];

/// Only the second server has `bootstrap_expect`, set to three.
const ONE_TOLD: [Expectation; SERVERS] = [
    Expectation::Nothing,
    Expectation::Servers(3),
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
];

/// Servers that disagree. At most a cluster of two can form.
pub(super) const DISAGREE: Setup = Setup {
    expects: MIXED,
    ..TWO_OF_THREE
};

/// One with `-bootstrap`, and others without `bootstrap_expect`.
const ONE_ALONE: [Expectation; SERVERS] = [
    Expectation::Servers(1),
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
    Expectation::Nothing,
];

/// Six servers that expect three.
pub(super) const SIX: Setup = Setup {
    servers: 6,
    expects: each(3),
    knowledge: Knowledge::Full,
    is_calm: true,
    ..TWO_OF_THREE
};

/// Three servers that expect two and know each other, without crashes or timeouts.
pub(super) const ALL_KNOWN: Setup = Setup {
    knowledge: Knowledge::Full,
    is_calm: true,
    ..TWO_OF_THREE
};

/// Servers that disagree, and know each other.
pub(super) const DISAGREE_KNOWN: Setup = Setup {
    knowledge: Knowledge::Full,
    ..DISAGREE
};

/// One server begins alone, and two that are a majority start later.
pub(super) const LATECOMERS: Setup = Setup {
    expects: each(1),
    latecomers: 0b110,
    ..ALL_KNOWN
};

/// Four servers that expect two, whose provider may list only some of them.
pub(super) const PARTIAL: Setup = Setup {
    servers: 4,
    knowledge: Knowledge::Partial,
    ..ALL_KNOWN
};

/// A set of one server has grown to three while the machine of the first is starting.
pub(super) const BESIDE_STARTING: Setup = Setup {
    expects: each(1),
    knowledge: Knowledge::Starting,
    ..BESIDE_ONE
};

/// Three servers that each expect one restore a backup. Each may take the others for dead.
pub(super) const RESTORING: Setup = Setup {
    expects: each(1),
    knowledge: Knowledge::Failed,
    restores: true,
    ..TWO_OF_THREE
};

/// Two servers restore a backup, and gossip may show a failed server of the old cluster.
pub(super) const RESTORING_BESIDE_ONE: Setup = Setup {
    knowledge: Knowledge::Failed,
    restores: true,
    ..BESIDE_ONE
};

/// The runs that are part of `cargo test`.
pub(super) const SMALL: [(&str, Setup); 36] = [
    ("two that each expect one, listed late", LAGGING),
    ("three that expect two", TWO_OF_THREE),
    ("three that expect three", THREE),
    ("two that each expect one", EACH_ALONE),
    (
        "three that each expect one",
        Setup {
            servers: 3,
            ..EACH_ALONE
        },
    ),
    ("two that expect two, cut", CUT_IN_TWO),
    (
        "three that expect two, cut",
        Setup {
            knowledge: Knowledge::Cut,
            ..TWO_OF_THREE
        },
    ),
    (
        "three that expect three, cut",
        Setup {
            knowledge: Knowledge::Cut,
            ..THREE
        },
    ),
    (
        "four that expect three, cut, no restarts",
        Setup {
            servers: 4,
            knowledge: Knowledge::Cut,
            is_calm: true,
            ..THREE
        },
    ),
    ("four that expect two, least knowledge", BLIND),
    (
        "four that expect two, cut, strict",
        Setup {
            servers: 4,
            knowledge: Knowledge::Cut,
            safety: Safety::Strict,
            is_calm: true,
            ..TWO_OF_THREE
        },
    ),
    ("six that expect three", SIX),
    ("three that expect three, proposer lost", PROPOSER_LOST),
    (
        "three that expect three, any one lost",
        Setup {
            losses: 0b111,
            most_lost: 1,
            may_block: true,
            ..THREE
        },
    ),
    (
        "two that expect two, any disk wiped",
        Setup {
            servers: 2,
            knowledge: Knowledge::Full,
            losses: 0b11,
            most_lost: 2,
            heir: Heir::Namesake,
            may_block: true,
            ..TWO_OF_THREE
        },
    ),
    (
        "two that expect two, any replaced",
        Setup {
            servers: 2,
            knowledge: Knowledge::Full,
            losses: 0b11,
            most_lost: 2,
            heir: Heir::Stranger,
            may_block: true,
            ..TWO_OF_THREE
        },
    ),
    (
        "three that expect three, two replaced",
        Setup {
            knowledge: Knowledge::Full,
            losses: 0b011,
            most_lost: 2,
            heir: Heir::Stranger,
            proposals: 1,
            may_block: true,
            ..THREE
        },
    ),
    (
        "two that expect two, ledger lost",
        Setup {
            servers: 2,
            knowledge: Knowledge::Full,
            ledger_losses: 0b11,
            may_block: true,
            ..TWO_OF_THREE
        },
    ),
    (
        "three that expect two, open",
        Setup {
            safety: Safety::Open,
            ..TWO_OF_THREE
        },
    ),
    (
        "three that expect two, strict",
        Setup {
            safety: Safety::Strict,
            ..TWO_OF_THREE
        },
    ),
    ("three that disagree", DISAGREE),
    ("three that disagree, all known", DISAGREE_KNOWN),
    ("three that expect two, all known", ALL_KNOWN),
    ("three that each expect one, two come late", LATECOMERS),
    ("four that expect two, partial lists", PARTIAL),
    (
        "two that each expect one, beside a starting cluster",
        BESIDE_STARTING,
    ),
    (
        "three that expect two, one starts slowly",
        Setup {
            knowledge: Knowledge::Starting,
            ..ALL_KNOWN
        },
    ),
    ("three that each expect one, restoring", RESTORING),
    (
        "two that restore beside a failed cluster of one",
        RESTORING_BESIDE_ONE,
    ),
    (
        "three of which one expects three",
        Setup {
            expects: ONE_TOLD,
            ..THREE
        },
    ),
    (
        "three of which one expects three, proposer lost",
        Setup {
            expects: ONE_TOLD,
            losses: 0b010,
            ..PROPOSER_LOST
        },
    ),
    ("two beside a cluster of one", BESIDE_ONE),
    ("two that heard of a cluster that is cut off", HEARD),
    (
        "one between two clusters",
        Setup {
            living: 2,
            is_other: true,
            ..BESIDE_ONE
        },
    ),
    ("bootstrap beside a cluster of one", BOOTSTRAP),
    (
        "bootstrap and two without bootstrap_expect",
        Setup {
            servers: 3,
            expects: ONE_ALONE,
            living: 0,
            knowledge: Knowledge::Full,
            ..BOOTSTRAP
        },
    ),
];

/// The runs of `just model`.
pub(super) const LARGE: [(&str, Setup); 7] = [
    (
        "three that expect three, three proposals",
        Setup {
            proposals: 3,
            ..THREE
        },
    ),
    (
        "three that expect two, any two replaced",
        Setup {
            knowledge: Knowledge::Full,
            losses: 0b111,
            most_lost: 2,
            heir: Heir::Stranger,
            may_block: true,
            ..TWO_OF_THREE
        },
    ),
    (
        "three that expect three, cut, proposer lost",
        Setup {
            knowledge: Knowledge::Cut,
            ..PROPOSER_LOST
        },
    ),
    (
        "four that expect three, cut, one proposal",
        Setup {
            servers: 4,
            knowledge: Knowledge::Cut,
            proposals: 1,
            ..THREE
        },
    ),
    (
        "four that expect three, proposer lost",
        Setup {
            servers: 4,
            ..PROPOSER_LOST
        },
    ),
    (
        "three that expect three, any two wiped",
        Setup {
            knowledge: Knowledge::Full,
            losses: 0b111,
            most_lost: 2,
            heir: Heir::Namesake,
            may_block: true,
            ..THREE
        },
    ),
    (
        "four that expect three",
        Setup {
            servers: 4,
            ..THREE
        },
    ),
];
