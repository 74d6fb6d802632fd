//! What the requests to enrol tell about clients that gossip cannot see yet.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::host::lock;
use quorate_base::types::ClusterId;
use quorate_gossip::Gossip;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::decide::Origin;
use crate::message::{Caller, Request};

/// How many addresses that wait for the bootstrap are remembered: two for each node of the largest
/// supported cluster.
const WAITING_MAX: usize = 20_000;

/// The clients that have asked this server to enrol them.
#[derive(Debug)]
pub struct Joiners {
    gossip: Gossip,
    predecessors: watch::Receiver<Predecessors>,
    /// The hosts that have asked to enrol while this server was in no cluster.
    waiting: Mutex<BTreeSet<IpAddr>>,
    /// The last other cluster that a joiner said it belongs to, and when.
    foreign_cluster: Mutex<Option<(ClusterId, Instant)>>,
}

impl Joiners {
    pub(crate) fn new(gossip: Gossip, predecessors: watch::Receiver<Predecessors>) -> Self {
        Self {
            gossip,
            predecessors,
            waiting: Mutex::default(),
            foreign_cluster: Mutex::default(),
        }
    }

    /// Whether a client on this host has asked to enrol before the bootstrap. It has no gossip key
    /// until then, so it seems to have a wrong one.
    pub fn is_awaited_by(&self, host: IpAddr) -> bool {
        lock(&self.waiting).contains(&host.to_canonical())
    }

    /// The cluster of a client that has asked to enrol `within` this time, unless this cluster
    /// replaces it. If the gossip keys differ, nothing else shows that cluster's id.
    pub fn other_cluster(&self, within: Duration) -> Option<ClusterId> {
        let (cluster, at) = (*lock(&self.foreign_cluster))?;
        (at.elapsed() < within && !self.predecessors.borrow().contains(cluster)).then_some(cluster)
    }

    /// A join source may list the joiner under the address that it calls from, or under the one that it
    /// advertises.
    pub(super) fn note(&self, request: &Request, caller: &Caller) {
        if self.origin(request) == Origin::Elsewhere {
            *lock(&self.foreign_cluster) = request.cluster.zip(Some(Instant::now()));
        }
        let is_blank = self.gossip.own().cluster.is_none();
        let mut waiting = lock(&self.waiting);
        if is_blank && waiting.len() < WAITING_MAX {
            waiting.extend([caller.advertised(), caller.addr.ip().to_canonical()]);
        }
    }

    pub(super) fn origin(&self, request: &Request) -> Origin {
        match request.cluster.zip(self.gossip.own().cluster) {
            Some((theirs, ours)) if theirs != ours => {
                let follow = self.predecessors.borrow().clients_follow(theirs);
                follow.map_or(Origin::Elsewhere, |may_follow| Origin::Predecessor {
                    may_follow,
                })
            }
            _ => Origin::Here,
        }
    }
}
