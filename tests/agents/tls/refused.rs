//! Which agents form a cluster, and which are refused.

use super::*;

#[tokio::test]
async fn cluster_forms_with_mutual_tls() {
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let servers = three(&world, &pki);
    let file = pki.mutual(&world, "client.hcl", "client");
    let list = world.list([1, 2, 3]);
    let client = world.agent(4, &[&flag(&file), &list[0], &list[1], &list[2]]);
    for agent in servers.iter().chain([&client]) {
        agent.write(&format!("by/{}", agent.addr()), "1").await;
        until_reported(agent, "ready").await;
        assert!(
            !agent.log_text().contains("tls-mismatch"),
            "{}",
            agent.log_text()
        );
    }
    assert_eq!(peers(&client).await, ["n1", "n2", "n3"]);
    // A caller without TLS is refused with an alert, and does not learn the agent's name.
    assert_eq!(answer(world.addr(1), b"qrte\0\x01\0\0").await[0], 0x15);
    // The API shows the paths of the files, but not their content.
    let (_, own) = client.get("/v1/agent/self").await;
    assert!(!own.contains("PRIVATE"), "{own}");
}

async fn is_told(stranger: &Agent, servers: &[Agent], here: &str, there: &str) {
    stranger.sees(4).await;
    let line = until_reported(stranger, "tls-mismatch").await;
    assert!(line.contains(here) && !line.contains('\n'), "{line}");
    assert!(stranger.logged(here).await.contains("tls-mismatch"));
    let line = eventually(&format!("a server says: {there}"), || async {
        let logs: Vec<String> = servers.iter().map(Agent::log_text).collect();
        let mut lines = logs.iter().flat_map(|log| log.lines());
        lines
            .find(|line| line.contains(there))
            .map(ToOwned::to_owned)
    })
    .await;
    assert!(line.contains("tls-mismatch"), "{line}");
}

/// Checks that an agent with an unsuitable certificate reports the reason, that one of the servers
/// reports it too, and that the servers are not disturbed. Then stops the agent.
async fn stays_out(stranger: &mut Agent, servers: &[Agent], here: &str, there: &str) {
    is_told(stranger, servers, here, there).await;
    for server in servers {
        server
            .write(&format!("beside/{}", stranger.addr()), "1")
            .await;
        assert_eq!(why(server).await["Code"], "ready");
    }
    assert_eq!(peers(&servers[0]).await, ["n1", "n2", "n3"]);
    stranger.kill().await;
    for server in servers {
        server.sees(3).await;
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn invalid_certificates_are_reported_on_both_sides() {
    let world = World::new();
    let (pki, foreign) = (Pki::new(&world, "pki"), Pki::new(&world, "foreign"));
    let servers = three(&world, &pki);
    for server in &servers {
        until_reported(server, "ready").await;
    }
    let leader = servers[0].led().await;
    let term = servers[0].stat("raft", "term").await;
    let other_ca = flag(&foreign.mutual(&world, "foreign.hcl", "server"));
    let a_clients = flag(&pki.mutual(&world, "client.hcl", "client"));

    let mut plain = world.agent(4, &[&world.list([1])[0]]);
    let (here, there) = ("it requires TLS", "it connects in plaintext");
    stays_out(&mut plain, &servers, here, there).await;
    let mut plain = server(&world, 5, &[]);
    // Servers call each other, so the first failure may be of either direction. Both have this remedy.
    let (here, there) = ("in this agent's tls block", "it accepts only plaintext");
    stays_out(&mut plain, &servers, here, there).await;
    let mut foreign = server(&world, 6, &[&other_ca]);
    // Each side distrusts the other's CA, and this agent reports the handshake that failed last.
    let (here, there) = ("signed by", "not signed by a CA");
    stays_out(&mut foreign, &servers, here, there).await;
    let mut disguised = server(&world, 7, &[&a_clients]);
    let there = "it must be valid for server.dc1.consul, but is for client.dc1.consul";
    // A failure of either direction says which name the certificate needs.
    stays_out(&mut disguised, &servers, " for server.", there).await;

    for server in &servers {
        assert_eq!(server.leader().await, leader);
        assert_eq!(server.stat("raft", "term").await, term);
    }
}

#[tokio::test]
async fn no_bootstrap_with_client_certificate() {
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let start = |n: u8, role: &str| {
        let file = pki.mutual(&world, &format!("s{n}.hcl"), role);
        server(&world, n, &[&flag(&file)])
    };
    let servers = [start(1, "server"), start(2, "server"), start(3, "client")];
    for server in &servers {
        until_reported(server, "tls-mismatch").await;
        assert_eq!(server.leader().await, "");
    }
    let line = servers[2].logged("a server must present").await;
    assert!(line.contains("tls-mismatch"), "{line}");
    servers[0].logged("a server must present").await;
    pki.mutual(&world, "s3.hcl", "server");
    servers[2].signal("HUP").await;
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
        until_reported(server, "ready").await;
    }
}

#[tokio::test]
async fn connection_that_closes_during_the_handshake_is_no_mismatch() {
    let world = World::new();
    let pki = Pki::new(&world, "pki");
    let mut servers = three(&world, &pki);
    until_reported(&servers[0], "ready").await;
    crate::support::all_vote(&servers.iter().collect::<Vec<_>>()).await;
    let mut closers = tokio::task::JoinSet::new();
    for server in &mut servers[1..] {
        server.kill().await;
        // A dying process accepts a connection and closes it. This does so every time.
        let port = tokio::net::TcpListener::bind((server.addr(), 8300))
            .await
            .unwrap();
        closers.spawn(async move { while port.accept().await.is_ok() {} });
    }
    until_reported(&servers[0], "quorum-lost").await;
    let log = servers[0].log_text();
    assert!(!log.contains("tls-mismatch"), "{log}");
}
