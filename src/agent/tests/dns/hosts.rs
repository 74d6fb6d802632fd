//! Services with a host name for an address, and host names that other name servers resolve.

use std::net::SocketAddr;

use hickory_proto::rr::RData;
use hickory_proto::rr::rdata::A;
use tokio::net::UdpSocket;

use super::*;

/// A name server that answers every question with one address, or with a response code.
async fn name_server(code: ResponseCode) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let addr = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 512];
        loop {
            let (length, client) = socket.recv_from(&mut buffer).await.unwrap();
            let asked = Message::from_vec(&buffer[..length]).unwrap();
            let mut answer = quorate_dns::request::answer(&asked);
            answer.metadata.response_code = code;
            let name = asked.queries[0].name.clone();
            answer.add_answer(Record::from_rdata(name, 60, RData::A(A::new(192, 0, 2, 9))));
            let answer = answer.to_vec().unwrap();
            // Two forged answers come first and must be ignored: one with another ID, one to
            // another question.
            let other = [&[answer[0] ^ 1], &answer[1..]].concat();
            socket.send_to(&other, client).await.unwrap();
            let other = question("other.example.", RecordType::A);
            let other = [&answer[..12], &other[12..]].concat();
            socket.send_to(&other, client).await.unwrap();
            socket.send_to(&answer, client).await.unwrap();
        }
    });
    addr
}

#[tokio::test]
async fn host_name_gives_cname_and_its_addresses() {
    let server = name_server(ResponseCode::NoError).await;
    let fake = Fake::default().instance(1, "www.example.org", Health::Passing);
    let responder = fake.on_agent(&format!("recursors = [\"{server}\"]")).await;
    let answers = responder
        .answers("web.service.consul.", RecordType::A)
        .await;
    assert_eq!(
        answers,
        [
            "web.service.consul. 0 CNAME www.example.org.",
            "www.example.org. 0 A 192.0.2.9",
        ]
    );
    let answer = responder
        .ask("web.service.consul.", RecordType::SRV, Transport::Tcp)
        .await;
    assert_eq!(
        lines(&answer.answers),
        ["web.service.consul. 0 SRV 1 1 80 www.example.org."]
    );
    assert_eq!(
        lines(&answer.additionals),
        ["www.example.org. 0 A 192.0.2.9"]
    );
}

#[tokio::test]
async fn local_cname_is_resolved_and_loop_ends() {
    let fake = Fake::default().instance(1, "n2.node.consul", Health::Passing);
    let fake = fake.node("n2", "10.0.0.2").node("a", "b.node.consul");
    let responder = fake.node("b", "a.node.consul").on_agent("").await;
    let answers = responder
        .answers("web.service.consul.", RecordType::A)
        .await;
    assert_eq!(
        answers,
        [
            "n2.node.consul. 0 A 10.0.0.2",
            "web.service.consul. 0 CNAME n2.node.consul.",
        ]
    );
    let circle = responder.answers("a.node.consul.", RecordType::A).await;
    assert_eq!(circle.len(), 4);
}

#[tokio::test]
async fn address_is_preferred_to_a_host_name() {
    let fake = Fake::default().instance(1, "www.example.org", Health::Passing);
    let responder = fake.web(2, Health::Passing).on_agent("").await;
    let answers = responder
        .answers("web.service.consul.", RecordType::A)
        .await;
    assert_eq!(answers, ["web.service.consul. 0 A 10.0.0.2"]);
}

