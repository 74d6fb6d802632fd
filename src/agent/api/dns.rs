//! Connects the DNS server with the catalogue.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tracing::info;

use super::node::AgentNode;
use crate::agent::common::tasks::Tasks;
use crate::agent::route::local::Local;
use crate::agent::running::Parts;
use crate::dns::{Catalog, Found, Ports};
use crate::host::lock;
use crate::http::{Consistency, Node as _, Read};
use crate::state::{Answer, Query, State};

/// Maximum number of cached services; most clusters have fewer. The cache is cleared when it is
/// full.
const SERVICES_MAX: usize = 1_024;

/// Answers DNS queries until the agent stops. Returns the first listening address.
pub(crate) fn serve(dns: Ports, parts: &Arc<Parts>, tasks: &Tasks) -> Option<SocketAddr> {
    let first = dns.addrs().first().copied()?;
    for addr in dns.addrs() {
        for network in ["udp", "tcp"] {
            info!(target: "agent", address = %addr, network, "Started DNS server");
        }
    }
    let catalog = Arc::new(AgentCatalog {
        parts: Arc::clone(parts),
        node: AgentNode::new(Arc::clone(parts)),
        cache: ServiceCache::default(),
    });
    let reloads = futures_util::stream::unfold(parts.settings.watch(), |mut settings| async {
        settings.changed().await.ok()?;
        let dns = settings.borrow_and_update().dns.clone();
        Some((dns, settings))
    });
    let stopping = tasks.stopping().cancelled_owned();
    tasks.spawn_to_end("dns", dns.serve(catalog, reloads, stopping));
    Some(first)
}

/// Gives the DNS server access to the catalogue. Reads use this agent's own state or are forwarded
/// to a server.
struct AgentCatalog {
    parts: Arc<Parts>,
    node: AgentNode,
    cache: ServiceCache,
}

impl Catalog for AgentCatalog {
    fn find(&self, query: Query, is_stale: bool) -> BoxFuture<'_, Result<Found, String>> {
        // Fast path: if stale data is acceptable, a server reads its own state directly. The usual
        // request routing would cost more than the read itself.
        let local = self.parts.router.local().filter(|_| is_stale);
        if let Some((state, age)) = local.and_then(Local::state) {
            let answer = self.cache.answer(&state, &query);
            return std::future::ready(Ok(Found { answer, age })).boxed();
        }
        let consistency = if is_stale {
            Consistency::Stale
        } else {
            Consistency::Default
        };
        let read = Read {
            query,
            consistency,
            min_index: None,
            wait: Duration::ZERO,
        };
        async {
            let found = self.node.read(read).await;
            let found = found.map_err(|error| error.to_string())?;
            Ok(Found {
                answer: Arc::new(found.answer),
                age: Duration::from_millis(found.last_contact_ms),
            })
        }
        .boxed()
    }

    fn now_ms(&self) -> u64 {
        self.parts.host.now_ms()
    }
}

/// A query result and the raft index at which it last changed.
type Cached = (u64, Arc<Answer>);

/// Caches the instances of each service. The same services are queried repeatedly and rarely
/// change.
#[derive(Default)]
struct ServiceCache {
    /// The cached answers, by service name.
    services: Mutex<HashMap<String, Cached>>,
}

impl ServiceCache {
    fn answer(&self, state: &State, query: &Query) -> Arc<Answer> {
        let Query::Instances {
            service: Some(name),
        } = query
        else {
            return Arc::new(state.query(query).1);
        };
        let index = state.index_of(query);
        let mut services = lock(&self.services);
        if let Some((_, answer)) = services.get(name).filter(|(at, _)| *at == index) {
            return Arc::clone(answer);
        }
        let answer = Arc::new(state.query(query).1);
        // Cache only services that exist. Otherwise, queries for made-up names would flood the
        // cache.
        let is_known = matches!(&*answer, Answer::Instances(found) if !found.is_empty());
        if services.len() >= SERVICES_MAX {
            services.clear();
        }
        if is_known {
            services.insert(name.clone(), (index, Arc::clone(&answer)));
        } else {
            services.remove(name);
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{Message, Query as Asked};
    use hickory_proto::rr::{Name, RecordType};
    use tokio::net::UdpSocket;

    use super::*;
    use crate::agent::Agent;
    use crate::agent::common::dev_config;
    use crate::state::{Command, NodeInfo, Registration};
    use crate::types::Service;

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

    #[test]
    fn a_service_is_put_together_anew_only_after_a_change_of_it() {
        let (mut state, cache) = (State::default(), ServiceCache::default());
        let query = Query::Instances {
            service: Some("db".to_owned()),
        };
        state.apply(1, &register(5432));
        let first = cache.answer(&state, &query);
        state.apply(
            2,
            &Command::KvDeleteTree {
                prefix: String::new(),
            },
        );
        assert!(Arc::ptr_eq(&first, &cache.answer(&state, &query)));
        state.apply(3, &register(5433));
        assert_eq!(*cache.answer(&state, &query), state.query(&query).1);
        assert_ne!(*first, state.query(&query).1);
    }

    #[tokio::test]
    async fn a_service_is_found_as_soon_as_it_is_registered() {
        let config = dev_config(&["--dns-port=0", "--http-port=-1"]);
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
