//! Answers multicast DNS queries for the service of a `provider=mdns` entry, so that agents with the
//! same entry find each other (RFC 6762 and RFC 6763).
//!
//! This module only responds to queries. It does not probe for conflicts, because the names contain
//! the node id.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::fd::AsRawFd as _;

use futures_util::future::join_all;
use hickory_proto::op::{Message, MessageType, OpCode};
use hickory_proto::rr::rdata::{PTR, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrStorage, sockopt};
use quorate_base::log::warn;
use quorate_base::types::NodeId;
use quorate_discovery::Query;
use tokio::net::UdpSocket;

const PORT: u16 = 5353;
const GROUP_V4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);
const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb);

/// Maximum message size (RFC 6762, section 17).
const MESSAGE_BYTES_MAX: usize = 9_000;

/// The TTL of every record, in seconds. It is the maximum for a unicast response (RFC 6762, section
/// 6.7), and short enough that a stopped agent need not withdraw its records.
const TTL: u32 = 10;

/// The records with which this agent announces itself.
#[derive(Debug)]
pub(crate) struct Announcement {
    records: Vec<Record>,
    ip: IpAddr,
}

impl Announcement {
    /// Announces `addr` for each of `queries` that uses `mdns`; `None` if there is none.
    pub(crate) fn new<'a>(
        queries: impl Iterator<Item = &'a Query>,
        node: NodeId,
        addr: SocketAddr,
    ) -> Option<Self> {
        let records_of = |query: &Query| {
            let is_off = query
                .value("announce")
                .is_some_and(|word| word.starts_with(['f', 'F', '0']));
            if query.provider() != "mdns" || is_off {
                return None;
            }
            let service = query.value("service")?.trim_matches('.');
            let domain = query.value("domain").unwrap_or("local").trim_matches('.');
            let name = |text: String| Name::from_utf8(format!("{text}{domain}.")).ok();
            let instance = name(format!("quorate-{node}.{service}."))?;
            let service = name(format!("{service}."))?;
            let host = name(format!("quorate-{node}."))?;
            Some([
                (service, RData::PTR(PTR(instance.clone()))),
                (
                    instance.clone(),
                    RData::SRV(SRV::new(0, 0, addr.port(), host.clone())),
                ),
                // Every instance must have a TXT record, even an empty one.
                (instance, RData::TXT(TXT::try_from(String::new()).ok()?)),
                (host, RData::from(addr.ip())),
            ])
        };
        let records = queries.filter_map(records_of).flatten();
        let records: Vec<_> = records
            .map(|(name, data)| Record::from_rdata(name, TTL, data))
            .collect();
        (!records.is_empty()).then(|| Self {
            records,
            ip: addr.ip(),
        })
    }

    /// Responds to queries until the agent stops. A failure is only logged, because the agent can
    /// still find the others.
    pub(crate) async fn run(self) {
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let local: Vec<IpAddr> = interfaces.iter().map(if_addrs::Interface::ip).collect();
        let mut groups = vec![SocketAddr::from((GROUP_V4, PORT))];
        if self.ip.is_ipv6() {
            let index = interfaces
                .iter()
                .find(|one| one.ip() == self.ip)
                .and_then(|one| one.index);
            groups.extend(
                index.map(|index| SocketAddr::from(SocketAddrV6::new(GROUP_V6, PORT, 0, index))),
            );
        }
        let serve = async |group| {
            let error = match listen(group, self.ip) {
                Ok(socket) => self.serve(&socket, group, &local).await,
                Err(error) => error,
            };
            warn!(target: "agent", addr = %group, %error, "cannot announce this agent by multicast DNS");
        };
        join_all(groups.into_iter().map(serve)).await;
        std::future::pending::<()>().await;
    }

    /// Responds to the queries that arrive at `socket`, until receiving fails. `local` has this
    /// machine's addresses.
    async fn serve(&self, socket: &UdpSocket, group: SocketAddr, local: &[IpAddr]) -> io::Error {
        let mut buffer = vec![0; MESSAGE_BYTES_MAX];
        loop {
            let (length, from) = match socket.recv_from(&mut buffer).await {
                Ok(received) => received,
                Err(error) => return error,
            };
            // A loopback address would mislead other machines.
            if self.ip.is_loopback() && !from.ip().is_unspecified() && !local.contains(&from.ip()) {
                continue;
            }
            // A full responder, such as Avahi, asks from the well-known port and listens to the group.
            let is_unicast = from.port() != PORT;
            let query = buffer.get(..length).unwrap_or_default();
            if let Some(response) = self.respond(query, is_unicast) {
                let _asked_again_if_lost = socket
                    .send_to(&response, if is_unicast { from } else { group })
                    .await;
            }
        }
    }

    /// The response to a message; `None` unless it is a query for one of this agent's records.
    fn respond(&self, message: &[u8], is_unicast: bool) -> Option<Vec<u8>> {
        let query = Message::from_vec(message).ok()?;
        let is_asked = |record: &Record| {
            let types = [record.record_type(), RecordType::ANY];
            query
                .queries
                .iter()
                .any(|one| one.name == record.name && types.contains(&one.query_type))
        };
        let (answers, others): (Vec<_>, Vec<_>) = self.records.iter().cloned().partition(is_asked);
        if query.metadata.message_type != MessageType::Query || answers.is_empty() {
            return None;
        }
        let mut response = Message::new(0, MessageType::Response, OpCode::Query);
        response.metadata.authoritative = true;
        if is_unicast {
            response.metadata.id = query.metadata.id;
            response.queries = query.queries;
        }
        response.answers = answers;
        response.additionals = others;
        response.to_vec().ok()
    }
}

