//! The last backup of servers that stop, also if some of them lack the store.

use super::*;
use crate::support::{all_vote, lead};

const NEVER_DUE: &str = r#"-hcl=backup { interval = "1h" retain = 1 }"#;

/// Starts three servers, of which the first leads. Each reaches the store through a link of its own.
async fn three_servers(site: &Site, schedule: &str) -> Vec<Agent> {
    let join = format!("-retry-join={}", site.world.addr(1));
    let start = |n| {
        let home = format!("home-{n}");
        std::fs::create_dir(site.world.path(&home)).unwrap();
        std::os::unix::fs::symlink("../store", site.world.path(&home).join("store")).unwrap();
        site.server_in(&home, n, &["-bootstrap-expect=3", schedule, &join])
    };
    let servers = Vec::from([1, 2, 3].map(start));
    all_vote(&servers.iter().collect::<Vec<_>>()).await;
    // A new server stores nothing until it knows that its cluster awaits no restore. It forwards reads
    // meanwhile, so only its own work at the store shows that it knows.
    for server in servers.iter().rev() {
        lead(server).await;
        verified(server, "", 0).await;
    }
    servers
}

fn cut_first_off_from_store(site: &Site) {
    std::fs::remove_file(site.world.path("home-1/store")).unwrap();
}

async fn stop(server: &mut Agent) {
    server.signal("TERM").await;
    server.ended().await;
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn followers_store_the_last_writes_if_only_the_leader_lacks_the_store() {
    let site = Site::new();
    let mut servers = three_servers(&site, NEVER_DUE).await;
    let id = servers[0].cluster_id().await;
    cut_first_off_from_store(&site);
    servers[0].write("k", "before").await;
    stop(&mut servers[2]).await;
    servers[0].write("k", "last").await;
    stop(&mut servers[1]).await;
    servers[0].kill().await;

    let new = site.server_in("home-2", 4, &["-bootstrap-expect=1"]);
    explains(&new, &["restore-waiting"]).await;
    // The new server lacks the old servers' `retry_join`.
    site.replace_with(4, "-force", &id).await;
    assert_eq!(first_answer(&new, "k").await, "last");
    new.logged("no write is lost").await;
}

#[tokio::test]
async fn last_voter_takes_writes_only_while_it_reaches_the_store() {
    let site = Site::new();
    let mut servers = three_servers(&site, r#"-hcl=backup { interval = "1s" }"#).await;
    for n in [3, 2] {
        site.succeeds(n, "leave").await;
        servers[usize::from(n) - 1].ended().await;
    }
    servers[0].write("k", "stored").await;
    cut_first_off_from_store(&site);
    explains(&servers[0], &["backup-failed"]).await;
    let (status, why) = servers[0].put("/v1/kv/k", "lost").await;
    assert!(
        status == 500 && why.contains("cannot store a backup"),
        "{why}"
    );
    assert_eq!(servers[0].put("/v1/session/create", "{}").await.0, 200);
}

#[tokio::test]
async fn leader_hands_over_if_only_others_reach_the_store() {
    let site = Site::new();
    let servers = three_servers(&site, r#"-hcl=backup { interval = "1s" }"#).await;
    cut_first_off_from_store(&site);
    servers[0]
        .logged("only other servers reach the store")
        .await;
    let first = format!("{}:8300", servers[0].addr());
    eventually("another server leads", || async {
        (!servers[1].led().await.contains(&first)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn follower_leaves_the_backup_to_a_leader_that_goes_on() {
    let site = Site::new();
    let mut servers = three_servers(&site, NEVER_DUE).await;
    servers[0].write("k", "1").await;
    let before = site.list().await;
    stop(&mut servers[2]).await;
    assert_eq!(site.list().await, before);
    stop(&mut servers[1]).await;
    assert_ne!(site.list().await, before);
}
