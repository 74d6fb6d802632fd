//! A cluster whose only cloud is the Python example.

use serde_json::{Value, json};

use super::plugins::{FOLDER, install, run};
use super::{WEB, warns, web_is};
use crate::agents::recovery::backups::{Site, back_up, explains, first_answer};
use crate::support::{Agent, World, eventually};

const ENABLED: &str = "-hcl=cloud { enabled = true }";

/// Replaces a file at once, because the plug-in may be reading it.
fn publish(world: &World, name: &str, content: &Value) -> String {
    let path = world.path(name);
    std::fs::rename(world.write("next", &content.to_string()), &path).unwrap();
    path.display().to_string()
}

/// Lists the servers 1, 2 and so on with these states.
fn list(world: &World, states: &[&str]) {
    let machines = (1..).zip(states).map(|(n, state)| {
json!({"id": format!("m{n}"), "ip": world.addr(n), "name": "", "role": "server", "state": state})
});
    publish(world, "inventory", &machines.collect());
}

/// Sets up machine `n`, and returns the flags with which a server on it uses the plug-in.
/// They are the same for all, because another `retry_join` would mean another cluster.
fn server_flags(world: &World, n: u8) -> [String; 2] {
    let id = format!("m{n}");
    let machine = publish(world, "machine", &json!({"id": id}));
    let inventory = world.path("inventory").display().to_string();
    [
        format!("-hcl=provider_dir = {FOLDER:?}"),
        format!(
            "-retry-join=provider=inventory role=server urls=file://{inventory} machine={machine}"
        ),
    ]
}

async fn server(site: &Site, n: u8) -> Agent {
    let [folder, join] = server_flags(&site.world, n);
    let restores = "-hcl=backup { restore_at_bootstrap = true }";
    let server = site.server_with(
        n,
        &[
            "-bootstrap-expect=1",
            restores,
            ENABLED,
            WEB,
            &folder,
            &join,
        ],
    );
    server.logged("learnt the place of this machine").await;
    server
}

#[tokio::test]
async fn preflight_makes_all_calls_of_a_plugin() {
    let world = World::new();
    list(&world, &["running"]);
    let flags = [&world.flags(1)[1..], &server_flags(&world, 1)].concat();
    let mut words = vec!["preflight", "-server", ENABLED];
    words.extend(flags.iter().map(String::as_str));
    let output = run(&words).await;
    for wanted in [
        "m1 of inventory",
        "nothing is announced",
        "denies an invented one",
    ] {
        assert!(output.stdout.contains(wanted), "{output:?}");
    }
}

#[tokio::test]
#[ignore = "waits for the plug-in to deny a machine for long enough"]
async fn client_without_credentials_drains_on_a_notice_and_is_removed() {
    let site = Site::new();
    let world = &site.world;
    list(world, &["running"]);
    let server = server(&site, 1).await;
    let machine = publish(world, "m2", &json!({"id": "m2", "zone": "z2"}));
    let cloud = format!(
        r#"-hcl=provider_dir = "{}" cloud {{ provider = "inventory" }}"#,
        world.path("").display()
    );
    install(world, "inventory", "#!/bin/sh\nexit 1\n").await;
    let env = vec![("INVENTORY_MACHINE".to_owned(), machine)];
    let mut client = world.agent_in(2, &[ENABLED, WEB, &cloud, &world.list([1])[0]], env);
    warns(&client, "cloud-metadata-unread", true).await;
    let script = std::fs::read_to_string(format!("{FOLDER}/quorate-provider-inventory")).unwrap();
    install(world, "inventory", &script).await;
    eventually("the catalog has the client's zone", || async {
        let (_, node) = server.try_get("/v1/catalog/node/n2").await?;
        node.contains("z2").then_some(())
    })
    .await;
    web_is(&server, &[&server, &client]).await;

    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    publish(world, "m2", &json!({"id": "m2", "ends_at": now + 140}));
    web_is(&server, &[&server]).await;
    warns(&client, "deletion", true).await;
    client.kill().await;
    crate::support::within(
        std::time::Duration::from_secs(90),
        "the client is removed",
        || async { (server.catalog().await == ["n1"]).then_some(()) },
    )
    .await;
}

#[tokio::test]
#[ignore = "waits for the plug-in's second answer, and for an objection"]
async fn new_server_restores_once_the_plugin_reports_the_old_ones_terminated() {
    let site = Site::new();
    let mut old = server(&site, 1).await;
    // The cluster forms only now, so its first record in the store names the machine.
    list(&site.world, &["running"]);
    old.led().await;
    back_up(&old, "k", "kept").await;
    old.kill().await;

    list(&site.world, &["stopped", "running", "stopped"]);
    let new = server(&site, 2).await;
    explains(&new, &["still exist", "n1 (m1)", "may lack the tag"]).await;
    list(&site.world, &["terminated", "running", "stopped"]);
    explains(&new, &["running or stopped: m3"]).await;
    list(&site.world, &["terminated", "running"]);
    assert_eq!(first_answer(&new, "k").await, "kept");
}
