//! DNS queries and responses as a client sees them, from a real agent's catalog. A fake agent
//! injects failures.

mod hosts;
mod last_results;
mod names;
mod sockets;

use std::sync::Arc;
use std::time::Duration;

use hickory_proto::op::{Message, Query as Target, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
use quorate_api::{NodeError, Reader};
use quorate_base::types::{Check, Health, Service};
use quorate_config::{self as config, DnsConfig};
use quorate_dns::responder::Responder;
use quorate_dns::zone::Zone;
use quorate_dns::{Backend, Transport};
use quorate_http::testing::FakeNode;
use quorate_state::{Command, NodeInfo, Query, Registration, State};
use tokio::sync::watch;

use crate::testing::DevAgent;

/// A query for the node of this name never completes.
const SILENT: &str = "silent";

const NOW_MS: u64 = 1_700_000_000_000;

/// The DNS settings of a configuration with this text.
pub(super) fn settings(hcl: &str) -> DnsConfig {
    let words = [
        "agent".to_owned(),
        "--dev".to_owned(),
        // Disable node metadata records by default, because they would clutter most responses.
        "--hcl=dns_config { enable_additional_node_meta_txt = false }".to_owned(),
        format!("--hcl={hcl}"),
    ];
    let matches = config::command().try_get_matches_from(words).unwrap();
    config::load(&matches, |_| Ok(())).unwrap().config.dns
}

/// A catalog with the entries that the test adds.
#[derive(Default)]
pub(super) struct Fake {
    state: State,
    /// What has built `state`.
    commands: Vec<Command>,
    /// The age of stale answers.
    age: Duration,
    /// There is no leader, and never was.
    is_leaderless: bool,
}

impl Fake {
    fn put(&mut self, node: &str, address: &str, service: Option<Service>, health: Health) {
        let check = |service: &Service| Check {
            id: format!("service:{}", service.id),
            status: health,
            service_id: service.id.clone(),
            ..Check::default()
        };
        let registration = Registration {
            node: NodeInfo {
                id: None,
                name: node.parse().unwrap(),
                address: address.to_owned(),
                datacenter: "dc1".to_owned(),
                tagged_addresses: [].into(),
                meta: [("rack".to_owned(), format!("of-{node}"))].into(),
                locality: None,
            },
            skip_node_update: false,
            checks: service.iter().map(check).collect(),
            service,
        };
        self.apply(Command::Register(vec![registration]));
    }

    fn apply(&mut self, command: Command) {
        let index = self.state.last_index() + 1;
        self.state.apply(index, &command);
        self.commands.push(command);
    }

    /// A node without services.
    fn node(mut self, node: &str, address: &str) -> Self {
        self.put(node, address, None, Health::Passing);
        self
    }

    /// An instance of `web` on port 80, at the address of its node 10.0.0.N.
    fn web(self, n: u8, health: Health) -> Self {
        self.instance(n, "", health)
    }

    /// An instance of `web` on the node `nN` at 10.0.0.N, with its own address.
    fn instance(mut self, n: u8, address: &str, health: Health) -> Self {
        let service = Service {
            id: format!("web-{n}"),
            name: "web".to_owned(),
            address: address.to_owned(),
            port: 80,
            tags: vec![format!("V{n}")],
            ..Service::default()
        };
        self.put(
            &format!("n{n}"),
            &format!("10.0.0.{n}"),
            Some(service),
            health,
        );
        self
    }

    /// A responder that reads these entries from a real agent.
    async fn on_agent(self, hcl: &str) -> Client {
        let agent = DevAgent::start().await;
        for command in self.commands {
            agent.apply(command).await;
        }
        responder(hcl, backend(agent.reader()))
    }

    fn responder(self, hcl: &str) -> Client {
        let (responder, _catalog) = self.shared(hcl);
        responder
    }

    /// A responder for this catalog, and the agent that records its reads.
    fn shared(self, hcl: &str) -> (Client, Arc<FakeNode>) {
        let node = self.into_node();
        (responder(hcl, backend(node.reader())), node)
    }

    fn into_node(self) -> Arc<FakeNode> {
        Arc::new(FakeNode {
            state: watch::Sender::new((1, self.state)),
            stale_ms: self.age.as_millis().try_into().unwrap(),
            silent: Some(Query::NodeItems {
                node: SILENT.to_owned(),
            }),
            failure: self.is_leaderless.then_some(NodeError::NoLeader).into(),
            ..FakeNode::default()
        })
    }
}

fn backend(reader: Reader) -> Backend {
    Backend {
        remote_reader: None,
        is_near: Arc::new(|_| true),
        reader,
        node: "server".to_owned(),
        now_ms: Arc::new(|| NOW_MS),
        preference: None,
        warnings: quorate_api::warnings::Warnings::default(),
        last_results: quorate_api::LastResults::default(),
        stopping: tokio_util::sync::CancellationToken::new(),
    }
}

fn responder(hcl: &str, backend: Backend) -> Client {
    let (settings, datacenter) = (settings(hcl), "dc1".parse().unwrap());
    let domains = [Some(&settings.domain), settings.alt_domain.as_ref()];
    let domains = domains.into_iter().flatten();
    let zones = domains.map(|domain| Zone::new(domain, &datacenter).unwrap());
    let zones = zones.collect();
    Client(Responder::new(settings, &datacenter, zones, backend))
}

/// An encoded question.
pub(crate) fn question(name: &str, kind: RecordType) -> Vec<u8> {
    let mut message = Message::query();
    message.add_query(Target::query(Name::from_ascii(name).unwrap(), kind));
    message.to_vec().unwrap()
}

/// Asks as a client would.
struct Client(Responder);

impl Client {
    async fn ask(&self, name: &str, kind: RecordType, transport: Transport) -> Message {
        let answer = self.0.respond(&question(name, kind), transport).await;
        Message::from_vec(&answer.unwrap()).unwrap()
    }

    /// The answers over TCP, sorted.
    async fn answers(&self, name: &str, kind: RecordType) -> Vec<String> {
        let message = self.ask(name, kind, Transport::Tcp).await;
        assert_eq!(
            message.metadata.response_code,
            ResponseCode::NoError,
            "{name}"
        );
        lines(&message.answers)
    }

    /// The response code, and the numbers of answers and authority records.
    async fn outcome(&self, name: &str, kind: RecordType) -> (ResponseCode, usize, usize) {
        let message = self.ask(name, kind, Transport::Udp).await;
        let code = message.metadata.response_code;
        (code, message.answers.len(), message.authorities.len())
    }
}

/// One line for each record: name, TTL, type, data.
fn lines(records: &[Record]) -> Vec<String> {
    let mut lines: Vec<String> = records
        .iter()
        .map(|record| {
            let kind = record.record_type();
            format!("{} {} {kind} {}", record.name, record.ttl, record.data)
        })
        .collect();
    lines.sort();
    lines
}

#[tokio::test]
async fn node_metadata_is_added_to_node_and_srv_answers() {
    let on = "dns_config { enable_additional_node_meta_txt = true }";
    let responder = Fake::default().web(1, Health::Passing).on_agent(on).await;
    let (address, text) = (
        "n1.node.dc1.consul. 0 A 10.0.0.1",
        "n1.node.dc1.consul. 0 TXT rack=of-n1",
    );
    for (name, kind, wanted) in [
        ("n1.node.dc1.consul.", RecordType::A, &[text][..]),
        ("web.service.consul.", RecordType::SRV, &[address, text]),
        ("web.service.consul.", RecordType::A, &[]),
    ] {
        let answer = responder.ask(name, kind, Transport::Tcp).await;
        assert_eq!(lines(&answer.additionals), wanted, "{name} {kind}");
    }
}
