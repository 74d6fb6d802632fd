//! A new client grants nothing before it knows what the servers grant.

use super::secret::init;
use super::*;
use crate::agents::serving::dns;

#[tokio::test]
async fn new_client_is_closed_until_it_knows_the_policy_and_says_why_it_waits() {
    for (acl, status) in [
        ("default_policy = \"deny\"", 403),
        ("default_policy = \"allow\"", 200),
        ("enabled = false", 200),
    ] {
        let world = World::new();
        let (file, _) = init(&world, "cluster.secret").await;
        let root = quorate(&["secure-join", "show", "management-token", &file], None).await;
        let root = format!("-token={}", root.stdout.trim());
        let secret = format!("-secret-file={file}");
        let settings = format!("-hcl=acl {{ {acl} }}");
        let mut server = world.agent(1, &["-server", "-bootstrap", &secret, &settings]);
        until_reported(&server, "ready", "").await;
        let create = ["secure-join", "token", "create", &root];
        let created = quorate(&create, Some(server.url(""))).await;
        assert_eq!(created.code, Some(0), "{created:?}");
        let token = format!("-join-token={}", created.stdout.trim());
        server.kill().await;

        let client = world.agent(2, &[&token, &world.list([1])[0], EAGER]);
        assert_eq!(client.get("/v1/agent/self").await.0, 403);
        let registered = client.put("/v1/agent/service/register", r#"{"Name": "web"}"#);
        assert_eq!(registered.await.0, 403);
        eventually("status names the remedy", || async {
            let shown = quorate(&["status"], Some(client.url(""))).await;
            shown.stdout.contains("allow TCP from n2").then_some(())
        })
        .await;

        server.restart();
        until_reported(&client, "ready", "").await;
        assert_eq!(client.get("/v1/agent/self").await.0, status, "{acl}");
    }
}

#[tokio::test]
async fn new_client_without_the_right_to_dns_never_answers_with_its_token() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster
        .run(&["secure-join", "token", "create", "-service=web"])
        .await;
    let client = cluster.client(2, &[&format!("-join-token={token}")], Env::new());
    eventually("the name is hidden", || async {
        let answer = dns::ask(client.addr(), "consul.service.consul.").await?;
        assert!(answer.answers.is_empty(), "{answer:?}");
        (answer.metadata.response_code == hickory_proto::op::ResponseCode::Refused).then_some(())
    })
    .await;
}
