//! When the servers take backups, which ones they keep, and what they warn of.

use super::*;
#[cfg(feature = "aws")]
use crate::agents::cloud::aws::{IN_AWS, env};
#[cfg(feature = "aws")]
use crate::support::imds::Imds;
use crate::support::{Clock, Errno, FaultyDisk};

#[tokio::test]
async fn leader_keeps_its_newest_backups_and_uploads_only_a_changed_state() {
    let site = Site::new();
    let server = site.server(1);
    server.led().await;
    let first = back_up(&server, "k", "a-private-value").await;
    let stored = std::fs::read(file(&first)).unwrap();
    assert!(stored.starts_with(b"QRBACKUP1\n"));
    back_up(&server, "k", "2").await;
    let last = back_up(&server, "k", "3").await;
    let kept = eventually("two are left", || async {
        Some(site.list().await).filter(|names| names.len() == 2 && names[1] == last)
    })
    .await;
    assert!(!kept.contains(&first));
    let coordinate =
        r#"{"Node": "n1", "Coord": {"Vec": [1,0,0,0,0,0,0,0], "Error": 1, "Height": 1}}"#;
    assert_eq!(server.put("/v1/coordinate/update", coordinate).await.0, 200);
    throughout(Duration::from_secs(3), || async {
        assert_eq!(site.list().await, kept);
    })
    .await;
    let status = site.succeeds(1, "status").await;
    assert!(status.contains("store: verified "), "{status}");
    let metrics = server.get("/v1/agent/metrics?format=prometheus").await.1;
    assert!(
        metrics.contains("\nquorate_backup_age_seconds "),
        "{metrics}"
    );

    // The leader notices that the newest has been damaged, and stores the same state again.
    std::fs::write(file(&last), "damaged").unwrap();
    server.logged("the newest backup cannot be used").await;
    eventually("there is another", || async {
        site.run(1, "snapshot inspect KEY URL")
            .await
            .code
            .filter(|code| *code == 0)
    })
    .await;
}

#[tokio::test]
async fn follower_warns_while_the_leader_lacks_the_setting() {
    let site = Site::new();
    let leader = site.world.agent(1, &["-server", "-bootstrap"]);
    leader.led().await;
    let follower = site.server_with(2, &[&format!("-retry-join={}", leader.addr())]);
    explains(
        &follower,
        &["backup-failed", "the leader n1 stores no backups"],
    )
    .await;
    eventually("the follower votes, and takes over", || async {
        let ran = site.run(1, "operator raft transfer-leader").await;
        ran.code.filter(|code| *code == 0)
    })
    .await;
    back_up(&follower, "k", "1").await;
    let (_, why) = follower.get("/v1/agent/why").await;
    assert!(!why.contains("backup-failed"), "{why}");
}

#[tokio::test]
async fn follower_warns_if_it_does_not_find_the_leaders_backup() {
    let site = Site::new();
    let leader = site.server_in("empty", 1, &["-bootstrap-expect=1"]);
    leader.led().await;
    let follower = site.server_in("mounted", 2, &[&format!("-retry-join={}", leader.addr())]);
    explains(&follower, &["backup-failed", "see the same store"]).await;
}

#[tokio::test]
async fn backups_with_another_key_are_reported_and_push_out_no_others() {
    let site = Site::new();
    let mut first = site.server(1);
    first.led().await;
    back_up(&first, "k", "1").await;
    back_up(&first, "k", "2").await;
    first.kill().await;
    let readable = site.list().await;

    let mut wrong = site.server_with(1, &["-bootstrap-expect=1", OTHER_KEY]);
    wrong.led().await;
    let pruned = back_up(&wrong, "k", "3").await;
    back_up(&wrong, "k", "4").await;
    back_up(&wrong, "k", "5").await;
    eventually("it has pruned its own", || async {
        (!site.list().await.contains(&pruned)).then_some(())
    })
    .await;
    wrong.kill().await;
    let mut unreadable = site.list().await;
    assert!(unreadable.starts_with(&readable), "{unreadable:?}");
    unreadable.drain(..readable.len());

    let repaired = site.server(1);
    verified(&repaired, "", 0).await;
    throughout(Duration::from_secs(1), || async {
        let all = site.list().await;
        assert!(all.len() >= unreadable.len() + 2, "{all:?}");
    })
    .await;
    let join = format!("-retry-join={}", repaired.addr());
    let follower = site.server_with(2, &[OTHER_KEY, &join]);
    explains(&follower, &["backup-failed", "the same backup.key"]).await;
}

