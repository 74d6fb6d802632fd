//! Requests that reach a client before it has joined.

use super::*;

#[tokio::test]
async fn requests_wait_for_the_first_join_of_a_new_and_of_a_restarted_client() {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster.run(&["secure-join", "token", "create"]).await;
    let server = &cluster.servers[0];
    let key = format!("/v1/kv/missing?token={ROOT}");
    let register = format!("/v1/agent/service/register?token={ROOT}");
    server.signal("STOP").await;
    let mut client = cluster.client(2, &[&format!("-join-token={token}")], Env::new());
    for is_restart in [false, true] {
        if is_restart {
            client.kill().await;
            server.signal("STOP").await;
            client.restart();
        }
        client.logged("agent running").await;
        let resume = async {
            client.get("/v1/status/live").await;
            server.signal("CONT").await;
        };
        let (read, registered, ()) = tokio::join!(
            client.get(&key),
            client.put(&register, r#"{"Name": "web"}"#),
            resume
        );
        assert_eq!(read, (404, String::new()));
        assert_eq!(registered, (200, String::new()));
        cluster.admits(&client, "n2").await;
    }
}
