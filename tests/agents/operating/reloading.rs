//! A reload applies the settings that tools rewrite on a running fleet.

use crate::support::{World, eventually, ready};

#[tokio::test]
async fn reload_applies_the_join_list_and_the_other_settings_of_a_fleet() {
    let world = World::new();
    let file = world.write("agent.hcl", "");
    let from_file = format!("-config-file={}", file.display());
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &from_file]);
    ready(&server).await;
    let retired = format!("retry_join = [\"{}\"]", world.addr(9));
    let list = world.write("client.hcl", &retired);
    let client = world.agent(2, &[&format!("-config-file={}", list.display())]);
    client.logged("agent running").await;

    let settings = |networks: &str| {
        format!(
            "{retired}\nraft_snapshot_threshold = 5\nraft_trailing_logs = 5\n\
             serf_lan_allowed_cidrs = [{networks}]\n\
             telemetry {{ prefix_filter = [\"-consul.raft\"] }}\n\
             http_config {{ allowed_hosts = [\"ui.example\"] }}"
        )
    };
    let from_browser = async || {
        let request = server.http().get(server.url("/v1/status/leader"));
        let request = request
            .header("host", "ui.example")
            .header("accept-language", "en");
        request.send().await.unwrap().status()
    };
    assert_eq!(from_browser().await, 403);
    world.write("agent.hcl", &settings("\"192.0.2.0/24\""));
    assert_eq!(
        server.put("/v1/agent/reload", "").await,
        (200, String::new())
    );
    assert_eq!(from_browser().await, 200);
    assert!(
        !server
            .get("/v1/agent/metrics")
            .await
            .1
            .contains("consul.raft")
    );
    eventually("a snapshot is taken", || async {
        server.write("k", "v").await;
        (server.stat("raft", "last_snapshot_index").await != "0").then_some(())
    })
    .await;

    world.write(
        "client.hcl",
        &format!("retry_join = [\"{}\"]", server.addr()),
    );
    assert_eq!(
        client.put("/v1/agent/reload", "").await,
        (200, String::new())
    );
    eventually("the client is refused", || async {
        let why = client.get("/v1/agent/why").await.1;
        why.contains("address-not-allowed").then_some(())
    })
    .await;
    world.write("agent.hcl", &settings(""));
    for agent in [&server, &client] {
        assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
    }
    ready(&client).await;
}
