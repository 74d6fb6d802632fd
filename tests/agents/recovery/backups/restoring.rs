//! New servers that restore a backup, or say why they wait.

use super::*;

#[tokio::test]
async fn new_servers_wait_for_one_command_and_never_show_an_empty_state() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let mut join = site.world.list([1, 2, 3]);
    join.push("-retry-interval=500ms".to_owned());
    let client = site
        .world
        .agent(4, &join.iter().map(String::as_str).collect::<Vec<_>>());
    client.led().await;
    let id = old.cluster_id().await;
    back_up(&old, "k", "kept").await;
    old.kill().await;

    let [a, b] = [2, 3].map(|n| format!("-retry-join={}", site.world.addr(n)));
    let new = [2, 3].map(|n| site.server_with(n, &[RESTORES, "-bootstrap-expect=2", &a, &b]));
    explains(&new[1], &["founding-blocked", "cloud.enabled", RECOVER]).await;
    // The old server had no `retry_join`.
    site.replace_with(3, "-force", &id).await;
    let answers = [&new[0], &new[1], &client].map(|agent| first_answer(agent, "k"));
    assert_eq!(futures_util::future::join_all(answers).await, ["kept"; 3]);
    let index = new[0].header("/v1/kv/k", "x-consul-index").await;
    assert!(index.parse::<u64>().unwrap() > 1 << 36, "{index}");
    explains(&client, &["\"ready\""]).await;
    assert_ne!(client.cluster_id().await, id);
    explains(&new[0], &["backup-restored", "restored the backup of 20"]).await;
}

#[tokio::test]
async fn new_server_with_only_a_store_serves_no_empty_cluster_beside_its_backups() {
    let site = Site::new();
    let id = lose(site.server_with(1, &["-bootstrap-expect=1"])).await;
    let new = site.server_with(2, &["-bootstrap-expect=1"]);
    explains(&new, &["founding-blocked", RECOVER]).await;
    site.replace(2, &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
}

#[tokio::test]
async fn damaged_newest_backup_is_reported_and_an_operator_chooses_another() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let id = old.cluster_id().await;
    let (older, newest) = (
        back_up(&old, "k", "older").await,
        back_up(&old, "k", "newest").await,
    );
    old.kill().await;
    let mut bytes = std::fs::read(file(&newest)).unwrap();
    bytes.pop();
    std::fs::write(file(&newest), bytes).unwrap();

    let new = site.server(2);
    explains(&new, &["founding-blocked"]).await;
    for (arguments, words) in [
        (String::new(), format!("{newest} is changed or cut short")),
        ("-empty".to_owned(), "another backup.url".to_owned()),
        (
            format!(
                "-from={}",
                older.replace(&id, "11111111-1111-4111-8111-111111111111")
            ),
            "cannot go on with the data".to_owned(),
        ),
    ] {
        site.refuses(2, &arguments, &words).await;
    }
    site.replace_with(2, &format!("-from={older}"), &id).await;
    assert_eq!(first_answer(&new, "k").await, "older");
}

#[tokio::test]
async fn server_without_the_store_cannot_make_the_others_form_an_empty_cluster() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let join = format!("-retry-join={}", site.world.addr(2));
    let restoring = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&restoring, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    restoring
        .logged("recorded the clusters that were replaced")
        .await;
    let mut other = site.unaware(3, &["-bootstrap-expect=2", LOWEST, &join]);
    explains(&restoring, &["n3 would not restore it"]).await;
    other.logged("bootstrap attempt aborted").await;
    site.refuses(3, "-empty", "according to n2").await;
    other.kill().await;
    let repaired = site.server_with(3, &[RESTORES, "-bootstrap-expect=2", LOWEST, &join]);
    assert_eq!(first_answer(&repaired, "k").await, "kept");
}

#[tokio::test]
#[ignore = "waits until a leader that cannot restore hands over"]
async fn server_that_cannot_read_the_backup_does_not_hold_up_the_others() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let sound = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&sound, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    let flags = [
        RESTORES,
        "-bootstrap-expect=2",
        LOWEST,
        OTHER_KEY,
        &format!("-retry-join={}", sound.addr()),
    ];
    let stuck = site.server_with(3, &flags);
    sound.logged("joined cluster").await;
    assert_eq!(first_answer(&stuck, "k").await, "kept");
}

#[tokio::test]
#[ignore = "waits until a leader that cannot restore hands over"]
async fn server_that_finds_the_store_empty_neither_replaces_the_cluster_nor_holds_up_the_others() {
    let site = Site::new();
    let id = lose(site.server_in("mounted", 1, &["-bootstrap-expect=1"])).await;
    let sound = site.server_in("mounted", 2, &["-bootstrap-expect=2"]);
    explains(&sound, &["restore-waiting"]).await;
    let join = format!("-retry-join={}", sound.addr());
    let empty = site.server_in("empty", 3, &["-bootstrap-expect=2", LOWEST, &join]);
    explains(&empty, &["empty, but", "according to n2", "Mount"]).await;
    site.refuses(3, "-empty", "according to n2").await;
    site.replace(2, &id).await;
    sound.logged("joined cluster").await;
    assert_eq!(first_answer(&empty, "k").await, "kept");
}

