//! A name server on loopback with fixed answers, over UDP and TCP on the same port.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::SRV;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinHandle;

/// The answer for one name and record type.
#[derive(Debug, Clone)]
pub(crate) enum Response {
    /// These records, valid for so many seconds. Those after a CNAME belong to its target.
    Records(u32, Vec<RData>),
    /// Sends a truncated response over UDP, and the full records over TCP. The fields are the TTL
    /// in seconds and the records.
    Truncated(u32, Vec<RData>),
    /// The name does not exist.
    NoName,
    /// The server reports a failure.
    Fails,
    /// The server refuses the query.
    Refuses,
    /// The server does not answer.
    Nothing,
    /// Simulates a server without EDNS support. An EDNS query gets a format error, and any other
    /// query gets these records. The number is their TTL in seconds.
    Plain(u32, Vec<RData>),
}

type Zone = BTreeMap<(Name, RecordType), Response>;

#[derive(Debug, Default)]
struct State {
    zone: Zone,
    asked: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct DnsServer {
    pub(crate) addr: SocketAddr,
    state: Arc<Mutex<State>>,
    tasks: [JoinHandle<()>; 2],
}

impl Drop for DnsServer {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

/// An SRV record.
pub(crate) fn srv(priority: u16, weight: u16, port: u16, target: &str) -> RData {
    RData::SRV(SRV::new(
        priority,
        weight,
        port,
        Name::from_ascii(target).unwrap(),
    ))
}

/// An address record.
pub(crate) fn address(ip: &str) -> RData {
    match ip.parse().unwrap() {
        IpAddr::V4(ip) => RData::A(ip.into()),
        IpAddr::V6(ip) => RData::AAAA(ip.into()),
    }
}

impl DnsServer {
    /// Starts a name server that answers from `zone`. A query for an unlisted name gets "no such
    /// name". A query for a listed name but another record type gets no records.
    pub(crate) async fn start(
        zone: impl IntoIterator<Item = (&str, RecordType, Response)>,
    ) -> Self {
        Self::start_at("127.0.0.1:0", zone).await
    }

    /// Like [`Self::start`], at this address.
    pub(crate) async fn start_at(
        addr: &str,
        zone: impl IntoIterator<Item = (&str, RecordType, Response)>,
    ) -> Self {
        let entry =
            |(name, kind, output): (&str, _, _)| ((Name::from_ascii(name).unwrap(), kind), output);
        let zone = zone.into_iter().map(entry).collect();
        let (udp, tcp) = sockets(addr).await;
        let addr = udp.local_addr().unwrap();
        let state = Arc::new(Mutex::new(State {
            zone,
            ..State::default()
        }));
        let tasks = [
            tokio::spawn(serve_udp(udp, Arc::clone(&state))),
            tokio::spawn(serve_tcp(tcp, Arc::clone(&state))),
        ];
        Self { addr, state, tasks }
    }

    /// The queries so far, such as `udp A a.example.`.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.state.lock().unwrap().asked.clone()
    }
}

/// Opens a port that is free for both UDP and TCP.
async fn sockets(addr: &str) -> (UdpSocket, TcpListener) {
    loop {
        let tcp = TcpListener::bind(addr).await.unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()).await {
            return (udp, tcp);
        }
    }
}

async fn serve_udp(socket: UdpSocket, state: Arc<Mutex<State>>) {
    let mut buffer = [0; 4096];
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        if let Some(reply) = reply(&buffer[..length], "udp", &state) {
            let _sent = socket.send_to(&reply, from).await;
        }
    }
}

async fn serve_tcp(listener: TcpListener, state: Arc<Mutex<State>>) {
    while let Ok((stream, _)) = listener.accept().await {
        // Ignore the error: it means that the client closed the connection.
        let _gone = serve_stream(stream, &state).await;
    }
}

async fn serve_stream(mut stream: TcpStream, state: &Mutex<State>) -> std::io::Result<()> {
    loop {
        let length = stream.read_u16().await?;
        let mut bytes = vec![0; usize::from(length)];
        stream.read_exact(&mut bytes).await?;
        let Some(reply) = reply(&bytes, "tcp", state) else {
            continue;
        };
        stream.write_u16(reply.len().try_into().unwrap()).await?;
        stream.write_all(&reply).await?;
    }
}

fn reply(bytes: &[u8], way: &str, state: &Mutex<State>) -> Option<Vec<u8>> {
    let asked = Message::from_vec(bytes).unwrap();
    let query = asked.queries[0].clone();
    let (name, kind) = (query.name().to_lowercase(), query.query_type());
    let mut state = state.lock().unwrap();
    state.asked.push(format!("{way} {kind} {name}"));
    let is_name = state.zone.keys().any(|(known, _)| *known == name);
    let mut reply = Message::response(asked.metadata.id, asked.metadata.op_code);
    reply.metadata.recursion_desired = true;
    reply.metadata.recursion_available = true;
    match state.zone.get(&(name.clone(), kind)) {
        Some(Response::Truncated(..)) if way == "udp" => reply.metadata.truncation = true,
        Some(Response::Nothing) => return None,
        Some(Response::Plain(..)) if asked.edns.is_some() => {
            reply.metadata.response_code = ResponseCode::FormErr;
        }
        Some(
            Response::Records(ttl, all) | Response::Truncated(ttl, all) | Response::Plain(ttl, all),
        ) => {
            let mut owner = name;
            for data in all {
                reply.add_answer(Record::from_rdata(owner.clone(), *ttl, data.clone()));
                if let RData::CNAME(target) = data {
                    owner = target.0.clone();
                }
            }
        }
        Some(Response::Fails) => reply.metadata.response_code = ResponseCode::ServFail,
        Some(Response::Refuses) => reply.metadata.response_code = ResponseCode::Refused,
        Some(Response::NoName) => reply.metadata.response_code = ResponseCode::NXDomain,
        None if !is_name => reply.metadata.response_code = ResponseCode::NXDomain,
        None => {}
    }
    reply.add_query(query);
    // Like a simple forwarder, cut a long response wherever the limit falls.
    let limit = usize::from(if way == "udp" {
        asked.max_payload()
    } else {
        u16::MAX
    });
    reply.metadata.truncation |= reply.to_vec().unwrap().len() > limit;
    let mut bytes = reply.to_vec().unwrap();
    bytes.truncate(limit);
    Some(bytes)
}
