//! Decides what a server with `restore_at_bootstrap` does while it has no working cluster (ADR 58).
//!
//! The caller observes, carries out the [`Stage`], and observes again. `tests/model` includes this
//! file, which is why it imports only ids.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{History, Records, Server};
use crate::types::{ClusterId, RaftId};

/// What a server knows at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Observed {
    pub(crate) own: Own,
    pub(crate) history: History,
    /// The records of the latest clusters and of the own one, or why they cannot be read.
    pub(crate) records: BTreeMap<ClusterId, Result<Records, String>>,
    /// Whether the store lets only one claim succeed.
    pub(crate) is_exclusive: bool,
    /// The clusters that an operator, or an earlier decision, has declared lost.
    pub(crate) replaced: BTreeSet<ClusterId>,
    /// This server's provider strings.
    pub(crate) sources: Vec<String>,
    /// Whether `bootstrap_expect` servers run.
    pub(crate) has_enough_servers: bool,
    /// The servers whose machines the cloud has confirmed as gone.
    pub(crate) confirmed: Vec<Server>,
}

/// The situation of the server that decides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Own {
    /// It has no cluster, and knows these servers to have none either.
    Blank(BTreeSet<RaftId>),
    Survivor(Survivor),
}

/// A server that is in a cluster without a leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Survivor {
    pub(crate) cluster: ClusterId,
    /// The voters in its own log. It has none if the leader had only begun to add it.
    pub(crate) voters: Vec<Server>,
    /// The servers that answer, including itself.
    pub(crate) answering: BTreeSet<RaftId>,
}

/// What to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stage {
    /// There is nothing to restore: the store is empty, or the cluster can still elect a leader.
    Idle,
    Blocked(Cause),
    /// Ask the cloud whether the machines of these servers are gone.
    AskCloud {
        old: ClusterId,
        servers: Vec<Server>,
    },
    /// Record in the store that these servers are gone.
    RecordLoss {
        old: ClusterId,
        servers: Vec<Server>,
    },
    /// Store this survivor's data as a backup, and start again without it.
    HandOver,
    /// Form the successor of `old`, once the `agreeing` servers have agreed to that.
    Ready {
        old: ClusterId,
        agreeing: Vec<Server>,
    },
}

/// Why the server cannot go on by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cause {
    /// These clusters have backups, and none has replaced the others.
    SeveralClusters(BTreeSet<ClusterId>),
    /// This cluster has stored a backup after it was replaced.
    Contested(ClusterId),
    /// This cluster has recorded its servers, but its backups are gone.
    BackupsMissing(ClusterId),
    Unrecorded {
        old: ClusterId,
        why: String,
    },
    /// The old servers have found each other by these provider strings, which this server lacks.
    OtherSources {
        old: ClusterId,
        theirs: Vec<String>,
    },
    NoConditionalWrites(ClusterId),
    TooFewServers(ClusterId),
}

pub(crate) fn decide(observed: &Observed) -> Stage {
    let stage = match &observed.own {
        Own::Blank(blank) => observed.as_blank(blank),
        Own::Survivor(survivor) => observed.as_survivor(survivor),
    };
    stage.unwrap_or_else(Stage::Blocked)
}

impl Survivor {
    /// Whether most of `voters` answer.
    pub(crate) fn reaches_quorum(&self, voters: &[Server]) -> bool {
        let answers = |voter: &&Server| self.answering.contains(&voter.raft_id);
        voters.iter().filter(answers).count() * 2 > voters.len()
    }
}

impl Observed {
    fn as_blank(&self, blank: &BTreeSet<RaftId>) -> Result<Stage, Cause> {
        let latest = self.history.latest();
        if let Some(old) = only_one(&latest & &self.replaced)? {
            let agreeing = Vec::new();
            return Ok(Stage::Ready { old, agreeing });
        }
        let Some(old) = only_one(latest)? else {
            let known = &self.history.listed;
            let mut last = known
                .iter()
                .filter(|old| !self.history.claims.contains_key(old));
            return match last.find(|old| !self.replaced.contains(old)) {
                Some(old) => Err(Cause::BackupsMissing(*old)),
                None => Ok(Stage::Idle),
            };
        };
        // A cluster whose leader has stored no list may be a proposal that failed after its claim.
        // Its blank servers show that by agreeing to the next proposal.
        let may_have_failed = self.records(old)?.servers.is_none();
        let agrees = |server: &Server| may_have_failed && blank.contains(&server.raft_id);
        let (agreeing, missing) = self.servers(old)?.into_iter().partition(agrees);
        let step = self.prove_loss(old, missing)?;
        Ok(step.unwrap_or(Stage::Ready { old, agreeing }))
    }

