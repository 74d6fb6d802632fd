//! What a machine without a token gets from a cluster that denies by default and has no TLS.

use serde_json::json;

use super::agents::catalog_has;
use super::{ROOT, Token, acl, admit, client, get, put, send, server};
use crate::support::{Agent, SOON, World, eventually, quorate};

async fn warns(agent: &Agent, words: &str) {
    eventually(&format!("{} warns of {words}", agent.addr()), || async {
        let why = get(agent, ROOT, "agent/why").await.text;
        why.contains(words).then_some(())
    })
    .await;
}

#[tokio::test]
async fn server_gets_no_data_until_an_authorised_join_names_it() {
    let world = World::new();
    let first = server(&world, "deny").await;
    let join = world.list([1]).remove(0);
    let bare = world.agent(2, &["-server", &join]);
    let own = world.agent(3, &["-server", &join, &acl("deny", ""), SOON]);
    bare.logged("agent running").await;
    catalog_has(&first, "agent/members", r#""n3""#, true).await;
    // The stranger's own API needs no token, so its `join` authorises nothing.
    let path = format!("/v1/agent/join/{}", first.addr());
    let (status, text) = bare.put(&path, "").await;
    assert!(status == 500 && text.contains("not admitted"), "{text}");
    warns(&bare, "address-not-allowed").await;
    warns(&first, "get no data and no vote: n2").await;
    let peers = || get(&first, ROOT, "operator/raft/configuration");
    assert_eq!(peers().await.json()["Servers"].as_array().unwrap().len(), 1);

    let path = format!("agent/join/{}", own.addr());
    assert_eq!(
        send(&first, "", "PUT", &path, &json!(null)).await.status,
        403
    );
    admit(&first, &own).await;
    catalog_has(&first, "operator/raft/configuration", r#""n3""#, true).await;
    assert!(!peers().await.text.contains(r#""n2""#));
    assert_eq!(bare.stat("raft", "last_log_index").await, "0");
}

#[tokio::test]
async fn new_server_is_admitted_by_a_join_with_a_token_that_only_the_cluster_knows() {
    let world = World::new();
    let first = server(&world, "deny").await;
    let token = Token::create(&first, "operator write").await;
    let denies = r#"-hcl=acl { enabled = true default_policy = "deny" }"#;
    let new = world.agent(2, &["-server", &world.list([1])[0], denies]);
    new.logged("waiting to be added").await;
    let path = format!("agent/join/{}", first.addr());
    send(&new, &token.secret, "PUT", &path, &json!(null))
        .await
        .json();
    new.led().await;
}

#[tokio::test]
async fn first_servers_are_joined_without_a_token() {
    let world = World::new();
    let flags = ["-server", "-bootstrap-expect=3", &acl("deny", "")];
    let servers = [1, 2, 3].map(|n| world.agent(n, &flags));
    for server in &servers {
        server.logged("agent running").await;
    }
    for server in &servers[1..] {
        // A connection to a loopback address comes from 127.0.0.1, so the agent takes it for local.
        let joined = quorate(&["join", &world.addr(1).to_string()], Some(server.url(""))).await;
        assert_eq!(joined.code, Some(0), "{joined:?}");
    }
    for server in &servers {
        server.led().await;
    }
}

#[tokio::test]
async fn web_page_under_a_rebound_name_gets_no_rights_that_need_no_token() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "kv/k", json!("v")).await;
    let read = async |headers: &[(&str, &str)]| {
        let mut request = server.http().get(server.url("/v1/kv/k"));
        for (name, value) in [("host", "evil.example"), ("accept-language", "en")]
            .iter()
            .chain(headers)
        {
            request = request.header(*name, *value);
        }
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    };
    assert!(read(&[]).await.1.contains("Permission denied"));
    let token = Token::create(&server, "key k read").await;
    put(
        &server,
        "agent/token/default",
        json!({"Token": token.secret}),
    )
    .await;
    let (status, text) = read(&[]).await;
    assert!(status == 403 && text.contains("allowed_hosts"), "{text}");
    assert_eq!(read(&[("x-forwarded-proto", "https")]).await.0, 403);
    assert_eq!(read(&[("x-consul-token", &token.secret)]).await.0, 200);
    let through_https = [
        ("x-forwarded-proto", "https"),
        ("sec-fetch-site", "same-origin"),
    ];
    assert_eq!(read(&through_https).await.0, 200);
}

#[tokio::test]
async fn only_a_server_bootstraps_acls() {
    let world = World::new();
    let denies = r#"-hcl=acl { enabled = true default_policy = "deny" }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", denies]);
    let client = client(&world, 2, &[denies]).await;
    let (status, text) = client.put("/v1/acl/bootstrap", "").await;
    assert_eq!(status, 403, "{text}");
    assert!(text.contains("on a server"), "{text}");
    assert_eq!(server.put("/v1/acl/bootstrap", "").await.0, 200);
}

#[tokio::test]
async fn client_applies_the_policy_of_its_servers_even_after_a_restart_without_them() {
    let world = World::new();
    let mut server = server(&world, "deny").await;
    let token = Token::create(&server, "node n2 write; service web write").await;
    let settings = format!(
        r#"-hcl=acl {{ tokens {{ agent = "{}" }} }} services {{ name = "web" }}"#,
        token.secret
    );
    let mut client = client(&world, 2, &[&settings]).await;
    client.logged("applying the servers' default").await;
    let path = "/v1/agent/service/deregister/web";
    assert_eq!(client.put(path, "").await.0, 403);
    eventually("the client has stored the policy", || async {
        let record = world.path("data-2/servers-policy.record");
        record.exists().then_some(())
    })
    .await;
    server.kill().await;
    client.kill().await;
    client.restart();
    client.get("/v1/status/ready").await;
    assert_ne!(client.put(path, "").await.0, 200);
}

#[tokio::test]
async fn address_of_a_former_server_admits_nobody() {
    let world = World::new();
    let first = server(&world, "deny").await;
    let flags = ["-server", &world.list([1])[0], &acl("deny", "")];
    let mut former = world.agent(2, &flags);
    admit(&first, &former).await;
    former.led().await;
    put(&former, "agent/leave", json!(null)).await;
    former.ended().await;
    let stranger = world.agent_at(2, 3, &flags);
    warns(&first, "get no data and no vote: n3").await;
    stranger.logged("not admitted").await;
}

#[tokio::test]
async fn token_that_the_next_leader_would_create_again_is_not_deleted() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let other = Token::create(&server, "acl write").await;
    let id = get(&server, ROOT, "acl/token/self").await.json()["AccessorID"].take();
    let path = format!("acl/token/{}", id.as_str().unwrap());
    let refused = send(&server, &other.secret, "DELETE", &path, &json!(null)).await;
    assert!(refused.text.contains("remove that setting"), "{refused:?}");
}

#[tokio::test]
async fn new_client_with_acls_denies_until_it_knows_the_policy() {
    let world = World::new();
    let settings = r#"-hcl=acl { enabled = true } services { name = "web" }"#;
    let client = world.agent(2, &[settings]);
    client.get("/v1/status/ready").await;
    assert_eq!(
        client.put("/v1/agent/maintenance?enable=true", "").await.0,
        403
    );
}
