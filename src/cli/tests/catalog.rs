//! The commands on the catalog, events, exports and watches.

use std::collections::BTreeMap;

use super::{done, failed, run};
use crate::http::fake::serve_fake;
use crate::state::{Command, NodeInfo, Registration, SERF_HEALTH};
use crate::types::{Check, Health};

#[tokio::test]
async fn nodes_and_services_are_listed_in_columns() {
    let served = serve_fake().await;
    served.node.applies_writes();
    let short = "Node  ID        Address    DC\ns1    00000000  192.0.2.1  dc1\n";
    assert_eq!(run(&served, &["catalog", "nodes"]).await, done(short));
    let detailed = run(&served, &["catalog", "nodes", "-detailed"])
        .await
        .stdout;
    assert!(
        detailed.contains("00000000-0000-0000-0000-000000000001"),
        "{detailed}"
    );
    assert!(detailed.trim_end().ends_with("rack=a"), "{detailed}");
    let none = run(&served, &["catalog", "nodes", "-node-meta=rack=b"]).await;
    let text = "No nodes match the given query - try expanding your search.\n";
    assert_eq!((none.code, none.stderr.as_str()), (0, text));
    let none = run(&served, &["catalog", "services"]).await;
    assert!(none.stderr.starts_with("No services match"), "{none:?}");
    assert_eq!(
        run(&served, &["catalog", "datacenters"]).await,
        done("dc1\n")
    );
}

#[tokio::test]
async fn exported_keys_import_under_prefix() {
    let served = serve_fake().await;
    served.node.applies_writes();
    served.node.set("app/mode", b"blue");
    let exported = run(&served, &["kv", "export", "app/"]).await.stdout;
    let wanted = "[\n\t{\n\t\t\"key\": \"app/mode\",\n\t\t\"flags\": 7,\n\t\t\"value\": \"Ymx1ZQ==\"\n\t}\n]\n";
    assert_eq!(exported, wanted);
    let imported = run(&served, &["kv", "import", "-prefix=copy", &exported]).await;
    assert_eq!(imported, done("Imported: copy/app/mode\n"));
    assert_eq!(
        run(&served, &["kv", "get", "copy/app/mode"]).await,
        done("blue\n")
    );
    let wrong = run(&served, &["kv", "import", "x"]).await;
    assert!(
        wrong.stderr.starts_with("Cannot unmarshal data: "),
        "{wrong:?}"
    );
}

#[tokio::test]
async fn import_accepts_any_case_null_and_line_breaks() {
    let served = serve_fake().await;
    served.node.applies_writes();
    let data = r#"[{"Key":"b","Flags":null,"Value":null},{"key":"d","VALUE":"Y\nQ=="}]"#;
    let imported = run(&served, &["kv", "import", data]).await;
    assert_eq!(imported, done("Imported: b\nImported: d\n"));
    assert_eq!(run(&served, &["kv", "get", "d"]).await, done("a\n"));
}

#[tokio::test]
async fn event_needs_a_name_and_a_watch_a_type() {
    let served = serve_fake().await;
    served.node.applies_writes();
    let fired = run(&served, &["event", "-name=deploy", "now"]).await;
    assert!(fired.stdout.starts_with("Event ID: "), "{fired:?}");
    let text = "Cannot provide tag filter without service filter.\n";
    assert_eq!(
        run(&served, &["event", "-name=a", "-tag=b"]).await,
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
        let ran = run(&served, args).await;
        assert!(
            ran.code == 1 && ran.stderr.starts_with(text),
            "{args:?}: {ran:?}"
        );
    }
    served.node.set("a", b"1");
    let seen = run(&served, &["watch", "-type=key", "-key=a"]).await.stdout;
    assert!(seen.contains("\"Value\": \"MQ==\""), "{seen}");
}

/// The check on which sessions depend, as a leader writes it.
fn serf_health() -> Command {
    Command::Register(vec![Registration {
        node: NodeInfo {
            id: None,
            name: "s1".parse().unwrap(),
            address: "192.0.2.1".to_owned(),
            datacenter: "dc1".to_owned(),
            tagged_addresses: BTreeMap::new(),
            meta: BTreeMap::new(),
            locality: None,
        },
        skip_node_update: true,
        service: None,
        checks: vec![Check {
            id: SERF_HEALTH.to_owned(),
            status: Health::Passing,
            ..Check::default()
        }],
    }])
}

#[tokio::test]
async fn lock_runs_program_and_deletes_key() {
    let served = serve_fake().await;
    served.node.applies_writes();
    served.node.change(&serf_health());
    let args = [
        "lock",
        "-child-exit-code",
        "job",
        "test \"$CONSUL_LOCK_HELD\" = true",
    ];
    assert_eq!(run(&served, &args).await, done(""));
    assert_eq!(
        run(&served, &["kv", "get", "-keys"]).await,
        done(""),
        "the key is gone"
    );
    let ran = run(&served, &["lock", "-child-exit-code", "job", "exit 7"]).await;
    assert_eq!(ran.code, 2, "{ran:?}");
}
