//! One server shows the warnings of all agents.

use std::net::SocketAddr;

use quorate_base::types::{ClusterId, NodeId};
use quorate_server::protocol::{self, Response};
use quorate_server::rpc::{self, Identity};
use serde_json::json;

use super::*;
use crate::support::{SOON, STEADY, all_vote};

/// Waits until `status` with these flags prints all of `parts`.
async fn shows(agent: &Agent, flags: &[&str], parts: &[&str]) -> String {
    eventually(&format!("status shows {parts:?}"), || async {
        let shown = quorate(&[&["status"], flags].concat(), Some(agent.url("")))
            .await
            .stdout;
        parts
            .iter()
            .all(|part| shown.contains(part))
            .then_some(shown)
    })
    .await
}

#[tokio::test]
async fn warnings_of_clients_are_grouped_reach_a_new_leader_and_end_with_their_cause() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    all_vote(&Vec::from_iter(&servers)).await;
    let file = format!("-config-file={}", world.write("client.hcl", "").display());
    let join = world.list([1]).concat();
    let clients = [4, 5].map(|n| world.agent(n, &[&join, &file]));
    let reload_with = async |settings: &str| {
        world.write("client.hcl", settings);
        for client in &clients {
            client.put("/v1/agent/reload", "").await;
        }
    };
    for node in ["-node=n4", "-node=n5"] {
        shows(&servers[0], &[node], &["reports no warning"]).await;
    }

    reload_with("no_such_setting = 1").await;
    let warned = [
        "reload-failed on 2 agents: n4, n5",
        "n4 says: the last reload",
        "n4 advises: Correct",
        "see `quorate status -node=n5`",
    ];
    for server in &servers {
        shows(server, &[], &warned).await;
    }
    shows(
        &servers[0],
        &["-node=n5"],
        &["n5 says:", "0 critical, 0 warning"],
    )
    .await;
    shows(
        &servers[0],
        &["-node=n9"],
        &["no running agent is named n9"],
    )
    .await;
    shows(
        &servers[0],
        &["-format=json"],
        &["\"Agents\": 5", "\"Count\": 2"],
    )
    .await;

    let leader: SocketAddr = servers[0].led().await.parse().unwrap();
    let at = servers
        .iter()
        .position(|server| server.addr() == leader.ip())
        .unwrap();
    servers.remove(at).kill().await;
    shows(&servers[0], &[], &warned).await;
    eventually("the leader exports the count", || async {
        let path = "/v1/agent/metrics?format=prometheus";
        let metrics = servers[0].get(path).await.1 + &servers[1].get(path).await.1;
        metrics
            .contains("quorate_fleet_warning{code=\"reload-failed\"} 2")
            .then_some(())
    })
    .await;

    reload_with("").await;
    shows(&servers[0], &["-node=n4"], &["reports no warning"]).await;
}

#[tokio::test]
async fn token_sees_only_the_nodes_and_the_texts_that_it_may_read() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", STEADY, acl]);
    let join = world.list([1]).concat();
    let service = r#"-hcl=service { name = "payroll" }"#;
    let _clients = [2, 3].map(|n| world.agent(n, &[&join, service]));
    shows(
        &server,
        &["-token=root"],
        &["2 agents: n2, n3", "acl-sync-denied"],
    )
    .await;

    let policy =
        json!({"Name": "few", "Rules": r#"operator = "read" node "n3" { policy = "read" }"#});
    server
        .put("/v1/acl/policy?token=root", &policy.to_string())
        .await;
    let (_, token) = server
        .put(
            "/v1/acl/token?token=root",
            r#"{"Policies": [{"Name": "few"}]}"#,
        )
        .await;
    let token: Value = serde_json::from_str(&token).unwrap();
    let token = format!("-token={}", token["SecretID"].as_str().unwrap());
    let parts = [
        "acl-sync-denied on n3",
        "n3 says: details need",
        "ACLs hide agents",
    ];
    let shown = shows(&server, &[&token], &parts).await;
    assert!(
        !shown.contains("n2") && !shown.contains("payroll"),
        "{shown}"
    );
    assert_eq!(server.get("/v1/operator/fleet").await.0, 403);
}

#[tokio::test]
async fn node_cannot_report_for_another() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    shows(&server, &["-node=n1"], &["n1 runs"]).await;
    let cluster: ClusterId = server.cluster_id().await.parse().unwrap();
    let (_sender, cluster) = tokio::sync::watch::channel(Some(cluster));
    let identity = Identity::new(
        NodeId::new(7),
        "n7".parse().unwrap(),
        "dc1".parse().unwrap(),
        cluster,
    );
    let server_id: NodeId = server.node_id().await.parse().unwrap();
    let report = crate::support::report(server_id, "n1", 1, &[]);
    let pool = rpc::testing::pool(identity);
    let answer = Box::pin(pool.call((server.addr(), 8300).into(), report, BOUND)).await;
    let response: Response = protocol::decode(&answer.unwrap()).unwrap();
    let is_refused =
        matches!(&response, Response::Failed(error) if error.to_string().contains("only its own"));
    assert!(is_refused, "{response:?}");
}

