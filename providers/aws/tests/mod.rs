//! The provider against a simulated EC2 API: requests, results and errors.

mod clocks;
mod cloud;
mod connection;
#[path = "../../../tests/support/ec2.rs"]
mod ec2;
mod ecs;
mod failures;
mod instance;
mod process;
mod regions;
mod role;

use std::collections::BTreeMap;

use ec2::{Fault, Instance, StandIn};

use crate::tests::mock::contact_list;
use crate::{Answer, Environment, FakeClock, FakeDns, Io, Query, RealHttp, ResolveError, resolve};

/// An access key and a region, as environment variables.
const VARIABLES: [(&str, &str); 3] = [
    ("AWS_ACCESS_KEY_ID", "AKIDENV"),
    ("AWS_SECRET_ACCESS_KEY", "secret-of-env"),
    ("AWS_REGION", "eu-west-1"),
];

/// An [`Io`] for loopback, with a clock that skips delays.
fn io_with<'a>(variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Io {
    Io::new(Environment::fixed(variables), FakeDns::default())
        .with_http(RealHttp::default())
        .with_clock(FakeClock::default())
}

fn io() -> Io {
    io_with(VARIABLES)
}

fn query(ec2: &StandIn, more: &str) -> Query {
    let endpoint = ec2.url();
    let text = format!("provider=aws tag_key=role tag_value=server endpoint={endpoint} {more}");
    Query::parse(&text).unwrap()
}

async fn ask(ec2: &StandIn, more: &str) -> Result<Answer, ResolveError> {
    resolve(&query(ec2, more), &io()).await
}

async fn three() -> StandIn {
    let make = |n: u8| Instance::running(&format!("i-{n}"), [10, 0, 0, n]).tag("role", "server");
    StandIn::start((1..=3).map(make).collect()).await.unwrap()
}

const THREE: [&str; 3] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];

#[tokio::test]
async fn request_filters_by_tag_and_state() {
    let ec2 = three().await;
    let answer = ask(&ec2, "").await.unwrap();
    assert_eq!(contact_list(&answer), THREE);
    assert!(answer.is_complete());
    let [request] = ec2.requests().try_into().unwrap();
    let wanted = [
        ("Action", "DescribeInstances"),
        ("Version", "2016-11-15"),
        ("Filter.1.Name", "tag:role"),
        ("Filter.1.Value.1", "server"),
        ("Filter.2.Name", "instance-state-name"),
        ("Filter.2.Value.1", "running"),
        ("Filter.2.Value.2", "pending"),
        ("MaxResults", "1000"),
    ];
    let wanted: BTreeMap<String, String> = wanted
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
    assert_eq!(*request.form(), wanted);
    let scope = "/eu-west-1/ec2/aws4_request";
    assert!(request.authorization().contains("Credential=AKIDENV/"));
    assert!(request.authorization().contains(scope));
    assert_eq!(request.action(), "DescribeInstances");
}

#[tokio::test]
async fn query_overrides_environment() {
    let ec2 = three().await;
    let keys = "access_key_id=AKIDKEY secret_access_key=hush session_token=tok region=us-east-2";
    ask(&ec2, keys).await.unwrap();
    let [request] = ec2.requests().try_into().unwrap();
    assert!(request.authorization().contains("Credential=AKIDKEY/"));
    assert!(request.authorization().contains("/us-east-2/ec2/"));
    assert_eq!(request.session_token(), Some("tok"));
}

