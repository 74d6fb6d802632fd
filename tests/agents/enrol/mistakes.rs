//! An operator's mistakes are named, give no access and reveal no secret.

use super::secret::{Deployment, FILE, init};
use super::*;

#[tokio::test]
async fn empty_value_or_file_keeps_a_server_from_starting() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let empty = world.write("empty", "").display().to_string();
    let id = "6f1c2b3a-9d4e-4f50-8a61-7b2c3d4e5f60";
    let azure = format!(
        "secret_file = {path:?} rules {{ platform = \"azure\" tenant = \"{id}\" object_id = \"{id}\" \
         subscription = \"{id}\" audience = \"api://{id}\" ca_file = {empty:?} }}"
    );
    for setting in [
        &azure,
        "secret_file = \"\"",
        "secret = \"\"",
        "secret_command = []",
    ] {
        let setting = format!("-hcl=secure_join {{ {setting} }}");
        let mut server = world.agent(1, &["-server", "-bootstrap", &setting]);
        assert_eq!(server.ended().await, Some(1));
        assert!(server.log_text().contains("is empty"));
    }
}

#[tokio::test]
async fn empty_name_creates_no_join_token_for_all_names() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    for flag in ["-node=", "-node-prefix="] {
        let output = cluster
            .try_run(&["secure-join", "token", "create", flag])
            .await;
        assert_eq!(output.code, Some(1), "{flag}");
    }
}

#[tokio::test]
async fn no_command_quotes_a_secret_that_stands_for_a_path() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let file = std::fs::read_to_string(path).unwrap();
    let parts: Value = serde_json::from_str(&file).unwrap();
    let part = |name: &str| parts["active"][name].as_str().unwrap();
    let ca_key = part("ca_key").lines().nth(2).unwrap();
    let token = format!(
        "quorate-join-1.{}.{}",
        BASE64.encode([7; 32]),
        BASE64.encode([8; 32])
    );
    let short_keys = [GOSSIP_KEY, "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3"];
    let long = [
        ca_key,
        part("gossip_key"),
        part("management_token"),
        part("server_token"),
        &token[15..40],
    ];
    let hidden = [long.as_slice(), &short_keys].concat();
    let addr = env(
        "CONSUL_HTTP_ADDR",
        &format!("https://{}:8501", world.addr(1)),
    );
    let agent = world.flags(1).join(" ");
    let secrets = [&file, &token, part("gossip_key")];
    let mut quoting = Vec::new();
    for line in [
        "%",
        "secure-join show ca %",
        "secure-join show % -",
        "secure-join rotate %",
        "validate %",
        "members -token-file=%",
        "members -ca-file=%",
        "members",
        "snapshot inspect %",
        "kv put a @%",
        "agent %",
        "agent -config-file=%",
        &format!("{agent} -server -secret-file=%"),
        "config explain -dev -join-token-file=%",
    ] {
        for secret in secrets.iter().chain(&short_keys) {
            let words: Vec<_> = line
                .split_whitespace()
                .map(|argument| argument.replace('%', secret))
                .collect();
            let words: Vec<_> = words.iter().map(String::as_str).collect();
            let variables = [addr.clone(), env("CONSUL_HTTP_TOKEN_FILE", secret)];
            let variables = variables[..=usize::from(line == "members")].concat();
            let output = crate::support::quorate_with(&words, variables).await;
            let printed = output.stdout + &output.stderr;
            if hidden.iter().any(|text| printed.contains(text)) {
                quoting.push(line.to_owned());
            }
        }
    }
    assert_eq!(quoting, [""; 0]);
}

#[tokio::test]
async fn commands_name_a_missing_policy_and_a_token_that_is_none() {
    let mut deployment = Deployment::start().await;
    deployment.run("quorate acl policy create -name=shop").await;
    let create = "quorate secure-join token create -policy=shop -policy=shpo 2>&1 >/dev/null";
    let warned = deployment.run(create).await;
    assert!(
        warned.contains("no policy shpo") && !warned.contains("shop"),
        "{warned}"
    );
    let listed = deployment.run("quorate secure-join token list").await;
    assert!(
        listed.contains("policy:shop,policy:shpo(missing)"),
        "{listed}"
    );
    for command in ["kv put a 1", "status"] {
        let line = format!("QUORATE_HTTP_TOKEN={ROOT} quorate {command} 2>&1 || true");
        let printed = deployment.run(&line).await;
        assert!(printed.contains("AccessorID"), "{printed}");
    }
}

