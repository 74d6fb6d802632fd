//! Services and checks, from registration at an agent to the cluster's catalog.

use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Agent, World, eventually, leader_and_others, quorate};

/// Registers a service with a TTL check, and reports that it is passing.
async fn register(at: &Agent, name: &str) {
    let body = json!({"Name": name, "Port": 80, "Check": {"TTL": "10m"}}).to_string();
    let (status, text) = at.put("/v1/agent/service/register", &body).await;
    assert_eq!((status, text.as_str()), (200, ""), "{}", at.log_text());
    let pass = format!("/v1/agent/check/pass/service:{name}");
    assert_eq!(at.put(&pass, "").await.0, 200);
}

/// The instance of a service, as another agent returns it; `None` without an answer.
async fn instance(at: &Agent, name: &str) -> Option<Value> {
    let path = format!("/v1/health/service/{name}");
    let (200, body) = at.try_get(&path).await? else {
        return None;
    };
    let found: Vec<Value> = serde_json::from_str(&body).unwrap();
    found.into_iter().next()
}

/// The status and modify index of a service's check. The index reveals whether the check was
/// briefly critical.
fn check(instance: &Value) -> (String, u64) {
    let checks = instance["Checks"].as_array().unwrap();
    let own = checks.iter().find(|check| check["ServiceID"] != "");
    let own = own.unwrap();
    let status = own["Status"].as_str().unwrap().to_owned();
    (status, own["ModifyIndex"].as_u64().unwrap())
}

#[tokio::test]
async fn client_service_reaches_catalog_and_survives_restart() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    let mut client = world.agent(4, &[&format!("-retry-join={}", world.addr(1))]);
    client.led().await;
    register(&client, "web").await;
    let found = instance(&servers[0], "web").await.unwrap();
    assert_eq!(found["Node"]["Node"], "n4");
    let before = check(&found);
    assert_eq!(before.0, "passing");
    client.kill().await;
    client.restart();
    client.led().await;
    let own = client.get_json("/v1/agent/services").await;
    assert_eq!(own["web"]["Port"], 80);
    let found = instance(&servers[0], "web").await.unwrap();
    assert_eq!(check(&found), before, "{}", client.log_text());
    assert_eq!(
        client.put("/v1/agent/service/deregister/web", "").await.0,
        200
    );
    assert_eq!(instance(&servers[0], "web").await, None);
}

#[tokio::test]
async fn killed_server_loses_no_service_or_check_status() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    for (n, server) in (1..).zip(&servers) {
        server.led().await;
        register(server, &format!("s{n}")).await;
    }
    let (leader, others) = leader_and_others(&servers).await;
    let lost = leader.addr();
    let mut before = Vec::new();
    for n in 1..=3 {
        before.push(check(&instance(others[0], &format!("s{n}")).await.unwrap()));
    }
    leader.signal("KILL").await;
    others[0].write("after", "1").await;
    // After a change of the leader, all agents compare their services with the catalog within
    // three seconds.
    for other in &others {
        let path = format!("/v1/kv/{}", other.addr());
        eventually("a write after the looks", || async {
            (other.try_put(&path, "1").await == Some(200)).then_some(())
        })
        .await;
    }
    crate::support::throughout(Duration::from_secs(4), || async {
        for (n, before) in (1..).zip(&before) {
            let found = instance(others[0], &format!("s{n}")).await;
            let found = found.unwrap_or_else(|| panic!("s{n} is gone; {lost} was killed"));
            assert_eq!(check(&found), *before, "s{n}; {lost} was killed");
        }
    })
    .await;
}

#[tokio::test]
async fn reload_registers_file_services_before_responding() {
    let world = World::new();
    let file = world.write("web.json", "");
    let flag = format!("-config-file={}", file.display());
    let agent = world.agent(1, &["-server", "-bootstrap", &flag]);
    agent.led().await;
    assert_eq!(agent.get_json("/v1/agent/services").await, json!({}));
    let content = r#"{"service": {"name": "web", "port": 80, "check": {"tcp": "127.0.0.1:1", "interval": "1s"}}}"#;
    world.write("web.json", content);
    assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
    assert_eq!(
        agent.get_json("/v1/agent/services").await["web"]["Port"],
        80
    );
    let found = instance(&agent, "web").await.unwrap();
    assert_eq!(check(&found).0, "critical");
    eventually("the check has run", || async {
        let found = instance(&agent, "web").await?;
        let output = found["Checks"].to_string();
        output.contains("connection refused").then_some(())
    })
    .await;
}

