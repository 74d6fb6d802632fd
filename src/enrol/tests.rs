//! The form of requests and responses. Whole enrolments are tested with real agents in
//! `tests/agents/enrol`.

use data_encoding::HEXLOWER;
use quorate_base::types::{JoinTokenText, NodeId};
use rcgen::SigningKey as _;

use super::admission::form::check_form;
use super::message::{self, Proof, Request};
use super::proof::{aws_session_name, read_token};
use super::response::Response;

const SERVER: &str = "server.dc1.consul";

#[tokio::test]
async fn request_is_read_with_what_each_version_adds() {
    let request = Request {
        name: "a".parse().unwrap(),
        node_id: NodeId::new(1),
        cluster: None,
        public_key: Vec::new(),
        signature: Vec::new(),
        dns_names: Vec::new(),
        addresses: Vec::new(),
        proof: Proof::Key,
    };
    let host = std::net::IpAddr::from([10, 0, 0, 9]);
    let added = [7, 0, 10, 0, 0, 9, 1];
    assert_eq!(postcard::to_stdvec(&(7_u64, host, true)).unwrap(), added);
    for (length, expected) in [
        (0, (None, None, false)),
        (1, (Some(7), None, false)),
        (6, (Some(7), Some(host), false)),
        (7, (Some(7), Some(host), true)),
    ] {
        let body = [&*postcard::to_stdvec(&request).unwrap(), &added[..length]].concat();
        let frame = [&u32::try_from(body.len()).unwrap().to_be_bytes(), &*body].concat();
        let received = message::receive_request(&mut frame.as_slice(), (host, 1).into()).await;
        let (_, it) = received.unwrap();
        assert_eq!((it.generation, it.advertised, it.needs_relay), expected);
    }
}

#[test]
fn aws_session_name_is_valid_and_differs_between_machines() {
    assert_eq!(aws_session_name("web-1.example"), "web-1.example");
    let long = |end: &str| "a".repeat(70) + end;
    let machines = ["a", "a b", "a:b", "ü", &long("1"), &long("2")];
    let names = std::collections::BTreeSet::from(machines.map(aws_session_name));
    assert_eq!(names.len(), machines.len());
    for name in names {
        let is_plain = name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
        assert!(is_plain && (2..=64).contains(&name.len()), "{name}");
    }
}

#[tokio::test]
async fn hello_of_rpc_is_no_request() {
    let hello = b"qrte\xff\xff\0\0";
    let from = ([10, 0, 0, 9], 1).into();
    let error = message::receive_request(&mut hello.as_slice(), from)
        .await
        .err();
    assert!(error.unwrap().to_string().contains("larger"));
}

#[test]
fn request_needs_the_signature_of_its_key_and_plain_names() {
    let (key, challenge) = (quorate_base::tls::new_key().unwrap(), [1; 32]);
    let request = |dns_name: &str| Request {
        name: "web".parse().unwrap(),
        node_id: NodeId::new(1),
        cluster: None,
        public_key: key.public_key_raw().to_vec(),
        signature: key.sign(&message::signed_text(&challenge)).unwrap(),
        dns_names: vec![dns_name.to_owned()],
        addresses: Vec::new(),
        proof: Proof::Key,
    };
    for name in ["web.example", "*.example.com", "server.example.com"] {
        check_form(&request(name), &challenge, SERVER).unwrap();
    }
    check_form(&request("web.example"), &[2; 32], SERVER).unwrap_err();
    let mut bytes = postcard::to_stdvec(&request("web.example")).unwrap();
    // The second letter of the node name.
    for (letter, is_allowed) in [(b':', true), (b'"', false), (b'`', false), (b'\\', false)] {
        bytes[2] = letter;
        let verdict = check_form(&postcard::from_bytes(&bytes).unwrap(), &challenge, SERVER);
        assert_eq!(verdict.is_ok(), is_allowed, "{verdict:?}");
    }
    let foreign = Request {
        public_key: quorate_base::tls::new_key()
            .unwrap()
            .public_key_raw()
            .to_vec(),
        ..request("web.example")
    };
    for request in [
        foreign,
        request("*.dc1.consul"),
        request("Server.dc1.consul."),
        request("a.*.example"),
    ] {
        check_form(&request, &challenge, SERVER).unwrap_err();
    }
}

#[test]
fn bytes_of_an_enrolment_are_pinned() {
    quorate_formats::pin::<Request>("enrolment-request");
    // The sampler cannot make a key of a valid length.
    let key = quorate_gossip::Key::new(&[5; 16]).unwrap();
    let grant = super::response::Grant {
        certificate: vec![1],
        lifetime_ms: 2,
        server_cas: vec![vec![3]],
        servers: vec![([4; 4], 4).into()],
        gossip_keys: Some(quorate_gossip::Keys::new(key, Vec::new())),
        token: Some("6".to_owned()),
    };
    let responses = [
        Response::Granted(Box::new(grant)),
        Response::Redirect(([7; 4], 7).into()),
        Response::NoLeader,
        Response::Unavailable("8".to_owned()),
        Response::Refused("9".to_owned()),
        Response::OtherName("a".parse().unwrap(), "b".to_owned()),
        Response::Pending,
    ];
    let lines =
        responses.map(|response| HEXLOWER.encode(&postcard::to_stdvec(&response).unwrap()) + "\n");
    quorate_formats::pin_lines("enrolment-response", &lines.concat());
}

#[tokio::test]
async fn token_may_begin_with_a_byte_order_mark() {
    let token = JoinTokenText {
        secret: [1; 32],
        pin: [2; 32],
    };
    let marked = format!("\u{feff}{}\r\n", token.reveal());
    assert_eq!(marked.parse(), Ok(token.clone()));
    let file = tempfile::NamedTempFile::new().unwrap();
    let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [utf16, marked.into_bytes()] {
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(read_token(file.path()).await, Ok(token.reveal()));
    }
}