#[tokio::test]
async fn variable_sets_endpoint() {
    let ec2 = three().await;
    let endpoint = ec2.url();
    let mut variables = vec![
        ("AWS_ACCESS_KEY_ID", "AKIDENV"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_DEFAULT_REGION", "eu-west-1"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
    ];
    variables.push(("AWS_ENDPOINT_URL_EC2", &endpoint));
    let query = Query::parse("provider=aws tag_key=role tag_value=server").unwrap();
    assert_eq!(
        contact_list(&resolve(&query, &io_with(variables)).await.unwrap()),
        THREE
    );
}

#[tokio::test]
async fn every_page_is_read() {
    let make = |n: u32| {
        let ip = std::net::Ipv4Addr::from_bits(0x0a00_0000 + n);
        Instance::running(&format!("i-{n}"), ip).tag("role", "server")
    };
    let ec2 = StandIn::start((1..=2_500).map(make).collect())
        .await
        .unwrap();
    let answer = ask(&ec2, "").await.unwrap();
    assert_eq!(answer.contacts.len(), 2_500);
    let tokens: Vec<String> = ec2
        .requests()
        .iter()
        .map(|request| request.field("NextToken").to_owned())
        .collect();
    assert_eq!(tokens, ["", "after-1000", "after-2000"]);
}

#[tokio::test]
async fn contact_has_instance_details() {
    let ec2 = three().await;
    let mut one = Instance::running("i-9", [10, 0, 0, 9]).tag("role", "server");
    one.tags.insert("Name".to_owned(), "a <&> b".to_owned());
    ec2.set_instances(vec![one]);
    let answer = ask(&ec2, "").await.unwrap();
    let [contact] = answer.contacts.try_into().unwrap();
    assert_eq!(contact.instance.as_deref(), Some("i-9"));
    assert_eq!(contact.zone.as_deref(), Some("eu-west-1a"));
    assert_eq!(contact.name.as_deref(), Some("a <&> b"));
    assert_eq!(contact.tags.get("role").map(String::as_str), Some("server"));
    assert_eq!(contact.port, None);
}

#[tokio::test]
async fn address_kind_follows_query() {
    let ec2 = three().await;
    let mut one = Instance::running("i-1", [10, 0, 0, 1]).tag("role", "server");
    one.public_v4 = Some("198.51.100.1".to_owned());
    let v6 = ["2001:db8::2", "2001:db8::1", "fd00:ec2::1"];
    one.v6 = v6.map(str::to_owned).to_vec();
    ec2.set_instances(vec![one]);
    let rows: [(&str, &[&str]); 6] = [
        ("", &["10.0.0.1"]),
        ("addr_type=private_v4", &["10.0.0.1"]),
        ("addr_type=public_v4", &["198.51.100.1"]),
        // As in go-discover, which does not distinguish private IPv6 addresses.
        (
            "addr_type=public_v6",
            &["2001:db8::1", "2001:db8::2", "fd00:ec2::1"],
        ),
        ("addr=public_v6", &["2001:db8::1", "2001:db8::2"]),
        ("addr=private_v6", &["fd00:ec2::1"]),
    ];
    for (key, wanted) in rows {
        assert_eq!(
            contact_list(&ask(&ec2, key).await.unwrap()),
            wanted,
            "{key}"
        );
    }
}

#[tokio::test]
async fn instance_without_requested_address_is_dropped() {
    let ec2 = three().await;
    let mut one = Instance::running("i-1", [10, 0, 0, 1]).tag("role", "server");
    one.public_v4 = Some("198.51.100.1".to_owned());
    let two = Instance::running("i-2", [10, 0, 0, 2]).tag("role", "server");
    ec2.set_instances(vec![one, two.clone()]);
    let answer = ask(&ec2, "addr_type=public_v4").await.unwrap();
    assert_eq!(contact_list(&answer), ["198.51.100.1"]);
    assert!(answer.is_complete());

    ec2.set_instances(vec![two]);
    let answer = ask(&ec2, "addr_type=public_v4").await.unwrap();
    assert!(answer.is_complete() && answer.contacts.is_empty());
    let message = answer.why_empty(&crate::Notes::default()).unwrap();
    let wanted = "1 found, all left out: \
                  i-2 has no public_v4 address, which `addr_type` asks for";
    assert_eq!(message, wanted);
}

#[tokio::test]
async fn no_instances_is_complete_empty_result() {
    let ec2 = StandIn::start(Vec::new()).await.unwrap();
    let answer = ask(&ec2, "").await.unwrap();
    assert_eq!(contact_list(&answer), [""; 0]);
    assert!(answer.is_complete());
}

#[tokio::test]
async fn stopped_instance_is_dropped_despite_ignored_filter() {
    let ec2 = three().await;
    let mut stopped = Instance::running("i-4", [10, 0, 0, 4]).tag("role", "server");
    stopped.state = "stopped".to_owned();
    let one = Instance::running("i-1", [10, 0, 0, 1]).tag("role", "server");
    ec2.set_instances(vec![one, stopped]);
    ec2.fail(1, Fault::Unfiltered);
    assert_eq!(contact_list(&ask(&ec2, "").await.unwrap()), ["10.0.0.1"]);
}

#[tokio::test]
async fn empty_answer_advises_the_kind_of_address_that_the_machines_have() {
    let mut one = Instance::running("i-1", [10, 0, 0, 1]).tag("role", "server");
    one.v6 = vec!["2001:db8::1".to_owned()];
    let ec2 = StandIn::start(vec![one]).await.unwrap();
    for (keys, wanted) in [
        ("network=2001:db8::/32", Some("addr=public_v6")),
        ("addr_type=public_v4", Some("addr=private_v4")),
        ("network=other", None),
    ] {
        let notes = crate::Notes::default();
        resolve(&query(&ec2, keys), &io().with_notes(&notes))
            .await
            .unwrap();
        let remedy = notes.remedy().unwrap_or_default();
        assert_eq!(remedy.split('`').nth(1), wanted, "{keys}");
    }
}

#[tokio::test]
async fn every_tag_must_match() {
    let make = |n: u8, role, cluster| {
        let instance = Instance::running(&format!("i-{n}"), [10, 0, 0, n]);
        instance.tag("role", role).tag("cluster", cluster)
    };
    let all = vec![
        make(1, "server", "prod"),
        make(2, "server", "test"),
        make(3, "web", "prod"),
    ];
    let ec2 = StandIn::start(all).await.unwrap();
    let alone = format!(
        r#"provider=aws tags="role=server, cluster=prod" endpoint={}"#,
        ec2.url()
    );
    for query in [
        query(&ec2, r#"tags="cluster=prod""#),
        Query::parse(&alone).unwrap(),
    ] {
        let answer = resolve(&query, &io()).await.unwrap();
        assert_eq!(contact_list(&answer), ["10.0.0.1"], "{query}");
    }
}
