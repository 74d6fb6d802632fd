//! Turns a state into a backup.

use std::io;

use quorate_api::archive::Archive;
use quorate_autojoin::cloud::{META_CLOUD, META_INSTANCE, META_SCOPE};
use quorate_backup::bucket::{Bucket, BucketError, Header, Keys, Label};
use quorate_backup::stop::{LastBackup, last_backup};
use quorate_backup::{Backup, Machine, Name, Position, Server};
use quorate_base::host::{Hashed, run_blocking};
use quorate_base::log::{info, warn};
use quorate_base::types::ClusterId;
use quorate_gossip::{Gossip, Key};
use quorate_raft::{PeerStatus, Raft};
use quorate_state::State;

/// A state that is ready to be compared with a backup, or to become one.
pub(crate) struct Upload {
    state: State,
    pub(crate) label: Label,
    keys: Keys,
}

impl Upload {
    pub(crate) async fn new(
        state: State,
        raft: &Raft,
        gossip: &Gossip,
        now_ms: u64,
        keys: Keys,
    ) -> Result<Self, BucketError> {
        let label = Label {
            taken_ms: now_ms,
            position: position(&state, raft),
            fingerprint: keys.fingerprint(&digest(state.clone()).await?),
            committed: None,
            gossip_key: gossip_key(gossip),
        };
        Ok(Self { state, label, keys })
    }

    /// Whether a restore of that backup would bring another gossip key back.
    pub(super) fn has_other_key_than(&self, header: &Header) -> bool {
        self.keys.gossip_key(header) != self.label.gossip_key
    }

    /// Stores and verifies the backup, and returns its size.
    pub(crate) async fn store(&self, bucket: &Bucket, name: Name) -> Result<u64, BucketError> {
        let state = self.state.clone();
        let label = self.label.clone();
        let term = label.position.term.unwrap_or_default();
        let now_ms = label.taken_ms;
        let pack = move |to: &mut dyn io::Write| Archive::pack(&state, term, now_ms, to);
        let bytes = bucket
            .store(name, label, &self.keys, pack, &mut |_, _| {})
            .await?;
        let url = bucket.url(name);
        info!(target: "agent.backup", url, bytes, "saved and verified a backup");
        Ok(bytes)
    }

    /// For a server that has stopped, and may lag. `led_until_ms` is when a quorum last confirmed it, if
    /// it has stopped as the leader. Returns the position of an intact backup that covers this state.
    pub(crate) async fn store_last(
        &self,
        bucket: &Bucket,
        cluster: ClusterId,
        led_until_ms: Option<u64>,
        has_manifest: bool,
    ) -> Result<Position, BucketError> {
        let own = self.label.position;
        let newest = bucket.describe_last(&bucket.backups(cluster).await?).await;
        if let Some(newest) = newest {
            match self.compare(bucket, newest, led_until_ms).await {
                Ok(LastBackup::Covered) => return Ok(newest.position),
                Ok(LastBackup::StoreAfterRevert) => {
                    note_revert(bucket, newest.name, has_manifest).await?;
                }
                // This server's key may be the wrong one, and would then make the newest backup useless.
                Err(error @ BucketError::OtherKey(_)) => return Err(error),
                Err(error) if own.lacks(newest.committed()) => return Err(error),
                Ok(LastBackup::Store) | Err(_) => {}
            }
        }
        let name = Name::after(newest, cluster, own.index, rand::random());
        self.store(bucket, name).await.map(|_| own)
    }

    /// Fails if the newest backup would cover this state, but is not intact.
    async fn compare(
        &self,
        bucket: &Bucket,
        newest: Backup,
        led_until_ms: Option<u64>,
    ) -> Result<LastBackup, BucketError> {
        let object = newest.name.to_string();
        let (header, ..) = bucket.header(&object).await?;
        let has_led_since = led_until_ms.is_some_and(|until| until > header.taken_ms);
        let own = self.label.position;
        let is_same = header.fingerprint == self.label.fingerprint;
        let decision = last_backup(own, newest, has_led_since);
        if decision == LastBackup::Covered || is_same {
            bucket.verify(newest.name, &self.keys).await?;
            // A change of the keyring, of the limits or of enrolment moves no position.
            let differs = !is_same || self.has_other_key_than(&header);
            let is_outdated = has_led_since && differs && !own.lacks(newest.position);
            return Ok(if is_outdated {
                LastBackup::Store
            } else {
                LastBackup::Covered
            });
        }
        let opened = bucket.check_start(&object, &self.keys).await;
        opened.map(|()| decision)
    }
}

/// Reports that the cluster's data went back behind `undone`. Call this before an upload displaces that
/// backup. Only the first destination has a manifest.
pub(super) async fn note_revert(
    bucket: &Bucket,
    undone: Name,
    has_manifest: bool,
) -> Result<(), BucketError> {
    let url = bucket.url(undone);
    warn!(target: "agent.backup", url, "the newest backup has writes that this cluster lacks; taking another");
    if !has_manifest {
        return Ok(());
    }
    let cluster = undone.cluster;
    bucket
        .change_manifest(cluster, |manifest| manifest.note_revert(cluster, undone))
        .await
}

/// The key with which the cluster encrypts its gossip.
pub(super) fn gossip_key(gossip: &Gossip) -> Option<Key> {
    Some(gossip.keys()?.own().clone())
}

/// The position of a state that was taken from `raft`.
pub(crate) fn position(state: &State, raft: &Raft) -> Position {
    let status = raft.status();
    let last_entry = status.last_log.or(status.snapshot);
    // Raft reports its log a moment late, and a leader's last entry is of its own term.
    let term = if status.is_leader() {
        status.term
    } else {
        last_entry.map_or(0, |(_, term)| term)
    };
    Position {
        term: Some(term),
        index: state.last_index(),
        keys_index: state.keys_and_acls_index().max(state.restore_index()),
    }
}

/// A server with the machine from its entry in the catalog, in case the manifest lacks it.
pub(crate) fn describe(raft: &Raft, server: &PeerStatus) -> Server {
    let state = raft.shared_state();
    let meta = |name| {
        state
            .node_meta(server.peer.node_id, name)
            .map(str::to_owned)
    };
    let scope = meta(META_SCOPE).unwrap_or_default();
    let machine = meta(META_CLOUD).zip(meta(META_INSTANCE));
    Server {
        raft_id: server.id,
        name: server.peer.name.clone(),
        machine: machine.map(|(cloud, id)| Machine { cloud, scope, id }),
    }
}

/// The digest of all that a backup should not lose.
async fn digest(state: State) -> Result<Vec<u8>, BucketError> {
    let hashing = run_blocking(move || {
        let mut hashed = io::BufWriter::new(Hashed::new(io::sink()));
        state.without_passing_data().export(&mut hashed)?;
        io::Result::Ok(hashed.into_inner()?.finish().as_ref().to_vec())
    });
    let digest = hashing.await.and_then(Result::ok);
    digest.ok_or_else(|| BucketError::store("cannot read the state"))
}