#[tokio::test]
async fn lock_delay_holds_for_a_single_write_and_for_a_transaction() {
    let world = World::new();
    let agent = world.agent(1, &["-server", "-bootstrap"]);
    agent.led().await;
    let session = async || {
        let body = r#"{"Checks": [], "LockDelay": "60s"}"#;
        let created = agent.put("/v1/session/create", body).await.1;
        let created: Value = serde_json::from_str(&created).unwrap();
        created["ID"].as_str().unwrap().to_owned()
    };
    let acquire = async |id: &str| agent.put(&format!("/v1/kv/a?acquire={id}"), "").await.1;
    let (first, second) = (session().await, session().await);
    assert_eq!(acquire(&first).await, "true");
    agent.put(&format!("/v1/session/destroy/{first}"), "").await;
    assert_eq!(acquire(&second).await, "false");
    let ops = json!([{"KV": {"Verb": "lock", "Key": "a", "Session": second}}]);
    let (status, text) = agent.put("/v1/txn", &ops.to_string()).await;
    assert!(status == 409 && text.contains("lock delay"), "{text}");
}

#[tokio::test]
async fn list_of_services_keeps_its_index_when_only_a_check_changes() {
    let world = World::new();
    let agent = world.agent(1, &["-server", "-bootstrap"]);
    eventually("the server's own service", || instance(&agent, "consul")).await;
    register(&agent, "web").await;
    let client = quorate_http::Client::new(Some(&agent.url("")), None).unwrap();
    let index = async || {
        client
            .get("/v1/catalog/services", "", &[])
            .await
            .unwrap()
            .index()
    };
    let before = index().await;
    assert_eq!(
        agent.put("/v1/agent/check/fail/service:web", "").await.0,
        200
    );
    assert_eq!(index().await, before);
    register(&agent, "db").await;
    assert!(index().await > before);
}

#[tokio::test]
async fn self_signed_certificate_among_the_system_roots_is_trusted_by_checks() {
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = quorate_base::tls::new_key().unwrap();
    let cert = params.self_signed(&key).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let cryptography = quorate_base::tls::cryptography().into();
    let config = rustls::ServerConfig::builder_with_provider(cryptography)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![cert.der().clone()], key);
    let acceptor = tokio_rustls::TlsAcceptor::from(std::sync::Arc::new(config.unwrap()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let world = World::new();
    let roots = world.write("roots.pem", &cert.pem()).display().to_string();
    let check = format!(
        r#"-hcl=check {{ name = "c", tcp = "{address}", tcp_use_tls = true, interval = "1s" }}"#
    );
    let _agent = world.agent_in(1, &[&check], vec![("SSL_CERT_FILE".to_owned(), roots)]);
    let accepted = tokio::time::timeout(crate::support::PATIENCE, listener.accept()).await;
    acceptor.accept(accepted.unwrap().unwrap().0).await.unwrap();
}

#[tokio::test]
async fn session_ttl_min_of_the_server_limits_sessions_made_through_a_client() {
    let world = World::new();
    let _servers = world.servers(1, &[r#"-hcl=session_ttl_min = "2s""#]);
    let client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    client.led().await;
    let create = async |ttl: &str| {
        let body = json!({"TTL": ttl, "NodeChecks": []}).to_string();
        client.put("/v1/session/create", &body).await
    };
    assert_eq!(create("5s").await.0, 200);
    let text = "Invalid Session TTL '1000000000', must be between [2s=24h0m0s]";
    assert_eq!(create("1s").await, (500, text.to_owned()));
}

#[tokio::test]
async fn external_nodes_with_a_space_or_slash_survive_a_restart_and_a_backup() {
    let world = World::new();
    let mut server = world.agent(1, &["-server", "-bootstrap"]);
    let client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    client.write("ready", "1").await;
    let names = [
        ("My Database", "My%20Database"),
        ("db/primary", "db/primary"),
    ];
    for (name, _) in names {
        let body = json!({"Node": name, "Address": "10.0.0.1", "Service": {"Service": "db"}});
        let response = client.put("/v1/catalog/register", &body.to_string()).await;
        assert_eq!(response, (200, "true".to_owned()));
    }
    let file = world.path("backup");
    for verb in ["save", "restore"] {
        let words = ["snapshot", verb, file.to_str().unwrap()];
        let output = quorate(&words, Some(format!("{}:8500", server.addr()))).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
    server.kill().await;
    server.restart();
    client.write("ready", "2").await;
    for (name, path) in names {
        let node = client.get_json(&format!("/v1/catalog/node/{path}")).await;
        assert_eq!(node["Node"]["Node"], name);
    }
    let answer = eventually("DNS answers", || {
        super::dns::ask(client.addr(), "db.service.consul.")
    })
    .await;
    assert_eq!(answer.answers[0].data.to_string(), "10.0.0.1");
}
