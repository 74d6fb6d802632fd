//! Which records a name has, and which response code a name without records gets.

use futures_util::FutureExt as _;
use std::collections::BTreeSet;

use hickory_proto::op::Edns;
use proptest::prelude::*;
use quorate_base::types::ServicePort;

use super::*;

const NOTHING_THERE: (ResponseCode, usize, usize) = (ResponseCode::NXDomain, 0, 1);
const NO_SUCH_RECORD: (ResponseCode, usize, usize) = (ResponseCode::NoError, 0, 1);

fn three() -> Fake {
    let fake = Fake::default().web(1, Health::Passing);
    fake.web(2, Health::Warning).web(3, Health::Critical)
}

#[tokio::test]
async fn service_has_the_addresses_of_the_instances_that_are_not_critical() {
    let answers = |hcl: &'static str| async move {
        let responder = three().on_agent(hcl).await;
        responder
            .answers("web.service.consul.", RecordType::A)
            .await
    };
    let both = [
        "web.service.consul. 0 A 10.0.0.1",
        "web.service.consul. 0 A 10.0.0.2",
    ];
    assert_eq!(answers("").await, both);
    assert_eq!(
        answers("dns_config { only_passing = true }").await,
        both[..1]
    );
    let times = r#"dns_config { service_ttl { "w*" = "30s" } }"#;
    assert_eq!(answers(times).await[0], "web.service.consul. 30 A 10.0.0.1");
}

#[tokio::test]
async fn named_port_selects_the_instances_that_have_it() {
    let mut service = Service {
        id: "web".to_owned(),
        name: "web".to_owned(),
        ..Service::default()
    };
    let port = |name: &str, port, default| ServicePort {
        name: name.to_owned(),
        port,
        default,
    };
    service.set_ports(&[port("gRPC", 9090, false), port("http", 8080, true)]);
    let mut fake = Fake::default().web(1, Health::Passing);
    fake.put("n2", "10.0.0.2", Some(service), Health::Passing);
    let responder = fake.on_agent("").await;
    for (name, targets) in [
        ("web.service.consul.", &["80 n1", "8080 n2"][..]),
        ("web.service.http.port.consul.", &["8080 n2"]),
        ("_web._tcp.service.grpc.port.dc1.consul.", &["9090 n2"]),
    ] {
        let record = |target| format!("{name} 0 SRV 1 1 {target}.node.dc1.consul.");
        let expected: Vec<_> = targets.iter().map(record).collect();
        assert_eq!(responder.answers(name, RecordType::SRV).await, expected);
    }
    let name = "web.service.grpc.port.consul.";
    let addresses = responder.answers(name, RecordType::A).await;
    assert_eq!(addresses, [format!("{name} 0 A 10.0.0.2")]);
    let unknown = responder.outcome("web.service.ssh.port.consul.", RecordType::SRV);
    assert_eq!(unknown.await, NOTHING_THERE);
}

#[tokio::test]
async fn tag_match_is_case_insensitive() {
    let responder = three().on_agent("").await;
    for name in ["v2.web.service.consul.", "_web._v2.service.dc1.consul."] {
        let answers = responder.answers(name, RecordType::A).await;
        assert_eq!(answers, [format!("{name} 0 A 10.0.0.2")]);
    }
    let critical = responder
        .outcome("v3.web.service.consul.", RecordType::A)
        .await;
    assert_eq!(critical, NOTHING_THERE);
}

#[tokio::test]
async fn srv_records_lead_to_nodes_or_to_addresses_of_services() {
    let fake = Fake::default().web(1, Health::Passing);
    let responder = fake
        .instance(2, "127.0.11.71", Health::Passing)
        .on_agent("")
        .await;
    let answer = responder
        .ask("_web._tcp.consul.", RecordType::SRV, Transport::Udp)
        .await;
    assert_eq!(
        lines(&answer.answers),
        [
            "_web._tcp.consul. 0 SRV 1 1 80 7f000b47.addr.dc1.consul.",
            "_web._tcp.consul. 0 SRV 1 1 80 n1.node.dc1.consul.",
        ]
    );
    assert_eq!(
        lines(&answer.additionals),
        [
            "7f000b47.addr.dc1.consul. 0 A 127.0.11.71",
            "n1.node.dc1.consul. 0 A 10.0.0.1",
        ]
    );
    let address = responder
        .answers("7f000b47.addr.dc1.consul.", RecordType::A)
        .await;
    assert_eq!(address, ["7f000b47.addr.dc1.consul. 0 A 127.0.11.71"]);
}

