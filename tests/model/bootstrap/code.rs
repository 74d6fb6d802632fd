//! Calls the real bootstrap code on interned values.
//!
//! A search state holds only indexes of ledgers (bootstrap records), vote tallies and proposals.
//! This file looks up the values, calls the real functions and caches their results.

use std::collections::{BTreeMap, BTreeSet};

use quorate_autojoin::bootstrap::{
    Admission, Answer, BootstrapState, Contact, Decision, Draft, Expectation, Ledger, Message, Own,
    Peer, Proposal, Raft, Safety, SenderCluster, Server, Tally, Verdict, View, admit, answer,
    decide, is_ignored_by_restore,
};
use quorate_base::types::{Address, ClusterId, MemberStatus};

use super::terms::{
    Act, Begun, Count, Door, Map, NOBODY, Numbers, ProposalStatuses, SERVERS, Seen, Sight, UNTOLD,
    index, raft_id, server,
};
use super::world::{Lie, Setup};
use super::{broken, seen};

/// The only join source.
const SOURCE: &str = "provider";

type DecideKey = (usize, u16, Raft, Sight, ProposalStatuses);
type AnswerKey = (usize, u16, Raft, u8, u16);
type CountKey = (u16, u16, usize, bool, Sight);
type DoorKey = (usize, u16, Raft, SenderCluster);

