//! Recoveries on a disk that is read-only, or that fails in the middle.

use std::path::Path;

use super::lost_quorum::{copy, data, files, has_data, three_with_data, voted_by};
use crate::support::{Agent, Errno, FaultyDisk, Output, World, quorate_with};

/// Runs the command with a simulated disk fault.
pub(crate) async fn recover(disk: &FaultyDisk, dir: &Path, how: &str) -> Output {
    let dir = format!("-data-dir={}", dir.display());
    quorate_with(&["operator", "raft", "recover", &dir, how], disk.env()).await
}

/// Three servers with data, which are killed. The first one's data directory is moved aside, to be
/// copied back for each case.
pub(crate) async fn lost_quorum(world: &World) -> (Agent, std::path::PathBuf) {
    let mut servers = three_with_data(world).await;
    for server in &mut servers {
        server.kill().await;
    }
    let origin = world.path("origin");
    std::fs::rename(data(world, 1), &origin).unwrap();
    (servers.swap_remove(0), origin)
}

#[tokio::test]
async fn plan_works_on_read_only_directory() {
    let world = World::new();
    let (_server, here) = lost_quorum(&world).await;
    for lock in ["lock", "raft/log/LOCK"] {
        std::fs::remove_file(here.join(lock)).unwrap();
    }
    let before = files(&here);
    let disk = FaultyDisk::new(&world);
    disk.fail("open", Errno::ReadOnly, "origin");
    let output = recover(&disk, &here, "--plan").await;
    assert_eq!(output.code, Some(0), "{output:?}");
    for part in ["has these servers", "will be lost"] {
        assert!(output.stdout.contains(part), "{output:?}");
    }
    assert_eq!(files(&here), before);
    // `--apply` needs to write. Its one line of output names the file.
    let output = recover(&disk, &here, "--apply").await;
    assert_eq!(output.code, Some(1));
    assert_eq!(output.stderr.trim().lines().count(), 1, "{output:?}");
    assert!(output.stderr.contains("origin/lock"), "{output:?}");
    assert_eq!(files(&here), before);
}

/// One fault for each step: the failing call, the affected file, and the words for it in the error.
const FAULTS: [(&str, &str, &str); 7] = [
    ("open", ".partial/", "copy "),
    ("open", "data-1/founding.record.tmp", "founding.record"),
    ("open", "data-1/cluster.record.tmp", "cluster.record"),
    ("open", ".writing", "raft/snapshots"),
    ("write", ".wal", "raft/log"),
    ("sync", "data-1/raft/log", "raft/log"),
    ("remove", "recovery.record", "recovery.record"),
];

#[tokio::test]
async fn interrupted_recovery_is_reported_and_finished_by_the_next_start() {
    let world = World::new();
    let (mut server, origin) = lost_quorum(&world).await;
    let here = data(&world, 1);
    let disk = FaultyDisk::new(&world);
    // Every case begins with a recovery that has passed its check, and has changed nothing yet.
    std::fs::rename(&origin, &here).unwrap();
    let applied = recover(&disk, &here, "--apply").await;
    disk.fail("open", Errno::Full, ".partial/");
    let mut checking = world.agent_on(&disk, 1, &["-server"]);
    assert_eq!(checking.ended().await, Some(1));
    disk.mend();
    std::fs::rename(&here, &origin).unwrap();
    for (n, (class, part, file)) in FAULTS.into_iter().enumerate() {
        copy(&origin, &here);
        disk.fail(class, Errno::Full, part);
        let mut failing = world.agent_on(&disk, 1, &["-server"]);
        assert_eq!(failing.ended().await, Some(1), "{class} {part}");
        let line = failing.logged("the recovery is unfinished").await;
        for words in [file, "No space left on device"] {
            assert!(line.contains(words), "{class} {part}: {line}");
        }
        disk.mend();
        // The command is safe to repeat.
        if n % 2 == 0 {
            let again = recover(&disk, &here, "--apply").await;
            assert!(again.stdout.contains("stored already"), "{again:?}");
        }
        server.restart();
        server.led().await;
        has_data(&server).await;
        voted_by(&server, &["n1"]).await;
        assert!(!applied.stdout.contains(&server.cluster_id().await));
        server.kill().await;
        let (_, backup) = applied.stdout.split_once("back up the data in ").unwrap();
        is_as_it_was(&origin, Path::new(backup.lines().next().unwrap()));
        std::fs::remove_dir_all(&here).unwrap();
    }
}

/// Checks that bootstrap record and raft data are unchanged.
fn is_as_it_was(origin: &Path, here: &Path) {
    for part in ["raft/log", "raft/snapshots"] {
        let names = |dir: &Path| {
            let found = files(&dir.join(part)).into_iter();
            let found = found.filter(|(path, _)| !path.ends_with("LOCK"));
            found
                .map(|(path, bytes)| (path.file_name().unwrap().to_owned(), bytes))
                .collect::<Vec<_>>()
        };
        assert_eq!(names(here), names(origin), "{part}");
    }
    let ledger = |dir: &Path| std::fs::read(dir.join("founding.record")).unwrap();
    assert_eq!(ledger(here), ledger(origin));
}

#[tokio::test]
async fn failed_apply_leaves_server_unchanged() {
    let world = World::new();
    let (_server, origin) = lost_quorum(&world).await;
    let here = data(&world, 1);
    copy(&origin, &here);
    let disk = FaultyDisk::new(&world);
    disk.fail("open", Errno::Full, "stored-plan.record.tmp");
    let failed = recover(&disk, &here, "--apply").await;
    assert_eq!(failed.code, Some(1), "{failed:?}");
    for words in ["stored-plan.record", "No space left on device"] {
        assert!(failed.stderr.contains(words), "{failed:?}");
    }
    assert!(!here.join("stored-plan.record").exists());
    is_as_it_was(&origin, &here);
}
