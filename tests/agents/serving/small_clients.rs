//! A client with 256 MiB of memory refuses no ordinary work that fits.

use futures_util::future::join_all;
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::dns;
use crate::support::{Agent, PATIENCE, World, eventually, ready};

/// Starts a server, and a small client of it.
async fn start(world: &World) -> (Agent, Agent) {
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    ready(&server).await;
    let capped = vec!["prlimit".to_owned(), format!("--data={}", 256 << 20)];
    let flags = [world.flags(2), world.list([1])].concat();
    let client = Agent::start_through(capped, world.addr(2), flags);
    ready(&client).await;
    (server, client)
}

async fn put(agent: &Agent, path: &str, body: Value) {
    let request = agent.http().put(agent.url(path)).body(body.to_string());
    // The last of many parallel requests waits until the agent has stored the megabytes of all.
    let response = request.timeout(5 * PATIENCE).send().await.unwrap();
    let status = response.status();
    assert_eq!(status, 200, "{:?}", response.text().await);
}

#[tokio::test]
async fn service_with_ten_megabytes_of_outputs_stays_in_dns_and_can_be_listed() {
    let world = World::new();
    let (server, client) = start(&world).await;
    for number in 1..=25 {
        let status = if number == 1 { "passing" } else { "critical" };
        let output = "x".repeat(4_000);
        let check = |id| json!({"Name": format!("c{id}"), "Status": status, "Output": output});
        let registration = json!({
            "Node": format!("web{number}"),
            "Address": format!("192.0.2.{number}"),
            "Service": {"Service": "web"},
            "Checks": (0..100).map(check).collect::<Value>(),
        });
        put(&server, "/v1/catalog/register", registration).await;
    }
    let answer = eventually("DNS answers", || {
        dns::ask(client.addr(), "web.service.consul.")
    })
    .await;
    let addresses: Vec<_> = answer
        .answers
        .iter()
        .map(|record| record.data.to_string())
        .collect();
    assert_eq!(addresses, ["192.0.2.1"]);

    let request = client.http().get(client.url("/v1/health/state/critical"));
    let checks = request.send().await.unwrap().text().await.unwrap();
    assert_eq!(checks.matches("CheckID").count(), 2_400, "{checks:.300}");
}

#[tokio::test]
async fn one_program_registers_nine_megabytes_of_services_and_a_leak_is_counted() {
    let world = World::new();
    let (_server, client) = start(&world).await;
    // These count as much as 2,500 services with six tags and two checks, but are written sooner.
    let register = |number| {
        let service = json!({"Name": format!("s{number}"), "Tags": ["x".repeat(300_000)]});
        put(&client, "/v1/agent/service/register", service)
    };
    join_all((0..30).map(register)).await;

    let leak = async |number| {
        let service = json!({"Name": format!("leak{number}"), "Tags": ["x".repeat(500_000)]});
        let request = client.http().put(client.url("/v1/agent/service/register"));
        request
            .body(service.to_string())
            .send()
            .await
            .unwrap()
            .status()
            .as_u16()
    };
    let mut number = 0;
    while leak(number).await != 507 {
        number += 1;
        assert!(number < 10);
    }
    eventually("the client warns", || async {
        let why = client
            .http()
            .get(client.url("/v1/agent/why"))
            .send()
            .await
            .ok()?;
        why.text()
            .await
            .ok()?
            .contains("requests-refused")
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn first_of_800_dns_connections_stays_open() {
    let world = World::new();
    let (_server, client) = start(&world).await;
    let name = Name::from_ascii("c0000201.addr.dc1.consul.").unwrap();
    let mut question = Message::query();
    question.add_query(Query::query(name, RecordType::A));
    let question = question.to_vec().unwrap();
    let length = u16::try_from(question.len()).unwrap().to_be_bytes();
    let framed = [&length[..], &question].concat();
    let ask = async |stream: &mut TcpStream| {
        stream.write_all(&framed).await.unwrap();
        let mut answer = vec![0; stream.read_u16().await.unwrap().into()];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(Message::from_vec(&answer).unwrap().answers.len(), 1);
    };
    let mut streams = Vec::new();
    quorate_base::host::raise_descriptor_limit();
    // DNS may use a twelfth of the file descriptors, and some machines allow only a few thousand.
    for _ in 0..800.min(quorate_base::host::descriptor_share() / 4) {
        streams.push(TcpStream::connect((client.addr(), 8600)).await.unwrap());
        ask(&mut streams[0]).await;
    }
    ask(streams.last_mut().unwrap()).await;
}
