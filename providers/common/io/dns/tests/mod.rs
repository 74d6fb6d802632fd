//! Answers of a real name server, and which of them are accepted.

mod server;

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr as _;
use std::time::Duration;

use hickory_proto::rr::{Name, RecordType};

use self::server::{DnsServer, Response, address, srv};
use super::settings::Settings;
use super::system::via_system;
use super::{
    Dns as _, DnsError, Known, Question, Record, RecordData, RecordKind, SystemDns, search,
};
use crate::Environment;

const BOTH: [RecordType; 2] = [RecordType::A, RecordType::AAAA];

/// The known addresses of a name with these settings.
async fn known(host: &str, settings: &Settings) -> Known {
    Known::merged(search::ask(host, &BOTH, settings).await)
}

/// Settings with these servers and search domains.
fn searching(servers: &[SocketAddr], domains: &[&str]) -> Settings {
    Settings {
        servers: servers.to_vec(),
        search: names(domains),
        // Keeps the test short when a server does not answer.
        timeout: Duration::from_millis(100),
        ..Settings::for_server(servers[0])
    }
}

fn shown(known: &Known) -> Vec<String> {
    known.ips.iter().map(ToString::to_string).collect()
}

async fn ask(server: SocketAddr, name: &str, kind: RecordKind) -> Result<Vec<Record>, DnsError> {
    let question = Question {
        name: name.to_owned(),
        kind,
        server: Some(server),
    };
    SystemDns.ask(question).await
}

#[tokio::test]
async fn hosts_file_is_read() {
    let known = SystemDns
        .known("localhost", &[RecordKind::A, RecordKind::Aaaa], None)
        .await;
    assert!(
        !known.ips.is_empty() && known.ips.iter().all(IpAddr::is_loopback),
        "{known:?}"
    );
    assert_eq!(known.ttl, Some(Duration::ZERO));
}

#[tokio::test]
async fn ttl_is_minimum_of_records() {
    let records = |ttl, ip| Response::Records(ttl, vec![address(ip)]);
    let server = DnsServer::start([
        ("a.example.", RecordType::A, records(60, "10.0.0.1")),
        ("a.example.", RecordType::AAAA, records(9, "2001:db8::1")),
    ])
    .await;
    let actual = known("a.example", &Settings::for_server(server.addr)).await;
    assert_eq!(shown(&actual), ["10.0.0.1", "2001:db8::1"]);
    assert_eq!(actual.ttl, Some(Duration::from_secs(9)));
}

#[tokio::test]
async fn hosts_file_entry_has_zero_ttl() {
    let question = Question {
        name: "localhost".to_owned(),
        kind: RecordKind::A,
        server: None,
    };
    let actual = SystemDns.ask(question).await.unwrap();
    assert!(
        actual.iter().all(|record| record.ttl.is_zero()),
        "{actual:?}"
    );
}

#[tokio::test]
async fn no_name_no_record_and_server_failure_differ() {
    let server = DnsServer::start([
        (
            "a.example.",
            RecordType::A,
            Response::Records(9, vec![address("10.0.0.1")]),
        ),
        ("broken.example.", RecordType::A, Response::Fails),
        ("gone.example.", RecordType::A, Response::NoName),
    ])
    .await;
    let actual = ask(server.addr, "a.example", RecordKind::A).await.unwrap();
    let wanted = Record {
        ttl: Duration::from_secs(9),
        data: RecordData::Address("10.0.0.1".parse().unwrap()),
    };
    assert_eq!(actual, [wanted]);
    let none = ask(server.addr, "a.example", RecordKind::Aaaa).await;
    assert!(matches!(none, Err(DnsError::NoAddress { .. })), "{none:?}");
    let none = ask(server.addr, "gone.example", RecordKind::A).await;
    assert!(matches!(none, Err(DnsError::NoName { .. })), "{none:?}");
    let none = ask(server.addr, "broken.example", RecordKind::A).await;
    assert!(
        matches!(none, Err(DnsError::Unavailable { .. })),
        "{none:?}"
    );
}

