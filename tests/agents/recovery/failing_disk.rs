//! Recoveries on a disk that is read-only or fails in the middle: the output describes correctly
//! what is on disk.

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
    let said = recover(&disk, &here, "--plan").await;
    assert_eq!(said.code, Some(0), "{said:?}");
    for part in ["Voters of the cluster", "What will be lost"] {
        assert!(said.stdout.contains(part), "{said:?}");
    }
    assert_eq!(files(&here), before);
    // `--apply` needs to write. Its one line of output names the file, and says that nothing has
    // changed.
    let said = recover(&disk, &here, "--apply").await;
    assert_eq!(said.code, Some(1));
    assert_eq!(said.stderr.trim().lines().count(), 1, "{said:?}");
    for part in ["origin/lock", "nothing was changed"] {
        assert!(said.stderr.contains(part), "{part}: {said:?}");
    }
    assert_eq!(files(&here), before);
}

/// (failing call, affected file, file named in the error, reported state of the disk).
type Fault = (&'static str, &'static str, &'static str, &'static str);

const FAULTS: [Fault; 8] = [
    (
        "open",
        "data-1/recovery.record.tmp",
        "recovery.record",
        "nothing was changed",
    ),
    ("open", ".partial/", "copy ", "nothing is changed yet"),
    (
        "open",
        "data-1/founding.record.tmp",
        "founding.record",
        "nothing is changed yet",
    ),
    (
        "open",
        "data-1/cluster.record.tmp",
        "cluster.record",
        "half done",
    ),
    ("open", ".writing", "raft/snapshots", "half done"),
    ("write", ".wal", "raft/log", "half done"),
    ("sync", "data-1/raft/log", "raft/log", "half done"),
    (
        "remove",
        "recovery.record",
        "recovery.record",
        "is done, but",
    ),
];

#[tokio::test]
async fn failed_apply_is_reported_and_can_be_finished() {
    let world = World::new();
    let (mut server, origin) = lost_quorum(&world).await;
    let here = data(&world, 1);
    let disk = FaultyDisk::new(&world);
    for (n, (class, part, file, state)) in FAULTS.into_iter().enumerate() {
        copy(&origin, &here);
        disk.fail(class, Errno::Full, part);
        let said = recover(&disk, &here, "--apply").await;
        assert_eq!(said.code, Some(1), "{class} {part}: {said:?}");
        println!("{}", said.stderr.trim());
        assert_eq!(said.stderr.trim().lines().count(), 1, "{said:?}");
        for part in [file, "No space left on device", state, "--apply again"] {
            assert!(said.stderr.contains(part), "{class} {part}: {said:?}");
        }
        let is_begun = here.join("recovery.record").exists();
        assert_eq!(is_begun, state != "nothing was changed", "{class} {part}");
        if !state.contains("done") {
            is_as_it_was(&origin, &here);
        }
        if let Some((_, backup)) = said
            .stderr
            .trim()
            .rsplit_once("the previous data is backed up in ")
        {
            is_as_it_was(&origin, Path::new(backup));
        }
        disk.mend();
        // Alternate between rerunning the command and starting the server.
        if n % 2 == 0 || !is_begun {
            let said = recover(&disk, &here, "--apply").await;
            assert_eq!(said.code, Some(0), "{class} {part}: {said:?}");
        }
        server.restart();
        server.led().await;
        has_data(&server).await;
        voted_by(&server, &["n1"]).await;
        server.kill().await;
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
async fn recovery_abandoned_early_leaves_server_unchanged() {
    let world = World::new();
    let (_server, origin) = lost_quorum(&world).await;
    let here = data(&world, 1);
    copy(&origin, &here);
    let disk = FaultyDisk::new(&world);
    disk.fail("open", Errno::Full, ".partial/");
    let said = recover(&disk, &here, "--apply").await;
    let (_, record) = said.stderr.trim().rsplit_once("remove ").unwrap();
    std::fs::remove_file(record).unwrap();
    disk.mend();
    let plan = recover(&disk, &here, "--plan").await;
    assert!(plan.stdout.contains("What --apply will do"), "{plan:?}");
    is_as_it_was(&origin, &here);
}
