//! Collects the facts for a bootstrap decision: from gossip, from the servers themselves, and from
//! join sources.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::{Book, ByDisk, Founding};
use crate::agent::common::lock;
use crate::bootstrap::{
    Answer, Contact, Expectation, Fate, Own, Peer, Question, Raft, Says, Server, Standing, View,
};
use crate::types::{Member, RaftId, ServerRole};

/// How long an answer counts as current. Chosen: a waiting server then sends one question per
/// server and second, and people see a change at once.
const FRESH: Duration = Duration::from_secs(1);
/// After this time, the members of an unfinished proposal ask each other about it. Far longer than
/// the proposer's time limit, so that a slow proposal is not disturbed.
const OVERDUE: Duration = Duration::from_secs(4);

/// The last answers of other servers, and their times.
#[derive(Debug, Default)]
pub(super) struct Heard {
    standings: ByDisk<Word>,
    fates: ByDisk<(Option<Fate>, Instant)>,
}

#[derive(Debug, Clone, Copy)]
struct Word {
    /// The last standing that the server reported, since this process started.
    last_said: Option<Standing>,
    /// Whether the server answered the last question.
    answered: bool,
    asked: Instant,
}

impl Heard {
    /// Forgets servers that are no longer members, except for answers of members of a proposal.
    pub(super) fn forget_strangers(&mut self, members: &[Member]) {
        let servers: BTreeSet<RaftId> = members
            .iter()
            .filter_map(|member| Some(member.says.server()?.raft_id))
            .collect();
        self.standings.retain(|disk, _| servers.contains(disk));
        self.fates.retain(|_, (_, at)| at.elapsed() < FRESH);
    }

    /// Records an answer, or its absence. An answer of another raft id than the one that was asked
    /// counts as none.
    pub(super) fn note(&mut self, question: &Question, answer: Option<Answer>) {
        let disk = question.to.raft_id;
        let answer = answer.filter(|answer| answer.from == disk);
        if question.about.is_some() {
            let fate = answer.and_then(|answer| match answer.says {
                Says::Fate(fate) => Some(fate),
                Says::Noted | Says::Yes { .. } | Says::No { .. } => None,
            });
            self.fates.insert(disk, (fate, Instant::now()));
        }
        self.note_standing(disk, answer.map(|answer| answer.standing));
    }

    /// Records the standing of a server, or that it did not answer.
    pub(super) fn note_standing(&mut self, disk: RaftId, standing: Option<Standing>) {
        let before = self.standings.get(&disk).and_then(|word| word.last_said);
        let word = Word {
            last_said: standing.or(before),
            answered: standing.is_some(),
            asked: Instant::now(),
        };
        self.standings.insert(disk, word);
    }

    fn contact(&self, disk: RaftId) -> Contact {
        match self.standings.get(&disk) {
            Some(word) if word.asked.elapsed() >= FRESH => Contact::Unasked,
            Some(word) if word.answered => Contact::Answered,
            Some(_) => Contact::Silent,
            None => Contact::Unasked,
        }
    }
}

impl Founding {
    /// All facts for the rules, with this ledger.
    pub(super) fn view(&self, book: &Book) -> View {
        let heard = lock(&self.heard);
        // Read this before `members`: entries move from the first list to the second in one step,
        // so in this order none is missed.
        let called = self.rooms.gossip.heard_of();
        let members = self.rooms.gossip.members();
        let others = members
            .iter()
            .filter_map(|member| self.peer(member, &heard));
        let evidence = self.rooms.evidence.borrow();
        let bound = book.ledger().bound();
        let is_fresh = |disk: &RaftId, at: &Instant| {
            bound.is_some_and(|bound| bound.has(*disk)) && at.elapsed() < FRESH
        };
        let fates = heard
            .fates
            .iter()
            .filter(|(disk, (_, at))| is_fresh(disk, at));
        View {
            own: Own {
                server: self.terms.server.clone(),
                expectation: self.terms.expectation,
                safety: self.terms.safety,
                raft: self.raft_state(),
            },
            ledger: book.ledger().clone(),
            peers: others.map(|peer| (peer.server.node_id, peer)).collect(),
            unreached: evidence.unreached(&members),
            open_sources: evidence.open_sources.clone(),
            called,
            fates: fates.map(|(disk, (fate, _))| (*disk, *fate)).collect(),
            is_overdue: bound.is_some() && book.bound_for() >= OVERDUE,
        }
    }

    /// What raft has on this disk.
    pub(super) fn raft_state(&self) -> Raft {
        let status = self.rooms.raft.status();
        match (status.commit, status.last_log, status.term) {
            (Some(_), _, _) => Raft::Committed,
            (None, None, 0) => Raft::Pristine,
            (None, _, _) => Raft::Started,
        }
    }

    fn peer(&self, member: &Member, heard: &Heard) -> Option<Peer> {
        let role = member.says.server()?;
        if member.says.node_id == self.terms.server.node_id {
            return None;
        }
        Some(Peer {
            server: Server {
                node_id: member.says.node_id,
                raft_id: role.raft_id,
                name: member.says.name.clone(),
                rpc_addr: role.rpc_addr,
            },
            expectation: expectation(role),
            announced: member.says.cluster,
            status: member.status,
            contact: heard.contact(role.raft_id),
            last_said: heard
                .standings
                .get(&role.raft_id)
                .and_then(|word| word.last_said),
        })
    }
}

const fn expectation(role: &ServerRole) -> Expectation {
    match (role.bootstrap, role.expect) {
        (true, _) => Expectation::Alone,
        (false, Some(expect)) => Expectation::Servers(expect),
        (false, None) => Expectation::Nothing,
    }
}