#[tokio::test]
async fn watch_warns_until_its_handler_succeeds() {
    let world = World::new();
    let watch =
        r#"-hcl=watches = [{ type = "key" key = "mode" args = ["/bin/grep", "Z29vZA=="] }]"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", watch]);
    server.write("mode", "bad").await;
    shows(&server, &["-node=n1"], &["watch 1 fails: its handler"]).await;
    server.write("mode", "good").await;
    eventually("the warning ends", || async {
        (!why(&server).await.to_string().contains("watch-failed")).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for a check of the token"]
async fn dead_recursor_and_unknown_default_token_are_reported_until_a_reload_removes_them() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let mistakes = format!(
        r#"recursors = ["{}"] acl {{ tokens {{ default = "gone" }} }}"#,
        world.addr(9)
    );
    let file = format!(
        "-config-file={}",
        world.write("mistakes.hcl", &mistakes).display()
    );
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl, &file]);
    let flags = ["-token=root", "-node=n1"];
    shows(&server, &flags, &["acl-token-unknown"]).await;
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for _ in 0..3 {
        let query = b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x04test\0\0\x01\0\x01";
        socket.send_to(query, (server.addr(), 8600)).await.unwrap();
    }
    shows(&server, &flags, &["recursors-silent"]).await;

    world.write("mistakes.hcl", "");
    server.put("/v1/agent/reload?token=root", "").await;
    shows(&server, &flags, &["reports no warning"]).await;
}

#[tokio::test]
#[ignore = "waits for a check of the token"]
async fn deleted_token_of_a_check_is_reported_before_the_check_changes() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "allow" tokens { initial_management = "root" } }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl]);
    let flags = ["-token=root", "-node=n1"];
    shows(&server, &flags, &["reports no warning"]).await;
    let (_, created) = server.put("/v1/acl/token?token=root", "{}").await;
    let token: Value = serde_json::from_str(&created).unwrap();
    let register = async |token: &str| {
        let path = format!("/v1/agent/check/register?token={token}");
        let check = r#"{"Name": "shop", "TTL": "1h"}"#;
        assert_eq!(server.put(&path, check).await.0, 200);
    };
    register(token["SecretID"].as_str().unwrap()).await;

    let id = token["AccessorID"].as_str().unwrap();
    let url = server.url(&format!("/v1/acl/token/{id}?token=root"));
    server.http().delete(url).send().await.unwrap();
    shows(
        &server,
        &flags,
        &["do not know the token of the check shop"],
    )
    .await;
    register("root").await;
    shows(&server, &flags, &["reports no warning"]).await;
}

#[tokio::test]
async fn secret_file_that_a_reload_cannot_read_is_reported_until_it_is_back() {
    let world = World::new();
    let path = world.path("cluster.secret").display().to_string();
    quorate(&["secure-join", "init", &path], None).await;
    let token = quorate(&["secure-join", "show", "management-token", &path], None).await;
    let token = format!("-token={}", token.stdout.trim());
    let file = format!("-secret-file={path}");
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &file]);
    let flags = [token.as_str(), "-node=n1"];
    shows(&server, &flags, &["reports no warning"]).await;

    std::fs::rename(&path, world.path("away")).unwrap();
    server.signal("HUP").await;
    shows(&server, &flags, &["secret-file-unusable", "No such file"]).await;
    std::fs::rename(world.path("away"), &path).unwrap();
    server.signal("HUP").await;
    shows(&server, &flags, &["reports no warning"]).await;
}

