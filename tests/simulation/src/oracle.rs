//! Checks the invariants of `docs/internals/one-cluster.md` throughout a run, as far as they
//! are visible on disks, in member lists and in raft configurations.

use std::collections::{BTreeMap, BTreeSet};

use quorate_autojoin::bootstrap::{Ledger, LedgerState};
use quorate_base::types::{Announcement, ClusterId, MemberStatus};
use quorate_raft::Status;

use crate::checks::Check;
use crate::computer::Computer;
use crate::story;

/// What was seen so far.
#[derive(Debug, Default)]
pub struct Oracle {
    /// Each disk's cached bootstrap record, with the disk's change counter at the time it was read.
    ledgers: BTreeMap<usize, (u64, Ledger)>,
    /// The clusters that a disk of each family was ever a member of.
    clusters: BTreeMap<char, BTreeSet<ClusterId>>,
    /// Each member's term, and the leader of each cluster and term.
    terms: BTreeMap<usize, u64>,
    leaders: BTreeMap<(ClusterId, u64), usize>,
    /// The clusters for which the operator has made a successor.
    replaced: BTreeSet<ClusterId>,
    /// The disks that have lost a part of their data. Their agents start as new servers.
    wiped: BTreeSet<usize>,
    told: BTreeSet<String>,
    /// Whether the families are groups of servers that compete to succeed one cluster, so that those
    /// of one may join the cluster of another.
    pub may_merge: bool,
}

impl Oracle {
    /// Looks at every disk and every server's raft state.
    pub fn check(&mut self, computers: &[Computer]) {
        for (at, computer) in computers.iter().enumerate() {
            self.check_disk(at, computer);
            if let Some(status) = computer.raft_status() {
                self.check_peers(computer, &status);
                if !computer.is_copy {
                    self.check_term(at, computer, &status);
                }
            }
        }
    }

    /// Allows a family one further cluster, which the members of its present one may enter.
    pub fn replace_cluster(&mut self, family: char) {
        self.replaced
            .extend(self.clusters.remove(&family).unwrap_or_default());
    }

    /// The computer that led a family's highest term, and that term.
    pub fn leader(&self, family: char) -> Option<(usize, u64)> {
        let cluster = *self.clusters.get(&family)?.first()?;
        let mut terms = self.leaders.range((cluster, 0)..=(cluster, u64::MAX));
        terms.next_back().map(|((_, term), at)| (*at, *term))
    }

    /// Forgets a disk that a fault has wiped.
    pub fn wiped(&mut self, at: usize) {
        self.ledgers.remove(&at);
        self.terms.remove(&at);
        self.wiped.insert(at);
    }

    /// Forgets what a disk held before it was reverted.
    pub fn reverted(&mut self, at: usize) {
        self.ledgers.remove(&at);
        self.terms.remove(&at);
    }

    /// How many clusters this group of agents has bootstrapped. Must be at most one.
    pub fn clusters(&self, family: char) -> usize {
        self.clusters.get(&family).map_or(0, BTreeSet::len)
    }

    /// Reports a violation unless it was already reported.
    fn broken(&mut self, text: String) {
        if self.told.insert(text.clone()) {
            story::fail(&text);
        }
    }

