//! DNS queries to agents at their default port.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use tokio::net::UdpSocket;

use crate::support::{World, eventually};

const PORT: u16 = 8600;

/// Queries the addresses of a name once; `None` without an answer.
pub(crate) async fn ask(at: Ipv4Addr, name: &str) -> Option<Message> {
    ask_within(Duration::from_secs(1), at, name).await
}

/// Like [`ask`], with this timeout.
pub(crate) async fn ask_within(limit: Duration, at: Ipv4Addr, name: &str) -> Option<Message> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.ok()?;
    socket.connect((at, PORT)).await.ok()?;
    let mut question = Message::query();
    question.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    socket.send(&question.to_vec().unwrap()).await.ok()?;
    let mut buffer = [0; 512];
    let received = tokio::time::timeout(limit, socket.recv(&mut buffer)).await;
    Message::from_vec(buffer.get(..received.ok()?.ok()?)?).ok()
}

#[tokio::test]
async fn server_and_a_client_know_the_address_of_every_node() {
    let world = World::new();
    let join = format!("-retry-join={}", world.addr(1));
    let _server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let _client = world.agent(2, &[&join]);
    for (at, of) in [(1, 2), (2, 1)] {
        let name = format!("n{of}.node.dc1.consul.");
        let what = format!("agent {at} answers for {name}");
        let address = eventually(&what, || async {
            let answer = ask(world.addr(at), &name).await?;
            Some(answer.answers.first()?.data.to_string())
        });
        assert_eq!(address.await, world.addr(of).to_string());
    }
    let unknown = ask(world.addr(2), "n3.node.consul.").await.unwrap();
    assert_eq!(unknown.metadata.response_code, ResponseCode::NXDomain);
}

#[tokio::test]
async fn dns_port_in_use_fails_start() {
    let world = World::new();
    let taken = SocketAddr::from((world.addr(1), PORT));
    let _socket = UdpSocket::bind(taken).await.unwrap();
    let mut agent = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    agent.logged(&format!("listen on {taken} for DNS")).await;
    assert_eq!(agent.ended().await, Some(1));
    assert!(!world.path("data-1").exists());
}

#[tokio::test]
async fn changed_file_is_reloaded_by_itself_and_dns_follows_except_for_the_domain() {
    let world = World::new();
    let file = world.write("dns.hcl", "auto_reload_config = true");
    let flag = format!("-config-file={}", file.display());
    let agent = world.agent(1, &["-server", "-bootstrap", &flag]);
    agent.logged("agent running").await;
    let changed = "auto_reload_config = true domain = \"other\" dns_config { node_ttl = \"7s\" }";
    world.write("dns.hcl", changed);
    eventually("answers have the new TTL", || async {
        let answer = ask(world.addr(1), "n1.node.consul.").await?;
        (answer.answers.first()?.ttl == 7).then_some(())
    })
    .await;
    let line = agent.logged("need a restart").await;
    assert!(
        line.contains("domain") && !line.contains("node_ttl"),
        "{line}"
    );
}

#[tokio::test]
async fn own_address_is_no_recursor_and_failing_ones_are_logged() {
    let world = World::new();
    let recursor = |n| format!("-recursor={}:{PORT}", world.addr(n));
    let agent = world.agent(1, &[&recursor(1), &recursor(2)]);
    let line = agent.logged("a recursor that is this agent itself").await;
    assert!(line.contains(&format!("{}:{PORT}", agent.addr())), "{line}");
    let answer = eventually("an answer", || ask(agent.addr(), "example.test.")).await;
    assert_eq!(answer.metadata.response_code, ResponseCode::ServFail);
    agent.logged("all recursors failed").await;
}
