//! Disks that are reverted or copied, and clusters that are replaced although they exist.

use super::*;

/// Copies the data directory of an agent that does not run to that of another.
fn copy_disk(site: &Site, from: u8, to: u8) {
    copy(site, &format!("data-{from}"), &format!("data-{to}"));
}

/// Copies a folder's content, and keeps what only the target has, as `aws s3 sync` does.
pub(super) fn copy(site: &Site, from: &str, to: &str) {
    let [from, to] = [from, to].map(|name| site.world.path(name));
    let copied = std::process::Command::new("cp")
        .arg("-aT")
        .args([from, to])
        .status();
    assert!(copied.unwrap().success());
}

async fn warning_ends(agent: &Agent, code: &str) {
    eventually("the warning has ended", || async {
        let (_, why) = agent.try_get("/v1/agent/why").await?;
        (!why.contains(code)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn running_cluster_objects_to_a_forced_replacement() {
    let site = Site::new();
    let production = site.server(1);
    production.led().await;
    back_up(&production, "k", "1").await;
    let standby = site.server(2);
    explains(&standby, &["founding-blocked"]).await;
    site.is_objected_to(2, "-force").await;
    back_up(&production, "k", "2").await;
}

#[tokio::test]
async fn reverted_cluster_warns_keeps_the_undone_backup_and_its_later_writes_are_restored() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    copy_disk(&site, 1, 9);
    let mut patched = site.server(1);
    for count in 0..30 {
        patched.write("k", &count.to_string()).await;
    }
    back_up(&patched, "k", "bad").await;
    patched.kill().await;
    let undone = site.list().await.pop().unwrap();
    site.world.wipe(1);
    copy_disk(&site, 9, 1);

    let mut reverted = site.server_with(1, &["-bootstrap-expect=1", "-hcl=backup { retain = 1 }"]);
    explains(&reverted, &["backups-forked", &undone]).await;
    reverted.write("k", "last").await;
    reverted.signal("TERM").await;
    reverted.ended().await;
    let new = site.server(2);
    explains(&new, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    assert_eq!(first_answer(&new, "k").await, "last");
    assert!(site.list().await.contains(&undone));
}

#[tokio::test]
#[ignore = "waits for several rounds of looking into the store"]
async fn copy_outside_a_cloud_disputes_the_backups_until_an_operator_confirms_the_original() {
    let site = Site::new();
    lose(site.server(1)).await;
    copy_disk(&site, 1, 2);
    let production = site.server(1);
    back_up(&production, "k", "production").await;
    let mut drill = site.server(2);
    back_up(&drill, "k", "drill").await;
    explains(&production, &["backups-forked", "a copy of it"]).await;
    drill.kill().await;

    let new = site.server(3);
    explains(&new, &["founding-blocked", "a copy of it", RECOVER]).await;
    site.refuses(3, "", "add -from=URL").await;
    site.world.recover(1, "").await;
    warning_ends(&production, "backups-forked").await;
    warning_ends(&new, "a copy of it").await;
    site.succeeds(1, "snapshot restore KEY URL").await;
    assert_eq!(first_answer(&production, "k").await, "production");
}

#[tokio::test]
#[ignore = "waits twice for an objection"]
async fn replaced_cluster_stops_serving_until_one_command_brings_it_back() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let mut successor = site.server(2);
    explains(&successor, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    first_answer(&successor, "k").await;
    back_up(&successor, "k", "of the successor").await;
    let successor_id = successor.cluster_id().await;
    let index = async |server: &Agent| {
        let index = server.header("/v1/kv/k", "x-consul-index").await;
        index.parse::<u64>().unwrap()
    };
    let issued = index(&successor).await;

    let old = site.server(1);
    explains(&old, &["has replaced this cluster", &successor_id, RECOVER]).await;
    assert_eq!(old.put("/v1/kv/k", "refused").await.0, 500);
    site.is_objected_to(1, "-keep").await;
    successor.kill().await;
    site.world.recover(1, "-keep").await;
    assert_eq!(first_answer(&old, "k").await, "kept");
    assert!(index(&old).await > issued);
    let kept = old.cluster_id().await;
    successor.restart();
    explains(&successor, &["has replaced this cluster", &kept]).await;
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn copy_that_reaches_a_server_of_the_original_keeps_waiting() {
    use crate::agents::cloud::aws::{IN_AWS, env};
    use crate::support::ec2::StandIn;
    use crate::support::imds::Imds;

    let ec2 = StandIn::start(Vec::new()).await.unwrap();
    let on_machine = async |n: u8| {
        let mut variables = env(&Imds::start(&format!("i-{n}"), "eu-west-1a").await.unwrap());
        variables.push(("AWS_ENDPOINT_URL".to_owned(), ec2.url()));
        variables
    };
    let mut site = Site::new();
    let join = format!("-retry-join={}", site.world.addr(1));
    let mut production = Vec::new();
    for n in [1, 2] {
        site.env = on_machine(n).await;
        production.push(site.server_with(n, &[RESTORES, IN_AWS, "-bootstrap-expect=2", &join]));
    }
    back_up(&production[1], "k", "production").await;
    let machine = site.world.path("data-2/machine.record");
    eventually("the disk knows its machine", || async {
        machine.exists().then_some(())
    })
    .await;
    production[1].kill().await;
    copy_disk(&site, 2, 3);
    production[1].restart();
    explains(&production[1], &["\"ready\""]).await;

    // With a gossip key, the copy reaches only the server ports, and does not exit as a duplicate.
    site.env = on_machine(3).await;
    let copy = site.server_with(3, &[RESTORES, IN_AWS, &format!("-encrypt={KEY}")]);
    copy.logged("restore-waiting").await;
    assert_eq!(copy.get("/v1/kv/k?stale").await.0, 500);
}

#[tokio::test]
#[ignore = "waits for an objection"]
async fn reverted_server_that_stops_before_its_first_backup_stores_its_writes_and_the_next_start_warns()
 {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    copy_disk(&site, 1, 9);
    let mut patched = site.server(1);
    for count in 0..30 {
        patched.write("k", &count.to_string()).await;
    }
    back_up(&patched, "k", "undone").await;
    patched.kill().await;
    site.world.wipe(1);
    copy_disk(&site, 9, 1);

    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    let mut reverted = site.server(1);
    reverted.write("k", "last").await;
    reverted.signal("TERM").await;
    reverted
        .logged("cannot take a last backup, will retry")
        .await;
    std::fs::rename(&away, &store).unwrap();
    reverted.ended().await;
    let new = site.server(2);
    explains(&new, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    assert_eq!(first_answer(&new, "k").await, "last");
    explains(&new, &["backup-restored"]).await;
}

#[tokio::test]
#[ignore = "waits for an objection, and for a full read of the store"]
async fn drill_in_a_copy_of_the_store_neither_hides_later_backups_nor_stops_production() {
    let mut site = Site::new();
    let id = lose(site.server(1)).await;
    copy(&site, "store", "replica");
    let production = site.server(1);

    site.url = format!("file://{}", site.world.path("replica").display());
    let mut drill = site.server(2);
    explains(&drill, &["restore-waiting"]).await;
    explains(&drill, &["is a copy of the store", RECOVER]).await;
    site.refuses(2, "", "Add -drill").await;
    site.replace_with(2, "-drill", &id).await;
    first_answer(&drill, "k").await;
    let (_, lineage) = id.split_at(id.len() - 10);
    assert!(!drill.cluster_id().await.ends_with(lineage));
    back_up(&drill, "k", "drill").await;
    drill.kill().await;
    copy(&site, "replica", "after-the-drill");

    back_up(&production, "k", "2").await;
    let folder = format!("dc1/{id}");
    copy(
        &site,
        &format!("store/{folder}"),
        &format!("replica/{folder}"),
    );
    let listed = site.succeeds(1, "snapshot list URL").await;
    assert!(!listed.contains("replaced"), "{listed}");
    let rescue = site.server(3);
    explains(&rescue, &["several clusters", &id]).await;

    copy(&site, "after-the-drill", "store");
    within(TRANSFER_TIMEOUT, "production has noticed", || async {
        let (_, why) = production.get("/v1/agent/why").await;
        why.contains("cluster-replaced").then_some(())
    })
    .await;
    production.write("k", "3").await;
}

#[tokio::test]
async fn manifest_that_was_written_without_the_key_stops_no_cluster() {
    let site = Site::new();
    let production = site.server(1);
    back_up(&production, "k", "1").await;
    let head = site.world.path("store/dc1/head");
    let path = |number: u64| head.join(format!("{number:020}.json"));
    let last = eventually("the leader has written a manifest", || async {
        (1..100).rfind(|number| path(*number).exists())
    })
    .await;
    let mut record: Value = serde_json::from_slice(&std::fs::read(path(last)).unwrap()).unwrap();
    record["phase"] = serde_json::json!({"lost": {
        "declared_by": record["servers"][0],
        "committed": {"term": 1, "index": 1, "keys_index": 1},
    }});
    site.world.write("edited", &record.to_string());
    std::fs::rename(site.world.path("edited"), path(last + 1)).unwrap();

    eventually("the leader has corrected it", || async {
        let next = std::fs::read_to_string(path(last + 2)).ok()?;
        next.contains("\"serving\"").then_some(())
    })
    .await;
    production.write("k", "2").await;
    assert!(!production.log_text().contains("no longer serving"));
}
