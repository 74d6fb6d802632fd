//! The member list in the forms that readers subscribe to (ADR 44).

use std::sync::Arc;

use quorate_base::log::info;
use quorate_base::types::{Member, NodeId};
use tokio::sync::watch;

use crate::table::Roster;

/// The latest member list.
#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) own: NodeId,
    pub(crate) roster: watch::Sender<Roster>,
    pub(crate) servers: watch::Sender<Arc<[Member]>>,
    /// All members by name. Empty from a change until somebody asks, unless it has subscribers.
    sorted: watch::Sender<Arc<[Member]>>,
}

impl Published {
    pub(super) fn new(own: NodeId, roster: Roster) -> Self {
        Self {
            own,
            servers: watch::Sender::new(Arc::clone(roster.servers())),
            roster: watch::Sender::new(roster),
            sorted: watch::Sender::default(),
        }
    }

    /// All members, sorted by name.
    pub(crate) fn members(&self) -> Arc<[Member]> {
        let mut members = Arc::clone(&self.sorted.borrow());
        if members.is_empty() {
            self.sorted.send_if_modified(|sorted| {
                members = self.roster.borrow().sorted();
                *sorted = Arc::clone(&members);
                false
            });
        }
        members
    }

    pub(crate) fn watch_members(&self) -> watch::Receiver<Arc<[Member]>> {
        // In this order, so that no change can empty the list again.
        let receiver = self.sorted.subscribe();
        self.members();
        receiver
    }

    pub(super) fn replace(&self, roster: &Roster) {
        let mut before = Roster::default();
        // Under this lock, so that whoever has seen the roster gets no older sorted list.
        self.sorted.send_modify(|sorted| {
            before = self.roster.send_replace(roster.clone());
            let is_watched = self.sorted.receiver_count() > 0;
            *sorted = if is_watched {
                roster.sorted()
            } else {
                Arc::default()
            };
        });
        let own = |it: &Roster| {
            (
                it.get(self.own).map(|own| own.status),
                it.is_alone(self.own),
            )
        };
        if !Arc::ptr_eq(before.servers(), roster.servers()) || own(&before) != own(roster) {
            self.servers.send_replace(Arc::clone(roster.servers()));
        }
        // Other changes are logged by the `agent` module.
        for change in roster.changes_since(&before) {
            if let (Some(member), None) = change {
                let (name, addr) = (&member.info.name, member.info.gossip_addr);
                info!(member = %name, %addr, "member removed from the member list");
            }
        }
    }
}
