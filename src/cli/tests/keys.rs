//! `kv get`, `kv put`, `kv delete`.

use std::io::{Cursor, Write as _};

use quorate_agent::testing::DevAgent;
use quorate_http::testing::serve_fake;
use quorate_http::{Consistency, NodeError};
use quorate_state::Query;
use tempfile::NamedTempFile;

use super::{Captured, done, failed, run, run_in};

#[tokio::test]
async fn get_prints_each_output_form() {
    let agent = DevAgent::start().await;
    let detailed = |key, value, index| {
        format!(
            "\
CreateIndex      {index}
Flags            7
Key              {key}
LockIndex        0
ModifyIndex      {index}
Session          -
Value            {value}
"
        )
    };
    let mode = detailed("app/mode", "blue", agent.set("app/mode", b"blue").await);
    let none = detailed("app/none", "", agent.set("app/none", b"").await);
    let bare = mode.replace("Value            blue", "");
    let both = format!("{mode}\n{none}");
    for (args, stdout) in [
        (&["get", "app/mode"][..], "blue\n"),
        (&["get", "/app/mode"], "blue\n"),
        (&["get", "app/none"], "\n"),
        (&["get", "-base64", "app/mode"], "Ymx1ZQ==\n"),
        (&["get", "-detailed", "app/mode"], &mode),
        (&["get", "-recurse", "app/"], "app/mode:blue\napp/none:\n"),
        (
            &["get", "-recurse", "-base64"],
            "app/mode:Ymx1ZQ==\napp/none:\n",
        ),
        (&["get", "-recurse", "-detailed", "app"], &both),
        (&["get", "-keys"], "app/\n"),
        (&["get", "-keys", "app/"], "app/mode\napp/none\n"),
        (&["get", "-keys", "-recurse", "app"], "app/mode\napp/none\n"),
        (&["get", "-keys", "-recurse", "-detailed", "app/m"], &bare),
        (&["get", "-keys", "gone"], ""),
        (&["get", "-recurse", "gone"], ""),
    ] {
        let args = [&["kv"], args].concat();
        assert_eq!(run(&agent, &args).await, done(stdout), "{args:?}");
    }
}

#[tokio::test]
async fn get_options_reach_agent() {
    let served = serve_fake().await;
    let keys = |prefix: &str, separator: Option<&str>| Query::KvKeys {
        prefix: prefix.to_owned(),
        separator: separator.map(str::to_owned),
    };
    let key = Query::Key {
        key: "a b/ü".to_owned(),
    };
    for (args, query, consistency) in [
        (
            &["-keys", "a"][..],
            keys("a", Some("/")),
            Consistency::Default,
        ),
        (
            &["-keys", "-separator=", "-stale"],
            keys("", None),
            Consistency::Stale,
        ),
        (
            &["-datacenter=dc1", "-stale", "a b/ü"],
            key,
            Consistency::Stale,
        ),
    ] {
        run(&served, &[&["kv", "get"], args].concat()).await;
        let read = served.node.reads.lock().unwrap().pop().unwrap();
        assert_eq!(
            (read.selection.query(), read.consistency),
            (query, consistency),
            "{args:?}"
        );
    }
}

#[tokio::test]
async fn failed_get_prints_reason() {
    let agent = DevAgent::start().await;
    let elsewhere =
        "Error querying Consul agent: Unexpected response code: 500 (No path to datacenter)\n";
    for (args, stderr) in [
        (&["gone"][..], "Error! No key exists at: gone\n"),
        (&[], "Error! Missing KEY argument\n"),
        (&["/"], "Error! Missing KEY argument\n"),
        (&["a", "b"], "Too many arguments (expected 1, got 2)\n"),
        (&["-datacenter=dc2", "a"], elsewhere),
    ] {
        let args = [&["kv", "get"], args].concat();
        assert_eq!(run(&agent, &args).await, failed(stderr), "{args:?}");
    }
    let served = serve_fake().await;
    served.node.fail(NodeError::NoLeader);
    let stderr = "Error querying Consul agent: Unexpected response code: 500 (No cluster leader)\n";
    assert_eq!(run(&served, &["kv", "get", "a"]).await, failed(stderr));
}