#[tokio::test]
async fn client_that_has_left_is_named_without_a_warning_until_it_returns() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl]);
    let join = world.list([1]).concat();
    let mut client = world.agent(2, &[&join, acl]);
    let flags = ["-token=root", "-node=n2"];
    shows(&server, &flags, &["reports no warning"]).await;

    client.signal("TERM").await;
    shows(&server, &flags, &["n2 has left"]).await;
    let shown = shows(&server, &["-token=root"], &["Left     n2, within"]).await;
    assert!(!shown.contains("Warning"), "{shown}");
    let policy = json!({"Name": "few", "Rules": r#"operator = "read""#});
    server
        .put("/v1/acl/policy?token=root", &policy.to_string())
        .await;
    let token =
        json!({"SecretID": "3f0c8e52-6a0b-4a51-9d57-0c1f6f3b7a11", "Policies": [{"Name": "few"}]});
    server
        .put("/v1/acl/token?token=root", &token.to_string())
        .await;
    let flag = format!("-token={}", token["SecretID"].as_str().unwrap());
    let shown = shows(&server, &[&flag], &["ACLs hide agents"]).await;
    assert!(!shown.contains("n2"), "{shown}");

    client.kill().await;
    let _client = world.agent(2, &[&join, acl]);
    let shown = shows(&server, &["-token=root"], &["2 running"]).await;
    assert!(!shown.contains("Left"), "{shown}");
}

#[tokio::test]
async fn failing_checks_name_their_service_and_the_reason_for_maintenance() {
    let world = World::new();
    let services = r#"-hcl=services = [{ name = "shop" id = "shop-2" check { name = "alive" ttl = "1h" } }, { name = "db" }]"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", services]);
    shows(
        &server,
        &[],
        &["critical on n1, service shop (shop-2): alive"],
    )
    .await;
    server
        .put(
            "/v1/agent/service/maintenance/db?enable=true&reason=upgrade",
            "",
        )
        .await;
    let maintenance = "critical on n1, service db: Service Maintenance Mode: upgrade";
    shows(&server, &[], &[maintenance, "; 1 for maintenance"]).await;
    let fields = [r#""ServiceName": "shop""#, r#""CheckID": "service:shop-2""#];
    shows(&server, &["-format=json"], &fields).await;
}

#[tokio::test]
#[ignore = "waits until gossip finds a client failed"]
async fn client_that_is_not_live_gets_advice() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let mut client = world.agent(2, &[&world.list([1]).concat()]);
    ready(&client).await;
    client.kill().await;
    let parts = [
        "critical on n2",
        "To do: On the machine of an agent that is not live",
    ];
    shows(&server, &[], &parts).await;
}

#[tokio::test]
async fn name_with_a_dot_and_watch_without_a_token_are_reported() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let mistakes = r#"-hcl=service { name = "shop.api" token = "root" }
        watches = [{ type = "service" service = "db" args = ["/bin/true"] },
                   { type = "service" service = "db" args = ["/bin/true"] token = "root" }]"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl, mistakes]);
    let parts = [
        "Note     service-unreachable on n1",
        "have a dot: shop.api",
        "watch 1 fails: it has no token",
    ];
    let shown = shows(&server, &["-token=root"], &parts).await;
    assert!(!shown.contains("watch 2"), "{shown}");
    // The name may be intended, so it fires no alert.
    let metrics = "/v1/agent/metrics?format=prometheus&token=root";
    let metrics = eventually("the leader counts the watch", || async {
        let (_, metrics) = server.get(metrics).await;
        metrics
            .contains(r#"fleet_warning{code="watch-failed"} 1"#)
            .then_some(metrics)
    })
    .await;
    assert!(!metrics.contains("service-unreachable"), "{metrics}");
}

#[tokio::test]
#[ignore = "waits for a check of the token"]
async fn unknown_token_of_a_service_without_checks_is_reported() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "allow" tokens { initial_management = "root" } }"#;
    let service = r#"-hcl=service { name = "shop" token = "gone" }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl, service]);
    let line = "do not know the token of the service shop";
    shows(&server, &["-token=root"], &[line]).await;
}

