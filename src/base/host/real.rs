//! The host implementation that uses the operating system.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

use super::{Datagrams, Host, Listener, Stream};

/// The listen backlog. Matches tokio's default.
const BACKLOG: u32 = 1024;

/// The receive buffer to ask for, as memberlist does. Linux's default holds about 90 gossip
/// datagrams, which a short pause fills. The system may grant less (`net.core.rmem_max`).
const RECEIVE_BUFFER_BYTES: usize = 2 * 1024 * 1024;

/// The real machine: every call goes to the operating system.
#[derive(Debug, Clone, Copy, Default)]
pub struct Real;

/// The name of the interface that has `ip`.
pub fn interface_of(ip: IpAddr) -> Option<String> {
    let mut interfaces = if_addrs::get_if_addrs().ok()?.into_iter();
    Some(interfaces.find(|interface| interface.ip() == ip)?.name)
}

impl Host for Real {
    fn addresses(&self) -> Vec<IpAddr> {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        interfaces.iter().map(if_addrs::Interface::ip).collect()
    }

    fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let socket = tcp_socket(addr)?;
        // Let a restarted agent bind its port again immediately. Binding still fails if another
        // socket is listening on the port.
        socket.set_reuseaddr(true)?;
        end_silent_connections(&socket)?;
        socket.bind(addr)?;
        let socket = socket.listen(BACKLOG)?;
        let addr = socket.local_addr()?;
        Ok(Box::new(RealListener { socket, addr }))
    }

    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        async move { Ok::<Stream, _>(Box::new(outbound(TcpStream::connect(to).await?)?)) }.boxed()
    }

    fn connect_from(&self, source: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        async move {
            let socket = tcp_socket(to)?;
            // Otherwise each connection would keep a port to itself, until a minute after its end.
            #[cfg(target_os = "linux")]
            let _works_without = setsockopt(&socket, sockopt::IpBindAddressNoPort, &true);
            socket.bind((source, 0).into())?;
            Ok::<Stream, _>(Box::new(outbound(socket.connect(to).await?)?))
        }
        .boxed()
    }

    fn datagrams(&self, addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        let sending = bind_udp(addr)?;
        sending.set_nonblocking(true)?;
        let addr = sending.local_addr()?;
        let receiving = UdpSocket::from_std(sending.try_clone()?)?;
        Ok(Arc::new(RealDatagrams {
            sending,
            receiving,
            addr,
        }))
    }

    fn now_ms(&self) -> u64 {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Has the system end each accepted connection whose other machine has been silent for 30 s. A
/// machine that vanishes closes nothing, and would otherwise cost a descriptor and buffers for minutes.
fn end_silent_connections(listening: &TcpSocket) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        setsockopt(listening, sockopt::TcpKeepIdle, &15)?;
        setsockopt(listening, sockopt::TcpKeepInterval, &5)?;
        // In milliseconds. Unlike a count of probes, it also covers a response that is on its way.
        setsockopt(listening, sockopt::TcpUserTimeout, &30_000)?;
    }
    listening.set_keepalive(true)
}

fn tcp_socket(addr: SocketAddr) -> io::Result<TcpSocket> {
    match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }
}

fn bind_udp(addr: SocketAddr) -> io::Result<std::net::UdpSocket> {
    let socket = std::net::UdpSocket::bind(addr)?;
    let _default_size_works = setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER_BYTES);
    Ok(socket)
}

/// A socket for both families shows an IPv4 peer as `::ffff:a.b.c.d`, which no member advertises.
fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        IpAddr::V4(ip) => (ip, addr.port()).into(),
        IpAddr::V6(_) => addr,
    }
}

/// Where a listener on `0.0.0.0` also listens if it can, because `localhost` may mean `::1`.
pub fn ipv6_loopback_for(addr: SocketAddr) -> Option<SocketAddr> {
    (addr.ip() == Ipv4Addr::UNSPECIFIED).then(|| (Ipv6Addr::LOCALHOST, addr.port()).into())
}

/// Disables Nagle's algorithm. If left on, it would add 40 ms to small request-response exchanges.
fn without_nagle(stream: TcpStream) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Has the system end a connection to another agent, and discard its data, once that data has been
/// unacknowledged for 5 s. The system would retransmit it for minutes, also after a close. So a user's
/// write that had failed during a network cut would arrive when the cut heals, and overwrite a later one.
fn outbound(stream: TcpStream) -> io::Result<TcpStream> {
    #[cfg(target_os = "linux")]
    setsockopt(&stream, sockopt::TcpUserTimeout, &5_000)?;
    without_nagle(stream)
}

#[derive(Debug)]
struct RealListener {
    socket: TcpListener,
    addr: SocketAddr,
}

impl Listener for RealListener {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        async {
            let (stream, from) = self.socket.accept().await?;
            let stream: Stream = Box::new(without_nagle(stream)?);
            Ok((stream, canonical(from)))
        }
        .boxed()
    }
}

#[derive(Debug)]
struct RealDatagrams {
    /// The socket for sending. This is a `std` socket, because a new tokio socket refuses to send
    /// until the runtime has seen it become writable.
    sending: std::net::UdpSocket,
    receiving: UdpSocket,
    addr: SocketAddr,
}

impl Datagrams for RealDatagrams {
    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.sending.send_to(datagram, to).map(drop)
    }

    fn receive<'a>(
        &'a self,
        buffer: &'a mut [u8],
    ) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        let received = self.receiving.recv_from(buffer);
        received
            .map(|it| it.map(|(length, from)| (length, canonical(from))))
            .boxed()
    }
}

/// A text that changes whenever the machine boots. Empty if the system has none, or is simulated.
pub fn boot_id(host: &dyn Host) -> String {
    let is_real = host.file_system().is_none();
    let id = is_real.then(|| std::fs::read_to_string("/proc/sys/kernel/random/boot_id"));
    id.and_then(Result::ok).unwrap_or_default()
}

/// This machine's host name, if it has one.
pub fn host_name() -> Option<String> {
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    Some(name).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use nix::sys::socket::getsockopt;

    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn retransmissions_end_before_a_caller_gives_up() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let connecting = TcpStream::connect(listener.local_addr().unwrap());
        let stream = outbound(connecting.await.unwrap()).unwrap();
        assert_eq!(getsockopt(&stream, sockopt::TcpUserTimeout), Ok(5_000));
    }

    #[test]
    fn udp_receive_buffer_is_enlarged() {
        let addr = SocketAddr::from(([127, 0, 0, 1], 0));
        let [usual, ours] = [std::net::UdpSocket::bind(addr), bind_udp(addr)]
            .map(|socket| getsockopt(&socket.unwrap(), sockopt::RcvBuf).unwrap());
        assert!(ours > usual || ours >= RECEIVE_BUFFER_BYTES, "{ours}");
    }
}
