//! One query to one name server.
//!
//! The query is sent over UDP, and repeated over TCP if the response is truncated. The UDP socket
//! is connected to the server. It therefore ignores other senders, and fails at once if nothing
//! listens on the server's port.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use hickory_net::NetError;
use hickory_proto::op::{Edns, Header, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use hickory_proto::serialize::binary::BinDecodable as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::settings::Settings;

/// Maximum response size over UDP. This size passes any network without fragmentation (DNS flag day
/// 2020).
const UDP_BYTES: u16 = 1_232;

/// Sends a query and returns the response, whatever its response code.
///
/// # Errors
/// [`NetError`] if there was no valid response within the time limit of the settings.
pub(super) async fn ask(
    server: SocketAddr,
    name: &Name,
    kind: RecordType,
    settings: &Settings,
) -> Result<Message, NetError> {
    let question = question(name, kind, settings.options.edns0);
    let reply = ask_once(server, &question, settings).await?;
    if settings.options.edns0 && reply.metadata.response_code == ResponseCode::FormErr {
        // Retry without EDNS: old servers that do not support it report a format error.
        return ask_once(server, &self::question(name, kind, false), settings).await;
    }
    Ok(reply)
}

fn question(name: &Name, kind: RecordType, has_edns: bool) -> Message {
    let mut question = Message::query();
    question.metadata.recursion_desired = true;
    question.add_query(Query::query(name.clone(), kind));
    if has_edns {
        let mut edns = Edns::new();
        edns.set_max_payload(UDP_BYTES);
        question.set_edns(edns);
    }
    question
}

async fn ask_once(
    server: SocketAddr,
    question: &Message,
    settings: &Settings,
) -> Result<Message, NetError> {
    let late = |_elapsed| NetError::Timeout;
    if !settings.options.use_vc {
        let reply = timeout(settings.timeout, over_udp(server, question));
        if let Some(reply) = reply.await.map_err(late)?? {
            return Ok(reply);
        }
    }
    timeout(settings.timeout, over_tcp(server, question))
        .await
        .map_err(late)?
}

/// Returns `None` if the response is truncated.
async fn over_udp(server: SocketAddr, question: &Message) -> Result<Option<Message>, NetError> {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).await.map_err(io)?;
    socket.connect(server).await.map_err(io)?;
    socket.send(&question.to_vec()?).await.map_err(io)?;
    let mut buffer = [0; 4_096];
    loop {
        let length = socket.recv(&mut buffer).await.map_err(io)?;
        let bytes = buffer.get(..length).unwrap_or_default();
        // Some servers cut a response in the middle of a record, so only its header can be read.
        if let Ok(header) = Header::from_bytes(bytes)
            && header.metadata.id == question.metadata.id
            && header.metadata.truncation
        {
            return Ok(None);
        }
        // Ignore a response that does not match the question: it is late or forged.
        if let Ok(reply) = Message::from_vec(bytes)
            && is_answer(&reply, question)
        {
            return Ok(Some(reply));
        }
    }
}

async fn over_tcp(server: SocketAddr, question: &Message) -> Result<Message, NetError> {
    let mut stream = TcpStream::connect(server).await.map_err(io)?;
    let bytes = question.to_vec()?;
    let length = u16::try_from(bytes.len()).map_err(|_too_long| NetError::Truncated)?;
    let message = [&length.to_be_bytes(), &*bytes].concat();
    stream.write_all(&message).await.map_err(io)?;
    let length = stream.read_u16().await.map_err(io)?;
    let mut reply = vec![0; usize::from(length)];
    stream.read_exact(&mut reply).await.map_err(io)?;
    let reply = Message::from_vec(&reply).ok();
    let reply = reply.filter(|reply| is_answer(reply, question));
    reply.ok_or(NetError::Message("the response does not match the query"))
}

/// Returns `true` if `reply` is the response to `question`. An empty question section is accepted,
/// because a server may omit that section when it reports a format error.
fn is_answer(reply: &Message, question: &Message) -> bool {
    let is_same = reply.queries == question.queries || reply.queries.is_empty();
    reply.metadata.id == question.metadata.id && is_same
}

fn io(error: std::io::Error) -> NetError {
    NetError::Io(Arc::new(error))
}
