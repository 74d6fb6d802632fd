//! Plays many clients on the wire, without encryption.
//!
//! In gossip they answer probes and exchanges, and probe each real agent as often as it probes
//! them. They neither gossip nor suspect. On the server port each keeps a connection of its own,
//! and asks whether the cluster is ready as often as a real client. They register no services.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::types::{Announcement, ClusterId, NodeId, Role};
use quorate_server::rpc::{self, Identity};
use serde::{Deserialize, Serialize};
use tokio::io::{self, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::{World, report};

/// The played clients share so many loopback addresses. Every message names the node that it is for.
const ADDRESSES: u8 = 16;
const FIRST_ADDRESS: u8 = 100;
const GOSSIP_PORT: u16 = 8301;
const SERVER_PORT: u16 = 8300;

/// Magic bytes, version, and "not encrypted".
const PLAIN: &[u8] = b"QG\x01\x00";
const DATAGRAM_HEADER_BYTES: usize = 12;
const CHUNK_BYTES: usize = 16 * 1_024;
const LAST_CHUNK: u32 = 1 << 31;
const ALIVE: u8 = 0;
const KIND_LIST: u8 = 1;
const KIND_LIST_FOR: u8 = 5;
const KIND_ASK_PREDECESSORS: u8 = 10;
/// A client's probe on the server port: the last hop of the request `Why`.
const WHY: Bytes = Bytes::from_static(&[1, 11]);

/// A member in a datagram: node id, address, generation and renewal.
type Peer = (NodeId, SocketAddr, u64, u32);

/// The start of a datagram's payload, as in `src/gossip/wire/swim.rs`.
#[derive(Serialize, Deserialize)]
struct Header {
    src: Peer,
    src_incarnation: u16,
    dst: Peer,
    message: Message,
}

#[derive(Serialize, Deserialize)]
enum Message {
    Ping(u8),
    Ack(u8),
    PingReq { target: Peer, probe_number: u8 },
    IndirectPing { origin: Peer, probe_number: u8 },
    IndirectAck { target: Peer, probe_number: u8 },
    ForwardedAck { origin: Peer, probe_number: u8 },
    Announce,
    Feed,
    Gossip,
    Broadcast,
    TurnUndead,
}

#[derive(Debug)]
struct Shared {
    cluster: ClusterId,
    members: Vec<Announcement>,
    servers: Vec<Ipv4Addr>,
    is_probing: AtomicBool,
    has_warning: AtomicBool,
    served: AtomicU32,
}

/// The played clients. They vanish when this is dropped.
#[derive(Debug)]
pub(crate) struct Player {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

impl Player {
    /// Makes `count` clients members of the servers' cluster.
    pub(crate) async fn start(world: &World, servers: &[Ipv4Addr], count: u32) -> Self {
        let cluster = call(servers[0], ClusterId::new(0), &[KIND_ASK_PREDECESSORS]).await;
        let addrs = (0..ADDRESSES).map(|n| (world.addr(FIRST_ADDRESS + n), GOSSIP_PORT).into());
        let addrs: Vec<SocketAddr> = addrs.collect();
        let members = (0..count)
            .zip(addrs.iter().cycle())
            .map(|(n, addr)| Announcement {
                node_id: NodeId::new(rand::random()),
                name: format!("played-{n}").parse().unwrap(),
                datacenter: "dc1".parse().unwrap(),
                generation: 1_800_000_000_000,
                version: 2,
                gossip_addr: *addr,
                build: env!("CARGO_PKG_VERSION").to_owned(),
                cluster: Some(cluster),
                role: Role::Client,
            });
        let shared = Arc::new(Shared {
            cluster,
            members: members.collect(),
            servers: servers.to_vec(),
            is_probing: true.into(),
            has_warning: false.into(),
            served: 0.into(),
        });
        let mut tasks = JoinSet::new();
        for addr in addrs {
            tasks.spawn(answer_datagrams(UdpSocket::bind(addr).await.unwrap()));
            tasks.spawn(answer_streams(
                TcpListener::bind(addr).await.unwrap(),
                Arc::clone(&shared),
            ));
        }
        for server in servers {
            call(*server, cluster, &shared.list(&shared.members[0])).await;
        }
        for n in 0..shared.members.len() {
            tasks.spawn(probe_servers(n, Arc::clone(&shared)));
        }
        Self {
            shared,
            _tasks: tasks,
        }
    }

    /// The time between two probes of one client.
    pub(crate) fn interval(&self) -> Duration {
        self.shared.interval()
    }

    /// Stops or resumes the probes on the server port. The connections stay open.
    pub(crate) fn set_probing(&self, is_probing: bool) {
        self.shared.is_probing.store(is_probing, Ordering::Relaxed);
    }

    /// Lets every client report a warning with each probe, which is more often than a real one.
    pub(crate) fn raise_warning(&self) {
        self.shared.has_warning.store(true, Ordering::Relaxed);
    }

    /// How many clients got an answer to their last probe.
    pub(crate) fn served(&self) -> f64 {
        self.shared.served.load(Ordering::Relaxed).into()
    }
}

impl Shared {
    /// Real clients probe every 2 s, and together at most a thousand times a second.
    fn interval(&self) -> Duration {
        Duration::from_millis(self.members.len().max(2_000).try_into().unwrap())
    }

    /// The list of all played members, as `from` sends it.
    fn list(&self, from: &Announcement) -> Vec<u8> {
        let others = self.members.iter().filter(|it| it.node_id != from.node_id);
        let mut bytes = vec![KIND_LIST];
        for info in std::iter::once(from).chain(others) {
            let record = (info, 0_u32, 0_u16, ALIVE, None::<()>, 0_u32);
            postcard::to_io(&record, &mut bytes).unwrap();
        }
        bytes
    }
}

async fn answer_datagrams(socket: UdpSocket) {
    let mut buffer = vec![0; 2_048];
    while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
        let (front, payload) = buffer[..len].split_at(DATAGRAM_HEADER_BYTES);
        let (header, _): (Header, _) = postcard::take_from_bytes(payload).unwrap();
        let answers = match header.message {
            Message::Ping(number) => vec![Message::Ack(number), Message::Ping(number)],
            Message::PingReq {
                target,
                probe_number,
            } => {
                vec![Message::ForwardedAck {
                    origin: target,
                    probe_number,
                }]
            }
            _ => Vec::new(),
        };
        for message in answers {
            let answer = Header {
                src: header.dst,
                src_incarnation: 0,
                dst: header.src,
                message,
            };
            let datagram = postcard::to_io(&answer, front.to_vec()).unwrap();
            socket.send_to(&datagram, from).await.unwrap();
        }
    }
}

async fn answer_streams(listener: TcpListener, shared: Arc<Shared>) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let (shared, addr) = (Arc::clone(&shared), listener.local_addr().unwrap());
        tokio::spawn(async move {
            // A server connects to each new member once, and sends nothing.
            let (_, request) = read(&mut stream).await.ok()?;
            let is_asked = |it: &&Announcement| match request[0] {
                KIND_LIST_FOR => request[1..].starts_with(&it.node_id.bits().to_be_bytes()),
                _ => it.gossip_addr == addr,
            };
            let list = shared.list(shared.members.iter().find(is_asked)?);
            write(&mut stream, shared.cluster, &list).await.ok()
        });
    }
}