#[tokio::test]
async fn client_names_the_rate_that_fails_its_dns() {
    let mut deployment = Deployment::start().await;
    deployment
        .run("quorate operator limits set -node=n4 -read-rate=1")
        .await;
    eventually("the client warns", || async {
        let name = format!("s{}.service.consul", rand::random::<u32>());
        crate::agents::serving::dns::ask(deployment.world.addr(4), &name).await;
        let log = deployment.clients[0].log_text();
        let mut warnings = log.lines().filter(|line| line.contains("requests-refused"));
        warnings
            .any(|line| line.contains("n4 may send 1"))
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn client_with_a_stale_dns_token_is_not_advised_to_get_a_grant() {
    let deployment = Deployment::start().await;
    let (client, token) = (&deployment.clients[0], deployment.token());
    let set = format!("/v1/agent/token/dns?token={token}");
    eventually("the token is set", || async {
        (client.try_put(&set, r#"{"Token": "stale"}"#).await == Some(200)).then_some(())
    })
    .await;
    let why = eventually("the client warns", || async {
        crate::agents::serving::dns::ask(client.addr(), "web.service.consul.").await;
        let (_, why) = client
            .try_get(&format!("/v1/agent/why?token={token}"))
            .await?;
        why.contains("acl.tokens.dns is refused").then_some(why)
    })
    .await;
    assert!(why.contains("Remove `acl.tokens.dns`"), "{why}");
    assert!(!why.contains("dns = true"), "{why}");
}

#[tokio::test]
async fn servers_of_another_datacenter_in_retry_join_are_named() {
    let deployment = Deployment::start().await;
    let secret = deployment.shell.localise(&format!("-secret-file={FILE}"));
    // As a majority of the list, the two would form their own cluster at once, and be ready.
    let join = deployment.world.list([1, 2, 3, 5, 6]);
    let mut flags = vec!["-server", "-bootstrap-expect=2", "-datacenter=dc2", &secret];
    flags.extend(join.iter().map(String::as_str));
    let servers = [5, 6].map(|n| deployment.world.agent(n, &flags));
    servers[0].logged("must be valid for server.dc2").await;
    // The refusal of the join comes after that error, which goes on.
    until_reported(&servers[0], "wrong-datacenter", "retry_join_wan").await;
}

#[tokio::test]
async fn servers_that_form_a_cluster_in_the_wrong_datacenter_warn() {
    let deployment = Deployment::start().await;
    let secret = deployment.shell.localise(&format!("-secret-file={FILE}"));
    let join = deployment.world.list([1, 5, 6]);
    let mut flags = vec!["-server", "-bootstrap-expect=2", "-datacenter=dc2", &secret];
    flags.extend(join.iter().map(String::as_str));
    for server in &[5, 6].map(|n| deployment.world.agent(n, &flags)) {
        until_reported(server, "ready", "other-cluster").await;
        let line = server
            .logged("retry_join leads to another datacenter")
            .await;
        for part in ["'dc1'", "'dc2'", "retry_join_wan"] {
            assert!(line.contains(part), "{part}: {line}");
        }
    }
}

#[tokio::test]
async fn status_shows_whom_the_leader_refuses_and_nothing_as_fine_without_a_token() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster
        .run(&["secure-join", "token", "create", "-node=n2"])
        .await;
    let token = format!("-join-token={}", token.trim());
    let join = cluster.world.list([1]).remove(0);
    let admitted = cluster.world.agent(2, &[&join, &token]);
    cluster.admits(&admitted, "n2").await;
    let token = cluster
        .run(&["secure-join", "token", "create", "-node=other"])
        .await;
    let token = format!("-join-token={}", token.trim());
    let refused = cluster.world.agent(3, &[&join, &token]);
    let remedy = "token create -node=n3";
    until_reported(&refused, "credentials", remedy).await;

    let status = async |token: &str| {
        let token = format!("-token={token}");
        quorate(&["status", &token], Some(admitted.url("")))
            .await
            .stdout
    };
    eventually("another client shows the refusal", || async {
        let shown = status(ROOT).await;
        (shown.contains("enrolment-refused") && shown.contains(remedy)).then_some(())
    })
    .await;
    let shown = status("").await;
    assert!(
        shown.contains("Checks   unknown") && !shown.contains("n3"),
        "{shown}"
    );
}
