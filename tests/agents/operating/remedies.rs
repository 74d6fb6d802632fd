//! The messages for common mistakes name the remedy.

use crate::support::{World, eventually, quorate, ready};

#[tokio::test]
async fn commands_name_a_missing_at_sign_and_an_empty_token_file() {
    let world = World::new();
    let acls = r#"-hcl=acl { enabled = true default_policy = "deny" }"#;
    let server = world.agent(1, &["-server", "-bootstrap", acls]);
    ready(&server).await;
    let empty = format!("-token-file={}", world.write("token", "\n").display());
    for (words, remedy) in [
        (&["kv", "import", "keys.json"][..], "write @FILE"),
        (&["kv", "put", &empty, "a"], "The token file is empty"),
    ] {
        let ran = quorate(words, Some(server.url(""))).await;
        assert!(ran.stderr.contains(remedy), "{ran:?}");
    }
}

#[tokio::test]
async fn only_server_is_told_that_a_silent_address_may_be_its_own() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &world.list([2])[0]]);
    eventually("the advice names the own address", || async {
        let (_, why) = server.try_get("/v1/agent/why").await?;
        why.contains("If an address is this server's own")
            .then_some(())
    })
    .await;
}