#[tokio::test]
async fn weight_of_an_instance_follows_its_health() {
    let mut fake = Fake::default();
    for (n, health) in [(1, Health::Passing), (2, Health::Warning)] {
        let weights = quorate_base::types::Weights {
            passing: 70_000,
            warning: 3,
        };
        let service = Service {
            id: "web".to_owned(),
            name: "web".to_owned(),
            weights,
            ..Service::default()
        };
        fake.put(
            &format!("n{n}"),
            &format!("10.0.0.{n}"),
            Some(service),
            health,
        );
    }
    let responder = fake.on_agent("").await;
    let answers = responder.answers("web.service.consul.", RecordType::SRV);
    assert_eq!(
        answers.await,
        [
            "web.service.consul. 0 SRV 1 3 0 n2.node.dc1.consul.",
            "web.service.consul. 0 SRV 1 65535 0 n1.node.dc1.consul.",
        ]
    );
}

#[tokio::test]
async fn node_has_an_address_and_its_metadata() {
    let responder = Fake::default()
        .node("S1", "10.0.0.1")
        .on_agent("dns_config { node_ttl = \"5s\" }")
        .await;
    let address = "s1.node.consul. 5 A 10.0.0.1";
    let text = "s1.node.consul. 5 TXT rack=of-S1";
    let answers = |kind| responder.answers("s1.node.consul.", kind);
    assert_eq!(answers(RecordType::A).await, [address]);
    assert_eq!(answers(RecordType::TXT).await, [text]);
    assert_eq!(answers(RecordType::ANY).await, [address, text]);
}

#[tokio::test]
async fn nodata_differs_from_nxdomain() {
    let responder = three().on_agent("").await;
    for (name, kind) in [
        ("web.service.consul.", RecordType::AAAA),
        ("web.service.consul.", RecordType::MX),
        ("n1.node.consul.", RecordType::AAAA),
        ("n1.node.consul.", RecordType::SRV),
        ("0a000001.addr.consul.", RecordType::AAAA),
    ] {
        assert_eq!(
            responder.outcome(name, kind).await,
            NO_SUCH_RECORD,
            "{name} {kind}"
        );
    }
    for name in [
        "db.service.consul.",
        "web.service.dc2.consul.",
        "n9.node.consul.",
        "web.query.consul.",
        "consul.",
    ] {
        assert_eq!(
            responder.outcome(name, RecordType::A).await,
            NOTHING_THERE,
            "{name}"
        );
    }
}

#[tokio::test]
async fn foreign_names_and_zone_transfers_are_rejected() {
    let responder = three().on_agent("").await;
    for (name, kind, code) in [
        ("example.org.", RecordType::A, ResponseCode::Refused),
        ("consul.", RecordType::AXFR, ResponseCode::NotImp),
    ] {
        assert_eq!(responder.outcome(name, kind).await, (code, 0, 0), "{name}");
    }
}

#[tokio::test]
async fn no_leader_gives_servfail() {
    let fake = Fake {
        is_leaderless: true,
        ..three()
    };
    let failed = (ResponseCode::ServFail, 0, 0);
    let responder = fake.responder("");
    for name in [
        "web.service.consul.",
        "n1.node.consul.",
        "1.0.0.10.in-addr.arpa.",
    ] {
        assert_eq!(
            responder.outcome(name, RecordType::A).await,
            failed,
            "{name}"
        );
    }
}