#[tokio::test]
async fn client_of_another_datacenter_is_named() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let _client = world.agent(2, &["-datacenter=other", SOON, &world.list([1])[0]]);
    shows(&server, &[], &["machines-cannot-join", "n2", "other"]).await;
}

#[tokio::test]
#[ignore = "a client reports its reason after 10 s"]
async fn client_that_gossip_refuses_reports_its_own_reason() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let key = "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";
    let client = world.agent(2, &[key, SOON, &world.list([1])[0]]);
    client.logged("reason=gossip-key-mismatch").await;
    let parts = ["gossip does not reach it", "gossip-key-mismatch on n2"];
    shows(&server, &["-node=n2"], &parts).await;
}

#[tokio::test]
async fn client_with_a_copied_node_id_is_advised_to_remove_that_setting() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let join = world.list([1]).concat();
    let id = "-node-id=6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60";
    let original = world.agent(2, &[&join, id]);
    ready(&original).await;
    let _copy = world.agent(3, &[&join, id]);
    shows(
        &server,
        &[],
        &["out: n3 (", "by its node id", "remove `node_id`"],
    )
    .await;
}

#[tokio::test]
async fn long_output_keeps_both_ends_and_is_whole_for_one_node() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    server.led().await;
    let output = format!("first\n{} middle {0}\nlast", "ü".repeat(200));
    let check = json!({"Name": "disk", "Status": "critical", "Output": output});
    let body = json!({"Node": "db", "Address": "192.0.2.1", "Check": check});
    server.put("/v1/catalog/register", &body.to_string()).await;
    shows(&server, &[], &["disk: first ü", "ü [...] ü", "ü last\n"]).await;
    shows(&server, &["-node=db"], &["ü middle ü"]).await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
#[ignore = "waits for a look at the machine's sockets"]
async fn healthy_service_that_others_cannot_use_is_noted() {
    let world = World::new();
    let (local, open) = (
        std::net::TcpListener::bind("127.0.0.1:0"),
        std::net::TcpListener::bind((world.addr(1), 0)),
    );
    let (local, open) = (local.unwrap(), open.unwrap());
    let [local_port, open_port] = [&local, &open].map(|it| it.local_addr().unwrap().port());
    let check = format!(r#"check {{ tcp = "localhost:{local_port}" interval = "1s" }}"#);
    let settings = format!(
        r#"-hcl=services {{ name = "local" port = {local_port} {check} }}
        services {{ name = "open" port = {open_port} {check} }}
        watches = [{{ type = "nodes" args = ["/no/handler"] }}]"#
    );
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &settings]);
    let only_local = format!("address and port: local (port {local_port}, checked at 127.0.0.1)\n");
    shows(
        &server,
        &[],
        &[&only_local, "\"/no/handler\": No such file"],
    )
    .await;
    server.put("/v1/agent/service/deregister/open", "").await;
    shows(&server, &[], &["were deregistered: open; "]).await;
}

#[tokio::test]
async fn check_that_flaps_is_noted_while_it_passes() {
    let world = World::new();
    let check = r#"-hcl=check { id = "beat" name = "beat" ttl = "1h" status = "passing" }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", check]);
    ready(&server).await;
    for _ in 0..3 {
        server.put("/v1/agent/check/fail/beat?note=late", "").await;
        server.put("/v1/agent/check/pass/beat", "").await;
    }
    let parts = ["keep failing and recovering: beat (late)", "0 critical"];
    shows(&server, &[], &parts).await;
}

#[tokio::test]
async fn reload_runs_a_watch_again_whose_handler_was_repaired() {
    let world = World::new();
    let (script, runs) = (world.write("handler", "exit 1"), world.path("runs"));
    let watches = format!(
        r#"-hcl=watches = [{{ type = "key" key = "unset" args = ["/bin/sh", "{}"] }},
            {{ type = "key" key = "unset" args = ["/bin/sh", "-c", "echo >>{}"] }}]"#,
        script.display(),
        runs.display()
    );
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &watches]);
    shows(&server, &["-node=n1"], &["watch 1 fails: its handler"]).await;
    let repaired = world.path("repaired");
    world.write("handler", &format!("echo >{}", repaired.display()));
    server.put("/v1/agent/reload", "").await;
    eventually("the handler runs", || async {
        repaired.exists().then_some(())
    })
    .await;
    shows(&server, &["-node=n1"], &["reports no warning"]).await;
    assert_eq!(std::fs::read_to_string(runs).unwrap(), "\n");
}

