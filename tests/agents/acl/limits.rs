//! A program that runs away meets the quota and its rate, and shows in the report and the audit log.

use super::*;

use crate::support::{STEADY, leader_and_others, quorate_with, ready};

/// Runs a command that has to succeed, and returns all that it prints.
async fn run(at: &Agent, words: &[&str]) -> String {
    let variables = [
        ("CONSUL_HTTP_ADDR", at.url("")),
        ("CONSUL_HTTP_TOKEN", ROOT.to_owned()),
    ];
    let output = quorate_with(
        words,
        variables
            .map(|(name, value)| (name.to_owned(), value))
            .into(),
    )
    .await;
    assert_eq!(output.code, Some(0), "{output:?}");
    output.stdout + &output.stderr
}

fn accessor(token: &Token) -> &str {
    token.path.rsplit('/').next().unwrap()
}

/// Writes new keys of 64 KiB until one is refused.
async fn flood(at: &Agent, token: &Token) -> Reply {
    let value = json!("x".repeat(64 << 10));
    for n in 0..1_000 {
        let reply = send(
            at,
            &token.secret,
            "PUT",
            &format!("kv/app/flood/{n}"),
            &value,
        )
        .await;
        if reply.status != 200 {
            return reply;
        }
    }
    panic!("64 MiB were accepted");
}

pub(super) async fn warning(at: &Agent, token: &str, code: &str) -> Option<String> {
    let why = get(at, token, "agent/why").await.json();
    let mut all = why["Warnings"].as_array()?.iter();
    Some(
        all.find(|warning| warning["Code"] == code)?["Line"]
            .as_str()?
            .to_owned(),
    )
}

