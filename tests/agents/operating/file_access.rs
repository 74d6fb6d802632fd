//! Files that the agent has not loaded.

use std::time::Duration;

use crate::support::{World, eventually, quorate, within};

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