#[tokio::test]
async fn write_reaches_the_agent() {
    let agent = DevAgent::start().await;
    let mut file = NamedTempFile::new().unwrap();
    write!(file, "from a file").unwrap();
    let at_file = format!("@{}", file.path().display());
    let index = format!("-modify-index={}", agent.set("a/b", b"old").await);
    for (args, stored) in [
        (&["-cas", index.as_str(), "a/b", "x"][..], "x/0"),
        (&["a/b", "blue"], "blue/0"),
        (&["a/b"], "/0"),
        (&["a/b", &at_file], "from a file/0"),
        (&["a/b", ""], "/0"),
        (&["-base64", "a/b", "Ymx1ZQ=="], "blue/0"),
        (&["-flags=7", "a/b", "x"], "x/7"),
    ] {
        let args = [&["kv", "put"], args].concat();
        let ran = run(&agent, &args).await;
        assert_eq!(ran, done("Success! Data written to: a/b\n"), "{args:?}");
        assert_eq!(agent.keys().await, [format!("a/b={stored}")], "{args:?}");
    }
    // Without an index, `-cas` only creates.
    for (key, code) in [("a/b", 1), ("new", 0)] {
        assert_eq!(
            run(&agent, &["kv", "put", "-cas", key, "x"]).await.code,
            code
        );
    }
}

#[tokio::test]
async fn value_is_read_from_standard_input() {
    let agent = DevAgent::start().await;
    let addr = agent.addr.to_string();
    let (mut world, captured) = Captured::world([("QUORATE_HTTP_ADDR", addr.as_str())]);
    world.stdin = Box::new(Cursor::new(b"piped\n".to_vec()));
    let ran = run_in(world, captured, &["kv", "put", "k", "-"]).await;
    assert_eq!(ran, done("Success! Data written to: k\n"));
    assert_eq!(agent.keys().await, ["k=piped\n/0"]);
}

#[tokio::test]
async fn failed_put_prints_reason() {
    let agent = DevAgent::start().await;
    let too_long = NamedTempFile::new().unwrap();
    too_long.as_file().set_len(600_000).unwrap();
    let too_long = format!("@{}", too_long.path().display());
    let refused = "Error! Failed writing data: Unexpected response code: 413 (Request body(600000 \
                   bytes) too large, max size: 524288 bytes. See the setting \
                   limits.kv_max_value_size.)\n";
    let unreadable =
        "Error! Failed to read file /nowhere/file: No such file or directory (os error 2)\n";
    let mismatch = "Error! Did not write to a: CAS failed\n";
    for (args, stderr) in [
        (&[][..], "Error! Missing KEY argument\n"),
        (
            &["a", "b", "c"],
            "Too many arguments (expected 1 or 2, got 3)\n",
        ),
        (&["a", "@/nowhere/file"], unreadable),
        (&["-cas", "-modify-index=3", "a", "x"], mismatch),
        (&["a", &too_long], refused),
    ] {
        let args = [&["kv", "put"], args].concat();
        assert_eq!(run(&agent, &args).await, failed(stderr), "{args:?}");
    }
    let ran = run(&agent, &["kv", "put", "-base64", "a", "%"]).await;
    assert_eq!(ran.code, 1);
    assert!(
        ran.stderr
            .starts_with("Error! Cannot base 64 decode data: "),
        "{}",
        ran.stderr
    );
}

#[tokio::test]
async fn deletion_reaches_the_agent() {
    let agent = DevAgent::start().await;
    for key in ["a", "c/1", "c/2", "d"] {
        agent.set(key, b"").await;
    }
    let index = format!("-modify-index={}", agent.set("b", b"").await);
    for (args, what, left) in [
        (&["a"][..], "key: a", 4),
        (&["-cas", &index, "b"], "key: b", 3),
        (&["-recurse", "c/"], "keys with prefix: c/", 1),
        (&["-all"], "all keys", 0),
    ] {
        let args = [&["kv", "delete"], args].concat();
        let stdout = format!("Success! Deleted {what}\n");
        assert_eq!(run(&agent, &args).await, done(&stdout), "{args:?}");
        assert_eq!(agent.keys().await.len(), left, "{args:?}");
    }
}

