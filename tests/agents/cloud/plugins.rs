//! The plug-ins of `examples`, as an operator uses them.

use axum::http::{HeaderMap, StatusCode};
use serde_json::json;

use super::warns;
use crate::support::{Agent, Output, World, eventually, quorate_with, ready};

pub(super) const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/plugins");

/// Runs a command with the `PATH` on which the plug-ins find Python and jq.
pub(super) async fn run(words: &[&str]) -> Output {
    // The system's Python comes first. On a busy machine, a wrapper such as pyenv's takes longer
    // to start than a plug-in may take to describe itself.
    let path = format!("/usr/bin:{}", std::env::var("PATH").unwrap());
    let output = quorate_with(words, vec![("PATH".to_owned(), path)]).await;
    assert!(!format!("{output:?}").contains("hush"), "{output:?}");
    output
}

/// Makes `script` the plug-in `name` in the world's folder.
pub(super) async fn install(world: &World, name: &str, script: &str) {
    // A file that this process has open for writing could not be run while it starts other agents.
    let mut command = tokio::process::Command::new("install");
    command.args([world.write("script", script), world.path("program")]);
    assert!(command.status().await.unwrap().success());
    let program = world.path(&format!("quorate-provider-{name}"));
    std::fs::rename(world.path("program"), program).unwrap();
}

/// Starts an inventory with one server, and returns its URL.
async fn inventory(world: &World) -> String {
    let list =
        json!([{"id": "1", "ip": world.addr(1), "name": "n1", "role": "server"}]).to_string();
    let answer = move |headers: HeaderMap| async move {
        let is_known = headers
            .get("authorization")
            .is_some_and(|it| it == "Bearer hush");
        is_known.then_some(list).ok_or(StatusCode::UNAUTHORIZED)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(answer)).await });
    url
}

