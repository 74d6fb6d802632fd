//! Backups and `raft recover` in one process, with real raft and a folder as the store.

mod losses;

use std::path::Path;
use std::sync::Arc;

use quorate_api::backups::{Choice, Recovery as _, RecoveryReport};
use quorate_api::{ApiCaller, NodeError};
use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::types::WarningCode;
use quorate_cluster::End;
use quorate_cluster::machine::OwnMachine;
use quorate_formation::testing::{TestAgent, soon};
use quorate_server::protocol::call;
use quorate_state::Command;
use tokio::sync::{oneshot, watch};

use crate::{Inputs, Recovery, disk, load_state};

struct Server {
    agent: TestAgent,
    recovery: Recovery,
    /// Completes once a server with a store has a cluster that serves.
    serves: oneshot::Receiver<()>,
}

impl Server {
    async fn start(name: &str, folder: &Path, flags: &[&str]) -> Self {
        let mut agent = Box::pin(TestAgent::open(
            name,
            folder,
            &[&["--server"], flags].concat(),
        ))
        .await;
        let backups = &agent.cluster.local().unwrap().backups;
        load_state(&agent.config, &agent.startup, backups)
            .await
            .unwrap();
        let (restored, serves) = oneshot::channel();
        let inputs = Inputs {
            cluster: agent.cluster.clone(),
            formation: agent.formation.server().cloned(),
            joiner: None,
            machine: Arc::new(OwnMachine::new(&agent.config.cloud)),
            settings: watch::channel(Arc::clone(&agent.config)).1,
            is_ready: watch::channel(false).1,
            on_restored: Box::new(|| restored.send(()).unwrap_or_default()),
            warnings: agent.warnings.clone(),
        };
        let recovery = Recovery::start(&agent.config, &agent.startup, inputs, &mut agent.handlers);
        agent.serve();
        Self {
            agent,
            recovery,
            serves,
        }
    }

    async fn set(&self, key: &str) {
        let command = Command::KvSet {
            key: key.to_owned(),
            value: b"value".to_vec().into(),
            flags: 0,
            cas: None,
        };
        self.agent
            .cluster
            .router
            .ask(call::write(command))
            .await
            .unwrap();
    }

    async fn plan(&self) -> RecoveryReport {
        self.recovery
            .recover(Choice::default(), None)
            .await
            .unwrap()
    }

    async fn stop(self) {
        self.agent.stop().await;
    }
}

/// Three servers with one key, the leader first.
async fn cluster_of_three(folder: &Path) -> [Server; 3] {
    const EXPECT: &str = "--bootstrap-expect=3";
    let first = Server::start("s1", folder, &[EXPECT]).await;
    let join = format!("--retry-join={}", first.agent.addr());
    let second = Server::start("s2", folder, &[EXPECT, &join]).await;
    let third = Server::start("s3", folder, &[EXPECT, &join]).await;
    let mut servers = [first, second, third];
    for server in &servers {
        server.agent.formed().await;
    }
    servers[0].set("kept").await;
    servers.sort_by_key(|server| !server.agent.cluster.raft_view.borrow().is_leader);
    servers
}

#[tokio::test]
async fn healthy_cluster_gets_no_plan() {
    let folder = tempfile::tempdir().unwrap();
    let [leader, _second, _third] = cluster_of_three(folder.path()).await;

    let report = leader.plan().await;
    assert_eq!(report.digest, None);
    assert!(report.lines[0].contains("nothing to recover"), "{report:?}");
}

#[tokio::test]
async fn last_server_continues_the_cluster_with_its_data() {
    let folder = tempfile::tempdir().unwrap();
    let [mut last, second, third] = cluster_of_three(folder.path()).await;
    let old = last.agent.formed().await;
    second.stop().await;
    third.stop().await;
    soon(last.agent.cluster.local().unwrap().lost_quorum()).await;

    let plan = last.plan().await;
    assert!(plan.lines[0].contains("has lost its quorum"), "{plan:?}");
    let outdated = Some("another plan".to_owned());
    let refused = last.recovery.recover(Choice::default(), outdated).await;
    assert!(matches!(refused, Err(NodeError::Invalid(_))), "{refused:?}");
    last.recovery
        .recover(Choice::default(), plan.digest)
        .await
        .unwrap();
    assert_eq!(soon(last.agent.endings.next()).await, End::Restart);

    let name = last.agent.config.node_name.to_string();
    last.stop().await;
    let dir = DataDir::open(Location::real(folder.path().join(&name))).unwrap();
    disk::at_start(&dir, 0).unwrap();
    drop(dir);
    let recovered = Server::start(&name, folder.path(), &["--bootstrap-expect=3"]).await;
    assert_ne!(recovered.agent.formed().await, old);
    assert!(
        recovered
            .agent
            .cluster
            .membership
            .predecessors()
            .contains(old)
    );
    assert_eq!(
        recovered.agent.cluster.raft().unwrap().state().key_count(),
        1
    );
}

#[tokio::test]
async fn new_server_forms_no_empty_cluster_beside_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let store = folder.path().join("store");
    std::fs::create_dir(&store).unwrap();
    let block = format!(
        r#"--hcl=backup {{ url = "file://{}" key = "MDEyMzQ1Njc4OWFiY2RlZg==" }}"#,
        store.display()
    );
    let flags = ["--bootstrap-expect=1", &block];
    let mut lost = Server::start("s1", folder.path(), &flags).await;
    soon(&mut lost.serves).await.unwrap();
    let old = lost.agent.formed().await;
    lost.set("kept").await;
    let url = lost
        .recovery
        .save_backup(ApiCaller::default())
        .await
        .unwrap();
    assert!(url.contains(&old.to_string()), "{url}");
    lost.stop().await;

    let new = Server::start("s2", folder.path(), &flags).await;
    let mut changes = new.agent.warnings.watch();
    while !new
        .agent
        .warnings
        .now()
        .contains_key(&WarningCode::RestoreWaiting)
    {
        soon(changes.changed()).await.unwrap();
    }
    assert_eq!(new.agent.cluster.membership.cluster(), None);
    let plan = new.plan().await;
    assert_eq!(
        plan.lines[0],
        format!("No server of cluster {old} answers.")
    );
    assert!(
        plan.lines.last().unwrap().contains("restore file://"),
        "{plan:?}"
    );
}