#[tokio::test]
#[ignore = "the failures have to last for 20 s"]
async fn program_with_an_unknown_token_is_quoted() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl]);
    let client = world.agent(
        2,
        &[&world.list([1]).concat(), "-hcl=acl { enabled = true }"],
    );
    let shown = eventually("status quotes the error", || async {
        client.try_get("/v1/kv/a?token=deleted").await;
        let shown = quorate(&["status", "-token=root"], Some(server.url("")))
            .await
            .stdout;
        shown.contains("requests-failing on n2").then_some(shown)
    })
    .await;
    assert!(
        shown.contains("ACL not found") && !shown.contains("deleted"),
        "{shown}"
    );
}

#[tokio::test]
#[ignore = "the failures have to last for 20 s"]
async fn requests_that_the_agents_own_settings_forbid_are_quoted() {
    let world = World::new();
    let is_quoted = async |n: u8, setting: &str, error: &str| {
        let setting = format!("-hcl=http_config {{ {setting} }}");
        let server = world.agent(n, &["-server", "-bootstrap-expect=1", &setting]);
        let why = eventually("the agent quotes the error", || async {
            server.try_put("/v1/kv/a", "1").await;
            let (_, why) = server.try_get("/v1/agent/why").await?;
            why.contains("requests-failing").then_some(why)
        })
        .await;
        assert!(
            why.contains(error) && why.contains("`http_config`"),
            "{why}"
        );
    };
    tokio::join!(
        is_quoted(1, r#"block_endpoints = ["/v1/kv"]"#, "Endpoint is blocked"),
        is_quoted(
            2,
            r#"allow_write_http_from = ["192.0.2.0/24"]"#,
            "Access is restricted"
        ),
    );
}

#[tokio::test]
#[ignore = "restarts a client five times"]
async fn client_in_a_restart_loop_is_named() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let mut client = world.agent(2, &[&world.list([1]).concat()]);
    let restarting = async {
        loop {
            ready(&client).await;
            client.kill().await;
            client.restart();
        }
    };
    let warning = ["restart-loop: within two minutes, agents have restarted: n2"];
    tokio::select! {
        _ = shows(&server, &[], &warning) => {}
        () = restarting => {}
    }
}

#[tokio::test]
async fn dangerous_settings_are_noted() {
    let world = World::new();
    let acl = r#"-hcl=acl { enabled = true default_policy = "deny" tokens { initial_management = "root" agent = "root" } }"#;
    let in_memory = tempfile::tempdir_in("/dev/shm").unwrap();
    let data_dir = format!("-data-dir={}", in_memory.path().display());
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", acl, SOON, &data_dir]);
    let shown = shows(
        &server,
        &["-token=root"],
        &["risky-setup on n1", "is on tmpfs"],
    )
    .await;
    assert!(
        !shown.contains("anonymous") && !shown.contains("servers vote"),
        "{shown}"
    );

    let rules = r#"{"Name": "app", "Rules": "key_prefix \"app/\" { policy = \"write\" }"}"#;
    assert_eq!(server.put("/v1/acl/policy?token=root", rules).await.0, 200);
    let policy = r#"{"Policies": [{"Name": "app"}]}"#;
    let anonymous = "/v1/acl/token/00000000-0000-0000-0000-000000000002?token=root";
    assert_eq!(server.put(anonymous, policy).await.0, 200);
    let second = world.agent(2, &["-server", acl, SOON]);
    let join = format!("/v1/agent/join/{}?token=root", second.addr());
    eventually("the second server is admitted", || async {
        (server.try_put(&join, "").await == Some(200)).then_some(())
    })
    .await;
    let risks = [
        "the anonymous token may write",
        "2 servers vote, but bootstrap_expect is 1",
    ];
    shows(&server, &["-token=root"], &risks).await;
}
