//! Compares this server's cluster with another, and lets this server join a side that takes its place.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_backup::recovery::{Continuation, Summary, has_caught_up};
use quorate_base::datadir::DataDirError;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Member, WarningCode};
use quorate_gossip::members::alive;
use quorate_server::protocol::call;
use tokio::time::sleep;

use super::survivor::{HELD_AGAINST, held};
use crate::contacts::Contact;
use crate::disk::pending_losses::pending_given_up;
use crate::server::ServerRecovery;
use crate::succession::TIMEOUT;

/// How long a side yields. That covers a challenge, and the restart of the side that is kept.
const YIELDING_TIME: Duration = Duration::from_mins(1);

impl ServerRecovery {
    /// Stops serving for a while, because an operator is keeping the other side of a split. Any write that
    /// this cluster took now would be lost, and the clients of `kept` must not take it for their successor.
    pub(crate) fn yield_to(&self, kept: ClusterId) {
        let membership = &self.cluster.membership;
        let is_other_side = membership.predecessors().contains(kept)
            || membership
                .cluster()
                .is_some_and(|own| has_caught_up(kept, own));
        if !is_other_side || self.backups.state().is_yielding {
            return;
        }
        warn!(target: "agent", %kept, "an operator is keeping the other side of a split; refusing requests");
        self.backups.update(|state| state.is_yielding = true);
        // This server has restarted by then, unless the operator's command has failed.
        let backups = Arc::clone(&self.backups);
        tokio::spawn(async move {
            sleep(YIELDING_TIME).await;
            backups.update(|state| state.is_yielding = false);
        });
    }

    /// Tells the servers of the `other` side that this server's cluster is kept. A server of 0.9 refuses.
    pub(super) async fn ask_to_yield(&self, other: ClusterId, kept: ClusterId) {
        let pool = self.cluster.router.pool().without_cluster();
        let servers = addresses_of(other, &self.contacts().await);
        let asked = servers
            .into_iter()
            .map(|addr| call::yield_to(kept).send(&pool, addr, TIMEOUT));
        join_all(asked.collect::<Vec<_>>()).await;
    }

    /// This server's cluster, as the other side of a split gets to see it.
    pub(crate) async fn summary(&self) -> Summary {
        let members = self.cluster.gossip.members();
        let (servers, clients): (Vec<&Member>, Vec<&Member>) =
            alive(&members).partition(|member| member.info.server().is_some());
        let names = servers.iter().map(|server| server.info.name.to_string());
        let mut servers: Vec<_> = names.collect();
        servers.sort();
        let state = self.raft.shared_state();
        let status = self.raft.status();
        let mut given_up = state.given_up_clusters();
        given_up.extend(self.dir.work(pending_given_up).await.unwrap_or_default());
        Summary {
            servers,
            clients: clients.len(),
            index: state.last_index(),
            began_at: state.restore_index(),
            last_entry: status.last_log.or(status.snapshot),
            given_up,
        }
    }

    /// The summary of the server at `addr`, which may be in another cluster.
    pub(super) async fn summary_at(&self, addr: SocketAddr) -> Option<Summary> {
        let pool = self.cluster.router.pool().without_cluster();
        call::summary().send(&pool, addr, TIMEOUT).await.ok()
    }

    /// The recovery from a disk with which the cluster of these servers has begun.
    pub(super) async fn continuation_at(&self, servers: &[SocketAddr]) -> Option<Continuation> {
        let pool = self.cluster.router.pool().without_cluster();
        let asked = servers
            .iter()
            .map(|addr| call::survivor().send(&pool, *addr, TIMEOUT));
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        answers.into_iter().find_map(|found| found.ok()?.continued)
    }

    /// Lets this server join a successor of its cluster, if an operator has decided that, or if this
    /// server has no write to lose.
    pub(crate) async fn follow_successor(&self) -> Result<(), DataDirError> {
        let is_held = self.bootstrap.is_held();
        let Some(own) = self.cluster.membership.cluster() else {
            return Ok(());
        };
        let is_leaderless = !self.raft.votes_unchecked();
        if !is_held && !is_leaderless && self.met().is_empty() {
            return Ok(());
        }
        let mut held_against = None;
        if is_held {
            held_against = self.dir.work(|dir| dir.load(HELD_AGAINST)).await?;
            self.warnings.set(WarningCode::RestoreWaiting, Some(held()));
        }
        let contacts = self.contacts().await;
        let led = contacts.iter().filter(|contact| contact.offer.has_leader);
        let successors: BTreeSet<_> = led.filter_map(|other| other.successor_of(own)).collect();
        let predecessors = self.cluster.membership.predecessors();
        for next in successors {
            // A cluster that this one has replaced in turn, or is about to, must not take its servers.
            if predecessors.contains(next) || held_against == Some(next) {
                continue;
            }
            let servers = addresses_of(next, &contacts);
            if is_held
                || self.is_given_up_by(own, &servers).await
                || self.is_covered(own, &servers, &contacts).await
            {
                return self.give_up_data(own).await;
            }
        }
        Ok(())
    }

    async fn is_given_up_by(&self, own: ClusterId, servers: &[SocketAddr]) -> bool {
        let asked = servers.iter().map(|addr| self.summary_at(*addr));
        let summaries = join_all(asked.collect::<Vec<_>>()).await;
        let mut answers = summaries.iter().flatten();
        answers.any(|summary| summary.given_up.contains(&own))
    }

    /// Whether the cluster of `servers` has all that this server has committed, and too few of this
    /// server's own voters answer to commit more.
    async fn is_covered(
        &self,
        own: ClusterId,
        servers: &[SocketAddr],
        contacts: &[Contact],
    ) -> bool {
        let status = self.raft.status();
        let answering = addresses_of(own, contacts).len() + 1;
        if status.leader.is_some() || answering * 2 > status.voters().count() {
            return false;
        }
        let continued = self.continuation_at(servers).await;
        continued
            .is_some_and(|continued| continued.covers(own, status.last_log.or(status.snapshot)))
    }
}

pub(super) fn addresses_of(cluster: ClusterId, contacts: &[Contact]) -> Vec<SocketAddr> {
    let members = contacts
        .iter()
        .filter(|contact| contact.offer.cluster == Some(cluster));
    members.map(|contact| contact.addr).collect()
}