#[tokio::test]
async fn truncated_response_is_retried_over_tcp() {
    let many = (1..=200)
        .map(|n| srv(1, 1, n, &format!("node-{n}.example.")))
        .collect();
    let zone = [(
        "_s._tcp.example.",
        RecordType::SRV,
        Response::Truncated(9, many),
    )];
    let server = DnsServer::start(zone).await;
    let actual = ask(server.addr, "_s._tcp.example", RecordKind::Srv)
        .await
        .unwrap();
    assert_eq!(actual.len(), 200);
    let received = server.requests();
    assert_eq!(
        received,
        ["udp SRV _s._tcp.example.", "tcp SRV _s._tcp.example."]
    );
}

fn names(names: &[&str]) -> Vec<Name> {
    names
        .iter()
        .map(|name| Name::from_str(name).unwrap())
        .collect()
}

/// A name, options, and the names that are queried.
type Row = (&'static str, &'static str, &'static [&'static str]);

#[test]
fn search_list_applies_to_relative_names() {
    let with = |options: &str| {
        let text = format!("search a.example b.example\noptions {options}");
        Settings::from_text(&text, &Environment::fixed([]))
    };
    let rows: [Row; 5] = [
        ("peers.", "", &["peers."]),
        (
            "peers",
            "no-tld-query",
            &["peers.a.example.", "peers.b.example."],
        ),
        (
            "peers",
            "",
            &["peers.a.example.", "peers.b.example.", "peers."],
        ),
        (
            "x.peers",
            "",
            &["x.peers.", "x.peers.a.example.", "x.peers.b.example."],
        ),
        (
            "x.peers",
            "ndots:5",
            &["x.peers.a.example.", "x.peers.b.example.", "x.peers."],
        ),
    ];
    for (name, options, wanted) in rows {
        let actual = search::candidates(&Name::from_utf8(name).unwrap(), &with(options));
        assert_eq!(actual, names(wanted), "{name} {options}");
    }
}

#[tokio::test]
async fn search_that_met_a_failure_never_reports_absence() {
    let records = |ip| Response::Records(9, vec![address(ip)]);
    let server = DnsServer::start([
        ("q.broken.example.", RecordType::A, Response::Fails),
        ("q.silent.example.", RecordType::A, Response::Nothing),
        ("q.other.example.", RecordType::A, records("10.0.0.1")),
        ("q.empty.example.", RecordType::TXT, Response::Fails),
    ])
    .await;
    let make = async |domains: &[&str]| known("q", &searching(&[server.addr], domains)).await;
    let actual = make(&["gone.example.", "empty.example.", "other.example."]).await;
    assert_eq!(shown(&actual), ["10.0.0.1"]);
    assert!(actual.error.is_none(), "{actual:?}");
    let actual = make(&["broken.example.", "other.example."]).await;
    assert_eq!(shown(&actual), ["10.0.0.1"]);
    for failing in ["broken.example.", "silent.example."] {
        let unknown = make(&[failing, "gone.example."]).await;
        assert!(unknown.ips.is_empty(), "{failing}: {unknown:?}");
        let error = unknown.error.unwrap();
        assert!(matches!(error, DnsError::Unavailable { .. }), "{error:?}");
    }
    let none = make(&["empty.example.", "gone.example."]).await.error;
    assert!(matches!(none, Some(DnsError::NoAddress { .. })), "{none:?}");
    let none = make(&["gone.example.", "away.example."]).await.error;
    assert!(matches!(none, Some(DnsError::NoName { .. })), "{none:?}");
}

#[tokio::test]
async fn both_families_come_from_same_search_name() {
    let records = |ip| Response::Records(9, vec![address(ip)]);
    let server = DnsServer::start([
        ("q.a.example.", RecordType::A, records("10.0.0.1")),
        ("q.b.example.", RecordType::AAAA, records("fd00::2")),
    ])
    .await;
    let settings = searching(&[server.addr], &["a.example.", "b.example."]);
    assert_eq!(shown(&known("q", &settings).await), ["10.0.0.1"]);
}

