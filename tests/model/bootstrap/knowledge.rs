//! What a server may know of the others when it decides: everything that they ever truthfully said.

use std::rc::Rc;

use quorate_autojoin::bootstrap::{BootstrapState, LedgerState, ProposalStatus, Raft};
use quorate_base::types::ClusterId;

use super::broken;
use super::steps::Steps;
use super::terms::{Act, Map, NOBODY, ProposalStatuses, SERVERS, Seen, Sight, UNTOLD};
use super::world::{Knowledge, Lie, cluster_of, has};

/// A placeholder for cases where the cluster id is irrelevant.
const SOME: ClusterId = ClusterId::new(1);

/// What the decisions of one server depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ActsKey {
    own: usize,
    ledger: u16,
    raft: Raft,
    words: [Option<BootstrapState>; SERVERS],
    lost: u8,
    readiness: [u8; SERVERS],
}

/// A cache of the possible decisions.
pub(super) type Memo = Map<ActsKey, Rc<[Act]>>;

/// The states that a server may report for a proposal, in bit order.
const FATES: [ProposalStatus; 4] = [
    ProposalStatus::Dead,
    ProposalStatus::Refused,
    ProposalStatus::Founding,
    ProposalStatus::Committed,
];

impl Steps<'_> {
    /// Every decision that a server can make, over all its possible views.
    pub(super) fn acts(&mut self, own: usize, place: Option<usize>) -> Rc<[Act]> {
        let node = self.world.nodes[own];
        let raft = self.raft_fact(own);
        let seat = self.code.ledgers.get(node.ledger).seat();
        let is_settled = matches!(seat, LedgerState::Member(_) | LedgerState::Wiping(_));
        let mut key = ActsKey {
            own,
            ledger: node.ledger,
            raft,
            words: [None; SERVERS],
            lost: self.world.lost,
            readiness: [0; SERVERS],
        };
        for other in (0..self.setup.places()).filter(|o| *o != own && !is_settled) {
            key.words[other] = self.word(other).map(|word| bare(word, place.is_some()));
            key.readiness[other] = place.map_or(0, |place| self.announced_bits(other, place));
        }
        if let Some(acts) = self.memo.get(&key) {
            return Rc::clone(acts);
        }
        let mut acts = Vec::new();
        for sight in self.sights(&key, place.is_some()) {
            for fates in self.fates(&key, place) {
                let (act, _) = self.code.decide(&(own, node.ledger, raft, sight, fates));
                if act != Act::Nothing && !acts.contains(&act) {
                    acts.push(act);
                }
            }
        }
        let acts: Rc<[Act]> = acts.into();
        self.memo.insert(key, Rc::clone(&acts));
        acts
    }

    /// A server's reported state; `None` if it has not started yet.
    pub(super) fn word(&mut self, other: usize) -> Option<BootstrapState> {
        if !has(self.world.here, other) {
            return None;
        }
        let node = self.world.nodes[other];
        let word = self.code.standing(node.ledger, self.raft_fact(other));
        let lies = self.setup.lie == Lie::ClusterDenied;
        match word {
            BootstrapState::InCluster(_) if lies => Some(BootstrapState::Blank),
            word => Some(word),
        }
    }

    pub(super) fn is_old(&self, other: usize) -> bool {
        let first = self.setup.servers - self.setup.living;
        (first..self.setup.servers).contains(&other)
    }

    /// All views of its peers that a server could currently have.
    fn sights(&self, key: &ActsKey, is_bound: bool) -> Vec<Sight> {
        let mut all = vec![NOBODY];
        for other in 0..SERVERS {
            let Some(word) = key.words[other] else {
                continue;
            };
            let seen = self.ways(key.own, other, word, is_bound);
            all = all
                .iter()
                .flat_map(|sight| {
                    seen.iter().map(move |way| {
                        let mut sight = *sight;
                        sight[other] = *way;
                        sight
                    })
                })
                .collect();
        }
        all
    }

    /// The possible views of one server, including stale views such as its initial blank state.
    fn ways(&self, own: usize, other: usize, now: BootstrapState, is_bound: bool) -> Vec<Seen> {
        let is_lost = has(self.world.lost, other);
        let down = |readiness| Seen::Down(Some(readiness));
        if is_bound {
            // A server bound to a proposal only cares whether the peer knows of a cluster.
            return match now {
                BootstrapState::Blank => vec![Seen::Not],
                _ if is_lost => vec![down(now), Seen::Not],
                _ => vec![Seen::Body(now), Seen::Not],
            };
        }
        let mut readiness = vec![now];
        let was_seen_blank = !self.is_old(other)
            && !self.setup.has_heard
            && (has(self.setup.latecomers, other) || !has(self.setup.latecomers, own));
        if now != BootstrapState::Blank && was_seen_blank {
            readiness.push(BootstrapState::Blank);
        }
        let mut ways: Vec<Seen> = Vec::new();
        if is_lost || self.setup.knowledge == Knowledge::Cut {
            ways.extend(readiness.iter().copied().map(down));
            ways.push(Seen::Down(None));
        }
        if is_lost {
            return ways;
        }
        ways.extend(readiness.iter().copied().map(Seen::Body));
        if !self.setup.is_calm {
            ways.extend([Seen::Silent, Seen::Unasked]);
        }
        match self.setup.knowledge {
            Knowledge::Full | Knowledge::Cut => {}
            Knowledge::Addresses => ways.push(Seen::Address),
            Knowledge::Lagging => ways.extend([Seen::Address, Seen::Lagging]),
            Knowledge::Blind => ways.extend([Seen::Address, Seen::Not]),
            Knowledge::Failed | Knowledge::Partial | Knowledge::Starting => {
                ways.push(self.least_known(own, other, now));
                if self.is_starting(other) {
                    ways.extend([Seen::Starting, Seen::Stopped, Seen::Deleted]);
                }
            }
        }
        if self.setup.lie == Lie::PartOfTheList {
            ways.push(Seen::Not);
        }
        ways
    }

    fn is_starting(&self, other: usize) -> bool {
        self.setup.knowledge == Knowledge::Starting && other == self.setup.servers - 1
    }

    /// The least that `own` may know of a server if its provider or gossip does not show it running.
    fn least_known(&self, own: usize, other: usize, now: BootstrapState) -> Seen {
        match self.setup.knowledge {
            Knowledge::Failed => Seen::Down(self.is_old(other).then_some(now)),
            Knowledge::Partial => Seen::Unlisted,
            _ if !self.is_starting(other) => Seen::Silent,
            _ if own == 0 && self.is_old(other) => Seen::Unresolved,
            _ => broken::awaited(self.setup.lie),
        }
    }

    /// Three views for counting the possible servers: the highest count, the lowest, and with every
    /// server's current answer.
    pub(super) fn counts(&mut self, own: usize) -> Vec<Sight> {
        let mut sights = [NOBODY; 3];
        for other in (0..self.setup.places()).filter(|other| *other != own) {
            let Some(now) = self.word(other) else {
                continue;
            };
            let blank = Seen::Down((!self.is_old(other)).then_some(BootstrapState::Blank));
            let is_lost = has(self.world.lost, other);
            sights[0][other] = Seen::Silent;
            sights[1][other] = match self.setup.knowledge {
                // By the rules, a proposer has been listed, and so has seen the others' addresses.
                _ if matches!(self.setup.lie, Lie::PartOfTheList | Lie::EmptyListBelieved) => {
                    Seen::Not
                }
                _ if is_lost => blank,
                Knowledge::Full => Seen::Silent,
                Knowledge::Addresses | Knowledge::Lagging => Seen::Address,
                Knowledge::Blind => Seen::Not,
                Knowledge::Cut => blank,
                Knowledge::Failed | Knowledge::Partial | Knowledge::Starting => {
                    self.least_known(own, other, now)
                }
            };
            sights[2][other] = match bare(now, true) {
                BootstrapState::Blank => Seen::Silent,
                _ if is_lost => Seen::Down(Some(now)),
                word => Seen::Body(word),
            };
        }
        let mut sights = sights.to_vec();
        sights.dedup();
        sights
    }

    /// All combinations of answers that a server may have received about the proposal it is bound
    /// to.
    fn fates(&self, key: &ActsKey, place: Option<usize>) -> Vec<ProposalStatuses> {
        let mut all = vec![UNTOLD];
        let Some(place) = place else {
            return all;
        };
        let members = self.members(place);
        for other in (0..SERVERS).filter(|o| *o != key.own && has(members, *o)) {
            let readiness = statuses(key.readiness[other]);
            all = all
                .iter()
                .flat_map(|fates| {
                    readiness.iter().map(move |fate| {
                        let mut fates = *fates;
                        fates[other] = Some(*fate);
                        fates
                    })
                })
                .collect();
        }
        all.push(UNTOLD);
        all
    }

    pub(super) fn may_have_announced(
        &self,
        other: usize,
        place: usize,
        fate: ProposalStatus,
    ) -> bool {
        statuses(self.announced_bits(other, place)).contains(&Some(fate))
    }

    fn announced_bits(&self, other: usize, place: usize) -> u8 {
        let ledger = self.code.ledgers.get(self.world.nodes[other].ledger);
        let lies = self.setup.lie == Lie::OneRefusalTooMany;
        let cluster = ledger.cluster();
        let is_elsewhere = cluster.is_some_and(|cluster| cluster != cluster_of(place))
            && has(self.members(place), other);
        let is_dead = ledger.is_over(self.ballot(place)) || is_elsewhere;
        let rules = [
            is_dead || has(self.world.denied[place], other),
            has(self.world.refused[place], other) || lies,
            has(self.world.founding[place], other),
            cluster == Some(cluster_of(place)),
        ];
        let bits = rules.iter().enumerate().filter(|rule| *rule.1);
        bits.map(|(bit, _)| 1 << bit).sum()
    }
}

/// A server's possible answers about a proposal: none, pending, and the fates in `bits`.
fn statuses(bits: u8) -> Vec<Option<ProposalStatus>> {
    let mut readiness = vec![None, Some(ProposalStatus::Pending)];
    let fates = FATES.iter().enumerate();
    readiness.extend(fates.filter(|f| bits >> f.0 & 1 == 1).map(|f| Some(*f.1)));
    readiness
}

/// Normalizes a reported state to shrink the search. The proposal's id never matters, and to a
/// bound server only the existence of a cluster does.
const fn bare(word: BootstrapState, is_bound: bool) -> BootstrapState {
    match word {
        BootstrapState::InCluster(_) | BootstrapState::Heard(_) => word,
        _ if is_bound => BootstrapState::Blank,
        BootstrapState::Proposing(_) => BootstrapState::Proposing(SOME),
        BootstrapState::Promised(_) => BootstrapState::Promised(SOME),
        BootstrapState::Founding(_) => BootstrapState::Founding(SOME),
        BootstrapState::Blank | BootstrapState::Lost => word,
    }
}
