//! The UDP socket of the DNS server. Each response is sent from the address that received the
//! query.
//!
//! This takes extra work on a socket bound to a wildcard address. The kernel would choose the
//! source address by route, and resolvers drop responses from an address that they didn't query. So
//! we ask the kernel for each query's destination address (`IP_PKTINFO`), and reply from that
//! address.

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
    is_wildcard: bool,
}

/// The client to answer, and the local address to answer from.
#[derive(Clone, Copy)]
pub(super) struct ReplyPath {
    pub(super) client: SocketAddr,
    local: Option<PacketInfo>,
}

/// A local address, in the kernel's packet info format.
#[derive(Clone, Copy)]
enum PacketInfo {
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
        let is_wildcard = addr.ip().is_unspecified();
        if is_wildcard && addr.is_ipv4() {
            setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        } else if is_wildcard {
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
        Ok(Self {
            socket,
            is_wildcard,
        })
    }

    /// Receives a datagram into `buffer`, dropping any bytes that do not fit. Returns the number of
    /// bytes received, and the source and destination addresses for the response.
    ///
    /// # Errors
    /// The operating system's error.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, ReplyPath)> {
        if !self.is_wildcard {
            let (length, client) = self.socket.recv_from(buffer).await?;
            return Ok((
                length,
                ReplyPath {
                    client,
                    local: None,
                },
            ));
        }
        let receive = || receive(&self.socket, buffer);
        self.socket.async_io(Interest::READABLE, receive).await
    }

    /// Sends a response.
    ///
    /// # Errors
    /// The operating system's error.
    pub(super) async fn send(&self, answer: &[u8], reply_path: &ReplyPath) -> io::Result<()> {
        let Some(local) = &reply_path.local else {
            return self
                .socket
                .send_to(answer, reply_path.client)
                .await
                .map(drop);
        };
        let local = match local {
            PacketInfo::V4(local) => ControlMessage::Ipv4PacketInfo(local),
            PacketInfo::V6(local) => ControlMessage::Ipv6PacketInfo(local),
        };
        let (parts, to) = (
            [IoSlice::new(answer)],
            SockaddrStorage::from(reply_path.client),
        );
        let send = || {
            let (socket, flags) = (self.socket.as_raw_fd(), MsgFlags::empty());
            let sent = sendmsg(socket, &parts, &[local], flags, Some(&to));
            Ok(sent.map(drop)?)
        };
        self.socket.async_io(Interest::WRITABLE, send).await
    }
}

fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, ReplyPath)> {
    let mut space = nix::cmsg_space!(in6_pktinfo);
    let mut parts = [IoSliceMut::new(buffer)];
    let (socket, flags) = (socket.as_raw_fd(), MsgFlags::empty());
    let received = recvmsg::<SockaddrStorage>(socket, &mut parts, Some(&mut space), flags)?;
    let client = received.address.as_ref().and_then(client);
    let client = client.ok_or_else(|| io::Error::other("datagram has no source address"))?;
    // Clear the interface index, because the response may have to leave through a different
    // interface than the query arrived on.
    let local = received.cmsgs()?.find_map(|message| match message {
        ControlMessageOwned::Ipv4PacketInfo(local) => Some(PacketInfo::V4(in_pktinfo {
            ipi_ifindex: 0,
            ..local
        })),
        ControlMessageOwned::Ipv6PacketInfo(local) => Some(PacketInfo::V6(in6_pktinfo {
            ipi6_ifindex: 0,
            ..local
        })),
        _ => None,
    });
    Ok((received.bytes, ReplyPath { client, local }))
}

fn client(addr: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = addr.as_sockaddr_in().map(|addr| SocketAddrV4::from(*addr));
    let v6 = addr.as_sockaddr_in6().map(|addr| SocketAddrV6::from(*addr));
    v4.map(SocketAddr::V4).or_else(|| v6.map(SocketAddr::V6))
}
