//! A gate in front of an agent: a proxy whose server port can be closed while gossip continues.
//!
//! It needs no root rights and no firewall. The agent listens on one address and advertises that of
//! the gate. The gate forwards port 8301 (TCP and UDP), and port 8300 only while it is open.
//! What the agent itself sends does not pass through the gate.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// The ports for servers and gossip.
const SERVER: u16 = 8300;
const GOSSIP: u16 = 8301;
/// The largest datagram.
const DATAGRAM_MAX: usize = 1 << 16;

/// What happens to connections to the server port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Door {
    /// They are forwarded.
    Open,
    /// They are accepted, but no data is forwarded in either direction.
    Silent,
    /// They are refused, and existing ones are closed.
    Refusing,
    /// They are forwarded until a request contains this text. Its sender then loses the connection, and
    /// the request is delivered when the gate is `Open` again.
    Delaying(&'static str),
}

/// The gate. It closes when it is dropped.
#[derive(Debug)]
pub(crate) struct Gate {
    door: watch::Sender<Door>,
    gossip_streams: AbortHandle,
    _tasks: JoinSet<()>,
}

impl Gate {
    /// Opens a gate at the address `front` for the agent at `behind`.
    pub(crate) async fn open(front: Ipv4Addr, behind: Ipv4Addr) -> Self {
        let (door, seen) = watch::channel(Door::Open);
        let gossip = TcpListener::bind((front, GOSSIP)).await.unwrap();
        let datagrams = UdpSocket::bind((front, GOSSIP)).await.unwrap();
        let servers = TcpListener::bind((front, SERVER)).await.unwrap();
        let mut tasks = JoinSet::new();
        tasks.spawn(pass_datagrams(datagrams, (behind, GOSSIP).into()));
        let gossip_streams = tasks.spawn(pass_streams(gossip, (behind, GOSSIP).into()));
        tasks.spawn(guard(servers, (behind, SERVER).into(), seen));
        Self {
            door,
            gossip_streams,
            _tasks: tasks,
        }
    }

    /// Refuses connections to the gossip port for good. Datagrams still pass.
    pub(crate) fn refuse_gossip_streams(&self) {
        self.gossip_streams.abort();
    }

    /// Sets the state of the server port, for existing and new connections.
    pub(crate) fn set(&self, door: Door) {
        self.door.send_replace(door);
    }
}

async fn pass_datagrams(socket: UdpSocket, to: SocketAddr) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    while let Ok((len, _from)) = socket.recv_from(&mut buffer).await {
        // A datagram that cannot be sent is lost, as on any network.
        let _lost = socket.send_to(&buffer[..len], to).await;
    }
}

async fn pass_streams(listener: TcpListener, to: SocketAddr) {
    let mut open = JoinSet::new();
    while let Ok((stream, _from)) = listener.accept().await {
        open.spawn(pass(stream, to));
    }
}

async fn pass(mut from: TcpStream, to: SocketAddr) {
    if let Ok(mut to) = TcpStream::connect(to).await {
        // The two ends notice errors themselves.
        let _ended = copy_bidirectional(&mut from, &mut to).await;
    }
}

async fn guard(listener: TcpListener, to: SocketAddr, mut door: watch::Receiver<Door>) {
    let front = listener.local_addr().unwrap();
    let mut listener = Some(listener);
    let mut open = JoinSet::new();
    loop {
        let now = *door.borrow_and_update();
        if now == Door::Refusing {
            listener = None;
        } else if listener.is_none() {
            listener = Some(TcpListener::bind(front).await.unwrap());
        }
        let came = async {
            match &listener {
                Some(listener) => listener.accept().await.unwrap().0,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            changed = door.changed() => if changed.is_err() { return },
            stream = came => {
                open.spawn(pass_while_open(stream, to, door.clone()));
            }
        }
    }
}

/// Forwards while the gate is open. A connection that went `Silent` is closed afterwards, because
/// it may have lost data in flight.
async fn pass_while_open(mut stream: TcpStream, to: SocketAddr, mut door: watch::Receiver<Door>) {
    let is_open = matches!(*door.borrow_and_update(), Door::Open | Door::Delaying(_));
    if is_open && let Ok(mut onward) = TcpStream::connect(to).await {
        tokio::select! {
            _ended = copy_bidirectional(&mut stream, &mut onward) => return,
            _shut = door.wait_for(|now| *now != Door::Open) => {}
        }
        if matches!(*door.borrow(), Door::Delaying(_)) {
            let _ended = delay(stream, onward, door).await;
            return;
        }
    }
    let _opened = door.wait_for(|now| *now != Door::Silent).await;
}

async fn delay(
    mut from: TcpStream,
    mut to: TcpStream,
    mut door: watch::Receiver<Door>,
) -> Option<()> {
    let ((mut requests, mut back), (mut responses, mut onward)) = (from.split(), to.split());
    let catching = async {
        loop {
            let mut bytes = Vec::with_capacity(DATAGRAM_MAX);
            requests
                .read_buf(&mut bytes)
                .await
                .ok()
                .filter(|len| *len > 0)?;
            let request = String::from_utf8_lossy(&bytes);
            if matches!(*door.borrow(), Door::Delaying(text) if request.contains(text)) {
                return Some(bytes);
            }
            onward.write_all(&bytes).await.ok()?;
        }
    };
    let caught = tokio::select! {
        caught = catching => caught?,
        _ended = copy(&mut responses, &mut back) => return None,
    };
    drop(from);
    door.wait_for(|now| *now == Door::Open).await.ok()?;
    to.write_all(&caught).await.ok()?;
    copy(&mut to, &mut sink()).await.ok().map(drop)
}
