//! A node has the rights of the rule that admitted it, among rules with the same claims.

use super::platforms::Issuer;
use super::*;

const FILE: &str = "common.hcl";

fn rule(issuer: &Issuer, more: &str) -> String {
    format!(
        "rules {{ platform = \"gce\" project = \"shop\" service_account = \"a@shop\" \
         issuer = \"{}\" {more} }}\n",
        issuer.url
    )
}

/// Starts the n-th client on the machine `vm`.
async fn start(cluster: &Secured, issuer: &Issuer, n: u8, vm: &str) -> Agent {
    start_trusting(cluster, &cluster.trust(), issuer, n, vm).await
}

async fn start_trusting(cluster: &Secured, trust: &str, issuer: &Issuer, n: u8, vm: &str) -> Agent {
    let engine = json!({"project_id": "shop", "instance_id": n.to_string(), "instance_name": vm});
    let claims = json!({"email": "a@shop", "google": {"compute_engine": engine}});
    let flags = [
        trust,
        "-secure-join",
        "-hcl=secure_join { platform = \"gce\" }",
    ];
    let client = cluster.client(n, &flags, issuer.machine(claims).await);
    cluster.admits(&client, &format!("n{n}")).await;
    client
}

/// The services that the token of the n-th client may register.
async fn granted(cluster: &Secured, n: u8) -> Vec<String> {
    let records = cluster.records().await;
    let record = records
        .iter()
        .find(|record| record["Node"] == format!("n{n}"))
        .unwrap();
    assert_eq!(record["Method"], "gce project=shop service_account=a@shop");
    let path = format!("/v1/acl/token/{}", record["AccessorID"].as_str().unwrap());
    let token = cluster.get(&path).await;
    let services = token["ServiceIdentities"].as_array().into_iter().flatten();
    services
        .map(|service| service["ServiceName"].as_str().unwrap().to_owned())
        .collect()
}

async fn is_granted(cluster: &Secured, n: u8, services: &[&str]) {
    eventually(&format!("n{n} is granted {services:?}"), || async {
        (granted(cluster, n).await == services).then_some(())
    })
    .await;
}

async fn reload_with(cluster: &Secured, edits: &[(&str, &str)]) {
    let text = std::fs::read_to_string(cluster.world.path(FILE)).unwrap();
    let text = edits
        .iter()
        .fold(text, |text, (from, to)| text.replace(from, to));
    cluster.world.write(FILE, &text);
    cluster.run(&["reload"]).await;
}

#[tokio::test]
async fn policy_serves_dns_once_it_has_the_rules_that_the_warning_names() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let rules = r#"-rules=node_prefix "" { policy = "read" } service "consul" { policy = "read" }"#;
    cluster
        .run(&["acl", "policy", "create", "-name=few", rules])
        .await;
    let token = cluster
        .run(&["secure-join", "token", "create", "-policy=few"])
        .await;
    let client = cluster.client(2, &[&format!("-join-token={token}")], Env::new());
    cluster.admits(&client, "n2").await;
    let resolves = || async {
        let answer =
            crate::agents::serving::dns::ask(client.addr(), "consul.service.consul.").await?;
        answer.answers.first().map(drop)
    };
    let why = format!("/v1/agent/why?token={ROOT}");
    eventually("the warning names the missing rule", || async {
        resolves().await;
        client
            .get(&why)
            .await
            .1
            .contains("query_prefix")
            .then_some(())
    })
    .await;
    let rules = format!(r#"{rules} query_prefix "" {{ policy = "read" }}"#);
    cluster
        .run(&["acl", "policy", "update", "-name=few", &rules])
        .await;
    eventually("the client resolves the service", resolves).await;
}

#[tokio::test]
async fn node_gets_no_rights_from_a_rule_that_refused_it() {
    let (live, staging) = (Issuer::start().await, Issuer::start().await);
    let rules = [
        rule(&live, "name = \"${instance_name}\" services = [\"bound\"]"),
        rule(&live, "services = [\"live\"]"),
        rule(&staging, "services = [\"staging\"]"),
    ];
    let settings = format!("secure_join {{ {} }}", rules.concat());
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let _clients = [
        start(&cluster, &live, 2, "n2").await,
        start(&cluster, &live, 3, "other").await,
        start(&cluster, &staging, 4, "n4").await,
    ];
    for (n, service) in (2..).zip(["bound", "live", "staging"]) {
        assert_eq!(granted(&cluster, n).await, [service]);
    }
    // The remaining rules have the claims of the removed one, but never admitted its node.
    reload_with(&cluster, &[(&rules[2], ""), ("\"live\"", "\"next\"")]).await;
    is_granted(&cluster, 3, &["next"]).await;
    is_granted(&cluster, 4, &[]).await;
    assert_eq!(granted(&cluster, 2).await, ["bound"]);
}

