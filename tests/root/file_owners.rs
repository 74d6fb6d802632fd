//! Files that the agent's user cannot read or change, and files that root writes for it.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use crate::agents::recovery::failing_disk::{lost_quorum, recover};
use crate::support::{Agent, Errno, FaultyDisk, World, quorate};

/// The user `nobody`.
const OTHER: u32 = 65_534;

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[tokio::test]
#[ignore = "needs root: just root"]
async fn validate_by_root_asks_as_the_owner_of_the_data_directory() {
    let world = World::new();
    let (data, token) = (world.path("data"), world.write("web.token", ""));
    let settings = format!("data_dir = {data:?}\nsecure_join {{ token_file = {token:?} }}");
    let file = world.write("client.hcl", &settings);
    fs::create_dir(&data).unwrap();
    chown(&data, Some(OTHER), None).expect("this test needs root");
    set_mode(&world.path(""), 0o755);
    set_mode(&file, 0o644);
    for (mode, is_refused) in [(0o600, true), (0o644, false)] {
        set_mode(&token, mode);
        let output = quorate(&["validate", file.to_str().unwrap()], None).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        assert_eq!(
            output.stderr.contains("web.token cannot be read by"),
            is_refused,
            "{output:?}"
        );
    }
}

/// As on a share whose files all have a fixed owner, the agent may write this file but not change
/// its mode.
#[tokio::test]
#[ignore = "needs root: just root"]
async fn agent_starts_although_its_file_is_owned_by_root() {
    let world = World::new();
    let data = world.path("share");
    fs::create_dir(&data).unwrap();
    set_mode(&world.write("share/node-id.tmp", ""), 0o666);
    set_mode(&data, 0o777);
    set_mode(&world.path(""), 0o755);
    let mut flags = world.flags(1);
    flags.extend([
        "-server".to_owned(),
        "-bootstrap".to_owned(),
        format!("-data-dir={}", data.display()),
    ]);
    let as_other = vec!["setpriv".to_owned(), format!("--reuid={OTHER}")];
    let agent = Agent::start_through(as_other, world.addr(1), flags);
    agent.write("key", "1").await;
    agent
        .logged("cannot make the files of the data directory private")
        .await;
}

#[tokio::test]
#[ignore = "needs root: just root"]
async fn recovery_by_root_keeps_file_ownership() {
    let world = World::new();
    let (_server, here) = lost_quorum(&world).await;
    let other = 65_533;
    chown(&here, Some(other), Some(other)).expect("this test needs root");
    let disk = FaultyDisk::new(&world);
    let owner = |name: &str| here.join(name).metadata().map(|file| file.uid()).ok();
    disk.fail("write", Errno::Full, "stored-plan.record.tmp");
    let failed = recover(&disk, &here, "--apply").await;
    assert_eq!(failed.code, Some(1), "{failed:?}");
    assert_ne!(owner("stored-plan.record.tmp"), Some(0));
    disk.mend();
    let applied = recover(&disk, &here, "--apply").await;
    assert_eq!(applied.code, Some(0), "{applied:?}");
    assert_eq!(owner("stored-plan.record"), Some(other));
}