/// Opens a socket for `group` that shares its port with other responders. It is bound to the group's
/// address, so it gets no queries from beyond the link, and takes no unicast from those responders.
fn listen(group: SocketAddr, own: IpAddr) -> io::Result<UdpSocket> {
    let family = if group.is_ipv4() {
        AddressFamily::Inet
    } else {
        AddressFamily::Inet6
    };
    let descriptor = socket::socket(family, SockType::Datagram, SockFlag::empty(), None)?;
    rustix::io::fcntl_setfd(&descriptor, rustix::io::FdFlags::CLOEXEC)?;
    rustix::io::ioctl_fionbio(&descriptor, true)?;
    socket::setsockopt(&descriptor, sockopt::ReuseAddr, &true)?;
    socket::bind(descriptor.as_raw_fd(), &SockaddrStorage::from(group))?;
    let socket = UdpSocket::from_std(descriptor.into())?;
    match (group, own) {
        (SocketAddr::V6(group), _) => socket.join_multicast_v6(group.ip(), group.scope_id())?,
        (_, IpAddr::V6(_)) => socket.join_multicast_v4(GROUP_V4, Ipv4Addr::UNSPECIFIED)?,
        // Queries arrive at the default interface or at that of the agent. They may be the same.
        (_, IpAddr::V4(own)) => {
            let default = socket.join_multicast_v4(GROUP_V4, Ipv4Addr::UNSPECIFIED);
            socket.join_multicast_v4(GROUP_V4, own).or(default)?;
        }
    }
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use quorate_discovery::{Environment, Io, resolve};
    use quorate_discovery::{FakeDns, SystemMulticast};

    use super::*;

    fn query(keys: &str) -> Query {
        Query::parse(&format!("provider=mdns timeout=1s {keys}")).unwrap()
    }

    fn announcement(query: &Query) -> Option<Announcement> {
        Announcement::new(
            [query].into_iter(),
            NodeId::new(7),
            "192.0.2.1:8401".parse().unwrap(),
        )
    }

    #[tokio::test]
    async fn mdns_lookup_finds_the_agent_only_under_its_service() {
        let own = query("service=_quorate._tcp");
        let other = query("service=_ipp._tcp");
        let announcement = announcement(&own).unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let addr = socket.local_addr().unwrap();
        let io = Io::new(Environment::fixed([]), FakeDns::default())
            .with_multicast(SystemMulticast::to(vec![addr]));
        let lookups = async { tokio::join!(resolve(&own, &io), resolve(&other, &io)) };
        let (own, other) = tokio::select! {
            answers = lookups => answers,
            error = announcement.serve(&socket, addr, &[]) => panic!("{error}"),
        };
        assert_eq!(own.unwrap().contacts[0].to_string(), "192.0.2.1:8401");
        assert_eq!(other.unwrap().contacts, []);
    }

    #[test]
    fn no_announcement_without_mdns_or_when_turned_off() {
        assert!(announcement(&query("service=_a._tcp announce=false")).is_none());
        assert!(announcement(&Query::parse("provider=nomad service=a").unwrap()).is_none());
    }
}