#[tokio::test]
async fn destinations_of_consuls_snapshot_agent_each_get_backups() {
    let site = Site::new();
    let folders = ["a", "b"].map(|name| site.world.path("store").join(name));
    let places = folders.clone().map(|folder| {
        std::fs::create_dir(&folder).unwrap();
        serde_json::json!({"path": folder})
    });
    let file = serde_json::json!({
        "backup": {"key": KEY},
        "snapshot_agent": {
            "token": "a-consul-token",
            "snapshot": {"interval": "1s", "retain": 1},
            "backup_destinations": {"local_storage": places},
        },
    });
    let file = site.world.write("consul.json", &file.to_string());
    let server = &site
        .world
        .servers(1, &[&format!("-config-file={}", file.display())])[0];
    server.led().await;
    back_up(server, "k", "1").await;
    eventually("each folder has one backup", || async {
        let mut all = site.list().await;
        all.sort();
        let is_in = |(url, folder): (&String, _)| self::file(url).starts_with(folder);
        (all.len() == 2 && all.iter().zip(&folders).all(is_in)).then_some(())
    })
    .await;
    assert!(
        !server
            .get("/v1/agent/self")
            .await
            .1
            .contains("a-consul-token")
    );
}

#[tokio::test]
async fn backup_follows_first_writes_a_restore_and_the_last_stop_without_waiting_for_its_time() {
    let site = Site::new();
    let hourly = r#"-hcl=backup { interval = "1h" }"#;
    let mut old = site.server_with(1, &[RESTORES, "-bootstrap-expect=1", hourly]);
    verified(&old, "", 0).await;
    // With this second backup, the cluster has all that it retains, and is no longer young.
    back_up(&old, "k", "first").await;
    old.write("k", "undone").await;
    site.succeeds(1, "snapshot restore KEY URL").await;
    let restored = old.header("/v1/kv/?keys", "x-consul-index").await;
    verified(&old, "", restored.parse().unwrap()).await;

    old.write("k", "last").await;
    let id = old.cluster_id().await;
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    old.signal("TERM").await;
    old.logged("cannot take a last backup, will retry").await;
    std::fs::rename(&away, &store).unwrap();
    old.ended().await;
    let new = site.server(2);
    explains(&new, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    assert_eq!(first_answer(&new, "k").await, "last");
    new.logged("no write is lost").await;
    // The record of the operator's restore has come with the backup, and this restore adds none.
    explains(&new, &["an operator restored a snapshot"]).await;
    let (_, why) = new.get("/v1/agent/why").await;
    assert!(!why.contains("restored the backup of"), "{why}");
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn leader_takes_a_backup_when_another_server_gets_a_notice() {
    let mut site = Site::new();
    let never_young = r#"-hcl=backup { interval = "1h" retain = 1 }"#;
    let leader = site.server_with(1, &["-bootstrap-expect=1", never_young]);
    verified(&leader, "", 0).await;
    leader.write("k", "1").await;
    let index = leader.header("/v1/kv/k", "x-consul-index").await;
    let imds = Imds::start("i-2", "eu-west-1a").await.unwrap();
    imds.set_spot_notice(Some(Duration::from_mins(2)));
    site.env = env(&imds);
    let _ending = site.server_with(2, &[IN_AWS, &format!("-retry-join={}", leader.addr())]);
    verified(&leader, "", index.parse().unwrap()).await;
}

#[cfg(feature = "aws")]
#[tokio::test]
#[ignore = "waits for two of the backups that are 5 s apart"]
async fn leader_without_a_successor_takes_backups_in_its_last_seconds() {
    let mut site = Site::new();
    let imds = Imds::start("i-1", "eu-west-1a").await.unwrap();
    site.env = env(&imds);
    let never_young = r#"-hcl=backup { interval = "1h" retain = 1 }"#;
    let leader = site.server_with(1, &["-bootstrap-expect=1", IN_AWS, never_young]);
    verified(&leader, "", 0).await;
    imds.set_spot_notice(Some(Duration::from_secs(30)));
    // The drain itself accounts for only one of them.
    back_up(&leader, "k", "1").await;
    back_up(&leader, "k", "2").await;
}

#[tokio::test]
async fn unchanged_state_is_stored_again_after_a_day() {
    let mut site = Site::new();
    let is_yesterday = site.world.path("yesterday");
    site.env = Clock::new(&site.world).env_while(-25 * 3_600, &is_yesterday);
    let server = site.server(1);
    server.led().await;
    // The server's own registration is over by the second backup.
    back_up(&server, "k", "1").await;
    let old = back_up(&server, "k", "2").await;
    std::fs::remove_file(is_yesterday).unwrap();
    eventually("there is a newer backup", || async {
        (verified(&server, "", 0).await != old).then_some(())
    })
    .await;
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn store_gets_the_keys_of_the_provider_in_retry_join() {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    let mut site = Site::new();
    let imds = Imds::start("i-1", "eu-west-1a").await.unwrap();
    site.env = env(&imds);
    let listen = async || {
        tokio::net::TcpListener::bind((site.world.addr(9), 0))
            .await
            .unwrap()
    };
    let store = listen().await;
    let silent_ec2 = listen().await;
    site.url = format!(
        "s3://backups?endpoint=http://{}",
        store.local_addr().unwrap()
    );
    let join = format!(
        "-retry-join=provider=aws region=eu-west-1 tag_key=a tag_value=b endpoint=http://{} \
         access_key_id=of-the-provider secret_access_key=secret",
        silent_ec2.local_addr().unwrap()
    );
    let _server = site.server_with(1, &[RESTORES, "-bootstrap-expect=1", &join]);
    let signature = async {
        let mut headers = BufReader::new(store.accept().await.unwrap().0).lines();
        loop {
            let header = headers.next_line().await.unwrap().unwrap();
            if header.starts_with("authorization:") {
                return header;
            }
        }
    };
    let signature = tokio::time::timeout(TRANSFER_TIMEOUT, signature)
        .await
        .unwrap();
    assert!(
        signature.contains("Credential=of-the-provider/"),
        "{signature}"
    );
}

#[tokio::test]
#[ignore = "waits until the leader looks for its backup"]
async fn emptied_store_gets_a_backup_before_the_next_is_due() {
    let site = Site::new();
    let never_young = r#"-hcl=backup { interval = "1h" retain = 1 }"#;
    let server = site.server_with(1, &["-bootstrap-expect=1", never_young]);
    verified(&server, "", 0).await;
    std::fs::remove_dir_all(site.world.path("store/dc1")).unwrap();
    within(TRANSFER_TIMEOUT, "there is a backup again", || async {
        site.list().await.pop()
    })
    .await;
}

#[tokio::test]
async fn folder_without_hard_links_counts_as_a_store_without_conditional_writes() {
    let mut site = Site::new();
    let disk = FaultyDisk::new(&site.world);
    disk.fail("link", Errno::NotPermitted, "/store/");
    site.env = disk.env();
    let server = site.server(1);
    explains(&server, &["restore-needs-operator", "conditional writes"]).await;
    back_up(&server, "k", "1").await;
    let (_, why) = server.get("/v1/agent/why").await;
    assert!(!why.contains("backup-failed"), "{why}");
}