    fn as_survivor(&self, survivor: &Survivor) -> Result<Stage, Cause> {
        let old = survivor.cluster;
        if survivor.reaches_quorum(&survivor.voters) || self.history.claims.contains_key(&old) {
            return Ok(Stage::Idle);
        }
        // The data is given up only if blank servers would then restore it.
        only_one(&self.history.latest() | &[old].into())?;
        let mut missing = self.servers(old)?;
        if survivor.voters.is_empty() && survivor.reaches_quorum(&missing) {
            return Ok(Stage::Idle);
        }
        for voter in &survivor.voters {
            if missing.iter().all(|listed| listed.raft_id != voter.raft_id) {
                missing.push(voter.clone());
            }
        }
        missing.retain(|server| !survivor.answering.contains(&server.raft_id));
        Ok(self.prove_loss(old, missing)?.unwrap_or(Stage::HandOver))
    }

    /// The next step towards a record that all `servers` are gone; `None` once the store has that.
    fn prove_loss(&self, old: ClusterId, mut servers: Vec<Server>) -> Result<Option<Stage>, Cause> {
        if let Some(contested) = self.history.contested() {
            return Err(Cause::Contested(contested));
        }
        let records = self.records(old)?;
        let theirs = records.sources.clone();
        if !theirs.is_empty() && !theirs.iter().any(|source| self.sources.contains(source)) {
            return Err(Cause::OtherSources { old, theirs });
        }
        servers.retain(|server| !records.is_gone(server));
        if servers.is_empty() {
            Ok(None)
        } else if !self.is_exclusive {
            Err(Cause::NoConditionalWrites(old))
        } else if !servers.iter().all(|server| self.confirmed.contains(server)) {
            Ok(Some(Stage::AskCloud { old, servers }))
        } else if self.has_enough_servers {
            Ok(Some(Stage::RecordLoss { old, servers }))
        } else {
            // Until then, the disks may return without harm.
            Err(Cause::TooFewServers(old))
        }
    }

    fn records(&self, old: ClusterId) -> Result<&Records, Cause> {
        let read = self.records.get(&old).ok_or_else(|| unrecorded(old))?;
        read.as_ref().map_err(|why| Cause::Unrecorded {
            old,
            why: why.clone(),
        })
    }

    /// The servers of a cluster: those that its leader has stored, or else its first ones.
    pub(crate) fn servers(&self, old: ClusterId) -> Result<Vec<Server>, Cause> {
        let first = || Some(self.history.origin(old)?.servers.clone());
        let servers = self.records(old)?.servers.clone().or_else(first);
        servers
            .filter(|all| !all.is_empty())
            .ok_or_else(|| unrecorded(old))
    }
}

fn unrecorded(old: ClusterId) -> Cause {
    let why = "its servers are not recorded".to_owned();
    Cause::Unrecorded { old, why }
}

fn only_one(mut clusters: BTreeSet<ClusterId>) -> Result<Option<ClusterId>, Cause> {
    match clusters.len() {
        0 | 1 => Ok(clusters.pop_first()),
        _ => Err(Cause::SeveralClusters(clusters)),
    }
}

/// Whether a server may serve after its disk has moved to another machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Return {
    Serve,
    /// No leader has stored the new machine yet, so others may still conclude that the server is lost.
    Unlisted,
    /// Others have concluded that, and may serve in its place.
    GivenUp,
}

/// `listed` has to be read before `gone`, the reverse of the order for [`decide`].
pub(crate) fn may_return(own: &Server, listed: &[Server], gone: &[Server]) -> Return {
    let is_own = |server: &Server| server.raft_id == own.raft_id;
    // A server that cannot learn its machine would otherwise wait for ever.
    let is_current = |server: &Server| own.machine.is_none() || server.machine == own.machine;
    if gone.iter().any(is_own) {
        Return::GivenUp
    } else if listed
        .iter()
        .any(|server| is_own(server) && is_current(server))
    {
        Return::Serve
    } else {
        Return::Unlisted
    }
}
