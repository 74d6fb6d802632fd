//! Files that the agent's user cannot read or change, and files that it has not loaded.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;
use std::time::Duration;

use crate::support::{Agent, World, eventually, quorate, within};

/// The user `nobody`.
const OTHER: u32 = 65_534;

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

#[tokio::test]
#[ignore = "needs root: just netns"]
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
        let said = quorate(&["validate", file.to_str().unwrap()], None).await;
        assert_eq!(said.code, Some(0), "{said:?}");
        assert_eq!(
            said.stderr.contains("web.token cannot be read by"),
            is_refused,
            "{said:?}"
        );
    }
}

/// As on a share whose files all have a fixed owner, the agent may write this file but not change
/// its mode.
#[tokio::test]
#[ignore = "needs root: just netns"]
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
#[ignore = "takes 40 s"]
async fn file_that_is_not_loaded_is_reported_until_the_reload() {
    let world = World::new();
    let flag = format!("-config-file={}", world.write("agent.hcl", "").display());
    let agent = world.agent(1, &["-server", "-bootstrap", &flag]);
    agent.led().await;
    let flags = world.flags(1);
    let preflight = async || {
        let words = ["preflight", "-server", "-bootstrap", &flag].into_iter();
        let words: Vec<_> = words.chain(flags[1..].iter().map(String::as_str)).collect();
        quorate(&words, None)
            .await
            .stdout
            .contains("has not loaded the changes")
    };
    let warns = async || agent.get("/v1/agent/why").await.1.contains("files-changed");
    assert!(!preflight().await);

    world.write("agent.hcl", "node_meta { rack = \"r1\" }");
    assert!(preflight().await);
    within(Duration::from_mins(1), "the agent warns", || async {
        warns().await.then_some(())
    })
    .await;
    agent.signal("HUP").await;
    eventually("the warnings end", || async {
        (!warns().await && !preflight().await).then_some(())
    })
    .await;
}