#[tokio::test]
async fn python_plugin_is_validated_and_joined_through_but_never_started_by_the_api() {
    let world = World::new();
    let (url, folder) = (inventory(&world).await, format!("-provider-dir={FOLDER}"));
    let machine = world.write("machine", r#"{"id": "1"}"#);
    let query = format!(
        "provider=inventory urls={url} role=server token=hush machine={}",
        machine.display()
    );
    let checked = run(&["discover", &folder, "-conformance", &query]).await;
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let partial = query.replace(&url, &format!("{url},no-url port=8301"));
    let found = run(&["discover", &folder, "-no-ports", "-explain", &partial]).await;
    assert_eq!(
        (found.code, found.stdout),
        (Some(3), format!("{}\n", world.addr(1)))
    );

    let file = |query: &str| {
        let text = format!("data_dir = \"x\"\nprovider_dir = {FOLDER:?}\nretry_join = [{query:?}]");
        world.write("plugin.hcl", &text).display().to_string()
    };
    let refused = run(&["validate", &file(&query.replace("role", "rol"))]).await;
    assert!(
        refused.stderr.contains("did you mean `role`?"),
        "{refused:?}"
    );
    let _server = world.servers(1, &[]);
    let client = world.agent(2, &[&format!("-config-file={}", file(&query))]);
    ready(&client).await;
    let joined = client
        .put(
            &format!(
                "/v1/agent/join/provider=inventory%20urls={}%20role=server",
                world.addr(1)
            ),
            "",
        )
        .await;
    assert_ne!(joined.0, 200, "{joined:?}");
    let shown = client.get("/v1/agent/self").await.1 + &client.log_text();
    assert!(
        shown.contains("role=server") && !shown.contains("hush"),
        "{shown}"
    );
}

#[tokio::test]
#[ignore = "needs jq"]
async fn shell_plugin_passes_the_conformance_checks() {
    let world = World::new();
    let hosts = world.write(
        "hosts",
        "# server-0\n10.0.0.1 server-1 # first\r\n10.0.0.2\tweb-1\n\n",
    );
    let (folder, query) = (
        format!("-provider-dir={FOLDER}"),
        format!("provider=hosts prefix=server- path={}", hosts.display()),
    );
    let checked = run(&["discover", &folder, "-conformance", &query]).await;
    assert_eq!(checked.code, Some(0), "{checked:?}");
    assert_eq!(
        run(&["discover", &folder, &query]).await.stdout,
        "10.0.0.1\n"
    );
}

#[tokio::test]
async fn server_that_waits_for_a_partial_answer_names_the_missing_part() {
    let world = World::new();
    let query = format!(
        "-retry-join=provider=inventory urls={},no-url role=server token=hush",
        inventory(&world).await
    );
    let server = world.agent(
        1,
        &[
            "-server",
            "-bootstrap-expect=1",
            &format!("-hcl=provider_dir = {FOLDER:?}"),
            &query,
        ],
    );
    assert!(
        server
            .logged("reason=discovery-gaps")
            .await
            .contains("site 2")
    );
}

#[tokio::test]
#[ignore = "waits for a description that hangs"]
async fn agent_starts_although_its_plugin_is_slow_to_describe_itself() {
    let world = World::new();
    let (server, slow) = (&world.servers(1, &[])[0], world.write("slow", ""));
    let script = format!(
        "#!/bin/sh\n[ -e {} ] && sleep 60\nexec {FOLDER}/quorate-provider-hosts \"$@\"\n",
        slow.display()
    );
    install(&world, "slow", &script).await;
    let hosts = world.write("hosts", &format!("{} n1", server.addr()));
    let folder = format!(
        "-hcl=provider_dir = {:?}",
        world.path("").display().to_string()
    );
    let client = world.agent(
        2,
        &[
            &folder,
            &format!(
                "-retry-join=provider=slow prefix=n path={}",
                hosts.display()
            ),
        ],
    );
    client.logged("Quorate agent running!").await;
    std::fs::remove_file(slow).unwrap();
    ready(&client).await;
}

const BROKEN: &str = "#!/bin/sh\necho 'No module named racks' >&2\nexit 1\n";
const FAILED: &str = "join-lookup-failed";

/// A plug-in that takes the secret `key`, and lists the first agent.
fn rack(world: &World, key: &str) -> String {
    let answer = json!({
        "protocol": 1, "finds": "", "keys": [{"name": key, "doc": "", "secret": true}],
        "status": "complete", "instances": [world.addr(1)],
    });
    format!("#!/bin/sh\necho '{answer}'\n")
}

/// Writes a configuration that joins through [`rack`], and returns its path.
fn rack_config(world: &World, key: &str) -> String {
    let config = json!({
        "data_dir": world.path("unused"),
        "provider_dir": world.path(""),
        "retry_join": [format!("provider=rack {key}=hush")],
    });
    world
        .write("rack.json", &config.to_string())
        .display()
        .to_string()
}

#[tokio::test]
async fn broken_plugin_fails_validation_but_is_only_a_warning_for_an_agent() {
    let world = World::new();
    let _server = world.servers(1, &[]);
    let config = rack_config(&world, "pin");
    install(&world, "rack", &rack(&world, "pin")).await;
    let mut client = world.agent(
        2,
        &[
            &format!("-config-file={config}"),
            &format!("-retry-join={}", world.addr(1)),
        ],
    );
    ready(&client).await;

    install(&world, "rack", BROKEN).await;
    let refused = run(&["validate", &config]).await;
    assert_eq!(refused.code, Some(1), "{refused:?}");
    assert!(refused.stderr.contains("No module named"), "{refused:?}");
    reload_until(&client, true).await;

    client.kill().await;
    client.restart();
    ready(&client).await;
    reload_until(&client, true).await;
    assert!(!client.log_text().contains("hush"));

    install(&world, "rack", &rack(&world, "pin")).await;
    reload_until(&client, false).await;
}

/// Reloads until the warning is raised or cleared. A reload within the plug-in's pace gets the
/// previous answer.
async fn reload_until(agent: &Agent, is_raised: bool) {
    eventually("a reload looks the source up", || async {
        assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
        (agent.get("/v1/agent/why").await.1.contains(FAILED) == is_raised).then_some(())
    })
    .await;
}

#[tokio::test]
async fn missing_plugin_is_awaited_and_a_renamed_key_asks_for_a_restart() {
    let world = World::new();
    let _server = world.servers(1, &[]);
    let client = world.agent(
        2,
        &[&format!("-config-file={}", rack_config(&world, "pin"))],
    );
    warns(&client, FAILED, true).await;
    install(&world, "rack", &rack(&world, "pin")).await;
    ready(&client).await;
    warns(&client, FAILED, false).await;

    install(&world, "rack", &rack(&world, "code")).await;
    rack_config(&world, "code");
    reload_until(&client, true).await;
    let why = client.get("/v1/agent/why").await.1;
    assert!(
        why.contains("Restart the agent if a plug-in's keys"),
        "{why}"
    );
}

#[tokio::test]
async fn partial_answer_holds_back_servers_that_have_found_each_other() {
    let world = World::new();
    let query = format!(
        "-retry-join=provider=inventory urls={},no-url role=server token=hush",
        inventory(&world).await
    );
    let folder = format!("-hcl=provider_dir = {FOLDER:?}");
    let flags = ["-server", "-bootstrap-expect=3", &folder, &query];
    let first = world.agent(1, &flags);
    first.logged("reason=discovery-gaps").await;
    let _others = [2, 3].map(|n| world.agent(n, &flags));
    first.sees(3).await;
    eventually("only the source is awaited", || async {
        let (_, why) = first.try_get("/v1/agent/why").await?;
        why.contains("waits for this entry").then_some(())
    })
    .await;
    assert!(!first.log_text().contains("joined cluster"));
}
