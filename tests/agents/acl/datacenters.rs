//! Tokens across datacenters: the primary, its secondaries, and what must never be deleted.

use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};

use super::commands::{output, run};
use super::limits::warning;
use super::{ROOT, Token, acl, get, put, send};
use crate::agents::serving::dns;
use crate::support::{Agent, SOON, World, eventually, quorate, ready};

const PRIMARY: &str = "-hcl=primary_datacenter = \"DC1\"";
const COPIES_ALL: &str =
    "-hcl=acl { enable_token_replication = true tokens { replication = \"root-s3cret\" } }";

/// Starts the only server of datacenter `n`, which looks for that of dc1.
async fn server(world: &World, n: u8, more: &[&str]) -> Agent {
    let own = [
        format!("-datacenter=dc{n}"),
        format!("-retry-join-wan={}", world.addr(1)),
        acl("deny", ""),
    ];
    let mut flags = vec!["-server", "-bootstrap-expect=1", "-retry-interval-wan=1s"];
    flags.extend(own.iter().map(String::as_str).chain(more.iter().copied()));
    let server = world.agent(n, &flags);
    server.led().await;
    server
}

/// Waits until the status of replication is as wanted.
async fn status(agent: &Agent, is_wanted: impl Fn(&Value) -> bool) -> Value {
    eventually("replication has the wanted status", || async {
        let (_, text) = agent.try_get("/v1/acl/replication").await?;
        serde_json::from_str(&text).ok().filter(&is_wanted)
    })
    .await
}

fn has_copied(status: &Value) -> bool {
    status["LastSuccess"]
        .as_str()
        .is_some_and(|time| time > "1")
}

async fn write(agent: &Agent, token: &str, path: &str) -> u16 {
    let path = format!("kv/{path}");
    send(agent, token, "PUT", &path, &json!(1)).await.status
}

async fn until_write(agent: &Agent, token: &str, path: &str, wanted: u16) {
    eventually(&format!("a write of {path} gives {wanted}"), || async {
        (write(agent, token, path).await == wanted).then_some(())
    })
    .await;
}

async fn warns(agent: &Agent, code: &str) {
    eventually(code, || async {
        let why = get(agent, ROOT, "agent/why").await;
        why.text.contains(code).then_some(())
    })
    .await;
}

