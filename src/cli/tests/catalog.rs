//! The commands on the catalog, events, exports and watches.

use quorate_agent::testing::DevAgent;
use quorate_http::testing::get;
use serde_json::{Value, json};

use super::{done, failed, run};

#[tokio::test]
async fn nodes_and_services_are_listed_in_columns() {
    let agent = DevAgent::start().await;
    let short = "Node    ID        Address    DC\nserver  00000000  127.0.0.1  dc1\n";
    assert_eq!(run(&agent, &["catalog", "nodes"]).await, done(short));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "Node == server\n").unwrap();
    let filter = format!("-filter=@{}", file.path().display());
    for flag in [&filter, "-service="] {
        assert_eq!(run(&agent, &["catalog", "nodes", flag]).await, done(short));
    }
    let detailed = run(&agent, &["catalog", "nodes", "-detailed"]).await.stdout;
    assert!(
        detailed.contains("00000000-0000-0000-0000-000000000001"),
        "{detailed}"
    );
    assert!(detailed.trim_end().ends_with("rack=a"), "{detailed}");
    let none = run(&agent, &["catalog", "nodes", "-node-meta=rack=b"]).await;
    let text = "No nodes match the given query - try expanding your search.\n";
    assert_eq!((none.code, none.stderr.as_str()), (0, text));
    assert_eq!(
        run(&agent, &["catalog", "services", "-node="]).await,
        done("consul\n")
    );
    let none = run(&agent, &["catalog", "services", "-node-meta=rack=b"]).await;
    assert!(none.stderr.starts_with("No services match"), "{none:?}");
    assert_eq!(
        run(&agent, &["catalog", "datacenters"]).await,
        done("dc1\n")
    );
}

#[tokio::test]
async fn named_ports_come_from_a_flag_a_list_or_repeated_blocks() {
    let (agent, folder) = (DevAgent::start().await, tempfile::tempdir().unwrap());
    let file = folder.path().join("services.hcl");
    let services = r#"
        service {
          name = "list"
          ports = [{ name = "http", port = 80, default = true }, { name = "grpc", port = 81 }]
        }
        service {
          name = "blocks"
          Ports { name = "http", port = 80, default = true }
          Ports { name = "grpc", port = 81 }
        }"#;
    std::fs::write(&file, services).unwrap();
    let flags = [
        "services",
        "register",
        "-name=flag",
        "-ports=http:80,grpc:81",
    ];
    assert_eq!(
        run(&agent, &flags).await,
        done("Registered service: flag\n")
    );
    let from_file = run(&agent, &["services", "register", file.to_str().unwrap()]).await;
    assert_eq!(from_file.code, 0, "{from_file:?}");
    for name in ["flag", "list", "blocks"] {
        let seen = get(&agent, &format!("/v1/agent/service/{name}")).await;
        assert_eq!(
            serde_json::from_str::<Value>(&seen.body).unwrap()["Ports"],
            json!([
                {"Name": "http", "Port": 80, "Default": true},
                {"Name": "grpc", "Port": 81, "Default": false},
            ]),
            "{name}"
        );
    }
}

#[tokio::test]
async fn exported_keys_import_under_prefix() {
    let agent = DevAgent::start().await;
    agent.set("app/mode", b"blue").await;
    let exported = run(&agent, &["kv", "export", "app/"]).await.stdout;
    let wanted = "[\n\t{\n\t\t\"key\": \"app/mode\",\n\t\t\"flags\": 7,\n\t\t\"value\": \"Ymx1ZQ==\"\n\t}\n]\n";
    assert_eq!(exported, wanted);
    let imported = run(&agent, &["kv", "import", "-prefix=copy", &exported]).await;
    assert_eq!(imported, done("Imported: copy/app/mode\n"));
    assert_eq!(
        run(&agent, &["kv", "get", "copy/app/mode"]).await,
        done("blue\n")
    );
    let wrong = run(&agent, &["kv", "import", "x"]).await;
    assert!(
        wrong.stderr.starts_with("Cannot unmarshal data: "),
        "{wrong:?}"
    );
}

#[tokio::test]
async fn import_accepts_any_case_null_and_line_breaks() {
    let agent = DevAgent::start().await;
    let data = r#"[{"Key":"b","Flags":null,"Value":null},{"key":"d","VALUE":"Y\nQ=="}]"#;
    let imported = run(&agent, &["kv", "import", data]).await;
    assert_eq!(imported, done("Imported: b\nImported: d\n"));
    assert_eq!(run(&agent, &["kv", "get", "d"]).await, done("a\n"));
}

#[tokio::test]
async fn import_writes_nothing_after_a_mistake_and_stops_at_a_refused_key() {
    let agent = DevAgent::with(&["--hcl=limits { kv_max_value_size = 3 }"]).await;
    let entries = |last: &str| {
        format!(r#"[{{"key": "a"}}, {{"key": "b", "value": "{last}"}}, {{"key": "c"}}]"#)
    };
    let damaged = run(&agent, &["kv", "import", &entries("?")]).await;
    assert!(damaged.stderr.contains("key b is no base64"), "{damaged:?}");
    assert!(agent.keys().await.is_empty());
    let refused = run(&agent, &["kv", "import", &entries("bG9uZw==")]).await;
    assert!(refused.stderr.contains("for key b"), "{refused:?}");
    assert_eq!(refused.stdout, "Imported: a\n");
    assert_eq!(agent.keys().await.len(), 1);
}

#[tokio::test]
async fn event_needs_a_name_and_a_watch_a_type() {
    let agent = DevAgent::start().await;
    let fired = run(&agent, &["event", "-name=deploy", "now"]).await;
    assert!(fired.stdout.starts_with("Event ID: "), "{fired:?}");
    let text = "Cannot provide tag filter without service filter.\n";
    assert_eq!(
        run(&agent, &["event", "-name=a", "-tag=b"]).await,
        failed(text)
    );
    for (args, text) in [
        (&["watch"][..], "Watch type must be specified\n"),
        (&["watch", "-type=x"], "Unsupported watch type: x\n"),
        (
            &["watch", "-type=key"],
            "Must specify a single key to watch\n",
        ),
        (&["event"], "Event name must be specified\n"),
        (
            &["lock", "a"],
            "Key prefix and child command must be specified\n",
        ),
        (
            &["maint", "-enable", "-disable"],
            "Only one of -enable or -disable may be provided\n",
        ),
    ] {
        let ran = run(&agent, args).await;
        assert!(
            ran.code == 1 && ran.stderr.starts_with(text),
            "{args:?}: {ran:?}"
        );
    }
    agent.set("a", b"1").await;
    let seen = run(&agent, &["watch", "-type=key", "-key=a"]).await.stdout;
    assert!(seen.contains("\"Value\": \"MQ==\""), "{seen}");
}

#[tokio::test]
async fn lock_runs_program_and_deletes_key() {
    let agent = DevAgent::start().await;
    let args = [
        "lock",
        "-child-exit-code",
        "job",
        "test \"$CONSUL_LOCK_HELD\" = true",
    ];
    assert_eq!(run(&agent, &args).await, done(""));
    assert_eq!(
        run(&agent, &["kv", "get", "-keys"]).await,
        done(""),
        "the key is gone"
    );
    let ran = run(&agent, &["lock", "job", "exit 7"]).await;
    assert_eq!(ran.code, 2, "{ran:?}");
    let ran = run(&agent, &["lock", "-child-exit-code=false", "job", "exit 7"]).await;
    assert_eq!(ran.code, 0, "{ran:?}");
}
