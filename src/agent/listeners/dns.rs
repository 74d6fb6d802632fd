//! Connects the DNS server with the catalog.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use quorate_api::warnings::Warnings;
use quorate_api::{LastResults, Reader};
use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::host::Host;
use quorate_base::log::info;
use quorate_cluster::Cluster;
use quorate_cluster::machine::OwnMachine;
use quorate_cluster::tasks::{Tasks, runtime};
use quorate_config::Config;
use quorate_dns::{Backend, DnsError, Handover, Ports, ZonePreference};
use tokio::sync::watch;

/// Binds the DNS ports. A socket belongs to the runtime that opens it, so this happens on the
/// threads that will serve it.
pub(crate) async fn open(config: &Config, handover: &Handover) -> Result<Ports, DnsError> {
    let users = runtime::for_users();
    let mut settings = config.dns.clone();
    for addr in &mut settings.addrs {
        *addr = config.listen_ip(*addr);
    }
    let mut binding = pin!(Ports::bind(&settings, &config.datacenter, handover));
    poll_fn(|context| {
        let _registers_there = users.enter();
        binding.as_mut().poll(context)
    })
    .await
}

/// Answers DNS queries until the agent stops. Returns the first listening address.
pub(crate) fn serve(
    dns: Ports,
    backend: Backend,
    settings: watch::Receiver<Arc<Config>>,
    tasks: &Tasks,
) -> Option<SocketAddr> {
    let first = dns.addrs().first().copied()?;
    for addr in dns.addrs() {
        for network in ["udp", "tcp"] {
            info!(target: "agent", address = %addr, network, "Started DNS server");
        }
    }
    let reloads = futures_util::stream::unfold(settings, |mut settings| async {
        settings.changed().await.ok()?;
        let now = Arc::clone(&settings.borrow_and_update());
        Some((now.dns.clone(), settings))
    });
    let users = runtime::for_users();
    let _spawns_there = users.enter();
    tasks.spawn_to_end("dns", dns.serve(backend, reloads));
    Some(first)
}

/// How the DNS server reads the catalog.
pub(crate) struct Reading {
    pub(crate) reader: Reader,
    pub(crate) last_results: LastResults,
    /// Whether the agent's own token comes from a secret file or an enrolment.
    pub(crate) has_issued_token: bool,
}

/// What the DNS server needs from the agent.
pub(crate) fn backend(
    config: &Config,
    cluster: &Cluster,
    host: &Arc<dyn Host>,
    machine: &Arc<OwnMachine>,
    warnings: &Warnings,
    reading: Reading,
) -> Backend {
    let reader = reading.reader;
    let host = Arc::clone(host);
    let machine = Arc::clone(machine);
    let dns = &config.dns;
    let gossip = cluster.gossip.clone();
    let is_client = !cluster.is_server();
    Backend {
        // Containers and other machines of its networks often use a client as their name server.
        is_near: Arc::new(move |ip| ip.is_loopback() || is_client && gossip.trust().is_near(ip)),
        preference: dns.prefer_zone.then(|| ZonePreference {
            own: Arc::new(move || machine.location().locality.clone()),
            least: dns.prefer_zone_min,
        }),
        reader: reader.for_caller(ApiCaller::of(TokenSetting::Dns)),
        remote_reader: reading
            .has_issued_token
            .then(|| reader.for_caller(ApiCaller::of(TokenSetting::RemoteDns))),
        warnings: warnings.clone(),
        last_results: reading.last_results,
        stopping: cluster.tasks.stopping(),
        node: config.node_name.to_string(),
        now_ms: Arc::new(move || host.now_ms()),
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{Message, Query as Asked};
    use hickory_proto::rr::{Name, RecordType};
    use quorate_base::types::Service;
    use quorate_config::testing::dev_config;
    use quorate_state::{Command, NodeInfo, Registration};
    use tokio::net::UdpSocket;

    use crate::Agent;

    /// Registers the service `db` on the node `db`.
    fn register(port: u16) -> Command {
        let registration = Registration {
            node: NodeInfo {
                id: None,
                name: "db".parse().unwrap(),
                address: "10.0.0.7".to_owned(),
                datacenter: "dc1".to_owned(),
                tagged_addresses: [].into(),
                meta: [].into(),
                locality: None,
            },
            skip_node_update: false,
            service: Some(Service {
                id: "db".to_owned(),
                name: "db".to_owned(),
                port,
                ..Service::default()
            }),
            checks: Vec::new(),
        };
        Command::Register(vec![registration])
    }

    #[tokio::test]
    async fn service_is_found_as_soon_as_it_is_registered() {
        let config = dev_config(&["--dns-port=auto", "--http-port=-1"]);
        let agent = Agent::start(config).await.unwrap();
        agent.node().apply(register(5432)).await.unwrap();

        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(agent.dns_addr().unwrap()).await.unwrap();
        let mut question = Message::query();
        let name = Name::from_ascii("_db._tcp.service.consul.").unwrap();
        question.add_query(Asked::query(name, RecordType::SRV));
        socket.send(&question.to_vec().unwrap()).await.unwrap();
        let mut buffer = [0; 512];
        let length = socket.recv(&mut buffer).await.unwrap();
        let answer = Message::from_vec(&buffer[..length]).unwrap();
        let target = answer.answers[0].data.to_string();
        assert_eq!(target, "1 1 5432 db.node.dc1.consul.");
        agent.stop().await;
    }
}
