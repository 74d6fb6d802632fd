//! The record of lost writes, and the indexes after an empty start.

use quorate_api::backups::Source;
use quorate_base::types::{ClusterId, INDEX_GAP};
use quorate_state::losses::{Change, LossCause};
use quorate_state::releases::V0_10;
use quorate_state::{RestoreStep, State};

use super::*;
use crate::disk::pending_losses::{pending, remember};
use crate::server::ServerRecovery;

const ALONE: &[&str] = &["--bootstrap-expect=1"];
const OTHER: ClusterId = ClusterId::random(7);

impl Server {
    fn inner(&self) -> &ServerRecovery {
        self.recovery.server.as_deref().unwrap()
    }

    async fn write(&self, command: Command) {
        let written = self.agent.cluster.router.ask(call::write(command));
        written.await.unwrap();
    }

    /// These servers lack the leader's duties, one of which is to raise the version.
    async fn raise_version(&self) {
        let raised = self.inner().raft.write(Command::RaiseVersion(V0_10));
        raised.await.unwrap();
    }

    /// Waits until this server shows the warning, or no longer does.
    async fn warns(&self, code: WarningCode, is_shown: bool) {
        let mut changes = self.agent.warnings.watch();
        while self.agent.warnings.now().contains_key(&code) != is_shown {
            soon(changes.changed()).await.unwrap();
        }
    }

    async fn recover_with(&self, choice: Choice) {
        let plan = self.recovery.recover(choice, None).await.unwrap();
        assert!(plan.digest.is_some(), "{plan:?}");
        self.recovery.recover(choice, plan.digest).await.unwrap();
    }
}

#[tokio::test]
async fn loss_waits_for_the_cluster_version_and_then_outlasts_its_server() {
    let folder = tempfile::tempdir().unwrap();
    let [leader, second, third] = cluster_of_three(folder.path()).await;
    let cause = LossCause::GivenUp { cluster: OTHER };
    third.inner().record_loss(cause).await.unwrap();
    third.warns(WarningCode::WritesLost, true).await;
    assert!(leader.inner().raft.state().losses().is_empty());

    leader.raise_version().await;
    leader.warns(WarningCode::WritesLost, true).await;
    third.stop().await;
    second.warns(WarningCode::WritesLost, true).await;

    second.write(Change::Acknowledge.into()).await;
    for server in [&leader, &second] {
        server.warns(WarningCode::WritesLost, false).await;
        let given_up = server.inner().raft.state().given_up_clusters();
        assert_eq!(given_up, [OTHER].into());
    }
}

#[tokio::test]
async fn loss_is_not_written_to_a_state_that_will_not_last() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start("s1", folder.path(), ALONE).await;
    let own = server.agent.formed().await;
    server.set("k").await;
    server.raise_version().await;
    let inner = server.inner();
    // The task is not woken, so only this test hands the losses in.
    let hand_in = async |cause| {
        remember(&inner.dir, cause, 1).unwrap();
        let mut waiting = pending(&inner.dir).unwrap();
        inner.hand_in(&mut waiting).await.unwrap();
        pending(&inner.dir).unwrap().iter().count()
    };

    inner.backups.update(|state| state.is_successor = true);
    assert_eq!(hand_in(LossCause::SnapshotRestored).await, 1);
    inner.backups.update(|state| state.is_successor = false);
    assert_eq!(hand_in(LossCause::SnapshotRestored).await, 0);
    assert_eq!(hand_in(LossCause::GivenUp { cluster: own }).await, 1);
    assert_eq!(inner.raft.state().losses().iter().count(), 1);
}

#[tokio::test]
async fn restore_of_a_snapshot_warns_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start("s1", folder.path(), ALONE).await;
    server.agent.formed().await;
    let mut bytes = Vec::new();
    State::default().export(&mut bytes).unwrap();
    let upload = RestoreStep::Append(bytes.into());
    for step in [RestoreStep::Begin, upload, RestoreStep::Commit] {
        server.write(Command::Restore { id: 1, step }).await;
    }
    server.warns(WarningCode::BackupRestored, true).await;

    server.stop().await;
    let server = Server::start("s1", folder.path(), ALONE).await;
    server.warns(WarningCode::BackupRestored, true).await;
}

#[tokio::test]
async fn running_empty_cluster_skips_the_indexes_that_the_lost_id_implies() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start("s1", folder.path(), ALONE).await;
    server.agent.formed().await;
    let choice = Choice {
        source: Source::Empty,
        cluster: Some(OTHER.successor(1).successor(2)),
        ..Choice::default()
    };
    server.recover_with(choice).await;
    assert!(server.inner().raft.state().last_index() >= 3 * INDEX_GAP);
    server.warns(WarningCode::WritesLost, true).await;
}

#[tokio::test]
async fn empty_cluster_goes_on_above_the_indexes_of_the_survivor() {
    let folder = tempfile::tempdir().unwrap();
    let [mut last, second, third] = cluster_of_three(folder.path()).await;
    let step = RestoreStep::Skip(5);
    last.write(Command::Restore { id: 0, step }).await;
    let issued = last.inner().raft.state().last_index();
    second.stop().await;
    third.stop().await;
    soon(last.agent.cluster.local().unwrap().lost_quorum()).await;
    let choice = Choice {
        source: Source::Empty,
        ..Choice::default()
    };
    last.recover_with(choice).await;

    // It restarts to set its data aside, and again once it has recorded the old cluster.
    let name = last.agent.config.node_name.to_string();
    for _ in 0..2 {
        assert_eq!(soon(last.agent.endings.next()).await, End::Restart);
        last.stop().await;
        last = Server::start(&name, folder.path(), ALONE).await;
    }
    last.warns(WarningCode::WritesLost, true).await;
    let state = last.inner().raft.state();
    assert_eq!(state.key_count(), 0);
    assert!(state.last_index() > issued);
}