#[tokio::test]
async fn too_stale_result_falls_back_to_leader() {
    for (hcl, asked) in [
        ("", 0),
        ("dns_config { max_stale = \"5s\" }", 1),
        ("dns_config { allow_stale = false }", 1),
    ] {
        let fake = Fake {
            age: Duration::from_secs(6),
            ..three()
        };
        let (responder, catalog) = fake.shared(hcl);
        assert_eq!(
            responder
                .answers("web.service.consul.", RecordType::A)
                .await
                .len(),
            2
        );
        let reads = catalog.reads.lock().unwrap();
        let at_leader = reads
            .iter()
            .filter(|read| read.consistency != quorate_api::Consistency::Stale);
        assert_eq!(at_leader.count(), asked, "{hcl}");
    }
}

#[tokio::test]
async fn ptr_resolves_node_and_service_addresses() {
    let fake = Fake::default().instance(1, "10.9.9.9", Health::Critical);
    let responder = fake
        .node("six", "2001:db8::5")
        .on_agent("alt_domain = \"example\"")
        .await;
    let long = format!("5.{}8.b.d.0.1.0.0.2.ip6.arpa.", "0.".repeat(23));
    for (name, owner) in [
        ("1.0.0.10.in-addr.arpa.", "n1.node.dc1.consul."),
        ("9.9.9.10.IN-ADDR.arpa.", "web.service.dc1.consul."),
        (&long, "six.node.dc1.consul."),
    ] {
        let answers = responder.answers(name, RecordType::PTR).await;
        assert_eq!(answers, [format!("{name} 0 PTR {owner}")]);
    }
    let unknown = responder
        .outcome("2.0.0.10.in-addr.arpa.", RecordType::PTR)
        .await;
    assert_eq!(unknown, NOTHING_THERE);
}

#[tokio::test]
async fn servers_are_the_name_servers_of_the_domain() {
    let mut fake = Fake::default();
    for n in 1..=5 {
        let service = Service {
            id: "consul".to_owned(),
            name: "consul".to_owned(),
            ..Service::default()
        };
        fake.put(
            &format!("s{n}"),
            &format!("10.0.0.{n}"),
            Some(service),
            Health::Passing,
        );
    }
    let responder = fake
        .on_agent("dns_config { soa { refresh = 1 retry = 2 expire = 3 min_ttl = 7 } }")
        .await;
    let named = responder
        .ask("consul.", RecordType::NS, Transport::Udp)
        .await;
    assert_eq!((named.answers.len(), named.additionals.len()), (3, 3));
    assert!(lines(&named.answers)[0].starts_with("consul. 0 NS s"));
    let authority = responder
        .ask("consul.", RecordType::SOA, Transport::Udp)
        .await;
    assert_eq!(
        (authority.authorities.len(), authority.additionals.len()),
        (3, 3)
    );
    assert_eq!(
        lines(&authority.answers),
        ["consul. 7 SOA ns.consul. hostmaster.consul. 1700000000 1 2 3 7"]
    );
}

#[tokio::test]
async fn response_keeps_query_domain_and_case() {
    let responder = three().on_agent("alt_domain = \"test.consul\"").await;
    let answer = responder
        .ask(
            "V1.Web.Service.Test.Consul.",
            RecordType::SRV,
            Transport::Udp,
        )
        .await;
    assert_eq!(
        lines(&answer.answers),
        ["V1.Web.Service.Test.Consul. 0 SRV 1 1 80 n1.node.dc1.test.consul."]
    );
    assert_eq!(
        answer.queries[0].name.to_string(),
        "V1.Web.Service.Test.Consul."
    );
}

#[tokio::test]
async fn answers_are_shuffled_and_limited() {
    let many = || (1..=9).fold(Fake::default(), |fake, n| fake.web(n, Health::Passing));
    let responder = many()
        .on_agent("dns_config { enable_truncate = true }")
        .await;
    let mut first = BTreeSet::new();
    // The chance that 500 random picks all miss one of nine is below 10 to the power of -25.
    for _ask in 0..500 {
        let answer = responder
            .ask("web.service.consul.", RecordType::A, Transport::Udp)
            .await;
        assert_eq!(
            (answer.answers.len(), answer.metadata.truncation),
            (3, true)
        );
        first.extend(lines(&answer.answers[..1]));
    }
    assert_eq!(first.len(), 9);
    let limited = many().on_agent("dns_config { a_record_limit = 4 }").await;
    assert_eq!(
        limited
            .answers("web.service.consul.", RecordType::A)
            .await
            .len(),
        4
    );
    assert_eq!(
        limited
            .answers("web.service.consul.", RecordType::SRV)
            .await
            .len(),
        9
    );
}

