//! Clusters with mutual TLS, gossip encryption, default deny and an enrolled client.

use std::time::UNIX_EPOCH;

use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    assert_cluster, assert_responses, assert_session_follows_its_check, restore_backup, unpacked,
};
use crate::support::{Agent, Clock, World, eventually, quorate};

/// The management token. It is every agent's default token, so that plain requests succeed.
const ROOT: &str = "0f0e0d0c-0b0a-4908-8706-050403020100";

fn acl_flag() -> String {
    format!(
        "-hcl=acl {{ enabled = true default_policy = \"deny\" enable_token_persistence = true \
         tokens {{ default = {ROOT:?} }} }}"
    )
}

/// The flags of a server whose certificates are in the world's directory.
fn server_flags(world: &World) -> [String; 3] {
    let [ca, certificate, key] = [
        "consul-agent-ca",
        "dc1-server-consul-0",
        "dc1-server-consul-0-key",
    ]
    .map(|name| world.path(&format!("{name}.pem")).display().to_string());
    let settings = format!(
        "-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}
         secure_join {{ allow_tokens = true }}
         tls {{
           defaults {{ ca_file = {ca:?} cert_file = {certificate:?} key_file = {key:?} }}
           internal_rpc {{ verify_incoming = true verify_outgoing = true verify_server_hostname = true }}
         }}"
    );
    [
        settings,
        acl_flag(),
        "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==".to_owned(),
    ]
}

fn client_flags(world: &World, join_token: &str) -> Vec<String> {
    let own = vec![acl_flag(), format!("-join-token={join_token}")];
    [own, world.list(1..=3)].concat()
}

fn words(flags: &[String]) -> Vec<&str> {
    flags.iter().map(String::as_str).collect()
}

/// Starts three servers of the world's program, with certificates that `program` has made.
pub(super) async fn servers(world: &World, program: &str) -> Vec<Agent> {
    for words in [&["ca", "create"][..], &["cert", "create", "-server"]] {
        let mut making = Command::new(program);
        making.current_dir(world.path("")).arg("tls").args(words);
        assert!(making.output().await.unwrap().status.success());
    }
    world.servers(3, &words(&server_flags(world)))
}

/// The flags of a client with a new join token.
pub(super) async fn new_client_flags(world: &World, n: u8, server: &Agent) -> Vec<String> {
    server.write("before", "1").await;
    let created = quorate(&["secure-join", "token", "create"], Some(server.url(""))).await;
    assert_eq!(created.code, Some(0), "{created:?}");
    [world.flags(n), client_flags(world, created.stdout.trim())].concat()
}

/// Starts a client of `program` with a new join token, and waits until it serves.
pub(super) async fn enrol(program: &str, world: &World, n: u8, server: &Agent) -> Agent {
    let flags = new_client_flags(world, n, server).await;
    let client = Agent::start_program(program, world.addr(n), flags);
    client.write("before", "1").await;
    client
}

/// Starts a client of `program` with the token of a stored group and the service `web`.
pub(super) async fn member_of(program: &str, world: &World, n: u8, group: &Value) -> Agent {
    let own = client_flags(world, group["Token"].as_str().unwrap());
    let service = vec![r#"-hcl=services { name = "web" }"#.to_owned()];
    let flags = [world.flags(n), own, service].concat();
    let client = Agent::start_program(program, world.addr(n), flags);
    client.write("before", "1").await;
    client
}

/// Starts the three servers and the client whose data of version 0.3 is unpacked in the world.
fn resume(world: &World, recorded: &Value) -> [Agent; 4] {
    // The client's certificate lasts three days, so the agents go on when they were stopped.
    let now = i64::try_from(UNIX_EPOCH.elapsed().unwrap().as_secs()).unwrap();
    let env = Clock::new(world).env(recorded["stopped_at"].as_i64().unwrap() + 10 - now);
    let role = ["-server".to_owned(), "-bootstrap-expect=3".to_owned()];
    let server = [&role[..], &server_flags(world), &world.list(1..=3)].concat();
    // This token is spent, so the client must use what its enrolment has stored.
    let client = client_flags(world, recorded["join_token"].as_str().unwrap());
    [(1, &server), (2, &server), (3, &server), (4, &client)]
        .map(|(n, flags)| world.agent_in(n, &words(flags), env.clone()))
}

/// Creates a token through an agent, and checks that it has just its rights and ends when deleted.
pub(super) async fn use_acls(agent: &Agent) {
    let rights = json!({"ServiceIdentities": [{"ServiceName": "web"}]});
    let (_, token) = agent.put("/v1/acl/token", &rights.to_string()).await;
    let token: Value = serde_json::from_str(&token).unwrap();
    let [secret, id] = ["SecretID", "AccessorID"].map(|it| token[it].as_str().unwrap());
    let status = async |path| agent.get(&format!("/v1/{path}?token={secret}")).await.0;
    assert_eq!(
        [status("catalog/nodes").await, status("kv/before").await],
        [200, 403]
    );
    let deleting = agent
        .http()
        .delete(agent.url(&format!("/v1/acl/token/{id}")));
    assert_eq!(deleting.send().await.unwrap().status(), 200);
    assert_eq!(status("catalog/nodes").await, 403);
}

/// Checks that each recorded token reads its own keys and no others.
async fn assert_rights(agent: &Agent, tokens: &Value) {
    for (name, secret) in tokens.as_object().unwrap() {
        for folder in ["in-snapshot", "in-log"] {
            let path = format!(
                "/v1/kv/data/{folder}/binary?token={}",
                secret.as_str().unwrap()
            );
            let expected = if folder == name { 200 } else { 403 };
            assert_eq!(agent.get(&path).await.0, expected, "{name} reads {folder}");
        }
    }
    assert_eq!(agent.put("/v1/acl/bootstrap", "").await.0, 403);
}

#[tokio::test]
async fn data_directories_of_version_0_3_open_whole() {
    let world = World::new();
    let mut recorded = unpacked(&world, "b9d64a6a", "responses.json").await;
    // Version 0.3 did not record which CAs a client has, so the client soon renews to say so.
    let record = recorded["enrolment"]["/v1/secure-join/nodes"][0].as_object_mut();
    record.unwrap().remove("RenewTime").unwrap();
    let mut agents = resume(&world, &recorded);

    for is_restart in [false, true] {
        assert_cluster(&mut agents, &recorded, is_restart).await;
        for agent in &agents {
            assert_responses(agent, &recorded["enrolment"]).await;
            assert_rights(agent, &recorded["tokens"]).await;
        }
        eventually("the client's service is in the catalog", || async {
            let found = agents[0].get_json("/v1/health/service/web?passing").await;
            (found[0]["Node"]["Node"] == "n4").then_some(())
        })
        .await;
    }
    assert_session_follows_its_check(&agents[3]).await;
}

#[tokio::test]
async fn backup_of_version_0_3_restores_whole() {
    let world = World::new();
    let recorded = unpacked(&world, "b9d64a6a", "responses.json").await;
    let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
    let server = world.agent(9, &["-server", "-bootstrap", &acl_flag(), &root]);
    restore_backup(&world, &server).await;
    assert_responses(&server, &recorded["cluster"]).await;
    assert_rights(&server, &recorded["tokens"]).await;
    assert_session_follows_its_check(&server).await;
}
