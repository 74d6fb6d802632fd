//! Answers of a real name server, and which of them are accepted.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr as _;
use std::time::Duration;

use hickory_proto::rr::{Name, RecordType};

use super::server::{DnsServer, Response, address, srv};
use super::settings::Settings;
use super::system::of_machine;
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
        ..Settings::of_server(servers[0])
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
async fn the_hosts_file_is_read() {
    let found = SystemDns.addresses("localhost").await.unwrap();
    assert!(found.iter().all(IpAddr::is_loopback), "{found:?}");
    let (kept, ttl) = SystemDns.addresses_kept("localhost").await.unwrap();
    assert_eq!((kept, ttl), (found, Some(Duration::ZERO)));
}

#[tokio::test]
async fn the_addresses_of_a_name_may_be_kept_for_the_shortest_of_their_times() {
    let records = |ttl, ip| Response::Records(ttl, vec![address(ip)]);
    let server = DnsServer::start([
        ("a.example.", RecordType::A, records(60, "10.0.0.1")),
        ("a.example.", RecordType::AAAA, records(9, "2001:db8::1")),
    ])
    .await;
    let found = known("a.example", &Settings::of_server(server.addr)).await;
    assert_eq!(shown(&found), ["10.0.0.1", "2001:db8::1"]);
    assert_eq!(found.ttl, Some(Duration::from_secs(9)));
}

#[tokio::test]
async fn a_name_of_the_hosts_file_may_change_at_any_time() {
    let question = Question {
        name: "localhost".to_owned(),
        kind: RecordKind::A,
        server: None,
    };
    let found = SystemDns.ask(question).await.unwrap();
    assert!(found.iter().all(|record| record.ttl.is_zero()), "{found:?}");
}