#[tokio::test]
async fn what_an_unset_variable_leaves_changes_nothing() {
    let agent = DevAgent::start().await;
    agent.set("app/a", b"old").await;
    let (before, entries) = (agent.keys().await, r#"[{"key": "a", "value": "bmV3"}]"#);
    for args in [
        &["delete", "-recurse"][..],
        &["delete", "-recurse", ""],
        &["delete", "-recurse", "-literal", ""],
        &["delete", "-recurse", "/"],
        &["delete", "-recurse", "//"],
        &["delete", "-recurse", "/app"],
        &["delete", "/app/a"],
        &["put", "/app/a", "new"],
        &["import", "-prefix=/app", entries],
        &["import", "-prefix=", entries],
    ] {
        let ran = run(&agent, &[&["kv"], args].concat()).await;
        assert_ne!(ran.code, 0, "{args:?}");
        assert_eq!(agent.keys().await, before, "{args:?}");
    }
}

#[tokio::test]
async fn key_with_a_leading_slash_is_imported_exactly_and_stays_reachable() {
    let agent = DevAgent::start().await;
    let entries = r#"[{"key": "/a", "value": "b25l"}, {"key": "a", "value": "dHdv"}]"#;
    let kv = async |args: &[&str]| run(&agent, &[&["kv"], args].concat()).await;
    assert_eq!(kv(&["import", entries]).await.code, 0);
    assert_eq!(kv(&["get", "-literal", "/a"]).await, done("one\n"));
    assert_eq!(kv(&["put", "-literal", "/a", "three"]).await.code, 0);
    assert_eq!(agent.keys().await, ["/a=three/0", "a=two/0"]);
    assert_eq!(kv(&["delete", "-literal", "/a"]).await.code, 0);
    assert_eq!(kv(&["get", "-literal", "/a"]).await.code, 1);
    assert_eq!(agent.keys().await, ["a=two/0"]);
}

#[tokio::test]
async fn invalid_or_failed_delete_prints_reason() {
    let agent = DevAgent::start().await;
    agent.set("a", b"kept").await;
    let no_index =
        "Cannot delete a key that does not exist. Provide a -modify-index greater than than 0.\n";
    let both = &["-recurse", "-cas", "-modify-index=1", "a"];
    for (args, stderr) in [
        (&[][..], "Error! Missing KEY argument\n"),
        (&["a", "b"], "Too many arguments (expected 1, got 2)\n"),
        (&["-cas", "a"], no_index),
        (
            &["-modify-index=1", "a"],
            "Cannot specify -modify-index without -cas!\n",
        ),
        (both, "Cannot specify both -cas and -recurse!\n"),
    ] {
        let args = [&["kv", "delete"], args].concat();
        assert_eq!(run(&agent, &args).await, failed(stderr), "{args:?}");
    }
    assert_eq!(agent.keys().await, ["a=kept/7"]);
    let args = ["kv", "delete", "-cas", "-modify-index=1", "a"];
    let stderr = "Error! Did not delete key a: CAS failed\n";
    assert_eq!(run(&agent, &args).await, failed(stderr));
}

#[tokio::test]
async fn write_that_may_still_be_applied_is_not_called_undone() {
    let served = serve_fake().await;
    served.node.fail(NodeError::Failed("timed out".to_owned()));
    for (args, stderr) in [
        (&["delete", "-recurse", "a"][..], "Error deleting prefix a"),
        (&["put", "-cas", "a", "x"], "Error! Failed writing data"),
    ] {
        let stderr = format!("{stderr}: Unexpected response code: 500 (timed out)\n");
        assert_eq!(
            run(&served, &[&["kv"], args].concat()).await,
            failed(&stderr)
        );
    }
}