#[tokio::test]
async fn answer_over_tcp_has_what_fits_into_a_message() {
    let mut fake = Fake::default();
    for number in 0..2_100_u16 {
        let [high, low] = number.to_be_bytes();
        let service = quorate_state::testing::service("web", "web");
        fake.put(
            &format!("n{number}"),
            &format!("10.0.{high}.{low}"),
            service,
            Health::Passing,
        );
    }
    let responder = fake.responder("");
    for (kind, expected) in [(RecordType::A, 1_900..2_100), (RecordType::SRV, 650..800)] {
        let count = responder.answers("web.service.consul.", kind).await.len();
        assert!(expected.contains(&count), "{kind}: {count}");
    }
}

#[tokio::test]
async fn edns_client_gets_larger_response() {
    let many = (1..=9).fold(Fake::default(), |fake, n| fake.web(n, Health::Passing));
    let mut asked = Message::from_vec(&question("web.service.consul.", RecordType::A)).unwrap();
    let mut edns = Edns::new();
    edns.set_max_payload(1_232);
    asked.set_edns(edns);
    let answer = many
        .on_agent("")
        .await
        .0
        .respond(&asked.to_vec().unwrap(), Transport::Udp)
        .await;
    let answer = Message::from_vec(&answer.unwrap()).unwrap();
    assert_eq!(answer.answers.len(), 9);
    assert_eq!(answer.edns.unwrap().max_payload(), 1_232);
}

proptest! {
    #[test]
    fn response_to_arbitrary_packet_is_valid(
        begin in proptest::collection::vec(any::<u8>(), 0..64),
        is_question in any::<bool>(),
    ) {
        let mut packet = begin;
        if is_question && packet.len() > 12 {
            packet[2..12].copy_from_slice(&[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
        }
        let responder = three().responder("");
        let answer = responder.0.respond(&packet, Transport::Udp).now_or_never().unwrap();
        if let Some(answer) = answer {
            let answer = Message::from_vec(&answer).unwrap();
            prop_assert_eq!(answer.metadata.id.to_be_bytes(), [packet[0], packet[1]]);
        }
    }
}

#[tokio::test]
async fn prepared_query_answers_with_its_instances_and_its_ttl() {
    use quorate_state::{PreparedCommand, PreparedQuery, PreparedWrite};
    let mut fake = three();
    for (name, service, ttl) in [("db", "web", "7s"), ("plain", "web", ""), ("no", "x", "")] {
        let lookup = serde_json::json!({"Service": service, "OnlyPassing": true});
        let body = serde_json::json!({
            "ID": format!("id-{name}"), "Name": name, "Service": lookup, "DNS": {"TTL": ttl},
        });
        let query =
            PreparedQuery::parse(&mut quorate_base::types::Loose::new(body).unwrap()).unwrap();
        let create = PreparedCommand(PreparedWrite::Create(query.into()));
        fake.apply(Command::Prepared(create));
    }
    let responder = fake
        .on_agent(r#"dns_config { service_ttl { "*" = "30s" } }"#)
        .await;
    for (name, kind, record) in [
        ("db.query.consul.", RecordType::A, "7 A 10.0.0.1"),
        ("plain.query.dc1.consul.", RecordType::A, "30 A 10.0.0.1"),
        (
            "_db._tcp.query.consul.",
            RecordType::SRV,
            "7 SRV 1 1 80 n1.node.dc1.consul.",
        ),
    ] {
        let expected = [format!("{name} {record}")];
        assert_eq!(responder.answers(name, kind).await, expected);
    }
    let empty = responder.outcome("no.query.consul.", RecordType::A).await;
    assert_eq!(empty, NOTHING_THERE);
}
