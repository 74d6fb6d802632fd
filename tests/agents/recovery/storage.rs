//! Disks that fail: the error names the file and the cause, the server acknowledges nothing that it
//! cannot store, and it continues where it was once the disk works again.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::support::{Agent, Errno, FaultyDisk, Output, PATIENCE, World, eventually, quorate};

const ALONE: [&str; 2] = ["-server", "-bootstrap"];

fn wal(data: &Path) -> PathBuf {
    let files = fs::read_dir(data.join("raft/log")).unwrap();
    let mut wals: Vec<PathBuf> = files
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "wal"))
        .collect();
    wals.sort();
    wals.pop().unwrap()
}

/// Writes keys until a write is not acknowledged. Returns the acknowledged keys.
async fn write_until_refused(server: &Agent, prefix: &str) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for n in 0..200 {
        let key = format!("{prefix}/{n}");
        if server.try_put(&format!("/v1/kv/{key}"), "v").await != Some(200) {
            return acknowledged;
        }
        acknowledged.push(key);
    }
    panic!("200 writes were acknowledged by a disk that fails");
}

#[tokio::test]
async fn disk_write_failure_stops_server_without_acknowledging() {
    let rows = [
        ("write", Errno::Full, ".wal", "No space left on device", 0),
        ("short", Errno::Full, ".wal", "No space left on device", 0),
        ("write", Errno::ReadOnly, ".wal", "Read-only file system", 0),
        ("sync", Errno::Io, ".wal", "Input/output error", 0),
        (
            "open",
            Errno::Full,
            ".writing",
            "No space left on device",
            60,
        ),
    ];
    let world = World::new();
    let small = world.write("small.hcl", "raft_snapshot_threshold = 20\n");
    let small = format!("-config-file={}", small.display());
    let disk = FaultyDisk::new(&world);
    for (n, (class, errno, file, cause, most)) in (1..).zip(rows) {
        let mut server = world.agent_on(&disk, n, &["-server", "-bootstrap", &small]);
        server.write("before", "v").await;
        disk.fail(class, errno, file);
        let acknowledged = write_until_refused(&server, "during").await;
        assert!(
            acknowledged.len() <= most,
            "{class} {cause}: {acknowledged:?}"
        );
        assert_eq!(server.ended().await, Some(1), "{class} {cause}");
        let line = server.logged("agent failed").await;
        println!("{line}");
        assert!(line.contains(file) && line.contains(cause), "{line}");
        assert!(line.contains("start the agent again"), "{line}");
        let what = if file == ".writing" {
            "raft failed: write a snapshot: "
        } else {
            "raft failed: "
        };
        assert!(
            line.contains(what) && !line.contains("when Write"),
            "{line}"
        );
        assert!(!line.contains("::"), "no name of a type: {line}");

        disk.mend();
        server.restart();
        server.write("after", "v").await;
        for key in acknowledged.iter().map(String::as_str).chain(["before"]) {
            assert_eq!(
                server.read(key).await.0,
                200,
                "{class} {cause}: {key} is gone"
            );
        }
        server.kill().await;
    }
}

#[tokio::test]
async fn cluster_survives_disk_failure_of_one_server() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let mut flags = vec!["-server".to_owned(), "-bootstrap-expect=3".to_owned()];
    flags.extend((1..=3).map(|n| format!("-retry-join={}", world.addr(n))));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let mut servers: Vec<Agent> = (1..=3).map(|n| world.agent_on(&disk, n, &flags)).collect();
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    let leader = servers[0].led().await;
    let is_it = |server: &Agent| leader == format!("{}:8300", server.addr());
    let at = servers.iter().position(is_it).unwrap();
    let mut failing = servers.remove(at);

    let data = world.path(&format!("data-{}", at + 1));
    disk.fail("sync", Errno::Io, wal(&data).to_str().unwrap());
    let since = Instant::now();
    // Two of three servers are a quorum even without the leader's own disk, so this write may be
    // acknowledged.
    let acknowledged = write_until_refused(&failing, "during").await;
    for server in &servers {
        server.write(&format!("after/{}", server.addr()), "2").await;
    }
    println!(
        "writes again {:?} after the leader's disk failed",
        since.elapsed()
    );
    assert_eq!(failing.ended().await, Some(1));
    failing.logged("Input/output error").await;
    for key in &acknowledged {
        assert_eq!(servers[0].read(key).await.0, 200, "{key}");
    }

    disk.mend();
    failing.restart();
    failing.led().await;
    for server in &servers {
        let key = format!("after/{}", server.addr());
        assert_eq!(failing.read(&key).await, (200, "2".to_owned()));
    }
}

