//! The two sides of a push/pull: what to answer to a member list, and what to do with an answer.

use std::net::SocketAddr;

use tokio::time::Instant;

use super::report::Report;
use crate::gossip::admission::Admission;
use crate::gossip::call::Partner;
use crate::gossip::conflict::Conflict;
use crate::gossip::detector::Phase;
use crate::gossip::error::GossipError;
use crate::gossip::identity::Identity;
use crate::gossip::table::Table;
use crate::gossip::wire::{MemberList, Message};

/// The agent that answered, or why nothing was merged.
pub(crate) type Outcome = Result<Partner, GossipError>;

/// The parts of the machine that a push/pull may change, borrowed for one step.
pub(crate) struct PushPull<'a> {
    pub(super) now: Instant,
    pub(super) phase: Phase,
    pub(super) table: &'a mut Table,
    pub(super) admission: &'a mut Admission,
    pub(super) report: &'a mut Report,
}

impl PushPull<'_> {
    /// Merges a caller's list, or returns the answer that says why not.
    pub(super) fn accept(mut self, theirs: MemberList) -> Result<(), Message> {
        let (list, cluster) = (&self.table.list, theirs.from.says.cluster);
        if self.phase != Phase::Member {
            return Err(Message::Leaving);
        }
        if Identity::of(&theirs.from.says, 0) == Identity::of(list.own(), 0) {
            return Err(Message::Own);
        }
        if cluster.is_none() && self.admission.is_ambiguous(self.now, list) {
            return Err(Message::Leaving);
        }
        let theirs = self
            .admission
            .defer(list, theirs)
            .ok_or(Message::Deferred)?;
        // Once this agent has found a cluster, an uninvited caller cannot make that ambiguous.
        if list.cluster().is_none() || list.cluster() == cluster {
            self.admission.meet(self.now, list, &theirs.from);
        }
        let merged = self.merge(theirs);
        self.report.counters.exchanges_failed += u64::from(merged.is_err());
        merged.map_err(Message::Refused)
    }

    /// Handles the answer to a join.
    pub(crate) fn take_answer(mut self, addr: SocketAddr, answer: Message) -> Outcome {
        let refused = |conflict| GossipError::Refused { addr, conflict };
        match answer {
            Message::List(_) if self.phase == Phase::Left => Err(GossipError::Stopped),
            Message::List(list) => {
                let partner = Partner::Other(list.from.says.node_id);
                self.admission.meet(self.now, &self.table.list, &list.from);
                self.merge(*list).map(|()| partner).map_err(refused)
            }
            Message::Refused(conflict) => {
                let conflict = conflict.seen_from_the_refused();
                self.admission.refused(self.now, self.table, &conflict);
                self.report.refused(self.now, &conflict);
                Err(refused(Box::new(conflict)))
            }
            Message::Own => Ok(Partner::Own),
            other => Err(other.into_error(addr)),
        }
    }

    /// Handles the answer to any other push/pull, which may have to be deferred.
    pub(crate) fn take_or_defer(self, addr: SocketAddr, answer: Message) -> Outcome {
        let Message::List(list) = answer else {
            return self.take_answer(addr, answer);
        };
        let partner = Partner::Other(list.from.says.node_id);
        match self.admission.defer(&self.table.list, *list) {
            Some(list) => self.take_answer(addr, Message::List(Box::new(list))),
            None => Ok(partner),
        }
    }

    pub(super) fn merge_deferred(&mut self) {
        for list in self.admission.open(&self.table.list) {
            self.admission.meet(self.now, &self.table.list, &list.from);
            // A conflict is reported, and there is no caller left to answer.
            drop(self.merge(list));
        }
    }

    fn merge(&mut self, list: MemberList) -> Result<(), Box<Conflict>> {
        let merged = self.admission.merge(self.now, self.table, list);
        self.report.counters.exchanges += u64::from(merged.is_ok());
        merged.inspect_err(|conflict| self.report.refused(self.now, conflict))
    }
}
