//! What outlasts a night in which no server runs.

use quorate_backup::bucket::Keys;
use quorate_base::types::ClusterId;
use quorate_config::GossipKey;

use super::*;

const NEVER_DUE: &str = r#"-hcl=backup { interval = "1h" retain = 1 }"#;

/// Starts server `n` in place of the cluster `old`, and returns once it has restored the backup.
async fn morning(site: &Site, n: u8, old: &str) -> Agent {
    let new = site.server_with(n, &["-bootstrap-expect=1", NEVER_DUE]);
    explains(&new, &["restore-waiting"]).await;
    site.replace(n, old).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    new
}

/// Stops a cluster's only server in order, and returns the cluster's id.
async fn evening(mut server: Agent) -> String {
    let id = server.cluster_id().await;
    server.signal("TERM").await;
    server.ended().await;
    id
}

#[tokio::test]
#[ignore = "waits twice for an objection"]
async fn orderly_night_keeps_the_limits_and_the_warning_of_an_earlier_loss() {
    let site = Site::new();
    let lost = lose(site.server(1)).await;
    let first = morning(&site, 2, &lost).await;
    explains(&first, &["backup-restored"]).await;
    let index = first.header("/v1/kv/k", "x-consul-index").await;
    verified(&first, "", index.parse().unwrap()).await;
    site.succeeds(2, "operator limits set -quota=123MiB").await;

    let second = morning(&site, 3, &evening(first).await).await;
    second.logged("no write is lost").await;
    explains(&second, &["backup-restored"]).await;
    let limits = site.succeeds(3, "operator limits show").await;
    assert!(limits.contains("123"), "{limits}");
}

/// Starts a server with the same `retry_join` as all others here, which leads to agent 9.
fn beside_client(site: &Site, n: u8) -> Agent {
    let join = format!("-retry-join={}", site.world.addr(9));
    let lenient = "-hcl=bootstrap_safety = \"open\"";
    site.server_with(n, &["-bootstrap-expect=1", &join, lenient])
}