#[tokio::test]
async fn server_without_peers_says_that_it_has_found_no_backup() {
    let site = Site::new();
    let mut old = site.server_in("mounted", 1, &["-bootstrap-expect=1"]);
    let client = site
        .world
        .agent(2, &[&format!("-retry-join={}", old.addr())]);
    explains(&client, &["\"ready\""]).await;
    old.kill().await;
    let join = format!("-retry-join={}", client.addr());
    let empty = site.server_in("empty", 3, &["-bootstrap-expect=1", &join]);
    explains(&empty, &["cluster-gone", "has found no backup at"]).await;
}

#[tokio::test]
#[ignore = "waits until the store counts as slow"]
async fn store_that_hangs_is_not_called_empty() {
    let mut site = Site::new();
    let mut old = site.server(1);
    let client = site
        .world
        .agent(2, &[&format!("-retry-join={}", old.addr())]);
    explains(&client, &["\"ready\""]).await;
    old.kill().await;
    let silent = std::net::TcpListener::bind((site.world.addr(9), 0)).unwrap();
    let at = silent.local_addr().unwrap();
    site.url = format!("s3://backups/quorate?region=eu-west-1&endpoint=http://{at}");
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        site.env.push((name.to_owned(), "a".to_owned()));
    }
    let join = format!("-retry-join={}", client.addr());
    let new = site.server_with(3, &[RESTORES, "-bootstrap-expect=1", &join]);
    explains(&new, &["cluster-gone", "still looking for a backup"]).await;
    explains(&new, &["founding-blocked", "within 10 s"]).await;
}

#[tokio::test]
async fn cluster_that_was_replaced_without_its_backup_is_not_formed_empty() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let mut unaware = site.unaware(2, &["-bootstrap-expect=2"]);
    explains(&unaware, &["waiting-for-servers"]).await;
    site.world
        .recover(2, &format!("-empty -cluster={id}"))
        .await;
    unaware.kill().await;
    let aware = site.server(2);
    explains(&aware, &["founding-blocked", "did not know of it"]).await;
    site.refuses(2, "", "run `quorate reset -data-dir=").await;
}

#[tokio::test]
#[ignore = "waits for several rounds of looking into the store"]
async fn server_that_joins_during_the_restore_shows_no_empty_state() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let first = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&first, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    first
        .logged("recorded the clusters that were replaced")
        .await;
    // Once this warning has come and gone, the server has verified the backup, and does not repeat that.
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    explains(&first, &["No such file"]).await;
    std::fs::rename(&away, &store).unwrap();
    eventually("the warning has gone", || async {
        let (_, why) = first.try_get("/v1/agent/why").await?;
        (!why.contains("restore-waiting")).then_some(())
    })
    .await;
    let backup = file(&site.list().await.pop().unwrap());
    let whole = std::fs::read(&backup).unwrap();
    std::fs::write(&backup, &whole[..whole.len() - 1]).unwrap();

    let join = format!("-retry-join={}", first.addr());
    let _second = site.server_with(3, &[RESTORES, "-bootstrap-expect=2", &join]);
    first.logged("joined cluster").await;
    let late = site.server_with(4, &[RESTORES, &join]);
    let repair = async {
        explains(&late, &["the leader is restoring the backup"]).await;
        std::fs::write(&backup, &whole).unwrap();
    };
    assert_eq!(tokio::join!(first_answer(&late, "k"), repair).0, "kept");
}

#[tokio::test]
async fn empty_new_cluster_displaces_nothing() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let id = old.cluster_id().await;
    let last = back_up(&old, "k", "kept").await;
    old.kill().await;

    let mut empty = site.rival(2).await;
    empty.led().await;
    for value in ["1", "2", "3"] {
        back_up(&empty, "k", value).await;
    }
    empty.kill().await;
    assert!(site.list().await.contains(&last));
    let new = site.server(3);
    explains(&new, &["several clusters", &id]).await;
    site.replace_with(3, &format!("-from={last}"), &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    explains(&new, &["restore-needs-operator"]).await;
}

#[tokio::test]
async fn unreadable_store_holds_a_bootstrap_but_not_a_cluster() {
    let site = Site::new();
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    let first = site.server(1);
    explains(&first, &["founding-blocked", "No such file"]).await;
    std::fs::rename(&away, &store).unwrap();
    first.led().await;
    back_up(&first, "k", "1").await;

    std::fs::rename(&store, &away).unwrap();
    explains(&first, &["backup-failed", "No such file"]).await;
    let join = format!("-retry-join={}", first.addr());
    let second = site.server_with(2, &[RESTORES, &join]);
    second.led().await;
    second.write("k", "2").await;
}

#[tokio::test]
async fn store_whose_backups_have_expired_is_not_empty() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    for backup in site.list().await {
        std::fs::remove_file(file(&backup)).unwrap();
    }
    let new = site.server(2);
    explains(&new, &["founding-blocked", "has no backup of it"]).await;
    assert!(site.world.recover(2, "-empty").await.contains(&id));
    explains(&new, &["\"ready\""]).await;
}

#[tokio::test]
async fn server_with_another_key_is_first_advised_to_use_another_store() {
    let site = Site::new();
    lose(site.server(1)).await;
    let other_key = r#"-hcl=backup { key = "AAAAAAAAAAAAAAAAAAAAAA==" }"#;
    let staging = site.server_with(2, &[RESTORES, "-bootstrap-expect=1", other_key]);
    explains(&staging, &["with another key", "another backup.url"]).await;
}
