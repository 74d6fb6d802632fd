//! What an agent answers while no server does. The fake agent stands for a client and its servers.

use quorate_api::{ApiCaller, ErrorKind, Workers};
use quorate_base::types::Loose;
use quorate_definitions::ServiceDefinition;
use quorate_state::{PreparedCommand, PreparedQuery, PreparedWrite};
use serde_json::json;
use tokio::time::{Instant, advance};

use super::*;

const WEB: &str = "web.service.consul.";
const N1: &str = "n1.node.consul.";
/// What [`Client::addresses`] returns if the lookup fails.
const FAILED: Result<usize, ResponseCode> = Err(ResponseCode::ServFail);

impl Client {
    /// How many addresses a name has.
    async fn addresses(&self, name: &str) -> Result<usize, ResponseCode> {
        match self.outcome(name, RecordType::A).await {
            (ResponseCode::NoError, count, _) => Ok(count),
            (code, ..) => Err(code),
        }
    }
}

/// Two instances of `web`, which the prepared query `any` finds too.
fn two() -> Fake {
    let fake = Fake::default().web(1, Health::Passing);
    let mut fake = fake.web(2, Health::Passing);
    let body = json!({"ID": "id", "Name": "any", "Service": {"Service": "web"}});
    let query = PreparedQuery::parse(&mut Loose::new(body).unwrap()).unwrap();
    let create = PreparedWrite::Create(query.into());
    fake.apply(Command::Prepared(PreparedCommand(create)));
    fake
}

/// The same DNS server on another agent, as after a restart.
fn on(node: &Arc<FakeNode>, former: &Backend) -> Client {
    let backend = Backend {
        reader: node.reader(),
        ..former.clone()
    };
    responder("", backend)
}

/// A DNS server that has resolved [`N1`], and an agent whose reads of that node never end.
async fn before_a_hang() -> (Backend, Arc<FakeNode>) {
    let node = two().into_node();
    let first = backend(node.reader());
    assert_eq!(on(&node, &first).addresses(N1).await, Ok(1));
    let node = "n1".to_owned();
    let hanging = FakeNode {
        silent: Some(Query::NodeItems { node }),
        ..FakeNode::default()
    };
    (first, Arc::new(hanging))
}

#[tokio::test(start_paused = true)]
async fn resolved_names_are_answered_for_five_minutes_without_servers() {
    let (client, node) = two().shared("");
    let names = [(WEB, 2), (N1, 1), ("any.query.consul.", 2)];
    for (name, count) in names {
        assert_eq!(client.addresses(name).await, Ok(count), "{name}");
    }
    node.fail(NodeError::NoServers);
    advance(Duration::from_secs(299)).await;
    for (name, count) in names {
        assert_eq!(client.addresses(name).await, Ok(count), "{name}");
    }
    assert_eq!(client.addresses("n2.node.consul.").await, FAILED);
    advance(Duration::from_secs(1)).await;
    assert_eq!(client.addresses(WEB).await, FAILED);
}