#[tokio::test]
async fn first_working_recursor_answers() {
    let unable = name_server(ResponseCode::ServFail).await;
    let able = name_server(ResponseCode::NoError).await;
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let silent = silent.local_addr().unwrap();
    let list = format!("recursors = [\"{silent}\", \"{unable}\", \"{able}\"]");
    let responder = Fake::default()
        .on_agent(&format!(
            "{list}, dns_config {{ recursor_timeout = \"10ms\" }}"
        ))
        .await;
    for name in ["example.org.", "9.2.0.192.in-addr.arpa."] {
        let answers = responder.answers_over_udp(name).await;
        assert_eq!(answers, [format!("{name} 60 A 192.0.2.9")]);
    }
    let only_unable = format!("recursors = [\"{unable}\"]");
    let responder = Fake::default().on_agent(&only_unable).await;
    let answer = responder
        .ask("example.org.", RecordType::A, Transport::Udp)
        .await;
    assert_eq!(answer.metadata.response_code, ResponseCode::ServFail);
    assert!(answer.metadata.recursion_available && answer.queries.len() == 1);
}

#[tokio::test]
async fn recursor_with_a_closed_port_is_skipped_at_once() {
    let able = name_server(ResponseCode::NoError).await;
    let closed = UdpSocket::bind("127.0.0.1:0").await.unwrap().local_addr();
    let responder = Fake::default()
        .on_agent(&format!(
            r#"recursors = ["{}", "{able}"], dns_config {{ recursor_timeout = "1h" }}"#,
            closed.unwrap()
        ))
        .await;
    let asking = responder.answers_over_udp("example.org.");
    let answers = tokio::time::timeout(Duration::from_secs(30), asking).await;
    assert_eq!(answers.unwrap().len(), 1);
}

#[tokio::test]
async fn srv_answer_has_the_addresses_of_twelve_host_names() {
    let fake = (1..=12).fold(Fake::default(), |fake, n| {
        fake.instance(n, &format!("n{n}.node.consul"), Health::Passing)
    });
    let (responder, name) = (fake.on_agent("").await, "web.service.consul.");
    let answer = responder.ask(name, RecordType::SRV, Transport::Tcp).await;
    assert_eq!(answer.additionals.len(), 12);
}

#[tokio::test]
async fn tagged_addresses_answer_for_their_family() {
    let mut fake = Fake::default();
    let node = NodeInfo {
        id: None,
        name: "n1".parse().unwrap(),
        address: "::ffff:10.0.0.1".to_owned(),
        datacenter: "dc1".to_owned(),
        tagged_addresses: [("lan_ipv6".to_owned(), "fd00::1".to_owned())].into(),
        meta: [].into(),
        locality: None,
    };
    let tagged = quorate_base::types::ServiceAddress {
        address: "fd00::2".to_owned(),
        port: 0,
    };
    let rows = [
        ("plain", "", None),
        ("dual", "10.0.0.2", Some(tagged)),
        ("single", "10.0.0.3", None),
    ];
    let registrations = rows.map(|(name, address, tagged)| Registration {
        node: node.clone(),
        skip_node_update: false,
        checks: Vec::new(),
        service: Some(Service {
            id: name.to_owned(),
            name: name.to_owned(),
            address: address.to_owned(),
            tagged_addresses: tagged
                .map(|it| ("lan_ipv6".to_owned(), it))
                .into_iter()
                .collect(),
            ..Service::default()
        }),
    });
    fake.apply(Command::Register(registrations.into()));
    let responder = fake.on_agent("").await;
    for (name, expected) in [
        ("n1.node.consul.", ["10.0.0.1", "fd00::1"]),
        ("plain.service.consul.", ["10.0.0.1", "fd00::1"]),
        ("dual.service.consul.", ["10.0.0.2", "fd00::2"]),
        ("single.service.consul.", ["10.0.0.3", ""]),
    ] {
        for (kind, address) in [RecordType::A, RecordType::AAAA].into_iter().zip(expected) {
            let answers = responder.answers(name, kind).await.concat();
            assert_eq!(answers.rsplit(' ').next(), Some(address), "{name} {kind}");
        }
    }
}

impl Client {
    async fn answers_over_udp(&self, name: &str) -> Vec<String> {
        lines(&self.ask(name, RecordType::A, Transport::Udp).await.answers)
    }
}
