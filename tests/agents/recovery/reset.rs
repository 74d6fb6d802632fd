//! `quorate reset` heals as it is printed, keeps the data, and leaves a running agent alone.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::backups::explains;
use crate::support::{Agent, SOON, World, eventually, follow_reset, quorate, ready, vote};

fn entries(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[tokio::test]
async fn server_that_does_not_start_returns_by_the_printed_command() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    servers[0].write("before", "1").await;
    for part in ["node-id", "founding.record", "raft/log"] {
        vote(&servers.iter().collect::<Vec<_>>()).await;
        servers[2].holds("before").await;
        servers[2].kill().await;
        let mut path = world.path("data-3").join(part);
        if path.is_dir() {
            let wal = entries(&path)
                .into_iter()
                .find(|name| name.contains(".wal"));
            path.push(wal.unwrap());
        }
        fs::write(path, "damaged").unwrap();
        servers[2].restart();
        assert_eq!(servers[2].ended().await, Some(1));
        follow_reset(&servers[2].logged("quorate reset").await).await;
        servers[2].restart();
        ready(&servers[2]).await;
    }
    servers[2].holds("before").await;
}

/// Resets all servers while none of them runs, and starts them together.
async fn reset_all(world: &World, servers: &mut [Agent], more: &[&str]) {
    for (n, server) in (1..).zip(&mut *servers) {
        server.kill().await;
        let dir = format!("-data-dir={}", world.path(&format!("data-{n}")).display());
        let done = quorate(&[&["reset", &dir], more].concat(), None).await;
        assert_eq!(done.code, Some(0), "{done:?}");
    }
    servers.iter_mut().for_each(Agent::restart);
}

/// Three servers that have the key `before`, and have stored each other's addresses.
async fn three_with_a_key(world: &World) -> Vec<Agent> {
    let servers = world.servers(3, &[SOON]);
    servers[0].write("before", "1").await;
    for (n, server) in (1..).zip(&servers) {
        server.holds("before").await;
        super::lost_quorum::on_disk(world, n, "before").await;
        let peers = world.path(&format!("data-{n}/peers.record"));
        eventually("the peers are stored", || async {
            peers.exists().then_some(())
        })
        .await;
    }
    servers
}

#[tokio::test]
async fn servers_that_were_all_reset_wait_and_take_their_data_back() {
    let world = World::new();
    let mut servers = three_with_a_key(&world).await;
    let id = servers[0].cluster_id().await;
    reset_all(&world, &mut servers, &[]).await;
    for server in &servers {
        explains(server, &["raft recover", "-forget"]).await;
    }
    let refused = world.run_recover(1, "").await;
    assert!(refused.stderr.contains("reset-1"), "{refused:?}");
    // The third server is added as a new one, once these two have a quorum.
    for n in [1, 2] {
        assert!(world.recover(n, "-keep").await.contains("reset-1"));
    }
    for server in &servers {
        server.holds("before").await;
        assert_eq!(server.cluster_id().await, id);
    }
}

#[tokio::test]
async fn servers_that_were_all_reset_start_over_with_one_more_command() {
    for forgets in [true, false] {
        let world = World::new();
        let mut servers = three_with_a_key(&world).await;
        reset_all(&world, &mut servers, &[]).await;
        explains(&servers[0], &["-forget"]).await;
        if forgets {
            reset_all(&world, &mut servers, &["-forget"]).await;
        } else {
            let plan = world.recover(1, "-empty").await;
            assert!(plan.contains("which this plan does not use"), "{plan}");
        }
        servers[0].write("after", "1").await;
        assert_eq!(servers[0].read("before").await.0, 404);
    }
}

#[tokio::test]
async fn server_moves_to_a_cluster_that_runs_by_a_reset_alone() {
    let world = World::new();
    drop(three_with_a_key(&world).await);
    let other = world.agent(4, &["-server", "-bootstrap", SOON]);
    other.write("of", "other").await;
    let dir = format!("-data-dir={}", world.path("data-1").display());
    eventually("the server has ended, and is reset", || async {
        (quorate(&["reset", &dir], None).await.code == Some(0)).then_some(())
    })
    .await;
    let moved = world.agent(1, &["-server", &world.list([4])[0]]);
    moved.holds("of").await;
}

#[tokio::test]
async fn client_of_another_cluster_moves_by_the_printed_command() {
    let world = World::new();
    let [old, new] = [1, 2].map(|n| world.agent(n, &["-server", "-bootstrap"]));
    old.write("of", "old").await;
    new.write("of", "new").await;
    let mut client = world.agent(3, &[&world.list([1])[0]]);
    // It can read before it has recorded its cluster.
    ready(&client).await;
    client.holds("of").await;
    client.kill().await;
    drop(old);

    let mut client = world.agent(3, &[&world.list([2])[0]]);
    let advice = eventually("the client is refused", || async {
        let why = client.get_json("/v1/agent/why").await;
        (why["Code"] == "cluster-conflict").then(|| why["Advice"].as_str().unwrap().to_owned())
    })
    .await;
    client.kill().await;
    follow_reset(&advice).await;
    client.restart();
    ready(&client).await;
    assert_eq!(client.read("of").await.1, "new");
}

#[tokio::test]
async fn running_server_is_reset_only_on_request_and_gets_its_data_back() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("kept", "1").await;
    let service = r#"{"Name":"web","Check":{"TTL":"1h"}}"#;
    assert_eq!(
        server.put("/v1/agent/service/register", service).await.0,
        200
    );
    let dir = world.path("data-1");
    let flag = format!("-data-dir={}", dir.display());
    let refused = quorate(&["reset", &flag], None).await;
    assert_eq!(refused.code, Some(1));
    assert!(refused.stderr.contains("-at-next-start"), "{refused:?}");
    assert!(!entries(&dir).iter().any(|name| name.contains("reset")));

    let asked = quorate(&["reset", &flag, "-at-next-start"], None).await;
    assert_eq!(asked.code, Some(0), "{asked:?}");
    server.write("later", "1").await;
    server.kill().await;
    server.restart();
    ready(&server).await;
    assert_eq!(server.read("kept").await.0, 404);

    server.kill().await;
    let inode = dir.metadata().unwrap().ino();
    for _repeated in 0..2 {
        assert_eq!(quorate(&["reset", &flag], None).await.code, Some(0));
        assert_eq!(entries(&dir), ["admin.sock", "lock", "reset-1", "reset-2"]);
    }
    // The directory may be a mount point.
    assert_eq!(dir.metadata().unwrap().ino(), inode);
    for name in entries(&dir.join("reset-1")) {
        fs::rename(dir.join("reset-1").join(&name), dir.join(name)).unwrap();
    }
    server.restart();
    server.holds("later").await;
}

#[tokio::test]
async fn folder_of_a_reset_belongs_to_the_agents_user() {
    let world = World::new();
    let lock = world.write("lock", "");
    let dir = lock.parent().unwrap();
    // Only root can give files away. For other users, both owners are the same anyway.
    for path in [dir, &lock] {
        drop(std::os::unix::fs::chown(path, Some(4_242), Some(4_242)));
    }
    let flag = format!("-data-dir={}", dir.display());
    let asked = quorate(&["reset", &flag, "-at-next-start"], None).await;
    assert_eq!(asked.code, Some(0), "{asked:?}");
    let [folder, lock] = [dir.join("reset-pending"), lock].map(|path| path.metadata().unwrap());
    assert_eq!(folder.uid(), lock.uid());
}
