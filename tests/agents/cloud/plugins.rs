//! The plug-ins of `examples`, as an operator uses them.

use axum::http::{HeaderMap, StatusCode};
use serde_json::json;

use crate::support::{Output, World, quorate_with, ready};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/plugins");

/// Runs a command with the `PATH` on which the plug-ins find Python and jq.
async fn run(words: &[&str]) -> Output {
    let output = quorate_with(
        words,
        vec![("PATH".to_owned(), std::env::var("PATH").unwrap())],
    )
    .await;
    assert!(!format!("{output:?}").contains("hush"), "{output:?}");
    output
}

/// Starts an inventory with one server, and returns its URL.
async fn inventory(world: &World) -> String {
    let list = json!([{"ip": world.addr(1), "name": "n1", "role": "server"}]).to_string();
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
    let query = format!("provider=inventory urls={url} role=server token=hush");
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
    // A file that this process has open for writing could not be run while it starts other agents.
    let program = world.path("quorate-provider-slow");
    let mut install = tokio::process::Command::new("install");
    assert!(
        install
            .args([&world.write("script", &script), &program])
            .status()
            .await
            .unwrap()
            .success()
    );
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