#[tokio::test(start_paused = true)]
async fn settings_against_stale_answers_apply_to_last_ones() {
    for (setting, wanted) in [
        ("allow_stale = false", FAILED),
        (r#"max_stale = "5s""#, FAILED),
        (r#"max_stale = "7s""#, Ok(2)),
    ] {
        let fake = Fake {
            age: Duration::from_secs(3),
            ..two()
        };
        let (client, node) = fake.shared(&format!("dns_config {{ {setting} }}"));
        assert_eq!(client.addresses(WEB).await, Ok(2));
        node.fail(NodeError::NoLeader);
        advance(Duration::from_secs(3)).await;
        assert_eq!(client.addresses(WEB).await, wanted, "{setting}");
    }
}

#[tokio::test]
async fn answer_of_a_server_replaces_the_last_one() {
    let node = two().into_node();
    let first = backend(node.reader());
    let critical = two().web(1, Health::Critical).web(2, Health::Critical);
    for (later, now, last) in [
        (two().web(1, Health::Critical), Ok(1), Ok(1)),
        (critical, Err(ResponseCode::NXDomain), FAILED),
        (Fake::default(), Err(ResponseCode::NXDomain), FAILED),
    ] {
        assert_eq!(on(&node, &first).addresses(WEB).await, Ok(2));
        let later = later.into_node();
        let client = on(&later, &first);
        assert_eq!(client.addresses(WEB).await, now);
        later.fail(NodeError::NoServers);
        assert_eq!(client.addresses(WEB).await, last);
    }
}

#[tokio::test]
async fn rate_limit_is_not_overruled() {
    let (client, node) = two().shared("");
    assert_eq!(client.addresses(WEB).await, Ok(2));
    node.fail(NodeError::of_kind(ErrorKind::RateLimited, ""));
    assert_eq!(client.addresses(WEB).await, FAILED);
}

#[tokio::test]
async fn last_answer_is_only_for_its_token_and_ends_with_it() {
    let node = two().into_node();
    let shared = backend(node.reader());
    let [own, other] = ["own", "other"].map(|token| {
        let reader = shared.reader.for_caller(ApiCaller::with_token(token));
        let backend = Backend {
            reader,
            ..shared.clone()
        };
        responder("", backend)
    });
    assert_eq!(own.addresses(WEB).await, Ok(2));
    node.fail(NodeError::NoServers);
    assert_eq!(other.addresses(WEB).await, FAILED);

    let unknown = NodeError::of_kind(ErrorKind::UnknownToken, "");
    for (refused, wanted) in [(&other, Ok(2)), (&own, FAILED)] {
        node.fail(unknown.clone());
        assert_eq!(refused.addresses(N1).await, Err(ResponseCode::Refused));
        node.fail(NodeError::NoServers);
        assert_eq!(own.addresses(WEB).await, wanted);
    }
}

#[tokio::test]
async fn own_checks_correct_the_last_answer() {
    let node = two().into_node();
    let backend = Backend {
        node: "n1".to_owned(),
        ..backend(node.reader())
    };
    let client = responder("", backend);
    let body = json!({"ID": "web-1", "Name": "web", "Check": {"TTL": "1h", "Status": "passing"}});
    let definition = ServiceDefinition::read(Loose::new(body).unwrap()).unwrap();
    node.services.register(definition, false).await.unwrap();
    let all_have = async |count| {
        for name in [WEB, "any.query.consul."] {
            assert_eq!(client.addresses(name).await, Ok(count), "{name}");
        }
    };
    all_have(2).await;
    node.fail(NodeError::NoServers);
    for (status, count) in [(Health::Critical, 1), (Health::Passing, 2)] {
        let updated = node.services.update_ttl("service:web-1", status, "");
        updated.await.unwrap();
        all_have(count).await;
    }
    node.services.deregister("web-1").await.unwrap();
    all_have(1).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_first_lookup_waits_for_a_server_that_hangs() {
    let (first, hanging) = before_a_hang().await;
    let (client, began) = (on(&hanging, &first), Instant::now());
    for _ in 0..3 {
        assert_eq!(client.addresses(N1).await, Ok(1));
    }
    assert_eq!(began.elapsed(), Duration::from_secs(1));
    assert_eq!(hanging.reads.lock().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn late_answer_of_a_server_replaces_the_last_one() {
    let node = two().into_node();
    let first = backend(node.reader());
    assert_eq!(on(&node, &first).addresses(WEB).await, Ok(2));
    let slow = Arc::new(FakeNode {
        delay: Duration::from_secs(2),
        ..FakeNode::default()
    });
    let client = on(&slow, &first);
    assert_eq!(client.addresses(WEB).await, Ok(2));
    tokio::time::sleep(slow.delay).await;
    assert_eq!(client.addresses(WEB).await, Err(ResponseCode::NXDomain));
}

#[tokio::test(start_paused = true)]
async fn stop_ends_the_wait_for_a_server_and_releases_the_agent() {
    let (first, hanging) = before_a_hang().await;
    let (client, began) = (on(&hanging, &first), Instant::now());
    let stop = async { first.stopping.cancel() };
    assert_eq!(tokio::join!(biased; client.addresses(N1), stop).0, Ok(1));
    assert_eq!(began.elapsed(), Duration::ZERO);
    drop(client);
    // With a paused clock, this returns once all other tasks have done what they can.
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(Arc::strong_count(&hanging), 1);
}

#[tokio::test(start_paused = true)]
async fn full_memory_keeps_its_names_and_takes_new_ones_once_those_have_expired() {
    const NODES: usize = 200;
    let name = |n| format!("n{n}.node.consul.");
    let add = |fake: Fake, n| fake.node(&format!("n{n}"), "10.0.0.1");
    let node = Arc::new(FakeNode {
        state: watch::Sender::new((1, (0..NODES).fold(Fake::default(), add).state)),
        workers: Workers::with_memory(1 << 20),
        ..FakeNode::default()
    });
    let away = Arc::new(FakeNode::default());
    away.fail(NodeError::NoServers);
    let first = backend(node.reader());
    let (served, cut_off) = (on(&node, &first), on(&away, &first));
    for n in 0..NODES {
        assert_eq!(served.addresses(&name(n)).await, Ok(1));
    }
    let last = name(NODES - 1);
    assert_eq!(cut_off.addresses(&name(0)).await, Ok(1));
    assert_eq!(cut_off.addresses(&last).await, FAILED);

    advance(Duration::from_mins(5)).await;
    first.last_results.drop_expired();
    assert_eq!(served.addresses(&last).await, Ok(1));
    assert_eq!(cut_off.addresses(&last).await, Ok(1));
}
