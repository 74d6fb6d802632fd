//! Keys: reading, writing, deleting, waiting.

use std::time::Duration;

use super::{assert_rows, get, send};
use crate::testing::DevAgent;

#[tokio::test]
async fn key_is_read_in_each_form() {
    let agent = DevAgent::start().await;
    let entry = |key, value, index| {
        format!(
            r#"{{"LockIndex":0,"Key":"{key}","Flags":7,"Value":{value},"CreateIndex":{index},"ModifyIndex":{index}}}"#
        )
    };
    let mode = entry(
        "app/mode",
        r#""Ymx1ZQ==""#,
        agent.set("app/mode", b"blue").await,
    );
    let none = entry("app/none", "null", agent.set("app/none", b"").await);
    let both = format!("[{mode},{none}]");
    let (mode, none) = (format!("[{mode}]"), format!("[{none}]"));
    let rows = [
        ("GET /v1/kv/app/mode", 200, mode.as_str()),
        ("GET /v1/kv/app%2Fmode", 200, &mode),
        ("GET /v1/kv/app/none", 200, &none),
        ("GET /v1/kv/app/mode?raw", 200, "blue"),
        ("GET /v1/kv/app/?recurse", 200, &both),
        ("GET /v1/kv/?recurse&raw", 200, &both),
        ("GET /v1/kv/app?keys", 200, r#"["app/mode","app/none"]"#),
        ("GET /v1/kv/?keys", 200, r#"["app/mode","app/none"]"#),
        ("GET /v1/kv/gone", 404, ""),
        ("GET /v1/kv/gone?raw", 404, ""),
        ("GET /v1/kv/gone?recurse", 404, ""),
        ("GET /v1/kv/gone?keys", 404, ""),
        ("GET /v1/kv/", 400, "Missing key name"),
        ("GET /v1/kv/?raw", 400, "Missing key name"),
    ];
    assert_rows(&agent, &rows).await;
    let pretty = get(&agent, "/v1/kv/app?keys&pretty").await;
    assert_eq!(pretty.body, "[\n    \"app/mode\",\n    \"app/none\"\n]\n");
}

#[tokio::test]
async fn separator_is_taken_in_both_spellings_and_an_empty_one_is_none() {
    let agent = DevAgent::start().await;
    agent.set("a/b//cxdye", b"").await;
    for (params, wanted) in [
        ("keys", "a/b//cxdye"),
        ("keys&separator=", "a/b//cxdye"),
        ("keys&separator=/", "a/"),
        ("keys&separator=%2F%2F", "a/b//"),
        ("keys&seperator=x", "a/b//cx"),
        ("keys&seperator=x&separator=y", "a/b//cxdy"),
    ] {
        let seen = get(&agent, &format!("/v1/kv/a?{params}")).await;
        assert_eq!(seen.body, format!("[{wanted:?}]"), "{params}");
    }
}

#[tokio::test]
async fn keys_of_empty_root_is_empty_list() {
    let agent = DevAgent::start().await;
    let rows = [
        ("GET /v1/kv/?keys", 200, "[]"),
        ("GET /v1/kv/?recurse", 404, ""),
    ];
    assert_rows(&agent, &rows).await;
}

#[tokio::test]
async fn read_has_freshness_headers_even_if_not_found() {
    let agent = DevAgent::start().await;
    let index = agent.set("a", b"1").await;
    for (target, effective) in [
        ("/v1/kv/a", "leader"),
        ("/v1/kv/a?stale", "stale"),
        ("/v1/kv/a?consistent", "consistent"),
        ("/v1/kv/gone", "leader"),
        ("/v1/catalog/nodes", "leader"),
    ] {
        let seen = get(&agent, target).await;
        let found = [
            seen.header("x-consul-knownleader"),
            seen.header("x-consul-lastcontact"),
            seen.header("x-consul-effective-consistency"),
        ];
        assert_eq!(found, ["true", "0", effective], "{target}");
        // The nodes were written before the key, and have an index of their own.
        let found: u64 = seen.header("x-consul-index").parse().unwrap();
        assert_eq!(found == index, target.starts_with("/v1/kv/"), "{target}");
    }
    let raw = get(&agent, "/v1/kv/a?raw").await;
    assert_eq!(raw.header("content-type"), "text/plain");
    assert_eq!(raw.header("x-content-type-options"), "nosniff");
    assert_eq!(raw.header("content-security-policy"), "sandbox");
    let json = get(&agent, "/v1/kv/a").await;
    assert_eq!(json.header("content-type"), "application/json");
    let text = "Cannot specify ?stale with ?consistent, conflicting semantics.";
    let rows = [("GET /v1/kv/a?stale&consistent", 400, text)];
    assert_rows(&agent, &rows).await;
}

#[tokio::test]
async fn write_is_stored_as_it_was_sent() {
    let agent = DevAgent::start().await;
    let index = agent.set("x", b"old").await;
    let (odd, slashes) = ("a b/é=v/18446744073709551615", "/x//y=v/0");
    let replace = format!("PUT /v1/kv/x?cas={index}");
    let stale = format!("DELETE /v1/kv/x?cas={index}");
    for (request, answer, keys) in [
        ("PUT /v1/kv/x?cas=0", "false", &["x=old/7"][..]),
        (replace.as_str(), "true", &["x=v/0"]),
        (stale.as_str(), "false", &["x=v/0"]),
        ("DELETE /v1/kv/x", "true", &[]),
        ("PUT /v1/kv//x//y?cas=0", "true", &[slashes]),
        (
            "PUT /v1/kv/a%20b/%C3%A9?flags=18446744073709551615",
            "true",
            &[slashes, odd],
        ),
        ("DELETE /v1/kv/a%20b/?recurse", "true", &[slashes]),
        ("DELETE /v1/kv/?recurse", "true", &[]),
    ] {
        let seen = send(&agent, request, "v").await;
        assert_eq!(
            (seen.status, seen.body.as_str()),
            (200, answer),
            "{request}"
        );
        assert_eq!(agent.keys().await, keys, "{request}");
    }
}

#[tokio::test]
async fn invalid_write_is_rejected_and_changes_nothing() {
    let agent = DevAgent::start().await;
    agent.set("a", b"kept").await;
    let rows = [
        ("PUT /v1/kv/", 400, "Missing key name"),
        ("DELETE /v1/kv/", 400, "Missing key name"),
        (
            "DELETE /v1/kv/a?recurse&cas=1",
            400,
            "Conflicting flags: cas=1&recurse",
        ),
        (
            "PUT /v1/kv/a?cas=",
            400,
            "Invalid cas: \"\" is not a whole number",
        ),
        (
            "PUT /v1/kv/a?cas=%2B1",
            400,
            "Invalid cas: \"+1\" is not a whole number",
        ),
        (
            "PUT /v1/kv/a?flags=-1",
            400,
            "Invalid flags: \"-1\" is not a whole number",
        ),
        ("PUT /v1/kv/a?dc=other", 500, "No path to datacenter"),
        (
            "GET /v1/status/leader?dc=dc1&datacenter=dc2",
            500,
            "No path to datacenter",
        ),
        ("GET /v1/kv/a?index=x", 400, "Invalid index"),
        ("GET /v1/kv/a?index=-1", 400, "Invalid index"),
        ("GET /v1/kv/a?wait=10", 400, "Invalid wait time"),
        ("GET /v1/kv/a?index=1&wait=soon", 400, "Invalid wait time"),
    ];
    assert_rows(&agent, &rows).await;
    assert_eq!(agent.keys().await, ["a=kept/7"]);
}

#[tokio::test]
async fn blocking_read_returns_when_its_own_key_changes() {
    let agent = DevAgent::start().await;
    agent.set("a", b"old").await;
    // A doubled slash reads two keys.
    for (path, key) in [("a", "a"), ("p//a", "p/a"), ("q//a", "q//a")] {
        let first = get(&agent, &format!("/v1/kv/{path}")).await;
        let target = format!("/v1/kv/{path}?raw&index={}", first.header("x-consul-index"));
        let mut waiting = Box::pin(get(&agent, &target));
        for other in ["b", "c"] {
            let early = tokio::time::timeout(Duration::from_millis(50), &mut waiting).await;
            assert!(early.is_err(), "{path}: {early:?}");
            // An absent key has the index of the table, which any write moves.
            if path == "a" {
                agent.set(other, b"").await;
            }
        }
        let index = agent.set(key, b"new").await.to_string();
        let seen = waiting.await;
        assert_eq!(
            (seen.body.as_str(), seen.header("x-consul-index")),
            ("new", index.as_str())
        );
    }
}

#[tokio::test]
async fn only_an_empty_folder_wakes_for_a_write_below_its_parent() {
    let agent = DevAgent::start().await;
    agent.set("other/full/a", b"").await;
    agent.set("config/full/a", b"").await;
    let index = agent.set("config/shop/colour", b"red").await;
    let block = |path: &str| {
        let (agent, target) = (&agent, format!("/v1/kv/{path}&index={index}"));
        Box::pin(async move { get(agent, &target).await })
    };
    let woken = ["config/application/?recurse", "config/app.yml?keys"];
    let asleep = [
        "config/full/?recurse",
        "config/a?",
        "other/a/?keys",
        "a/?keys",
    ];
    let mut woken = futures_util::future::join_all(woken.map(block));
    let mut asleep = futures_util::future::select_all(asleep.map(block));
    let early = futures_util::future::select(&mut woken, &mut asleep);
    let early = tokio::time::timeout(Duration::from_secs(2), early).await;
    assert!(early.is_err());
    drop(early);
    let index = agent.set("config/shop/colour", b"blue").await.to_string();
    let woken = tokio::time::timeout(Duration::from_secs(30), woken).await;
    for seen in woken.unwrap() {
        assert_eq!((seen.status, seen.header("x-consul-index")), (404, &*index));
    }
    let late = tokio::time::timeout(Duration::from_millis(200), asleep).await;
    assert!(late.is_err());
}

#[tokio::test]
async fn blocking_read_times_out_with_unchanged_value() {
    let agent = DevAgent::start().await;
    let index = agent.set("a", b"1").await.to_string();
    let seen = get(&agent, &format!("/v1/kv/a?raw&index={index}&wait=1ms")).await;
    assert_eq!(
        (seen.body.as_str(), seen.header("x-consul-index")),
        ("1", index.as_str())
    );
}