#[tokio::test]
async fn promise_is_withheld_until_it_can_be_stored() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    disk.fail("open", Errno::Full, "data-2/founding.record");
    let mut flags = vec!["-server".to_owned(), "-bootstrap-expect=2".to_owned()];
    flags.extend((1..=2).map(|n| format!("-retry-join={}", world.addr(n))));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let servers = [
        world.agent_on(&disk, 1, &flags),
        world.agent_on(&disk, 2, &flags),
    ];
    let line = servers[1].logged("No space left on device").await;
    assert!(line.contains("founding.record"), "{line}");
    assert!(servers[0].leader().await.is_empty());
    assert!(!world.path("data-2/founding.record").exists());
    disk.mend();
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
}

#[tokio::test]
async fn cluster_record_write_is_retried() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    disk.fail("sync", Errno::Io, "cluster.record");
    let server = world.agent_on(&disk, 1, &ALONE);
    let line = server.logged("Input/output error").await;
    assert!(line.contains("cluster.record"), "{line}");
    disk.mend();
    server.write("k", "v").await;
    eventually("the record is there", || async {
        world.path("data-1/cluster.record").exists().then_some(())
    })
    .await;
}

/// A stopped server with a snapshot, a log after it, and every record.
async fn stopped(world: &World) -> (Agent, PathBuf) {
    let config = world.write(
        "small.hcl",
        "raft_snapshot_threshold = 20\nraft_trailing_logs = 5\n",
    );
    let file = format!("-config-file={}", config.display());
    let mut server = world.agent(1, &["-server", "-bootstrap", &file]);
    for n in 0..50 {
        server.write(&format!("k/{n}"), "v").await;
    }
    server.kill().await;
    (server, world.path("data-1"))
}

fn snapshots(data: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(data.join("raft/snapshots")).unwrap();
    let mut found: Vec<PathBuf> = files.map(|entry| entry.unwrap().path()).collect();
    found.sort();
    found
}

/// The single line that an agent prints if it refuses to start.
async fn refusal(world: &World) -> String {
    let config = format!("-config-file={}", world.path("small.hcl").display());
    let mut args = world.flags(1);
    args.extend(["-server", "-bootstrap", &config].map(str::to_owned));
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let Output {
        code,
        stdout,
        stderr,
    } = tokio::time::timeout(PATIENCE, quorate(&args, None))
        .await
        .unwrap_or_else(|_| panic!("started although a file is damaged"));
    assert_eq!(code, Some(1), "{stdout}{stderr}");
    assert_eq!(stderr.trim().lines().count(), 1, "{stderr}");
    println!("{}", stderr.trim());
    stderr
}

#[tokio::test]
async fn corrupt_file_error_names_file_and_remedy() {
    let world = World::new();
    let (mut server, data) = stopped(&world).await;
    let log = wal(&data);
    let mut files: Vec<PathBuf> = ["founding", "cluster", "generation"]
        .iter()
        .map(|name| data.join(format!("{name}.record")))
        .collect();
    files.extend([data.join("node-id"), data.join("raft-id"), log.clone()]);
    for file in &files {
        let good = fs::read(file).unwrap();
        let mut flipped = good.clone();
        // Zeros pad the log of a server that was killed.
        let middle = good.iter().rposition(|byte| *byte != 0).unwrap() / 2;
        flipped[middle] ^= 0x80;
        // Corrupt the log with a bit flip instead; log truncation is tested separately.
        let half = if *file == log {
            &flipped
        } else {
            &good[..middle].to_vec()
        };
        for bytes in [&flipped, half] {
            fs::write(file, bytes).unwrap();
            let output = refusal(&world).await;
            assert!(output.contains(file.to_str().unwrap()), "{output}");
            assert!(!output.contains("::"), "no name of a function: {output}");
            let can_be_missed = ["generation.record", "cluster.record"];
            let can_be_missed = can_be_missed.iter().any(|name| file.ends_with(name));
            let advice = ["`quorate reset -data-dir=", "remove it"][usize::from(can_be_missed)];
            assert!(output.contains(advice), "{output}");
        }
        fs::write(file, good).unwrap();
        let mut beside = file.clone().into_os_string();
        beside.push(".tmp");
        fs::write(beside, "half").unwrap();
    }
    let kept: Vec<(PathBuf, Vec<u8>)> = snapshots(&data)
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect();
    for (path, bytes) in &kept {
        fs::write(path, &bytes[..bytes.len() / 2]).unwrap();
    }
    let output = refusal(&world).await;
    for (path, bytes) in &kept {
        assert!(output.contains(path.to_str().unwrap()), "{output}");
        fs::write(path, bytes).unwrap();
    }
    // These records can be removed, and are created again.
    for name in ["generation.record", "cluster.record"] {
        fs::remove_file(data.join(name)).unwrap();
    }
    server.restart();
    server.write("after", "v").await;
    assert!(data.join("cluster.record").exists());
    for n in [0, 30, 49] {
        assert_eq!(server.read(&format!("k/{n}")).await.0, 200);
    }
}

