//! What outlasts a night in which no server runs.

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

#[tokio::test]
#[ignore = "waits for an objection"]
async fn client_of_a_cluster_that_the_store_lacks_is_named_and_the_restore_warns() {
    let site = Site::new();
    let old = site.server(1);
    back_up(&old, "k", "kept").await;
    let id = evening(old).await;
    let mut other = site.unaware(2, &["-bootstrap-expect=1"]);
    let client = site
        .world
        .agent(3, &[&format!("-retry-join={}", other.addr())]);
    explains(&client, &["\"ready\""]).await;
    let stray = other.cluster_id().await;
    other.kill().await;

    let join = format!("-retry-join={}", client.addr());
    let new = site.server_with(4, &["-bootstrap-expect=1", &join]);
    let command = format!("replace-cluster {stray}");
    explains(&new, &["belong to it: n3", "knows nothing of", &command]).await;
    site.refuses(4, &id, &stray).await;
    eventually("the other server counts as failed", || async {
        let replaced = site.run(4, &format!("operator raft {command}")).await;
        (replaced.code == Some(0)).then_some(())
    })
    .await;
    explains(&new, &["founding-blocked", &id]).await;
    site.replace(4, &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    explains(&new, &["backup-restored"]).await;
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