/// Starts agent 9 as a client of `server`'s cluster, and kills it once it has seen that server stop.
async fn client_that_is_off(site: &Site, server: Agent) -> Agent {
    let join = format!("-retry-join={}", server.addr());
    let mut client = site.world.agent(9, &[&join]);
    explains(&client, &["\"ready\""]).await;
    evening(server).await;
    client.kill().await;
    client
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn stray_client_is_named_and_stays_out_while_the_backup_is_restored() {
    let site = Site::new();
    let old = site.server(1);
    back_up(&old, "k", "kept").await;
    let id = evening(old).await;
    let mut other = site.unaware(2, &["-bootstrap-expect=1"]);
    let [first, later] = [2, 4].map(|n| format!("-retry-join={}", site.world.addr(n)));
    let client = site.world.agent(9, &[&first, &later, "-retry-interval=1s"]);
    explains(&client, &["\"ready\""]).await;
    let stray = other.cluster_id().await;
    other.kill().await;

    let new = beside_client(&site, 4);
    let ignored = new.logged("ignoring clients of other clusters").await;
    assert!(ignored.contains(&stray), "{ignored}");
    explains(&new, &["founding-blocked", &id]).await;
    site.refuses(4, "", "another retry_join").await;
    site.replace_with(4, "-force", &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    explains(&new, &["backup-restored", "other-cluster", "n9", &stray]).await;
    assert_eq!(client.cluster_id().await, stray);

    assert!(site.world.recover(4, "").await.contains(&stray));
    client.logged("following the successor").await;
}

#[tokio::test]
#[ignore = "waits twice for an objection"]
async fn client_of_a_later_cluster_holds_up_an_outdated_store_until_an_operator_overrules_it() {
    let mut site = Site::new();
    let old = beside_client(&site, 1);
    back_up(&old, "k", "kept").await;
    let id = evening(old).await;
    forks::copy(&site, "store", "moved");
    let moved = format!("file://{}", site.world.path("moved").display());
    let outdated = std::mem::replace(&mut site.url, moved);
    let successor = beside_client(&site, 2);
    explains(&successor, &["restore-waiting"]).await;
    site.replace_with(2, "-move", &id).await;
    first_answer(&successor, "k").await;
    successor.write("k", "later").await;
    let later = successor.cluster_id().await;
    let mut client = client_that_is_off(&site, successor).await;

    site.url = outdated;
    client.restart();
    explains(&client, &["\"Code\""]).await;
    let new = beside_client(&site, 3);
    explains(&new, &["founding-blocked", "is outdated", &later, RECOVER]).await;
    site.world.recovery_plan(3, "-force").await;
    site.refuses(3, "", "is outdated").await;
    site.replace_with(3, "-force", &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    explains(&new, &["backup-restored"]).await;
    client.logged("following the successor").await;
}

#[tokio::test]
#[ignore = "waits twice for an objection"]
async fn client_follows_a_successor_that_does_not_name_its_cluster() {
    let site = Site::new();
    let old = beside_client(&site, 1);
    back_up(&old, "k", "kept").await;
    let id = old.cluster_id().await;
    let mut client = client_that_is_off(&site, old).await;
    let second = beside_client(&site, 2);
    explains(&second, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    first_answer(&second, "k").await;
    let second = evening(second).await;
    // The manifest forgets the first cluster, as it does after 32 nights.
    for entry in site.world.path("store/dc1/head").read_dir().unwrap() {
        let path = entry.unwrap().path();
        let mut record: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        if let Some(predecessors) = record.get_mut("predecessors") {
            *predecessors = Value::Array(Vec::new());
            std::fs::write(path, record.to_string()).unwrap();
        }
    }

    client.restart();
    explains(&client, &["\"Code\""]).await;
    let third = beside_client(&site, 3);
    third.logged("ignoring clients of other clusters").await;
    explains(&third, &["founding-blocked", &second]).await;
    site.replace(3, &second).await;
    third.logged("no write is lost").await;
    client.logged("following the successor").await;
    assert_eq!(first_answer(&client, "k").await, "kept");
    assert_eq!(third.stat("quorate", "replaces").await, second);
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn cloud_confirms_a_loss_unless_restore_at_bootstrap_is_false() {
    use crate::agents::cloud::aws::{IN_AWS, env};
    use crate::support::ec2::StandIn;
    use crate::support::imds::Imds;

    let ec2 = StandIn::start(Vec::new()).await.unwrap();
    // All three run on one machine, as after a reimage.
    let imds = Imds::start("i-1", "eu-west-1a").await.unwrap();
    let mut site = Site::new();
    site.env = env(&imds);
    site.env.push(("AWS_ENDPOINT_URL".to_owned(), ec2.url()));
    let flags = ["-bootstrap-expect=1", IN_AWS];
    let old = site.server_with(1, &flags);
    eventually("the store lists the machine", || async {
        let records = crate::agents::recovery::lost_quorum::files(&site.world.path("store"));
        let mut texts = records
            .iter()
            .map(|(_, bytes)| String::from_utf8_lossy(bytes));
        texts.any(|text| text.contains("\"i-1\"")).then_some(())
    })
    .await;
    lose(old).await;

    let by_hand = "-hcl=backup { restore_at_bootstrap = false }";
    let mut waiting = site.server_with(2, &[flags[0], flags[1], by_hand]);
    explains(&waiting, &["only an operator may confirm that"]).await;
    waiting.kill().await;
    explains(&site.server_with(3, &flags), &["Nothing is needed"]).await;
}

#[tokio::test]
async fn successor_without_data_has_a_signed_id() {
    let site = Site::new();
    let old = ClusterId::random(7);
    let first = site.server_with(1, &["-bootstrap-expect=2", LOWEST]);
    explains(&first, &["\"Code\""]).await;
    let flags = format!("-empty -cluster={old}");
    site.world.recover(1, &flags).await;
    let join = format!("-retry-join={}", first.addr());
    let second = site.server_with(2, &["-bootstrap-expect=2", &join]);
    second.write("k", "new").await;

    let new: ClusterId = second.cluster_id().await.parse().unwrap();
    let key = GossipKey::parse(KEY).unwrap();
    let keys = Keys::new(Some(key.as_bytes()), None, []).unwrap();
    assert!(new.succeeds(old) && keys.has_signed(new), "{new}");
}