async fn create(agent: &Agent, token: Value) -> String {
    let created = put(agent, "acl/token", token).await;
    created["SecretID"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn secondaries_follow_the_primary_and_outlast_it() {
    let world = World::new();
    let (mut primary, mut full, lazy) = tokio::join!(
        server(&world, 1, &[PRIMARY]),
        server(&world, 2, &[PRIMARY, COPIES_ALL]),
        server(&world, 3, &[PRIMARY]),
    );
    for secondary in [&full, &lazy] {
        status(secondary, has_copied).await;
        follows(&primary, secondary).await;
    }
    let kept = Token::create(&primary, "key_prefix * write").await;
    assert_eq!(write(&lazy, &kept.secret, "a").await, 200);
    let links = json!([{"ID": kept.policy["ID"]}]);
    let local = create(&full, json!({"Policies": links, "Local": true})).await;
    assert_eq!(write(&full, &local, "a").await, 200);
    assert_eq!(write(&primary, &local, "a").await, 403);
    let seen = get(&full, &local, "catalog/nodes?dc=dc1").await;
    assert_eq!(seen.json(), json!([]), "it is anonymous there");
    eventually("dc2 has the token", || async {
        (get(&full, ROOT, &kept.path).await.status == 200).then_some(())
    })
    .await;

    primary.kill().await;
    full.kill().await;
    full.restart();
    full.led().await;
    for secondary in [&full, &lazy] {
        assert_eq!(write(secondary, &kept.secret, "a").await, 200);
        assert_eq!(write(secondary, "unknown", "a").await, 403);
    }
    let local = create(&full, json!({"Policies": links, "Local": true})).await;
    assert_eq!(write(&full, &local, "a").await, 200);
    let global = send(&full, ROOT, "PUT", "acl/token", &json!({})).await;
    assert_eq!(global.status, 500, "{}", global.text);
}

#[tokio::test]
async fn secondary_above_its_quota_still_copies_a_revocation() {
    let world = World::new();
    let (primary, secondary) = tokio::join!(
        server(&world, 1, &[PRIMARY]),
        server(&world, 2, &[PRIMARY, COPIES_ALL]),
    );
    let token = Token::create(&primary, "key_prefix * write").await;
    until_write(&secondary, &token.secret, "a", 200).await;
    put(&secondary, "operator/limits", json!({"Quota": 1 << 20})).await;
    for _ in 0..12 {
        create(&primary, json!({"Description": "x".repeat(200 << 10)})).await;
    }
    token.delete(&primary).await;
    until_write(&secondary, &token.secret, "a", 403).await;
    warns(&secondary, "state-nearly-full").await;
    let keys = get(&secondary, ROOT, "operator/keyring?dc=dc1").await;
    assert!(
        keys.text.contains("only the gossip keys of dc2"),
        "{keys:?}"
    );
}

/// Checks that changes made on either side count in a secondary.
#[expect(clippy::cognitive_complexity, reason = "assertions count as branches")]
async fn follows(primary: &Agent, secondary: &Agent) {
    for home in [primary, secondary] {
        let token = Token::create(home, "key_prefix a write; agent_prefix * read").await;
        let own = get(secondary, &token.secret, "agent/self").await;
        assert_eq!(own.json()["Config"]["PrimaryDatacenter"], "dc1");
        assert_eq!(write(secondary, &token.secret, "a").await, 200);
        assert_eq!(write(primary, &token.secret, "a").await, 200);
        token.set_rules(home, "key_prefix b write").await;
        until_write(secondary, &token.secret, "a", 403).await;
        token.delete(home).await;
        until_write(secondary, &token.secret, "b", 403).await;
    }
    let name = format!("p{}", rand::random::<u64>());
    let rules = "key_prefix \"\" { policy = \"write\" }";
    let policy = json!({"Name": name, "Rules": rules, "Datacenters": ["dc1"]});
    put(primary, "acl/policy", policy).await;
    let limited = create(primary, json!({"Policies": [{"Name": name}]})).await;
    assert_eq!(write(secondary, &limited, "a").await, 403);
    assert_eq!(write(secondary, &limited, "a?dc=dc1").await, 200);
    let again = send(secondary, "", "PUT", "acl/bootstrap", &json!({})).await;
    assert!(again.text.contains("primary datacenter dc1"), "{again:?}");
}

/// Replaces the primary by a new and empty cluster.
async fn rebuild(world: &World, primary: &mut Agent, secondary: &Agent) {
    primary.kill().await;
    // `join -wan` gives a name to a new cluster only once the old one counts as silent.
    eventually("the secondary lists the primary as failed", || async {
        let members = output(secondary, ROOT, "members|-wan").await;
        members.contains("failed").then_some(())
    })
    .await;
    world.wipe(1);
    primary.restart();
    ready(primary).await;
    until_write(primary, ROOT, "a", 200).await;
    output(secondary, ROOT, &format!("join|-wan|{}", world.addr(1))).await;
}

async fn snapshot(world: &World, agent: &Agent, verb: &str) {
    let line = format!("snapshot|{verb}|{}", world.path("backup").display());
    output(agent, ROOT, &line).await;
}

#[tokio::test]
async fn edit_during_a_hold_is_in_force_or_names_the_hold() {
    let world = World::new();
    let (mut primary, secondary) = tokio::join!(
        server(&world, 1, &[]),
        server(&world, 2, &[PRIMARY, COPIES_ALL]),
    );
    status(&secondary, has_copied).await;
    let here = Token::create(&secondary, "key_prefix * write").await;
    let there = Token::create(&secondary, "key_prefix * write").await;
    snapshot(&world, &primary, "save").await;
    let newer = json!({"Policies": [{"ID": here.policy["ID"]}]});
    let newer = put(&secondary, "acl/token", newer).await;
    rebuild(&world, &mut primary, &secondary).await;
    snapshot(&world, &primary, "restore").await;
    status(&secondary, |report| report["Held"]["Objects"] == 1).await;
    warns(&primary, "acl-replication-held").await;

    let refused = send(&secondary, ROOT, "PUT", "acl/token", &json!({})).await;
    assert!(refused.status == 500 && refused.text.contains("is held"));
    here.delete(&secondary).await;
    assert_eq!(write(&secondary, &here.secret, "a").await, 403);
    there.delete(&primary).await;
    until_write(&secondary, &there.secret, "a", 403).await;

    let secret = newer["SecretID"].as_str().unwrap();
    assert_eq!(write(&secondary, secret, "a").await, 200);
    let path = format!("acl/token/{}", newer["AccessorID"].as_str().unwrap());
    let deleted = send(&secondary, ROOT, "DELETE", &path, &json!({})).await;
    assert_eq!(deleted.status, 200, "{}", deleted.text);
    assert_eq!(write(&secondary, secret, "a").await, 403);
    status(&secondary, |report| !report["Held"].is_object()).await;
    eventually("the primary no longer warns", || async {
        let why = get(&primary, ROOT, "agent/why").await;
        (!why.text.contains("acl-replication-held")).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "waits for the copy to become too old"]
async fn secondary_that_denies_when_down_trusts_copied_tokens_only_for_their_ttl() {
    let world = World::new();
    let strict = "-hcl=acl { down_policy = \"deny\" token_ttl = \"3s\" }";
    let flags = [PRIMARY, COPIES_ALL, strict];
    let (mut primary, secondary) = tokio::join!(server(&world, 1, &[]), server(&world, 2, &flags));
    status(&secondary, has_copied).await;
    let global = Token::create(&secondary, "key_prefix * write").await;
    let links = json!([{"ID": global.policy["ID"]}]);
    let local = create(&secondary, json!({"Policies": links, "Local": true})).await;
    // The token is checked again when the read ends, after more than its time to live.
    let waited = get(&secondary, &global.secret, "kv/a?index=1000&wait=4s").await;
    assert_eq!(waited.status, 404, "{}", waited.text);

    primary.kill().await;
    until_write(&secondary, &global.secret, "a", 403).await;
    let refused = get(&secondary, &global.secret, "kv/a?stale").await;
    assert!(
        refused.text.contains("dc1 has not confirmed"),
        "{refused:?}"
    );
    for token in [&local, ROOT] {
        assert_eq!(write(&secondary, token, "a").await, 200);
    }
    primary.restart();
    until_write(&secondary, &global.secret, "a", 200).await;
}

const FOLLOWS_DC2: [&str; 2] = ["-hcl=primary_datacenter = \"dc2\"", COPIES_ALL];

/// The primary dc1, and dc2 after it has copied these tokens and has become a primary too.
async fn promote(world: &World) -> (Agent, Agent, [Token; 3]) {
    let (old, mut new) = tokio::join!(
        server(world, 1, &[]),
        server(world, 2, &[PRIMARY, COPIES_ALL]),
    );
    status(&new, has_copied).await;
    let token = || Token::create(&new, "key_prefix * write");
    let tokens = [token().await, token().await, token().await];
    new.kill().await;
    new = server(world, 2, &[]).await;
    // An edit waits until the new setting is recorded.
    create(&new, json!({})).await;
    (old, new, tokens)
}

#[tokio::test]
async fn promoted_secondary_is_followed_although_it_has_deleted_a_token() {
    let world = World::new();
    let (mut old, new, [revoked, ..]) = promote(&world).await;
    revoked.delete(&new).await;
    old.kill().await;
    old = server(&world, 1, &FOLLOWS_DC2).await;
    status(&old, has_copied).await;
    until_write(&old, &revoked.secret, "a", 403).await;
}

#[tokio::test]
async fn former_primary_is_held_until_the_new_one_has_its_last_revocations() {
    let world = World::new();
    let (mut old, new, [revoked, here, there]) = promote(&world).await;
    let added = Token::create(&new, "key_prefix * write").await;
    revoked.delete(&old).await;
    let edited = json!({"Description": "edited", "Policies": [{"ID": revoked.policy["ID"]}]});
    put(&new, &revoked.path, edited).await;
    old.kill().await;
    old = server(&world, 1, &FOLLOWS_DC2).await;
    warns(&old, "bring back what this datacenter has deleted").await;

    there.delete(&new).await;
    until_write(&old, &there.secret, "a", 403).await;
    assert_eq!(write(&old, &revoked.secret, "a").await, 403);
    for token in [&here, &revoked] {
        token.delete(&old).await;
        assert_eq!(write(&new, &token.secret, "a").await, 403);
    }
    until_write(&old, &added.secret, "a", 200).await;
    assert_eq!(write(&old, &revoked.secret, "a").await, 403);
}

#[tokio::test]
async fn leader_without_the_settings_uses_the_primary_and_down_policy_of_its_cluster() {
    let world = World::new();
    let strict = "-hcl=acl { down_policy = \"deny\" token_ttl = \"3s\" }";
    let flags = [PRIMARY, COPIES_ALL, SOON, strict];
    let (mut primary, right) = tokio::join!(server(&world, 1, &[]), server(&world, 2, &flags));
    status(&right, has_copied).await;
    let revoked = Token::create(&right, "key_prefix * write").await;
    let kept = Token::create(&right, "key_prefix * write").await;
    let join = format!("-retry-join={}", world.addr(2));
    let wrong = world.agent(3, &["-server", "-datacenter=dc2", &join, &acl("deny", "")]);
    super::admit(&right, &wrong).await;
    wrong.led().await;
    warns(&wrong, "its cluster uses dc1 with down_policy deny").await;
    eventually("the other server is made the leader", || async {
        let path = "operator/raft/transfer-leader";
        (send(&right, ROOT, "POST", path, &json!({})).await.status == 200).then_some(())
    })
    .await;
    revoked.delete(&wrong).await;
    assert_eq!(write(&primary, &revoked.secret, "a").await, 403);
    assert_eq!(write(&wrong, &kept.secret, "a").await, 200);
    primary.kill().await;
    until_write(&wrong, &kept.secret, "a", 403).await;
}

#[tokio::test]
async fn leader_with_a_misspelt_primary_passes_revocations_on_while_a_voter_is_down() {
    let world = World::new();
    let (first, secondary) = tokio::join!(
        server(&world, 1, &[SOON]),
        server(&world, 4, &[PRIMARY, COPIES_ALL]),
    );
    status(&secondary, has_copied).await;
    let revoked = Token::create(&secondary, "key_prefix * write").await;
    let (join, acl) = (format!("-retry-join={}", world.addr(1)), acl("deny", ""));
    let mut second = world.agent(2, &["-server", &join, &acl]);
    super::admit(&first, &second).await;
    let misspelt = "-hcl=primary_datacenter = \"dcx\"";
    let wrong = world.agent(3, &["-server", &join, &acl, misspelt]);
    super::admit(&first, &wrong).await;
    let id = eventually("all three vote", || async {
        let listed = get(&first, ROOT, "operator/raft/configuration").await.text;
        let listed: Value = serde_json::from_str(&listed).ok()?;
        let is_third = listed["Servers"][2]["Node"] == "n3";
        let have_votes = (0..3).all(|at| listed["Servers"][at]["Voter"] == true);
        (is_third && have_votes).then(|| listed["Servers"][2]["ID"].as_str().unwrap().to_owned())
    })
    .await;
    warns(&wrong, "servers-differ").await;
    second.kill().await;
    let path = format!("operator/raft/transfer-leader?id={id}");
    let moved = send(&first, ROOT, "POST", &path, &json!({})).await;
    assert_eq!(moved.status, 200, "{}", moved.text);
    until_write(&wrong, ROOT, "a", 200).await;
    revoked.delete(&wrong).await;
    until_write(&secondary, &revoked.secret, "a", 403).await;
}

#[tokio::test]
async fn restored_secondary_revives_no_token_and_loses_none_to_an_empty_primary() {
    let world = World::new();
    let (mut primary, secondary) = tokio::join!(
        server(&world, 1, &[]),
        server(&world, 2, &[PRIMARY, COPIES_ALL]),
    );
    status(&secondary, has_copied).await;
    let token = Token::create(&secondary, "key_prefix * write").await;
    snapshot(&world, &secondary, "save").await;
    token.delete(&secondary).await;
    primary.kill().await;
    snapshot(&world, &secondary, "restore").await;
    assert_eq!(write(&secondary, &token.secret, "a").await, 403);

    rebuild(&world, &mut primary, &secondary).await;
    status(&secondary, |report| report["Held"].is_object()).await;
    output(&secondary, ROOT, "acl|replication|accept").await;
    snapshot(&world, &secondary, "restore|-acls").await;
    status(&secondary, |report| report["Held"].is_object()).await;
    assert_eq!(write(&secondary, &token.secret, "a").await, 200);
}

#[tokio::test]
async fn empty_primary_deletes_nothing_until_it_is_accepted() {
    let world = World::new();
    let (mut primary, secondary) = tokio::join!(
        server(&world, 1, &[]),
        server(&world, 2, &[PRIMARY, COPIES_ALL]),
    );
    status(&secondary, has_copied).await;
    let old = Token::create(&secondary, "key_prefix * write").await;
    let node = json!([{"NodeName": "n2", "Datacenter": "dc2"}]);
    let local = create(&secondary, json!({"NodeIdentities": node, "Local": true})).await;
    let early = run(&secondary, ROOT, "acl|replication|accept").await;
    assert!(early.stderr.contains("not held"), "{early:?}");

    rebuild(&world, &mut primary, &secondary).await;
    let held = status(&secondary, |report| report["Held"].is_object()).await;
    assert_eq!(held["Held"]["Objects"], 3, "a policy and two tokens");
    warns(&secondary, "acl-replication-held").await;
    assert_eq!(write(&secondary, &old.secret, "a").await, 200);

    output(&secondary, ROOT, "acl|replication|accept").await;
    assert_eq!(write(&secondary, &old.secret, "a").await, 403);
    get(&secondary, &local, "acl/token/self").await.json();
    let shown = output(&secondary, "", "acl|replication|status").await;
    assert!(shown.contains("dc1") && !shown.contains("Held"), "{shown}");
}

#[tokio::test]
async fn own_acls_work_as_before_until_the_operator_gives_them_up() {
    let world = World::new();
    let mut second = server(&world, 2, &[]).await;
    let own = Token::create(&second, "key_prefix * write").await;
    second.kill().await;
    second = server(&world, 2, &[PRIMARY, COPIES_ALL]).await;
    let without_primary = Token::create(&second, "key_prefix * write").await;
    let mut primary = server(&world, 1, &[]).await;
    status(&second, |report| report["Held"].is_object()).await;
    let while_held = Token::create(&second, "key_prefix * write").await;
    for token in [&own, &without_primary, &while_held] {
        assert_eq!(write(&second, &token.secret, "a").await, 200);
        assert_eq!(write(&primary, &token.secret, "a").await, 403);
    }
    output(&second, ROOT, "acl|replication|accept").await;
    assert_eq!(write(&second, &own.secret, "a").await, 403);

    // A secondary becomes a primary by its setting, and keeps the copy.
    let copied = Token::create(&second, "key_prefix * write").await;
    assert_eq!(write(&primary, &copied.secret, "a").await, 200);
    primary.kill().await;
    second.kill().await;
    second = server(&world, 2, &[]).await;
    assert_eq!(write(&second, &copied.secret, "a").await, 200);
    Token::create(&second, "key_prefix * read").await;
    let again = send(&second, "", "PUT", "acl/bootstrap", &json!({})).await;
    assert_eq!(again.status, 403, "{}", again.text);
}

#[tokio::test]
#[ignore = "waits 10 s for the warning"]
async fn refused_replication_token_is_reported_and_revocations_still_arrive() {
    let world = World::new();
    let wrong = "-hcl=acl { enable_token_replication = true tokens { replication = \"wrong\" } }";
    let flags = [PRIMARY, wrong];
    let (primary, secondary) = tokio::join!(server(&world, 1, &[]), server(&world, 2, &flags));
    status(&secondary, has_copied).await;
    follows(&primary, &secondary).await;
    warns(&secondary, "acl-replication-failing").await;
    let unused = Token::create(&primary, "key_prefix * read").await;
    let set = format!("acl|set-agent-token|replication|{ROOT}");
    output(&secondary, ROOT, &set).await;
    eventually("all tokens are copied", || async {
        (get(&secondary, ROOT, &unused.path).await.status == 200).then_some(())
    })
    .await;
    secondary.logged("warning cleared").await;
}

#[tokio::test]
async fn stored_management_token_becomes_a_digest_in_both_datacenters() {
    let world = World::new();
    let file = world.path("secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let shown = quorate(&["secure-join", "show", "management-token", &file], None).await;
    let root = shown.stdout.trim();
    let secret = format!("-secret-file={file}");
    let flags = ["-server", "-bootstrap-expect=1", PRIMARY, &secret];
    // With this setting the token itself is stored, as earlier releases did.
    let plain = format!(r#"-hcl=acl {{ tokens {{ initial_management = "{root}" }} }}"#);
    let mut primary = world.agent(1, &[&flags[..], &[&plain]].concat());
    let join = format!("-retry-join-wan={}", world.addr(1));
    let more = ["-datacenter=dc2", "-retry-interval-wan=1s", &join];
    let secondary = world.agent(2, &[&flags[..], &more].concat());
    status(&secondary, has_copied).await;
    let before = get(&secondary, root, "acl/token/self").await.json();
    assert_eq!(before["SecretID"], root);

    primary.kill().await;
    let primary = world.agent(1, &flags);
    for server in [&primary, &secondary] {
        let listed = eventually("the list has only a digest", || async {
            let (code, listed) = server
                .try_get(&format!("/v1/acl/tokens?token={root}"))
                .await?;
            (code == 200 && !listed.contains(root)).then_some(listed)
        })
        .await;
        assert!(listed.contains(before["AccessorID"].as_str().unwrap()));
        assert_eq!(write(server, root, "a").await, 200);
    }
}

#[tokio::test]
async fn one_secret_file_serves_a_primary_and_a_secondary_that_enrols_alone() {
    let world = World::new();
    let file = world.path("secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let shown = quorate(&["secure-join", "show", "management-token", &file], None).await;
    let root = shown.stdout.trim();
    let secret = format!("-secret-file={file}");
    let join = format!("-retry-join-wan={}", world.addr(1));
    let flags = ["-server", "-bootstrap-expect=1", PRIMARY, &secret];
    let mut primary = world.agent(1, &flags);
    let more = ["-datacenter=dc2", "-retry-interval-wan=1s", &join];
    let secondary = world.agent(2, &[&flags[..], &more].concat());
    let copied = status(&secondary, has_copied).await;
    assert_eq!(copied["ReplicationType"], "tokens", "{copied}");
    assert_eq!(write(&secondary, root, "a?dc=dc1").await, 200);
    assert_eq!(write(&secondary, root, "a").await, 200);
    assert_eq!(write(&secondary, "", "a").await, 403);
    let listed = get(&secondary, root, "acl/tokens").await.json();
    assert_eq!(listed.as_array().unwrap().len(), 2, "with anonymous");

    primary.kill().await;
    let token = output(&secondary, root, "secure-join|token|create").await;
    let token = format!("-join-token={}", token.trim());
    let client = world.agent(3, &["-datacenter=dc2", &token, &world.list([2])[0]]);
    eventually("the client has registered with its token", || async {
        let found = get(&secondary, root, "catalog/node/n3").await;
        found.text.contains("n3").then_some(())
    })
    .await;
    client.led().await;
    assert_eq!(write(&client, root, "a").await, 200);
    let listed = get(&secondary, root, "acl/tokens").await.json();
    let mut listed = listed.as_array().unwrap().iter();
    assert!(
        listed.any(|token| token["Local"] == true),
        "that of the client"
    );
}

#[tokio::test]
async fn rate_of_another_datacenter_limits_each_enrolled_node_and_denies_no_name() {
    let world = World::new();
    let file = world.path("secret").display().to_string();
    quorate(&["secure-join", "init", &file], None).await;
    let shown = quorate(&["secure-join", "show", "management-token", &file], None).await;
    let (root, secret) = (shown.stdout.trim(), format!("-secret-file={file}"));
    let join = format!("-retry-join-wan={}", world.addr(1));
    let flags = ["-server", "-bootstrap-expect=1", &secret];
    let near = world.agent(1, &[&flags[..], &[PRIMARY]].concat());
    let service = "-hcl=services { name = \"web\" }";
    let more = [
        "-datacenter=dc2",
        "-retry-interval-wan=1s",
        PRIMARY,
        &join,
        service,
    ];
    let far = world.agent(2, &[&flags[..], &more].concat());
    status(&far, has_copied).await;
    let query = json!({"Name": "q", "Service": {"Service": "web", "Failover": {"NearestN": 1}}});
    send(&near, root, "POST", "query", &query).await.json();
    let token = output(&near, root, "secure-join|token|create|-uses=2|-dns").await;
    let token = format!("-join-token={}", token.trim());
    let [greedy, modest] = [3, 4].map(|n| world.agent(n, &[&token, &world.list([1])[0]]));
    let code = async |at: &Agent| Some(dns::ask(at.addr(), "q.query.consul.").await?.response_code);
    for client in [&greedy, &modest] {
        let resolves = async || {
            code(client)
                .await
                .filter(|code| *code == ResponseCode::NoError)
        };
        eventually("the query fails over", resolves).await;
    }

    output(
        &far,
        root,
        "operator|limits|set|-accessor-id=*|-read-rate=1",
    )
    .await;
    let refused = async || {
        code(&greedy)
            .await
            .filter(|code| *code != ResponseCode::NoError)
    };
    assert_eq!(
        eventually("the rate is used up", refused).await,
        ResponseCode::ServFail
    );
    assert_eq!(code(&modest).await, Some(ResponseCode::NoError));
    eventually("a warning", || warning(&greedy, root, "requests-refused")).await;
    let report = get(&far, root, "operator/limits").await.text;
    assert!(
        report.contains(r#""AccessorID":"enrolled","Node":"n3.dc1""#),
        "{report}"
    );
}