    fn check_disk(&mut self, at: usize, computer: &Computer) {
        let changes = computer.disk.changes();
        if self
            .ledgers
            .get(&at)
            .is_some_and(|(seen, _)| *seen == changes)
        {
            return;
        }
        let dir = computer.disk.records();
        let now: Ledger = match dir.load("founding") {
            Ok(ledger) => ledger.unwrap_or_default(),
            Err(error) => return self.broken(format!("a ledger cannot be read: {error}")),
        };
        let before = self.ledgers.insert(at, (changes, now.clone()));
        let before = before.map(|(_, ledger)| ledger).unwrap_or_default();
        // A server that joins the successor of its cluster does so under a new raft id.
        if before
            .cluster()
            .is_some_and(|old| self.replaced.contains(&old))
            && now.cluster().is_none()
        {
            self.terms.remove(&at);
        }
        let name = &computer.role.name;
        let knew = before.cluster().is_some() || !before.heard().is_empty();
        let is_bound = |ledger: &Ledger| {
            matches!(
                ledger.seat(),
                LedgerState::Preparing(_) | LedgerState::Promised { .. }
            )
        };
        if knew && is_bound(&now) && !is_bound(&before) {
            self.broken(format!(
                "I3: {name} knew of a cluster and bound itself to a founding"
            ));
        }
        if let (Some(old), new) = (before.cluster(), now.cluster())
            && new != Some(old)
            && !self.replaced.contains(&old)
            && !(new.is_none() && (computer.is_copy || self.wiped.remove(&at)))
        {
            self.broken(format!("I1: {name} was in cluster {old} and is in {new:?}"));
        }
        if let Some(cluster) = now.cluster().filter(|it| !self.replaced.contains(it)) {
            Check::OneClusterPerFamily.count();
            let family = computer.role.family;
            let others: Vec<char> = self
                .clusters
                .iter()
                .filter(|(other, ids)| **other != family && ids.contains(&cluster))
                .map(|(other, _)| *other)
                .collect();
            let ids = self.clusters.entry(family).or_default();
            ids.insert(cluster);
            if ids.len() > 1 {
                let all = format!("I1: two clusters in family {family}: {ids:?}");
                self.broken(all);
            }
            if let Some(other) = others.first().filter(|_| !self.may_merge) {
                self.broken(format!("I5: {name} is in a cluster of family {other}"));
            }
        }
    }

    /// Checks that no member's term decreases and no term has two leaders. Both depend on votes
    /// being persisted before they are sent.
    fn check_term(&mut self, at: usize, computer: &Computer, status: &Status) {
        let Some(cluster) = self.ledgers.get(&at).and_then(|(_, l)| l.cluster()) else {
            return;
        };
        let term = status.term;
        Check::TermNeverFalls.count();
        let name = &computer.role.name;
        let before = self.terms.get(&at).copied().unwrap_or(0);
        // Raft shows a new term before it has saved it. If that fails, it stops without voting.
        if !computer.disk.is_full() && status.failure.is_none() {
            self.terms.insert(at, term);
        }
        if term < before {
            self.broken(format!(
                "I8: {name} forgot a vote: from term {before} to {term}"
            ));
        }
        if status.is_leader() {
            Check::OneLeaderPerTerm.count();
            let leader = *self.leaders.entry((cluster, term)).or_insert(at);
            if leader != at {
                self.broken(format!("I8: {name} is the second leader of term {term}"));
            }
        }
    }

    /// Checks that an agent lists no member of another cluster.
    pub fn check_members(&mut self, computer: &Computer) {
        let name = computer.role.name.clone();
        let members = computer.with(|node| node.members()).unwrap_or_default();
        let is_own = |info: &Announcement| info.gossip_addr.ip() == computer.ip;
        let own = members.iter().find(|member| is_own(&member.info));
        let own = own.and_then(|member| member.info.cluster);
        let strangers = members.iter().filter(|member| {
            own.is_some() && member.info.cluster.is_some() && member.info.cluster != own
        });
        own.inspect(|_| Check::NoMemberOfAnotherCluster.count());
        for member in strangers {
            let other = &member.info.name;
            self.broken(format!("I5: {name} lists {other} of another cluster"));
        }
    }

    fn check_peers(&mut self, computer: &Computer, status: &Status) {
        let name = &computer.role.name;
        for peer in status.peers.iter().map(|it| &it.peer) {
            if !peer.name.starts_with(computer.role.family) && !self.may_merge {
                let other = &peer.name;
                self.broken(format!(
                    "I5: {other} is in the raft configuration of {name}"
                ));
            }
        }
    }
}

/// How many members an agent considers alive.
pub fn alive(computer: &Computer) -> usize {
    let members = computer.with(|node| node.members()).unwrap_or_default();
    let is_alive = |status| status == MemberStatus::Alive;
    members.iter().filter(|m| is_alive(m.status)).count()
}