#[tokio::test]
async fn torn_tail_is_dropped_and_lost_tail_is_rejected() {
    let world = World::new();
    let mut server = world.agent(1, &ALONE);
    for n in 0..20 {
        server.write(&format!("k/{n}"), "v").await;
    }
    server.kill().await;
    let log = wal(&world.path("data-1"));
    let mut whole = fs::read(&log).unwrap();
    // Zeros pad the file. The mark begins with the number of synced bytes.
    let mark = fs::read(log.with_file_name("synced")).unwrap();
    let synced = u64::from_be_bytes(*mark.first_chunk().unwrap());
    whole.truncate(synced.try_into().unwrap());

    // Simulate a crash in the middle of writing an entry.
    fs::write(&log, [&whole[..], &[0, 0, 0, 1, 0, 0]].concat()).unwrap();
    server.restart();
    let line = server.logged("torn end of the raft log dropped").await;
    let range = format!("start={} end={}", whole.len(), whole.len() + 6);
    assert!(line.contains(&range), "{line}");
    assert!(line.contains(log.to_str().unwrap()), "{line}");
    server.led().await;
    for n in 0..20 {
        assert_eq!(server.read(&format!("k/{n}")).await.0, 200, "k/{n}");
    }
    server.kill().await;

    // Truncate the log so that acknowledged entries are lost.
    fs::write(&log, &whole[..whole.len() - 200]).unwrap();
    server.restart();
    assert_eq!(server.ended().await, Some(1));
    let line = server.logged("had been synced up to byte").await;
    println!("{line}");
    assert!(line.contains("acknowledged is missing"), "{line}");
    assert_eq!(fs::read(&log).unwrap().len(), whole.len() - 200, "touched");
}

#[tokio::test]
async fn data_is_private_in_a_directory_that_all_can_read() {
    let world = World::new();
    let data = world.path("data-1");
    // Earlier releases left `raft/` like this.
    fs::create_dir_all(data.join("raft")).unwrap();
    for dir in [&data, &data.join("raft")] {
        fs::set_permissions(dir, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut server = world.agent(1, &ALONE);
    server.write("secret", "v").await;
    server.kill().await;
    let top = fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    for path in top.chain([wal(&data), data.join("raft/snapshots")]) {
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{path:?}");
    }
}

#[tokio::test]
async fn removed_data_directory_stops_server() {
    let world = World::new();
    let mut server = world.agent(1, &ALONE);
    server.write("before", "v").await;
    // Move the directory first: a running server would create new files while it is being emptied.
    fs::rename(world.path("data-1"), world.path("gone")).unwrap();
    fs::remove_dir_all(world.path("gone")).unwrap();
    assert_eq!(write_until_refused(&server, "after").await, [""; 0]);
    assert_eq!(server.ended().await, Some(1));
    let line = server.logged("agent failed").await;
    assert!(
        line.contains("was removed while the server was running"),
        "{line}"
    );
}

#[tokio::test]
async fn client_with_full_disk_restarts_and_serves() {
    const KEY: &str = "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";
    const OTHER_KEY: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let _server = world.agent(1, &["-server", "-bootstrap", KEY]);
    let join = world.list([1]).remove(0);
    let mut client = world.agent(2, &[&join, KEY]);
    client.write("before", "v").await;
    let service = r#"{"Name": "web"}"#;
    assert_eq!(
        client.put("/v1/agent/service/register", service).await.0,
        200
    );
    let install = ["keyring", "-install", OTHER_KEY];
    let installed = quorate(&install, Some(client.url(""))).await;
    assert_eq!(installed.code, Some(0), "{installed:?}");
    client.logged("joined cluster").await;
    client.kill().await;

    let data = world.path("data-2");
    let [pid, log] = ["pid", "log"].map(|kind| format!("-{kind}-file={}/{kind}", data.display()));
    // With another primary key, the agent rewrites its keyring file.
    let key = format!("-encrypt={OTHER_KEY}");
    let flags = [&join, &pid, &log, &key].map(String::as_str);
    for (class, part) in [("write", "data-2"), ("open", "data-2/log")] {
        disk.fail(class, Errno::Full, part);
        let mut client = world.agent_on(&disk, 2, &flags);
        client.logged("No space left on device").await;
        client.write("during", part).await;
        assert_eq!(client.get("/v1/agent/service/web").await.0, 200);
        client.kill().await;
    }
}

#[tokio::test]
async fn full_disk_is_named_when_the_log_moves_on_to_a_new_file() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let mut server = world.agent_on(&disk, 1, &ALONE);
    let value = "v".repeat(512 * 1024);
    // The sixteenth value fills the first file. Nobody waits for the last write to a file.
    for n in 0..15 {
        server.write(&format!("k/{n}"), &value).await;
    }
    let first = wal(&world.path("data-1"));
    disk.fail("write", Errno::Full, first.to_str().unwrap());
    assert_ne!(server.try_put("/v1/kv/k/15", &value).await, Some(200));
    assert_eq!(server.ended().await, Some(1));
    let line = server.logged("agent failed").await;
    assert!(line.contains("No space left on device"), "{line}");
    assert!(line.contains("free disk space"), "{line}");
}
