//! Finds out from raft whether a member leads, follows, or has outlived its quorum.

use quorate_backup::observed::{Leader, Member, Peer, Role};
use quorate_backup::{Manifest, Server};
use quorate_base::datadir::DataDir;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, INDEX_GAP, chain};
use quorate_raft::{Freshness, PeerStatus, Raft, offline};
use quorate_state::State;
use tokio::time::Instant;

use super::cloud::NEW_MACHINE_TIME;
use crate::backups::upload::{describe, position};
use crate::server::ServerRecovery;
use crate::succession::ELECTION;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// What a member remembers about its roles.
pub(crate) struct Roles<'a> {
    recovery: &'a ServerRecovery,
    raft: &'a Raft,
    cluster: ClusterId,
    leaderless_since: Option<Instant>,
    /// The last term that this server has led.
    term: Option<(u64, Leader)>,
    /// The manifest's servers, and since when it has listed just these.
    listed: Option<(Vec<Server>, Instant)>,
}

impl<'a> Roles<'a> {
    pub(super) const fn new(
        recovery: &'a ServerRecovery,
        raft: &'a Raft,
        cluster: ClusterId,
    ) -> Self {
        Self {
            recovery,
            raft,
            cluster,
            leaderless_since: None,
            term: None,
            listed: None,
        }
    }

    /// Call this after reading `manifest`, so that a former leader cannot overwrite the next one's record.
    pub(super) async fn member(
        &mut self,
        manifest: Option<&Manifest>,
        own: &Server,
        peers: &[Peer],
    ) -> Member {
        let Self {
            recovery,
            raft,
            cluster,
            ..
        } = *self;
        let before = raft.status();
        let role = if self.is_survivor(peers) {
            Role::Survivor
        } else if before.is_leader()
            && raft.read_barrier(Freshness::Quorum).await.is_ok()
            && raft.status().term == before.term
        {
            Role::Leader(self.leader(manifest, before.term))
        } else {
            Role::Follower
        };
        let mut position =
            if manifest.is_some_and(|manifest| manifest.awaits_survivor(cluster, own)) {
                position(&last_state(&recovery.dir, raft).await, raft)
            } else {
                position(&raft.shared_state(), raft)
            };
        // The indexes that a recovery has skipped must not hide the writes that its disk lacked.
        if manifest.is_some_and(|manifest| manifest.cluster != cluster)
            && let Some(recovered) = raft.shared_state().restore_index().checked_sub(INDEX_GAP)
        {
            position.index = recovered;
        }
        let mut servers = raft.status().peers;
        servers.retain(|server| server.is_voter || role != Role::Survivor);
        Member {
            cluster,
            role,
            servers: servers
                .iter()
                .map(|server| describe(raft, server))
                .collect(),
            position,
            has_moved: recovery.backups.state().has_moved,
            is_fenced: recovery.backups.state().is_fenced,
            restores: recovery.backups.obeys_store,
        }
    }

    /// Whether the quorum is lost, and a restore could bring it back.
    pub(super) fn is_survivor(&mut self, peers: &[Peer]) -> bool {
        let status = self.raft.status();
        if status.leader.is_some() {
            self.leaderless_since = None;
            return false;
        }
        let since = self.leaderless_since.get_or_insert_with(Instant::now);
        let answers = |voter: &&PeerStatus| {
            voter.id == status.id || peers.iter().any(|peer| peer.server.raft_id == voter.id)
        };
        self.recovery.backups.obeys_store
            && self.recovery.config.cloud.enabled
            && since.elapsed() >= ELECTION
            && status.voters().filter(answers).count() * 2 <= status.voters().count()
    }

    fn leader(&mut self, manifest: Option<&Manifest>, term: u64) -> Leader {
        self.term.take_if(|(known, _)| *known != term);
        let (_, leader) = self.term.get_or_insert_with(|| {
            let leader = Leader {
                id: rand::random(),
                elected: position(&self.raft.shared_state(), self.raft),
                recorded_in: None,
                has_old_machines: false,
                day: 0,
            };
            (term, leader)
        });
        leader.day = self.recovery.clock.now_ms() / DAY_MS;
        if let Some(manifest) = manifest {
            leader.note(manifest, self.cluster);
            self.listed
                .take_if(|(servers, _)| *servers != manifest.servers);
            let (_, since) = self
                .listed
                .get_or_insert_with(|| (manifest.servers.clone(), Instant::now()));
            leader.has_old_machines = since.elapsed() >= NEW_MACHINE_TIME;
        }
        *leader
    }
}

/// A survivor's state after its whole log, whose last entries the lost leader may have acknowledged.
pub(crate) async fn last_state(dir: &DataDir, raft: &Raft) -> State {
    let own = raft.status().id;
    let replayed = dir.work(move |dir| dir.location().map(|path| offline::last_state(path, own)));
    match replayed.await.transpose() {
        Ok(replayed) => replayed.unwrap_or_else(|| raft.state()),
        Err(error) => {
            warn!(target: "agent.backup", error = %chain(&error), "cannot replay the log; using the committed state");
            raft.state()
        }
    }
}