#[tokio::test]
async fn no_name_no_record_and_a_server_that_fails_are_told_apart() {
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
    let found = ask(server.addr, "a.example", RecordKind::A).await.unwrap();
    let wanted = Record {
        ttl: Duration::from_secs(9),
        data: RecordData::Address("10.0.0.1".parse().unwrap()),
    };
    assert_eq!(found, [wanted]);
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
async fn a_truncated_reply_is_asked_for_again_over_tcp() {
    let many = (1..=200)
        .map(|n| srv(1, 1, n, &format!("node-{n}.example.")))
        .collect();
    let zone = [(
        "_s._tcp.example.",
        RecordType::SRV,
        Response::Truncated(9, many),
    )];
    let server = DnsServer::start(zone).await;
    let found = ask(server.addr, "_s._tcp.example", RecordKind::Srv)
        .await
        .unwrap();
    assert_eq!(found.len(), 200);
    let asked = server.asked();
    assert_eq!(
        asked,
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
fn the_search_list_counts_for_names_without_a_dot_at_the_end() {
    let with = |options: &str| {
        let text = format!("search a.example b.example\noptions {options}");
        Settings::of_text(&text, &Environment::fixed([]))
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
        let found = search::candidates(&Name::from_utf8(name).unwrap(), &with(options));
        assert_eq!(found, names(wanted), "{name} {options}");
    }
}

#[tokio::test]
async fn a_name_that_nobody_vouches_for_ends_the_search_and_one_that_is_not_there_does_not() {
    let records = |ip| Response::Records(9, vec![address(ip)]);
    let server = DnsServer::start([
        ("q.broken.example.", RecordType::A, Response::Fails),
        ("q.silent.example.", RecordType::A, Response::Nothing),
        ("q.other.example.", RecordType::A, records("10.0.0.1")),
        ("q.empty.example.", RecordType::TXT, Response::Fails),
    ])
    .await;
    let of = async |domains: &[&str]| known("q", &searching(&[server.addr], domains)).await;
    let found = of(&["gone.example.", "empty.example.", "other.example."]).await;
    assert_eq!(shown(&found), ["10.0.0.1"]);
    assert!(found.error.is_none(), "{found:?}");
    // These names may belong to other companies' machines.
    for ends in ["broken.example.", "silent.example."] {
        let unknown = of(&[ends, "other.example."]).await;
        assert!(unknown.ips.is_empty(), "{ends}: {unknown:?}");
        let error = unknown.error.unwrap();
        assert!(matches!(error, DnsError::Unavailable { .. }), "{error:?}");
    }
    let none = of(&["empty.example.", "gone.example."]).await.error;
    assert!(matches!(none, Some(DnsError::NoAddress { .. })), "{none:?}");
    let none = of(&["gone.example.", "away.example."]).await.error;
    assert!(matches!(none, Some(DnsError::NoName { .. })), "{none:?}");
}

#[tokio::test]
async fn both_families_come_from_one_name_of_the_search_list() {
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
async fn a_name_of_the_hosts_file_is_answered_from_it_alone_and_no_server_is_asked() {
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
        Known::merged(of_machine(file, host, kinds, settings).await)
    };
    let found = ask("node1", both).await;
    assert_eq!(
        (shown(&found), found.ttl),
        (vec!["127.77.1.3".to_owned()], Some(Duration::ZERO))
    );
    let none = ask("node1", &[RecordKind::Aaaa]).await.error;
    assert!(matches!(none, Some(DnsError::NoAddress { .. })), "{none:?}");
    assert_eq!(server.asked(), Vec::<String>::new());
    assert_eq!(shown(&ask("node2", both).await), ["127.77.1.4"]);
}

#[tokio::test]
async fn a_family_that_is_silent_leaves_the_other_and_is_told() {
    let server = DnsServer::start([
        ("a.example.", RecordType::A, Response::Nothing),
        (
            "a.example.",
            RecordType::AAAA,
            Response::Records(9, vec![address("fd00::1")]),
        ),
    ])
    .await;
    let found = known("a.example.", &searching(&[server.addr], &[])).await;
    assert_eq!(shown(&found), ["fd00::1"]);
    let error = found.error.unwrap();
    assert!(matches!(error, DnsError::Unavailable { .. }), "{error:?}");
}

#[tokio::test]
async fn servers_are_asked_in_their_order_and_the_next_one_only_if_one_does_not_know() {
    let of = async |said: Response| DnsServer::start([("a.example.", RecordType::A, said)]).await;
    let knows = of(Response::Records(9, vec![address("10.0.0.1")])).await;
    let denies = of(Response::NoName).await;
    for silent in [Response::Nothing, Response::Fails, Response::Refuses] {
        let first = of(silent.clone()).await;
        let settings = searching(&[first.addr, knows.addr, denies.addr], &[]);
        let found = known("a.example.", &settings).await;
        assert_eq!(shown(&found), ["10.0.0.1"], "{silent:?}");
    }
    assert_eq!(denies.asked(), Vec::<String>::new());
    let found = known("a.example.", &searching(&[denies.addr, knows.addr], &[])).await;
    assert!(
        found.ips.is_empty(),
        "a server that knows ends it: {found:?}"
    );
}

#[tokio::test]
async fn options_choose_the_way_and_an_old_server_is_asked_without_extensions() {
    let server = DnsServer::start([(
        "a.example.",
        RecordType::A,
        Response::Plain(9, vec![address("10.0.0.1")]),
    )])
    .await;
    let of = |options: &str| {
        let text = format!("options {options}");
        Settings {
            servers: vec![server.addr],
            ..Settings::of_text(&text, &Environment::fixed([]))
        }
    };
    let mut told = 0;
    for (settings, wanted) in [
        (of(""), vec!["udp A a.example."]),
        (of("use-vc"), vec!["tcp A a.example."]),
        (of("edns0"), vec!["udp A a.example."; 2]),
    ] {
        let found = search::ask("a.example.", &[RecordType::A], &settings).await;
        assert_eq!(found[0].as_ref().unwrap().len(), 1, "{settings:?}");
        let asked = server.asked();
        assert_eq!(asked[told..], wanted, "{settings:?}");
        told = asked.len();
    }
    let families = search::ask("a.example.", &BOTH, &of("no-aaaa")).await;
    assert_eq!(families.iter().filter(|answer| answer.is_ok()).count(), 1);
    assert_eq!(server.asked()[told..], ["udp A a.example."]);
}
