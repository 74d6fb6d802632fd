//! Responders that answer in every allowed way.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode};
use hickory_proto::rr::rdata::{A, AAAA, PTR, SRV};
use hickory_proto::rr::{Name, RData, Record};

use crate::tests::mock::contact_list;
use crate::{Answer, BoxFuture, Environment, FakeDns, Io, Multicast, Query, ResolveError, resolve};

const QUERY: &str = "provider=mdns service=_consul._tcp timeout=20s";

/// A local network with one responder. It answers each query with its matching records, and records
/// the queries.
#[derive(Debug, Clone)]
struct Responder {
    records: Vec<Record>,
    /// Whether it answers only what was asked. Otherwise it sends all its records at once.
    is_brief: bool,
    asked: Arc<Mutex<Vec<String>>>,
}

fn name(text: &str) -> Name {
    Name::from_str(text).unwrap()
}

fn record(of: &str, ttl: u32, data: RData) -> Record {
    Record::from_rdata(name(of), ttl, data)
}

fn ptr(of: &str, to: &str) -> Record {
    record(of, 120, RData::PTR(PTR(name(to))))
}

fn srv(of: &str, port: u16, host: &str) -> Record {
    record(of, 120, RData::SRV(SRV::new(0, 0, port, name(host))))
}

fn v4(of: &str, ip: [u8; 4]) -> Record {
    record(of, 120, RData::A(A(Ipv4Addr::from(ip))))
}

fn v6(of: &str, ip: &str) -> Record {
    record(of, 120, RData::AAAA(AAAA(Ipv6Addr::from_str(ip).unwrap())))
}

impl Multicast for Responder {
    fn ask(
        &self,
        message: Vec<u8>,
        _time: Duration,
    ) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Arc<io::Error>>> {
        let question = Message::from_vec(&message).unwrap();
        let is_asked = |record: &&Record| {
            let mut all = question.queries.iter();
            let kind = record.record_type();
            !self.is_brief || all.any(|query| query.name == record.name && query.query_type == kind)
        };
        let mut answer = Message::new(0, MessageType::Response, OpCode::Query);
        answer.add_answers(self.records.iter().filter(is_asked).cloned());
        let told = question.queries.iter();
        let told = told.map(|query| format!("{} {}", query.query_type, query.name));
        self.asked.lock().unwrap().extend(told);
        Box::pin(std::future::ready(Ok(vec![answer.to_vec().unwrap()])))
    }
}

impl Responder {
    fn of(records: Vec<Record>, is_brief: bool) -> Self {
        let asked = Arc::default();
        Self {
            records,
            is_brief,
            asked,
        }
    }

    async fn resolve(&self, text: &str) -> Result<Answer, ResolveError> {
        let io = Io::new(Environment::fixed([]), FakeDns::default());
        let io = io.with_multicast(self.clone());
        resolve(&Query::parse(text).unwrap(), &io).await
    }
}

/// Two instances of the service, and other records on the network.
fn office() -> Vec<Record> {
    vec![
        ptr("_consul._tcp.local.", "One._consul._tcp.local."),
        ptr("_CONSUL._tcp.local.", "two._consul._tcp.local."),
        ptr("_ipp._tcp.local.", "printer._ipp._tcp.local."),
        srv("one._consul._tcp.local.", 8301, "one.local."),
        srv("two._consul._tcp.local.", 8401, "two.local."),
        srv("printer._ipp._tcp.local.", 631, "printer.local."),
        v4("one.local.", [10, 0, 0, 1]),
        v6("one.local.", "fd00::1"),
        v4("two.local.", [10, 0, 0, 2]),
        v6("two.local.", "fe80::2"),
        v4("printer.local.", [10, 0, 0, 3]),
    ]
}

#[tokio::test]
async fn only_reachable_service_instances_are_kept() {
    let responder = Responder::of(office(), false);
    let answer = responder.resolve(QUERY).await.unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.2:8401", "[fd00::1]:8301"]);
    let answer = responder
        .resolve(&format!("{QUERY} v6=false"))
        .await
        .unwrap();
    assert_eq!(contact_list(&answer), ["10.0.0.1:8301", "10.0.0.2:8401"]);
}

#[tokio::test]
async fn missing_records_are_queried() {
    let responder = Responder::of(office(), true);
    let answer = responder.resolve(QUERY).await.unwrap();
    assert_eq!(answer.contacts.len(), 2, "{answer:?}");
    let received = responder.asked.lock().unwrap().clone();
    assert_eq!(received[0], "PTR _consul._tcp.local.");
    assert!(
        received.contains(&"SRV one._consul._tcp.local.".to_owned()),
        "{received:?}"
    );
    assert!(
        received.contains(&"AAAA two.local.".to_owned()),
        "{received:?}"
    );
}

#[tokio::test]
async fn no_responder_is_an_empty_list() {
    let gone = record(
        "_consul._tcp.local.",
        0,
        RData::PTR(PTR(name("one._consul._tcp.local."))),
    );
    let responder = Responder::of(vec![gone], false);
    assert_eq!(responder.resolve(QUERY).await.unwrap().contacts, []);
}

#[test]
fn invalid_query_is_rejected() {
    for wrong in ["v4=false v6=0", "v4=no", "timeout=5", "domain=a..b"] {
        let text = format!("provider=mdns service=a {wrong}");
        assert!(Query::parse(&text).is_err(), "{wrong}");
    }
}