/// Plays one client on the server port. After a failure it turns to the next server.
#[expect(clippy::infinite_loop, reason = "it ends with the player")]
async fn probe_servers(n: usize, shared: Arc<Shared>) {
    let (info, (_sender, cluster)) = (&shared.members[n], watch::channel(Some(shared.cluster)));
    let identity = Identity::new(
        info.node_id,
        info.name.clone(),
        info.datacenter.clone(),
        cluster,
    );
    let pool = rpc::testing::pool(identity.in_life(info.generation));
    let (mut server, mut was_served) = (n, false);
    sleep(shared.interval().mul_f64(rand::random())).await;
    loop {
        if shared.is_probing.load(Ordering::Relaxed) {
            let addr = (shared.servers[server % shared.servers.len()], SERVER_PORT).into();
            let is_served = Box::pin(pool.call(addr, WHY, Duration::from_secs(1)))
                .await
                .is_ok();
            if shared.has_warning.load(Ordering::Relaxed) {
                let line = format!("{} {}", info.name, "word ".repeat(40));
                let warning = ["acl-dns-denied", &line, &"word ".repeat(60)];
                let report = report(
                    info.node_id,
                    info.name.as_str(),
                    info.generation,
                    &[warning],
                );
                drop(Box::pin(pool.call(addr, report, Duration::from_secs(3))).await);
            }
            shared.served.fetch_add(is_served.into(), Ordering::Relaxed);
            shared
                .served
                .fetch_sub(was_served.into(), Ordering::Relaxed);
            // Half of them skip one, so that the remaining servers share the clients of a dead one.
            server += if is_served { 0 } else { 1 + n % 2 };
            was_served = is_served;
        }
        sleep(shared.interval()).await;
    }
}

/// Sends a request to a gossip port, and returns the cluster of the agent that answers.
async fn call(to: Ipv4Addr, cluster: ClusterId, request: &[u8]) -> ClusterId {
    let mut stream = TcpStream::connect((to, GOSSIP_PORT)).await.unwrap();
    write(&mut stream, cluster, request).await.unwrap();
    read(&mut stream).await.unwrap().0
}

async fn write(stream: &mut TcpStream, cluster: ClusterId, message: &[u8]) -> io::Result<()> {
    let mut bytes = [PLAIN, &cluster.bits().to_be_bytes()].concat();
    let mut chunks = message.chunks(CHUNK_BYTES).peekable();
    while let Some(chunk) = chunks.next() {
        let last = if chunks.peek().is_none() {
            LAST_CHUNK
        } else {
            0
        };
        bytes.extend((u32::try_from(chunk.len()).unwrap() | last).to_be_bytes());
        bytes.extend(chunk);
    }
    stream.write_all(&bytes).await
}

async fn read(stream: &mut TcpStream) -> io::Result<(ClusterId, Vec<u8>)> {
    let _plain = stream.read_u32().await?;
    let (cluster, mut message) = (ClusterId::new(stream.read_u128().await?), Vec::new());
    loop {
        let prefix = stream.read_u32().await?;
        let mut chunk = (&mut *stream).take((prefix & !LAST_CHUNK).into());
        chunk.read_to_end(&mut message).await?;
        if prefix & LAST_CHUNK != 0 {
            return Ok((cluster, message));
        }
    }
}