#[tokio::test]
async fn changed_rule_takes_rights_at_once_and_gives_them_after_a_new_proof() {
    let issuer = Issuer::start().await;
    let rule = rule(
        &issuer,
        "name_prefix = \"n\" services = [\"kept\", \"old\"]",
    );
    let cluster = Secured::start(World::new(), 1, &format!("secure_join {{ {rule} }}")).await;
    let _running = start(&cluster, &issuer, 2, "n2").await;
    start(&cluster, &issuer, 3, "n3").await.kill().await;
    reload_with(
        &cluster,
        &[("name_prefix = \"n\"", ""), ("\"old\"", "\"new\"")],
    )
    .await;
    is_granted(&cluster, 2, &["kept", "new"]).await;
    is_granted(&cluster, 3, &["kept"]).await;
    reload_with(&cluster, &[("a@shop", "b@shop")]).await;
    is_granted(&cluster, 2, &[]).await;
}

#[tokio::test]
#[ignore = "waits for more than ten seconds"]
async fn leader_with_a_misspelt_rule_takes_no_grant_and_hands_over() {
    let (issuer, world) = (Issuer::start().await, World::new());
    let (file, digest) = secret::init(&world, "cluster.secret").await;
    let right = format!(
        "secure_join {{ {} }}",
        rule(&issuer, "services = [\"web\"]")
    );
    let files = [1, 2, 3].map(|n| world.write(&format!("n{n}.hcl"), &right));
    let server = |(n, rules): (u8, &PathBuf)| {
        let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
        let (secret, join) = (format!("-secret-file={file}"), world.list([1]).remove(0));
        world.agent(
            n,
            &[
                "-server",
                "-bootstrap-expect=3",
                STEADY,
                &secret,
                &root,
                &join,
                &flag(rules),
            ],
        )
    };
    let servers: Vec<Agent> = (1..).zip(&files).map(server).collect();
    for server in &servers {
        until_reported(server, "ready", "").await;
    }
    let cluster = Secured { servers, world };
    let trust = format!("-hcl=secure_join {{ ca_digest = {digest:?} }}");
    let _client = start_trusting(&cluster, &trust, &issuer, 4, "n4").await;
    let leader = async || cluster.get("/v1/status/leader").await;
    let first = leader().await;
    let at = cluster
        .servers
        .iter()
        .position(|server| first == format!("{}:8300", server.addr()));
    let (odd, its_file) = (&cluster.servers[at.unwrap()], &files[at.unwrap()]);
    let warns = async || {
        let (_, why) = odd.get(&format!("/v1/agent/why?token={ROOT}")).await;
        why.contains("servers-differ")
    };

    std::fs::write(its_file, right.replace("a@shop", "a@shpo")).unwrap();
    odd.signal("HUP").await;
    eventually("the leader hands over and warns", || async {
        assert_eq!(granted(&cluster, 4).await, ["web"]);
        (leader().await != first && warns().await).then_some(())
    })
    .await;
    let _new = start_trusting(&cluster, &trust, &issuer, 5, "n5").await;

    for (server, file) in cluster.servers.iter().zip(&files) {
        std::fs::write(file, right.replace("web", "shop")).unwrap();
        server.signal("HUP").await;
    }
    is_granted(&cluster, 4, &["shop"]).await;
    eventually("the warning ends", || async {
        (!warns().await).then_some(())
    })
    .await;

    for (server, file) in cluster
        .servers
        .iter()
        .zip(&files)
        .filter(|(_, file)| *file != its_file)
    {
        std::fs::write(file, &right).unwrap();
        server.signal("HUP").await;
    }
    eventually("the server that was left out warns", || async {
        warns().await.then_some(())
    })
    .await;
}

#[tokio::test]
async fn another_server_verifies_a_proof_that_the_leader_cannot() {
    let issuer = Issuer::start().await;
    let settings = format!(
        "secure_join {{ {} }}",
        rule(&issuer, "services = [\"web\"]")
    );
    let cluster = Secured::start(World::new(), 3, &settings).await;
    issuer.fail(1);
    let client = start(&cluster, &issuer, 4, "n4").await;
    assert_eq!(granted(&cluster, 4).await, ["web"]);
    // With the space, because times, ports and ids can contain these digits.
    let log = client.log_text();
    assert!(!log.contains(" 503"), "{log}");
    let mut logs = cluster.servers.iter().map(Agent::log_text);
    assert!(logs.any(|log| log.contains("another server verifies proofs")));
}

#[tokio::test]
#[ignore = "waits for more than ten seconds"]
async fn client_that_cannot_renew_says_that_its_certificate_has_expired() {
    let issuer = Issuer::start().await;
    let settings = format!(
        "secure_join {{ certificate_ttl = \"5s\" {} }}",
        rule(&issuer, "")
    );
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let client = start(&cluster, &issuer, 2, "n2").await;
    reload_with(&cluster, &[("a@shop", "b@shop")]).await;
    // A new connection fails in its handshake, and one that is still open at its next request.
    let refusal = client.logged("it rejected this agent's certificate").await;
    assert!(refusal.contains("expired"), "{refusal}");
    assert!(
        !client.log_text().contains("does not trust"),
        "{}",
        client.log_text()
    );
}
