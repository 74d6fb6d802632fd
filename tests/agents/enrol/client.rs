//! When a client renews, and when it does not.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::agents::serving::dns;
use crate::support::throughout;

/// Three rounds of the task that renews.
const ROUNDS: Duration = Duration::from_secs(3);

/// One server, and the flag with a join token that grants DNS.
async fn cluster() -> (Secured, String) {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster
        .run(&["secure-join", "token", "create", "-dns"])
        .await;
    (cluster, format!("-join-token={token}"))
}

async fn enrolled() -> (Secured, Agent) {
    let (cluster, token) = cluster().await;
    let client = cluster.client(2, &[&token], Env::new());
    cluster.admits(&client, "n2").await;
    (cluster, client)
}

/// Starts a server without state, which meets the cluster through the client.
fn new_server(cluster: &Secured, tls: &std::path::Path) -> Agent {
    let (world, tls) = (&cluster.world, flag(tls));
    let common = flag(&world.path("common.hcl"));
    let join = format!("-retry-join={}", world.addr(2));
    world.agent(3, &["-server", &tls, &common, &join])
}

async fn never_logs(agent: &Agent, texts: &[&str]) {
    throughout(ROUNDS, || async {
        let log = agent.log_text();
        assert!(!texts.iter().any(|text| log.contains(text)), "{log}");
    })
    .await;
}

#[tokio::test]
async fn server_without_state_causes_no_warning_and_no_renewal() {
    let (mut cluster, client) = enrolled().await;
    cluster.servers[0].kill().await;
    let server = new_server(&cluster, &cluster.world.path("tls.hcl"));
    client.logged("are in no cluster yet").await;
    never_logs(&client, &["tls-mismatch", "cannot get a certificate"]).await;
    assert!(!server.log_text().contains("tls-mismatch"));
}

#[tokio::test]
async fn one_server_with_a_wrong_certificate_causes_no_renewal() {
    let (cluster, client) = enrolled().await;
    let tls = Pki::new(&cluster.world, "other").mutual(&cluster.world, "other.hcl", "server");
    let _server = new_server(&cluster, &tls);
    client.logged("outgoing TLS failed").await;
    never_logs(
        &client,
        &["certificate renewed", "cannot get a certificate"],
    )
    .await;
}

#[tokio::test]
async fn refused_dns_lookup_replaces_a_deleted_token() {
    let (cluster, client) = enrolled().await;
    let resolves = || async {
        let answer = dns::ask(client.addr(), "n1.node.consul.").await?;
        answer.answers.first().map(drop)
    };
    eventually("the client resolves a name", resolves).await;
    let accessor = cluster.records().await[0]["AccessorID"].clone();
    let accessor = format!("-accessor-id={}", accessor.as_str().unwrap());
    cluster.run(&["acl", "token", "delete", &accessor]).await;
    // The next sync with the catalog is a minute away, which is longer than a test waits.
    eventually("the client has renewed", || async {
        resolves().await?;
        client
            .log_text()
            .contains("certificate renewed")
            .then_some(())
    })
    .await;
}

/// Forwards a connection. On the first one that is used, the server vanishes after its handshake.
async fn relay(mut client: TcpStream, to: Ipv4Addr, is_first: Arc<AtomicBool>) -> io::Result<()> {
    let mut server = TcpStream::connect((to, 8300)).await?;
    let (mut hello, mut end) = (vec![0; 4_096], [0]);
    let length = tokio::select! {
        read = client.read(&mut hello) => read?,
        _closed = server.peek(&mut end) => return Ok(()),
    };
    server.write_all(&hello[..length]).await?;
    if is_first.swap(false, Ordering::SeqCst) {
        let _closed = io::copy(&mut server, &mut client).await;
        return std::future::pending().await;
    }
    io::copy_bidirectional(&mut client, &mut server)
        .await
        .map(drop)
}

#[tokio::test]
async fn enrolment_goes_on_at_another_server_if_the_first_one_vanishes() {
    let (cluster, token) = cluster().await;
    let (world, is_first) = (&cluster.world, Arc::new(AtomicBool::new(true)));
    for n in [11, 12] {
        let listener = TcpListener::bind(SocketAddr::from((world.addr(n), 8300))).await;
        let (listener, to, is_first) = (listener.unwrap(), world.addr(1), Arc::clone(&is_first));
        tokio::spawn(async move {
            while let Ok((stream, _from)) = listener.accept().await {
                tokio::spawn(relay(stream, to, Arc::clone(&is_first)));
            }
        });
    }
    let both = format!("{},{}", world.addr(11), world.addr(12));
    let join = format!("-retry-join=provider=static addrs={both}");
    let client = world.agent(2, &[&token, &join]);
    client.logged("agent: enrolled").await;
    let log = client.log_text();
    assert!(
        !is_first.load(Ordering::SeqCst) && !log.contains("enrol at"),
        "{log}"
    );
}
