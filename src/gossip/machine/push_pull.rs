//! Handles the requests and responses of a push/pull, an exchange of member lists over TCP.

use std::net::SocketAddr;

use tokio::time::Instant;

use super::report::Report;
use crate::admission::Admission;
use crate::call::Partner;
use crate::conflict::Conflict;
use crate::detector::Phase;
use crate::error::GossipError;
use crate::identity::Identity;
use crate::table::Table;
use crate::wire::{MemberList, Message};

/// The result of exchanging member lists with a peer. `Ok` identifies the peer. `Err` says why the
/// peer's list was not merged.
pub(crate) type Outcome = Result<Partner, GossipError>;

/// Handles one step of a push/pull, an exchange of member lists over TCP. It borrows the parts of
/// the gossip state that the exchange may change.
pub(crate) struct PushPull<'a> {
    pub(super) now: Instant,
    pub(super) phase: Phase,
    pub(super) table: &'a mut Table,
    pub(super) admission: &'a mut Admission,
    pub(super) report: &'a mut Report,
    /// Receives the number of members in a list that is merged.
    pub(super) listed: &'a mut usize,
}

impl PushPull<'_> {
    /// Merges the member list that a peer sent in its request. If the list is not merged, `Err`
    /// holds the response to send back.
    pub(super) fn accept(mut self, theirs: MemberList) -> Result<(), Message> {
        let (list, cluster) = (&self.table.list, theirs.from.info.cluster);
        if self.phase != Phase::Member {
            return Err(Message::Leaving);
        }
        if Identity::of(&theirs.from.info, 0) == Identity::of(list.own(), 0) {
            return Err(Message::Own);
        }
        if cluster.is_none() && self.admission.is_ambiguous(self.now, list) {
            return Err(Message::Leaving);
        }
        let theirs = self
            .admission
            .defer(list, theirs)
            .ok_or(Message::Deferred)?;
        // Record which cluster the peer belongs to, unless this agent has already found a different
        // cluster. Recording a second cluster would stop this agent from joining either.
        if list.cluster().is_none() || list.cluster() == cluster {
            self.admission.meet(self.now, list, &theirs.from);
        }
        let merged = self.merge(theirs);
        self.report.counters.exchanges_failed += u64::from(merged.is_err());
        merged.map_err(Message::Refused)
    }

    /// Handles the response to a join request.
    pub(crate) fn handle_response(mut self, addr: SocketAddr, answer: Message) -> Outcome {
        let refused = |conflict| GossipError::Refused { addr, conflict };
        match answer {
            Message::List(_) if self.phase == Phase::Left => Err(GossipError::Stopped),
            // The address is no unknown server that the bootstrap would have to wait for.
            Message::List(list) if self.table.list.disregards(&list.from.info, list.from.state) => {
                Ok(Partner::Other(list.from.info.node_id))
            }
            Message::List(list) => {
                let partner = Partner::Other(list.from.info.node_id);
                self.admission.meet(self.now, &self.table.list, &list.from);
                self.merge(*list).map(|()| partner).map_err(refused)
            }
            Message::Refused(conflict) => {
                let conflict = conflict.swap_sides();
                self.admission.refused(self.now, self.table, &conflict);
                self.report.refused(self.now, &conflict);
                Err(refused(Box::new(conflict)))
            }
            Message::Own => Ok(Partner::Own),
            other => Err(other.into_error(addr)),
        }
    }

    /// Handles a peer's response to a background member list exchange. If this agent is still
    /// trying its own join addresses, it may postpone merging the peer's list. Responses to join
    /// requests go directly to `handle_response` instead.
    pub(crate) fn handle_or_defer(self, addr: SocketAddr, answer: Message) -> Outcome {
        let Message::List(list) = answer else {
            return self.handle_response(addr, answer);
        };
        let partner = Partner::Other(list.from.info.node_id);
        match self.admission.defer(&self.table.list, *list) {
            Some(list) => self.handle_response(addr, Message::List(Box::new(list))),
            None => Ok(partner),
        }
    }

    pub(super) fn merge_deferred(&mut self) {
        for list in self.admission.open(&self.table.list) {
            self.admission.meet(self.now, &self.table.list, &list.from);
            // The error can be ignored. `merge` has already reported the conflict, and the peer
            // cannot be told because its connection is closed.
            drop(self.merge(list));
        }
    }

    fn merge(&mut self, list: MemberList) -> Result<(), Box<Conflict>> {
        let (own, theirs) = (self.table.list.own(), &list.from.info);
        if theirs.gossip_addr == own.gossip_addr && theirs.node_id != own.node_id {
            self.report.same_address = Some((theirs.node_id, self.now));
        }
        let listed = list.others.len() + 1;
        let merged = self.admission.merge(self.now, self.table, list);
        if merged.is_ok() {
            self.report.counters.exchanges += 1;
            *self.listed = listed;
        }
        merged.inspect_err(|conflict| self.report.refused(self.now, conflict))
    }
}