#[tokio::test]
async fn hosts_file_entry_skips_name_servers() {
    let records = || Response::Records(9, vec![address("127.77.1.4")]);
    let server = DnsServer::start([
        ("node1.corp.", RecordType::A, records()),
        ("node2.corp.", RecordType::A, records()),
    ])
    .await;
    let file = "127.77.1.3 node1\n";
    let both: &[RecordKind] = &[RecordKind::A, RecordKind::Aaaa];
    let ask = async |host, kinds| {
        let settings = || searching(&[server.addr], &["corp."]);
        Known::merged(via_system(file, host, kinds, settings).await)
    };
    let actual = ask("node1", both).await;
    assert_eq!(
        (shown(&actual), actual.ttl),
        (vec!["127.77.1.3".to_owned()], Some(Duration::ZERO))
    );
    let none = ask("node1", &[RecordKind::Aaaa]).await.error;
    assert!(matches!(none, Some(DnsError::NoAddress { .. })), "{none:?}");
    assert_eq!(server.requests(), Vec::<String>::new());
    assert_eq!(shown(&ask("node2", both).await), ["127.77.1.4"]);
}

#[tokio::test]
async fn timeout_of_one_family_is_reported() {
    let server = DnsServer::start([
        ("a.example.", RecordType::A, Response::Nothing),
        (
            "a.example.",
            RecordType::AAAA,
            Response::Records(9, vec![address("fd00::1")]),
        ),
    ])
    .await;
    let actual = known("a.example.", &searching(&[server.addr], &[])).await;
    assert_eq!(shown(&actual), ["fd00::1"]);
    let error = actual.error.unwrap();
    assert!(matches!(error, DnsError::Unavailable { .. }), "{error:?}");
}

#[tokio::test]
async fn next_server_is_tried_only_after_failure() {
    let make =
        async |output: Response| DnsServer::start([("a.example.", RecordType::A, output)]).await;
    let knows = make(Response::Records(9, vec![address("10.0.0.1")])).await;
    let denies = make(Response::NoName).await;
    for silent in [Response::Nothing, Response::Fails, Response::Refuses] {
        let first = make(silent.clone()).await;
        let settings = searching(&[first.addr, knows.addr, denies.addr], &[]);
        let actual = known("a.example.", &settings).await;
        assert_eq!(shown(&actual), ["10.0.0.1"], "{silent:?}");
    }
    assert_eq!(denies.requests(), Vec::<String>::new());
    let actual = known("a.example.", &searching(&[denies.addr, knows.addr], &[])).await;
    assert!(
        actual.ips.is_empty(),
        "a server that knows ends it: {actual:?}"
    );
}

#[tokio::test]
async fn options_select_transport_and_edns_falls_back() {
    let server = DnsServer::start([(
        "a.example.",
        RecordType::A,
        Response::Plain(9, vec![address("10.0.0.1")]),
    )])
    .await;
    let make = |options: &str| {
        let text = format!("options {options}");
        Settings {
            servers: vec![server.addr],
            ..Settings::from_text(&text, &Environment::fixed([]))
        }
    };
    let mut message = 0;
    for (settings, wanted) in [
        (make(""), vec!["udp A a.example."]),
        (make("use-vc"), vec!["tcp A a.example."]),
        (make("edns0"), vec!["udp A a.example."; 2]),
    ] {
        let actual = search::ask("a.example.", &[RecordType::A], &settings).await;
        assert_eq!(actual[0].as_ref().unwrap().len(), 1, "{settings:?}");
        let received = server.requests();
        assert_eq!(received[message..], wanted, "{settings:?}");
        message = received.len();
    }
    let families = search::ask("a.example.", &BOTH, &make("no-aaaa")).await;
    assert_eq!(families.iter().filter(|answer| answer.is_ok()).count(), 1);
    assert_eq!(server.requests()[message..], ["udp A a.example."]);
}