/// The code under test, with its interned values and cached results.
#[derive(Debug)]
pub(super) struct Code {
    pub(super) ledgers: Numbers<Ledger>,
    pub(super) tallies: Numbers<Tally>,
    pub(super) proposals: Numbers<Proposal>,
    pub(super) drafts: Numbers<Draft>,
    /// Every rule, reason and answer that came up.
    pub(super) seen: BTreeSet<&'static str>,
    setup: Setup,
    decided: Map<DecideKey, (Act, &'static str)>,
    answered: Map<AnswerKey, (Option<u16>, Answer)>,
    admitted: Map<DoorKey, Door>,
    counted: Map<CountKey, Count>,
    heard: Map<(u16, Answer), u16>,
    restarted: Map<u16, u16>,
    standings: Map<(u16, Raft), BootstrapState>,
}

/// Checks invariants I2 to I4 for a new proposal: it has the expected size, no cluster is known,
/// and every server to be asked has reported that it has no cluster.
fn check_draft(view: &View, draft: &Draft) {
    let blank: BTreeSet<Server> = view.blank().map(|p| p.server.clone()).collect();
    assert!(draft.ask.iter().all(|s| blank.contains(s)), "I4: {view:?}");
    let is_own = |s: &&Server| **s == view.own.server || blank.contains(s);
    assert_eq!(
        draft.members.iter().filter(is_own).count(),
        draft.members.len()
    );
    assert!(view.clusters().is_empty(), "I3: {view:?}");
    let wanted = match view.own.expectation {
        Expectation::Servers(expect) => usize::try_from(expect).unwrap(),
        Expectation::Nothing => 1,
    };
    assert_eq!(draft.members.len(), wanted, "I2: {view:?}");
}

impl Code {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            setup: *setup,
            ledgers: Numbers::new(),
            tallies: Numbers::new(),
            proposals: Numbers::new(),
            drafts: Numbers::new(),
            seen: BTreeSet::new(),
            decided: Map::default(),
            answered: Map::default(),
            admitted: Map::default(),
            counted: Map::default(),
            heard: Map::default(),
            restarted: Map::default(),
            standings: Map::default(),
        }
    }

    /// A server's next action and the label of the decision.
    pub(super) fn decide(&mut self, key: &DecideKey) -> (Act, &'static str) {
        if let Some(decided) = self.decided.get(key) {
            return *decided;
        }
        let lie = self.setup.lie;
        let view = broken::view(lie, self.view(key));
        let decision = broken::decision(lie, &view, decide(&view));
        let code = seen::decision(&view, &decision);
        self.seen.insert(code);
        let act = match decision {
            Decision::Write { ledger, .. } => Act::Write(self.ledgers.of(&ledger)),
            Decision::Wipe(_) => Act::Wipe,
            Decision::Initialize(proposal) => Act::Initialize(self.proposals.of(&proposal)),
            Decision::Propose(draft) => {
                check_draft(&view, &draft);
                Act::Propose(self.drafts.of(&draft))
            }
            Decision::Ask(_) | Decision::Join(_) | Decision::Serve(_) | Decision::Wait(_) => {
                Act::Nothing
            }
        };
        self.decided.insert(*key, (act, code));
        (act, code)
    }

    /// Whether server `own` may promise while it sees that the machine of `starting` starts.
    pub(super) fn allows_promise_beside(&self, own: usize, starting: usize) -> bool {
        let mut sight = NOBODY;
        sight[starting] = broken::awaited(self.setup.lie);
        let view = self.view(&(own, 0, Raft::Pristine, sight, UNTOLD));
        self.setup.lie == Lie::PromiseWhileStarting || view.allows_promise()
    }

    pub(super) fn begin(&mut self, own: usize, ledger: u16, draft: u16, minted: u128) -> Begun {
        let view = self.plain(own, ledger, Raft::Pristine);
        let draft = self.drafts.get(draft).clone();
        let asked = draft.ask.iter().map(|s| 1 << index(s.raft_id)).sum();
        let (next, tally) =
            Tally::begin(&view, draft, ClusterId::new(minted)).expect("a proposer is blank");
        Begun {
            ledger: self.ledgers.of(&next),
            proposal: self.proposals.of(tally.proposal()),
            tally: self.tallies.of(&tally),
            asked,
        }
    }

    /// Answers `AskAbout` (kind 0), `Prepare` (1) or `Over` (2) of a proposal.
    pub(super) fn answer(&mut self, key: AnswerKey) -> (Option<u16>, Answer) {
        if let Some(readiness) = self.answered.get(&key) {
            return *readiness;
        }
        let (own, ledger, raft, kind, proposal) = key;
        let proposal = self.proposals.get(proposal).clone();
        let message = match kind {
            0 => Message::AskAbout(proposal),
            1 => Message::Prepare(proposal),
            _ => Message::Over(proposal.ballot),
        };
        let view = broken::answerer(self.setup.lie, self.plain(own, ledger, raft), &message);
        let step = broken::step(self.setup.lie, &view, answer(&view, &message));
        self.seen.insert(seen::answer(&message, &step));
        let readiness = (step.write.map(|l| self.ledgers.of(&l)), step.answer);
        self.answered.insert(key, readiness);
        readiness
    }

    pub(super) fn admit(&mut self, key: DoorKey) -> Door {
        if let Some(door) = self.admitted.get(&key) {
            return *door;
        }
        let (own, ledger, raft, sender) = key;
        let admission = admit(self.ledgers.get(ledger), raft_id(own), raft, sender);
        self.seen.insert(seen::admission(&admission));
        let door = match admission {
            Admission::Open => Door::Open,
            Admission::Adopt(ledger) => Door::Adopt(self.ledgers.of(&ledger)),
            Admission::Shut(_) => Door::Shut,
        };
        self.admitted.insert(key, door);
        door
    }

    pub(super) fn hear(&mut self, tally: u16, readiness: &Answer) -> u16 {
        if let Some(next) = self.heard.get(&(tally, *readiness)) {
            return *next;
        }
        let mut next = self.tallies.get(tally).clone();
        next.hear(readiness);
        let next = self.tallies.of(&next);
        self.heard.insert((tally, *readiness), next);
        next
    }

    /// The bootstrap record after a restart.
    pub(super) fn restart(&mut self, ledger: u16) -> u16 {
        if let Some(next) = self.restarted.get(&ledger) {
            return *next;
        }
        let before = self.ledgers.get(ledger).clone();
        let after = broken::restarted(self.setup.lie, &before)
            .unwrap_or_else(|| before.restarted().unwrap_or(before));
        let next = self.ledgers.of(&after);
        self.restarted.insert(ledger, next);
        next
    }

    pub(super) fn count(&mut self, key: &CountKey) -> Count {
        if let Some(count) = self.counted.get(key) {
            return *count;
        }
        let (tally, ledger, own, is_late, sight) = *key;
        let view = self.view(&(own, ledger, Raft::Pristine, sight, UNTOLD));
        let tally = broken::tally(self.setup.lie, self.tallies.get(tally).clone());
        let verdict = if is_late {
            tally.time_out(&view)
        } else {
            tally.verdict(&view)
        };
        self.seen.insert(seen::verdict(&verdict));
        let count = match verdict {
            Verdict::Pending => Count::Pending,
            Verdict::Found(ledger) => Count::Found(self.ledgers.of(&ledger)),
            Verdict::Abort { ledger, .. } => Count::Abort(self.ledgers.of(&ledger)),
            Verdict::Gone => Count::Gone,
        };
        self.counted.insert(*key, count);
        count
    }

    pub(super) fn standing(&mut self, ledger: u16, raft: Raft) -> BootstrapState {
        if let Some(standing) = self.standings.get(&(ledger, raft)) {
            return *standing;
        }
        let standing = self.view(&(0, ledger, raft, NOBODY, UNTOLD)).standing();
        self.standings.insert((ledger, raft), standing);
        standing
    }

    /// How many servers might exist, according to the view of server `own`.
    pub(super) fn electorate(&self, own: usize, sight: &Sight) -> u64 {
        self.view(&(own, 0, Raft::Pristine, *sight, UNTOLD))
            .electorate()
    }

    /// A view that knows only that the other servers exist, which is enough to answer a message.
    fn plain(&self, own: usize, ledger: u16, raft: Raft) -> View {
        let sight = std::array::from_fn(|other| {
            if other < self.setup.places() {
                Seen::Silent
            } else {
                Seen::Not
            }
        });
        self.view(&(own, ledger, raft, sight, UNTOLD))
    }

    fn view(&self, key: &DecideKey) -> View {
        let (own, ledger, raft, sight, fates) = *key;
        let setup = &self.setup;
        let sight = broken::sight(setup.lie, &sight);
        let name_if = |seen, name: &str| sight.contains(&seen).then(|| name.to_owned());
        let mut view = View {
            own: Own {
                server: server(own, setup.twin(own)),
                expectation: setup.expects[own],
                safety: match setup.lie {
                    Lie::MembersAlone => Safety::Open,
                    _ => setup.safety,
                },
                raft,
            },
            ledger: self.ledgers.get(ledger).clone(),
            peers: BTreeMap::new(),
            unreached: BTreeSet::new(),
            open_sources: BTreeSet::new(),
            partial_sources: name_if(Seen::Unlisted, SOURCE).into_iter().collect(),
            awaited: [Seen::Starting, Seen::Stopped, Seen::Deleted]
                .into_iter()
                .filter_map(|seen| name_if(seen, "machine"))
                .collect(),
            unlisted_by: name_if(Seen::Lagging, SOURCE),
            admitted: None,
            called: BTreeSet::new(),
            fates: BTreeMap::new(),
            is_overdue: !setup.is_calm,
        };
        for other in (0..SERVERS).filter(|other| *other != own) {
            if let Some(fate) = fates[other] {
                view.fates.insert(raft_id(other), fate);
            }
            let twin = server(other, setup.twin(other));
            if sight[other] == Seen::Address {
                view.unreached.insert(Address::from(twin.rpc_addr));
            } else if matches!(sight[other], Seen::Unlisted | Seen::Unresolved) {
                view.open_sources.insert(SOURCE.to_owned());
            } else if setup.twin(other) != setup.twin(own)
                && let Some(peer) = peer(twin, sight[other], setup.expects[other])
                && !(setup.restores && is_ignored_by_restore(&peer, setup.safety, &view.ledger))
            {
                view.peers.insert(peer.server.node_id, peer);
            }
        }
        view
    }
}

fn peer(server: Server, seen: Seen, expectation: Expectation) -> Option<Peer> {
    let (status, contact, last_state) = match seen {
        Seen::Address
        | Seen::Unlisted
        | Seen::Unresolved
        | Seen::Starting
        | Seen::Stopped
        | Seen::Deleted
        | Seen::Lagging
        | Seen::Not => {
            return None;
        }
        Seen::Unasked => (MemberStatus::Alive, Contact::Unasked, None),
        Seen::Silent => (MemberStatus::Alive, Contact::Silent, None),
        Seen::Body(standing) => (MemberStatus::Alive, Contact::Answered, Some(standing)),
        Seen::Down(readiness) => (MemberStatus::Failed, Contact::Silent, readiness),
    };
    Some(Peer {
        server,
        expectation,
        announced: None,
        status,
        contact,
        last_state,
    })
}