/// Checks what a caller learns who may read keys and the report, but neither tokens nor nodes.
async fn hides_names(at: &Agent, greedy: &Token) {
    let other = Token::create(at, "key_prefix * read; agent_prefix * read; operator read").await;
    let line = warning(at, &other.secret, "state-filled-by").await.unwrap();
    let report = get(at, &other.secret, "operator/limits").await.json();
    assert_eq!(report["Prefixes"][0]["Prefix"], "app/flood/");
    assert_eq!(report["Callers"][0]["Node"], "<hidden>");
    assert!(
        !format!("{line} {report}").contains(accessor(greedy)),
        "{line} {report}"
    );
    assert_eq!(get(at, &greedy.secret, "operator/limits").await.status, 403);
    let larger = json!({"Quota": 1 << 30});
    assert_eq!(
        send(at, &other.secret, "PUT", "operator/limits", &larger)
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn runaway_program_is_refused_and_named_while_others_go_on() {
    let world = World::new();
    let servers = world.servers(3, &[&acl("deny", ""), STEADY]);
    for server in &servers {
        ready(server).await;
    }
    let (leader, followers) = leader_and_others(&servers).await;
    let greedy = Token::create(leader, "key_prefix app/ write").await;
    let other = Token::create(leader, "key_prefix * write").await;
    run(leader, &["operator", "limits", "set", "-quota=8MiB"]).await;

    // The leader has to learn from the follower which node has sent the request.
    let (through, name) = (
        followers[0],
        get(followers[0], ROOT, "agent/self").await.json(),
    );
    let refused = flood(through, &greedy).await;
    assert_eq!(refused.status, 507, "{refused:?}");
    assert!(refused.text.contains("(rule: top-writer)"), "{refused:?}");
    let value = json!("x".repeat(64 << 10));
    send(through, &other.secret, "PUT", "kv/other", &value)
        .await
        .json();
    register(leader, "far", "web", "web").await;
    put(leader, "session/create", json!({})).await;

    let line = eventually("a follower names the caller", || {
        warning(followers[1], ROOT, "state-filled-by")
    })
    .await;
    let node = format!("the node {}", name["Config"]["NodeName"].as_str().unwrap());
    for part in [accessor(&greedy), &node, "app/flood/"] {
        assert!(line.contains(part), "{line}");
    }
    let shown = run(followers[1], &["operator", "limits", "show"]).await;
    assert!(
        shown.contains(accessor(&greedy)) && shown.contains("app/flood/"),
        "{shown}"
    );
    hides_names(followers[1], &greedy).await;

    run(through, &["kv", "delete", "-recurse", "app/flood/"]).await;
    send(through, &greedy.secret, "PUT", "kv/app/again", &value)
        .await
        .json();
    eventually("the warning ends", || async {
        warning(followers[1], ROOT, "state-nearly-full")
            .await
            .is_none()
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn neither_overwriting_nor_restoring_counts_as_filling_the_state() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let greedy = Token::create(&server, "key_prefix app/ write").await;
    put(&server, "operator/limits", json!({"Quota": 16 << 20})).await;
    // This writes eight times as much as makes a top writer.
    for _ in 0..64 {
        put(&server, "kv/status", json!("x".repeat(32 << 10))).await;
    }
    assert_eq!(flood(&server, &greedy).await.status, 507);
    put(&server, "kv/new", json!("x".repeat(64 << 10))).await;
    eventually("the warning names the flood", || async {
        let line = warning(&server, ROOT, "state-filled-by").await;
        line.filter(|line| line.contains(accessor(&greedy)))
    })
    .await;

    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup").display().to_string();
    run(&server, &["snapshot", "save", &backup]).await;
    run(&server, &["snapshot", "restore", &backup]).await;
    eventually("the warning names only the prefix", || async {
        let line = warning(&server, ROOT, "state-filled-by").await;
        line.filter(|line| !line.contains("token"))
    })
    .await;
}

#[tokio::test]
async fn advice_leads_to_no_prefix_but_the_one_that_fills_the_state() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "operator/limits", json!({"Quota": 1 << 20})).await;
    let fill = async |key: &str, count| {
        for n in 0..count {
            let value = json!("x".repeat(32 << 10));
            put(&server, &format!("kv/{key}{n}"), value).await;
        }
    };
    let filled_by = || warning(&server, ROOT, "state-filled-by");
    fill("config/", 2).await;
    fill("job-", 20).await;
    let line = eventually("a warning", filled_by).await;
    assert!(!line.contains("prefix"), "{line}");

    run(&server, &["kv", "delete", "-recurse", "job-"]).await;
    fill("/config/", 20).await;
    eventually("the prefix is named", || async {
        filled_by().await.filter(|line| line.ends_with(" /config/"))
    })
    .await;
    for words in [&["info", "-why"][..], &["operator", "limits", "show"]] {
        let text = run(&server, words).await;
        assert!(text.contains("needs -literal"), "{text}");
    }
    run(
        &server,
        &["kv", "delete", "-recurse", "-literal", "/config/"],
    )
    .await;
    let left = get(&server, ROOT, "kv/?keys").await.json();
    assert_eq!(left, json!(["config/0", "config/1"]));
}

#[tokio::test]
async fn servers_notice_one_with_less_memory_or_without_an_audit_log() {
    let world = World::new();
    let start = |n, bytes: usize, more: &[&str]| {
        let mut flags = [world.flags(n), world.list([1, 2])].concat();
        flags.extend(["-server".to_owned(), acl("deny", "")]);
        flags.extend(more.iter().map(|flag| (*flag).to_owned()));
        let capped = vec!["prlimit".to_owned(), format!("--data={bytes}")];
        Agent::start_through(capped, world.addr(n), flags)
    };
    let founding = [
        "-bootstrap-expect=2",
        "-hcl=audit { enabled = true }",
        STEADY,
    ];
    let [first, second] = [1, 2].map(|n| start(n, 1_500_000_000, &founding));
    ready(&first).await;
    let third = start(3, 1_000_000_000, &[]);
    admit(&first, &third).await;
    let small = || warning(&first, ROOT, "server-lacks-memory");
    let unaudited = eventually("a warning", || warning(&first, ROOT, "audit-lines-lost")).await;
    assert!(
        unaudited.starts_with("n3 writes no audit log"),
        "{unaudited}"
    );
    for at in [&first, &second] {
        eventually("the default follows the third", || async {
            let report = get(at, ROOT, "operator/limits").await.json();
            (report["Quota"] == 250_000_000 && report["SmallestServer"] == "n3").then_some(())
        })
        .await;
    }
    eventually("a warning", || async {
        small()
            .await
            .filter(|line| line.contains("lowers the quota"))
    })
    .await;
    for (quota, is_too_large) in [(550_000_000, true), (450_000_000, false)] {
        put(&first, "operator/limits", json!({"Quota": quota})).await;
        eventually("the warning follows a set quota", || async {
            let is_named = small()
                .await
                .is_some_and(|line| line.contains("the server n3"));
            (is_named == is_too_large).then_some(())
        })
        .await;
    }
    for (body, words) in [
        (json!({"Quota": 2_000_000_000}), "the servers' memory"),
        (json!({"Quota": 512}), "1 MiB"),
        (json!({"Node": "n1", "WriteRat": 1}), "Give either"),
    ] {
        let reply = send(&first, ROOT, "PUT", "operator/limits", &body).await;
        assert!(
            reply.status == 400 && reply.text.contains(words),
            "{reply:?}"
        );
    }
}

#[tokio::test]
async fn restore_that_deletes_its_own_token_warns_of_the_quota_only() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for key in ["kv/a", "kv/b", "kv/c"] {
        put(&server, key, json!("x".repeat(400_000))).await;
    }
    let file = world.path("backup.snap").display().to_string();
    run(&server, &["snapshot", "save", &file]).await;
    run(&server, &["kv", "delete", "-all"]).await;
    let rights = json!({"Policies": [{"Name": "global-management"}]});
    let later = send(&server, ROOT, "PUT", "acl/token", &rights)
        .await
        .json();
    put(&server, "operator/limits", json!({"Quota": 1 << 20})).await;
    let token = format!("-token={}", later["SecretID"].as_str().unwrap());
    let printed = run(&server, &["snapshot", "restore", "-acls", &token, &file]).await;
    assert!(printed.contains("new keys are refused"), "{printed}");
    assert!(!printed.contains("do not know this token"), "{printed}");
}

#[tokio::test]
async fn backup_above_the_quota_is_restored_whole_and_the_quota_stays() {
    let world = World::new();
    let mut server = server(&world, "deny").await;
    let greedy = Token::create(&server, "key_prefix app/ write").await;
    put(&server, "operator/limits", json!({"Quota": 4 << 20})).await;
    flood(&server, &greedy).await;
    let keys = get(&server, ROOT, "kv/app/?keys").await.json();
    let file = world.path("backup.snap").display().to_string();
    run(&server, &["snapshot", "save", &file]).await;
    run(&server, &["kv", "delete", "-recurse", "app/"]).await;
    put(&server, "operator/limits", json!({"Quota": 1 << 20})).await;
    let printed = run(&server, &["snapshot", "restore", &file]).await;
    assert!(printed.contains("new keys are refused"), "{printed}");
    let printed = run(&server, &["operator", "limits", "set", "-quota=2MiB"]).await;
    assert!(
        printed.contains("was 1.0 MiB") && printed.contains("new keys are refused"),
        "{printed}"
    );
    server.kill().await;
    server.restart();
    ready(&server).await;
    assert_eq!(get(&server, ROOT, "kv/app/?keys").await.json(), keys);
    assert_eq!(
        send(&server, ROOT, "PUT", "kv/new", &json!(1)).await.status,
        507
    );
    register(&server, "far", "web", "web").await;

    let large = json!({"Name": "large", "Tags": ["x".repeat(200 << 10)]});
    put(&server, "agent/service/register", large).await;
    let refused = || warning(&server, ROOT, "sync-refused");
    let line = eventually("the agent warns of its service", refused).await;
    assert!(
        line.contains("service large: ") && line.contains("quota"),
        "{line}"
    );
}

async fn server_with(world: &World, flag: &str) -> Agent {
    let server = world.agent(
        1,
        &["-server", "-bootstrap-expect=1", &acl("deny", ""), flag],
    );
    ready(&server).await;
    server
}

/// Sends requests until one gets 429, and returns that one's text.
async fn limited(at: &Agent, token: &str, method: &str, path: &str) -> String {
    eventually(&format!("{method} {path} is limited"), || async {
        let request = at.http().request(method.parse().unwrap(), at.url(path));
        let response = request
            .header("x-consul-token", token)
            .send()
            .await
            .unwrap();
        (response.status() == 429).then_some(())?;
        assert_eq!(response.headers()["retry-after"], "1");
        response.text().await.ok()
    })
    .await
}

#[tokio::test]
async fn rates_limit_a_token_a_node_a_client_and_a_server_but_no_renewal() {
    let world = World::new();
    let file = world.write("limits.hcl", "");
    let config = format!("-config-file={}", file.display());
    let server = server_with(&world, &config).await;
    let client = client(&world, 2, &[&config]).await;
    let token = Token::create(&server, "key_prefix * write; session_prefix * write").await;
    let session = put(&server, "session/create", json!({"TTL": "1h"})).await;
    let renew = format!("session/renew/{}", session["ID"].as_str().unwrap());
    let renews = async || {
        for _ in 0..30 {
            send(&client, &token.secret, "PUT", &renew, &Value::Null)
                .await
                .json();
        }
    };
    let set = ["operator", "limits", "set"];
    let of_token = format!("-accessor-id={}", accessor(&token));
    run(&server, &[&set[..], &[&of_token, "-write-rate=1"]].concat()).await;
    assert!(
        limited(&client, &token.secret, "PUT", "/v1/kv/a")
            .await
            .contains("1 writes a second")
    );
    renews().await;
    for _ in 0..5 {
        put(&client, "kv/a", json!(1)).await;
    }
    run(&server, &[&set[..], &[&of_token]].concat()).await;
    run(&server, &[&set[..], &["-node=N2", "-read-rate=1"]].concat()).await;
    assert!(
        limited(&client, ROOT, "GET", "/v1/kv/a")
            .await
            .contains("the node n2")
    );
    for _ in 0..5 {
        send(&client, &token.secret, "PUT", "kv/a", &json!(1))
            .await
            .json();
    }

    let rates =
        r#"rpc_rate = 0.5 rpc_max_burst = 2 request_limits { mode = "enforcing" read_rate = 0.2 }"#;
    world.write("limits.hcl", &format!("limits {{ {rates} }}"));
    for agent in [&server, &client] {
        run(agent, &["reload"]).await;
    }
    assert!(
        limited(&server, ROOT, "GET", "/v1/kv/a")
            .await
            .contains("request_limits.read_rate")
    );
    assert!(
        limited(&client, ROOT, "PUT", "/v1/kv/a")
            .await
            .contains("limits.rpc_rate")
    );
    for agent in [&server, &client] {
        let report = get(agent, ROOT, "operator/limits").await.json();
        assert!(report["RefusedByAgent"]["rate"].is_u64(), "{report}");
        eventually("a warning", || warning(agent, ROOT, "requests-refused")).await;
    }
    client.logged("has refused requests: limits.rpc_rate").await;
    renews().await;
    repairs_succeed(&world, [&server, &client], &token).await;
}

/// Runs the commands that read something before they change it.
async fn repairs_succeed(world: &World, [server, client]: [&Agent; 2], token: &Token) {
    let backup = world.path("backup.snap").display().to_string();
    let update = format!(
        "acl token update -accessor-id={} -description=x",
        accessor(token)
    );
    run(server, &update.split(' ').collect::<Vec<_>>()).await;
    for repair in [
        &format!("snapshot save {backup}"),
        &format!("snapshot restore {backup}"),
        "operator autopilot set-config -min-quorum=1",
        "operator limits set -node=n2",
    ] {
        run(client, &repair.split(' ').collect::<Vec<_>>()).await;
    }
}

/// The token, operation, objects and result of the lines about the client's requests for keys.
fn lines_about_keys(text: &str) -> Value {
    let lines = text
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let of_keys = lines.filter(|entry| {
        entry["node"] == "n2"
            && entry["operation"]
                .as_str()
                .is_some_and(|name| name.starts_with("kv.") || name == "txn")
    });
    of_keys
        .map(|entry| {
            json!([
                entry["accessor_id"],
                entry["operation"],
                entry["objects"],
                entry["result"]
            ])
        })
        .collect()
}

#[tokio::test]
async fn audit_log_has_a_line_for_each_write_and_refusal_and_no_secret() {
    let world = World::new();
    let path = world.path("logs/audit.json");
    let audit = format!(
        r#"-hcl=audit {{ enabled = true sink "My sink" {{ type = "file" path = {path:?} }} }}"#
    );
    let server = server_with(&world, &audit).await;
    let client = client(&world, 2, &[]).await;
    let token = Token::create(&server, "key_prefix app/ write").await;
    let forged = "app/a\"}\n{\"result\":\"ok";
    let txn = json!([{"KV": {"Verb": "set", "Key": forged, "Value": "dmFsdWU="}}]);
    let by_secret = format!("acl/token/{}", token.secret);
    send(&server, ROOT, "DELETE", &by_secret, &Value::Null).await;
    for (secret, method, path, body) in [
        (&*token.secret, "PUT", "kv/app/a", json!("a private value")),
        (&*token.secret, "GET", "kv/app/a", Value::Null),
        (&*token.secret, "PUT", "kv/app/a?cas=0", json!(1)),
        (&*token.secret, "GET", "kv/other", Value::Null),
        (&*token.secret, "PUT", "txn", txn),
        ("a-guessed-secret", "PUT", "kv/app/b", json!(1)),
        (ROOT, "PUT", "operator/limits", json!({"Quota": 9_000_000})),
        (&*token.secret, "DELETE", "kv/app/?recurse", Value::Null),
    ] {
        send(&client, secret, method, path, &body).await;
    }
    let rate = json!({"AccessorID": token.secret, "WriteRate": 1});
    let refused = send(&client, ROOT, "PUT", "operator/limits", &rate).await;
    assert!(refused.text.contains("no such token"), "{}", refused.text);
    let removal = json!({"Node": "misspelt"});
    let refused = send(&client, ROOT, "PUT", "operator/limits", &removal).await;
    assert!(refused.text.contains("no such token"), "{}", refused.text);
    let text = eventually("the last line is written", || async {
        std::fs::read_to_string(&path)
            .ok()
            .filter(|text| text.contains("operator.rates") && text.ends_with('\n'))
    })
    .await;
    for secret in [ROOT, &token.secret, "a-guessed", "private", "dmFsdWU"] {
        assert!(!text.contains(secret), "{secret} in {text}");
    }
    let id = accessor(&token);
    let wanted = json!([
        [id, "kv.set", ["app/a"], "ok"],
        [id, "kv.set", ["app/a"], "mismatch"],
        [id, "kv.get", ["other"], "denied"],
        [id, "txn", [format!("KV.Set {forged}")], "ok"],
        ["", "kv.set", ["app/b"], "denied"],
        [id, "kv.delete-tree", ["app/"], "ok"],
    ]);
    assert_eq!(lines_about_keys(&text), wanted);
    let start = &token.secret[..8];
    for part in [
        format!(r#""acl.token.create","objects":["{id}"]"#),
        format!(r#""acl.token.delete","objects":["{start}"],"result":"not-found""#),
        format!(
            r#""operator.rates","objects":["accessor-id={start}","read-rate=none write-rate=1"]"#
        ),
        r#""operator.quota","objects":["9000000"]"#.to_owned(),
    ] {
        assert!(text.contains(&part), "no {part} in {text}");
    }
}

#[tokio::test]
async fn requests_that_need_no_rights_cannot_rotate_the_audit_log_away() {
    let world = World::new();
    let path = world.path("audit.json");
    let sink = format!("path = {path:?} rotate_bytes = 32768 rotate_max_files = 1");
    let audit = format!(r#"-hcl=audit {{ enabled = true sink "file" {{ {sink} }} }}"#);
    let server = server_with(&world, &audit).await;
    put(&server, "kv/first", json!(1)).await;
    let destroy = "session/destroy/00000000-0000-4000-8000-000000000001";
    for _ in 0..300 {
        let reply = send(&server, "", "PUT", destroy, &Value::Null).await;
        assert_eq!(reply.status, 200);
    }
    put(&server, "kv/last", json!(1)).await;
    let text = eventually("the last line is written", || async {
        let text = std::fs::read_to_string(&path).ok();
        text.filter(|text| text.contains(r#"["last"]"#))
    })
    .await;
    assert!(text.contains(r#"["first"]"#), "{text}");
}

#[tokio::test]
async fn transaction_that_would_undo_a_recursive_delete_stays_out_of_the_log() {
    let world = World::new();
    let server = server_with(&world, "-log-level=info").await;
    put(&server, "kv/app/kept", json!(1)).await;
    let index = async || get(&server, ROOT, "kv/app/kept").await.json()[0]["ModifyIndex"].take();
    let before = index().await.as_u64().unwrap();
    let ops = json!([
        {"KV": {"Verb": "delete-tree", "Key": "app/"}},
        {"KV": {"Verb": "check-index", "Key": "app/none", "Index": 5}},
    ]);
    for _ in 0..50 {
        assert_eq!(send(&server, ROOT, "PUT", "txn", &ops).await.status, 409);
    }
    put(&server, "kv/app/kept", json!(2)).await;
    // The server may have written a few entries of its own.
    assert!(index().await.as_u64().unwrap() < before + 50);
}

#[tokio::test]
async fn hidden_keys_do_not_count_towards_the_results_of_a_transaction() {
    let world = World::new();
    let server = server_with(&world, "-log-level=info").await;
    put(&server, "kv/secret/large", json!("x".repeat(510 << 10))).await;
    let token = Token::create(&server, "key_prefix app/ write").await;
    let op = |verb, key| json!({"KV": {"Verb": verb, "Key": key, "Index": 5}});
    let run = async |read: &Value, last: &Value| {
        let ops = [read; 127].into_iter().chain([last]).cloned().collect();
        send(&server, &token.secret, "PUT", "txn", &ops).await
    };
    for read in [
        op("get-tree", "secret/l"),
        op("get-or-empty", "secret/large"),
    ] {
        for last in [op("set", "app/a"), op("get", "app/a")] {
            assert_eq!(run(&read, &last).await.status, 200);
        }
        for last in [op("cas", "app/b"), op("get", "app/b")] {
            let failed = run(&read, &last).await;
            assert!(failed.text.contains(r#""OpIndex":127"#), "{failed:?}");
        }
    }
}
