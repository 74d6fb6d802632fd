//! `quorate snapshot` with the URL of a store.

use super::*;

#[tokio::test]
async fn commands_save_inspect_and_restore_by_url() {
    let site = Site::new();
    let server = &site.world.servers(1, &[])[0];
    server.led().await;
    server.write("k", "saved").await;
    let output = site.succeeds(1, "snapshot save KEY URL").await;
    let url = site.list().await.remove(0);
    assert!(output.trim().ends_with(&url), "{output}");
    assert!(
        site.succeeds(1, &format!("snapshot inspect KEY {url}"))
            .await
            .contains("KVS")
    );
    server.write("k", "later").await;
    site.succeeds(1, "snapshot restore KEY URL").await;
    assert_eq!(first_answer(server, "k").await, "saved");

    let other = quorate(&["keygen"], None).await.stdout;
    let other = site.world.write("other", &other).display().to_string();
    for (line, words) in [
        ("snapshot restore URL".to_owned(), "-secret-file"),
        (
            format!("snapshot inspect -key-file={other} URL"),
            "another key",
        ),
        (
            format!("snapshot save -key-file={other} URL"),
            "current key",
        ),
        (
            "snapshot restore -datacenter=dc2 KEY URL".to_owned(),
            "no backup of datacenter dc2",
        ),
        ("snapshot list URL/missing".to_owned(), "No such file"),
        ("snapshot save -stale KEY URL".to_owned(), "neither -stale"),
    ] {
        let refused = site.run(1, &line).await;
        assert!(
            refused.code == Some(1) && refused.stderr.contains(words),
            "{refused:?}"
        );
    }
    let elsewhere = ["-server", "-bootstrap", "-datacenter=dc2"];
    let elsewhere = site.world.agent(2, &elsewhere);
    elsewhere.led().await;
    let refused = site.run(2, "snapshot restore KEY URL").await;
    assert!(refused.stderr.contains("of datacenter dc2"), "{refused:?}");
}

#[tokio::test]
async fn restore_takes_the_replaced_clusters_backup_only_while_the_successor_is_empty() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let empty = site.rival(2).await;
    verified(&empty, "", 0).await;
    let output = site.world.recover(2, "-empty").await;
    assert!(output.contains("unless its leader objects"), "{output}");
    eventually("the store has the succession", || async {
        let listed = site.succeeds(2, "snapshot list URL").await;
        listed.contains("replaced").then_some(())
    })
    .await;
    site.succeeds(2, "snapshot restore KEY URL").await;
    assert_eq!(first_answer(&empty, "k").await, "kept");

    back_up(&empty, "k", "newer").await;
    let restored = site.run(2, "snapshot restore KEY URL").await;
    assert!(
        restored.code == Some(0) && restored.stderr.contains(&id),
        "{restored:?}"
    );
    assert_eq!(first_answer(&empty, "k").await, "newer");
}
