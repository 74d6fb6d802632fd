//! The UDP socket of the DNS server. Each response is sent from the address that received the
//! query.
//!
//! A socket bound to a wildcard address would send from the address of the outgoing route, and
//! resolvers drop responses from an address that they didn't query. So we get each query's
//! destination address from the kernel (`IP_PKTINFO`) and use it as the source of the response.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::AsRawFd as _;

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// A bound socket.
#[derive(Debug)]
pub(super) struct Datagrams {
    socket: UdpSocket,
    /// Whether the socket is bound to all addresses (`0.0.0.0` or `::`).
    is_open: bool,
}

/// The client to answer, and the local address to answer from.
#[derive(Clone, Copy)]
pub(super) struct Way {
    pub(super) client: SocketAddr,
    own: Option<Own>,
}

/// A local address, in the kernel's packet info format.
#[derive(Clone, Copy)]
enum Own {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Datagrams {
    /// Binds an address.
    ///
    /// # Errors
    /// The operating system's error.
    pub(super) async fn bind(addr: SocketAddr) -> io::Result<Self> {
        let socket = UdpSocket::bind(addr).await?;
        let is_open = addr.ip().is_unspecified();
        if is_open && addr.is_ipv4() {
            setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        } else if is_open {
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
        Ok(Self { socket, is_open })
    }

    /// Receives a datagram, truncating it to fit the buffer. Returns its length and the addresses
    /// for the response.
    ///
    /// # Errors
    /// The operating system's error.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Way)> {
        if !self.is_open {
            let (length, client) = self.socket.recv_from(buffer).await?;
            return Ok((length, Way { client, own: None }));
        }
        let receive = || receive(&self.socket, buffer);
        self.socket.async_io(Interest::READABLE, receive).await
    }

    /// Sends a response.
    ///
    /// # Errors
    /// The operating system's error.
    pub(super) async fn send(&self, answer: &[u8], way: &Way) -> io::Result<()> {
        let Some(own) = &way.own else {
            return self.socket.send_to(answer, way.client).await.map(drop);
        };
        let own = match own {
            Own::V4(own) => ControlMessage::Ipv4PacketInfo(own),
            Own::V6(own) => ControlMessage::Ipv6PacketInfo(own),
        };
        let (parts, to) = ([IoSlice::new(answer)], SockaddrStorage::from(way.client));
        let send = || {
            let (socket, flags) = (self.socket.as_raw_fd(), MsgFlags::empty());
            let sent = sendmsg(socket, &parts, &[own], flags, Some(&to));
            Ok(sent.map(drop)?)
        };
        self.socket.async_io(Interest::WRITABLE, send).await
    }
}

fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Way)> {
    let mut space = nix::cmsg_space!(in6_pktinfo);
    let mut parts = [IoSliceMut::new(buffer)];
    let (socket, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    let received = recvmsg::<SockaddrStorage>(socket, &mut parts, Some(&mut space), flags)?;
    let client = received.address.as_ref().and_then(client);
    let client = client.ok_or_else(|| io::Error::other("a datagram without a sender"))?;
    // Clear the interface index, because the response may have to leave through a different
    // interface than the query arrived on.
    let own = received.cmsgs()?.find_map(|message| match message {
        ControlMessageOwned::Ipv4PacketInfo(own) => Some(Own::V4(in_pktinfo {
            ipi_ifindex: 0,
            ..own
        })),
        ControlMessageOwned::Ipv6PacketInfo(own) => Some(Own::V6(in6_pktinfo {
            ipi6_ifindex: 0,
            ..own
        })),
        _ => None,
    });
    Ok((received.bytes, Way { client, own }))
}

fn client(addr: &SockaddrStorage) -> Option<SocketAddr> {
    let short = addr.as_sockaddr_in().map(|addr| SocketAddrV4::from(*addr));
    let long = addr.as_sockaddr_in6().map(|addr| SocketAddrV6::from(*addr));
    short
        .map(SocketAddr::V4)
        .or_else(|| long.map(SocketAddr::V6))
}
