//! Forwards queries about names outside the domain to other name servers (`recursors`).

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, Record, RecordType};
use quorate_api::warnings::Warnings;
use quorate_base::host::{Host as _, LogLimiter, OldestFirst, Real, descriptor_share, lock};
use quorate_base::log::{debug, warn};
use quorate_base::types::short_list;
use quorate_base::types::{Warning, WarningCode};
use quorate_config::{DnsConfig, RecursorStrategy};
use rand::seq::SliceRandom as _;
use tokio::io::Interest;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, timeout};

use super::{Transport, tcp};

/// Maximum number of concurrent queries to upstream DNS servers. A further one ends the oldest, so
/// names that are never answered hold up no others. With the default timeout, this is room for a
/// thousand such queries a second.
///
/// Each query needs a socket, so the limit is also capped at 1/12 of the process's file descriptor
/// limit.
pub(super) const IN_FLIGHT_MAX: usize = 2_048;
/// So many queries in a row without any response raise a warning. A single name may just be slow.
const UNANSWERED_MAX: usize = 3;
/// Length of a DNS header, in bytes.
const HEADER_BYTES: usize = 12;
/// Bit mask for the response code in the fourth byte of the DNS header. If a recursor returns any
/// code except the two below, the next recursor is tried.
const CODE: u8 = 0b1111;
const NO_ERROR: u8 = 0;
const NO_SUCH_NAME: u8 = 3;

/// The upstream name servers.
#[derive(Debug)]
pub(super) struct Recursors {
    addrs: Vec<SocketAddr>,
    strategy: RecursorStrategy,
    /// The timeout for each name server.
    query_timeout: Duration,
    in_flight: Mutex<OldestFirst>,
    failures: Mutex<LogLimiter<()>>,
    unanswered: AtomicUsize,
    warnings: Warnings,
}

impl Recursors {
    pub(super) fn new(settings: &DnsConfig, warnings: Warnings) -> Self {
        // A reload may have corrected the addresses.
        warnings.set(WarningCode::RecursorsSilent, None);
        Self {
            addrs: settings.recursors.clone(),
            strategy: settings.recursor_strategy,
            query_timeout: settings.recursor_timeout,
            in_flight: OldestFirst::new(IN_FLIGHT_MAX.min(descriptor_share() / 4)).into(),
            failures: Mutex::default(),
            unanswered: AtomicUsize::new(0),
            warnings,
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.addrs.is_empty()
    }

    /// Forwards a query to each upstream DNS server in turn, until a server answers NOERROR or
    /// NXDOMAIN. Returns that server's response, after restoring the query's original message ID.
    pub(super) async fn ask(&self, question: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let has_to_end = lock(&self.in_flight).add();
        tokio::select! {
            biased;
            answer = self.ask_in_turn(question, transport) => answer,
            _ = has_to_end => None,
        }
    }

    async fn ask_in_turn(&self, question: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let mut order = self.addrs.clone();
        if self.strategy == RecursorStrategy::Random {
            order.shuffle(&mut rand::rng());
        }
        for recursor in order {
            let response =
                timeout(self.query_timeout, exchange(recursor, question, transport)).await;
            self.note_attempt(matches!(response, Ok(Ok(_))));
            match response {
                Ok(Ok(answer)) if is_usable(&answer) => return Some(answer),
                Ok(Ok(_refusal)) => debug!(addr = %recursor, "recursor returned an error"),
                Ok(Err(error)) => debug!(addr = %recursor, %error, "recursor query failed"),
                Err(_elapsed) => debug!(addr = %recursor, "recursor timed out"),
            }
        }
        if !self.is_empty()
            && let Some(count) = lock(&self.failures).allow((), Instant::now())
        {
            warn!(count, "all recursors failed; the log level debug shows why");
        }
        None
    }

    fn note_attempt(&self, has_responded: bool) {
        let limit = UNANSWERED_MAX * self.addrs.len();
        if has_responded {
            if self.unanswered.swap(0, Ordering::Relaxed) > 0 {
                self.warnings.set(WarningCode::RecursorsSilent, None);
            }
        } else if self.unanswered.fetch_add(1, Ordering::Relaxed) + 1 == limit {
            let warning = Warning::new(
                format!(
                    "no recursor answers DNS queries: {}",
                    short_list(&self.addrs)
                ),
                "Let this machine reach them, or correct `recursors` and reload the agent \
                 (`systemctl reload quorate`).",
            );
            self.warnings
                .set(WarningCode::RecursorsSilent, Some(warning));
        }
    }

    /// Resolves a host name through the upstream DNS servers. Returns the host's address records
    /// and any CNAME records that lead to them. The list is empty if nothing is found.
    pub(super) async fn addresses(&self, host: &Name, kind: RecordType) -> Vec<Record> {
        if self.is_empty() {
            return Vec::new();
        }
        let mut question = Message::query();
        question.metadata.recursion_desired = true;
        question.add_query(Query::query(host.clone(), kind));
        let Ok(question) = question.to_vec() else {
            return Vec::new();
        };
        let answer = self.ask(&question, Transport::Udp).await;
        let answer = answer.and_then(|answer| Message::from_vec(&answer).ok());
        answer.map_or_default(|answer| answer.answers)
    }
}

/// Leaves out the recursors that are one of this agent's `listeners`, where queries would circle.
pub(super) fn remove_own(settings: &mut DnsConfig, listeners: &[SocketAddr]) {
    settings.recursors.retain(|recursor| {
        let is_own = listeners
            .iter()
            .any(|listener| reaches(*recursor, *listener));
        if is_own {
            warn!(addr = %recursor, "ignoring a recursor that is this agent itself");
        }
        !is_own
    });
}

/// Only the addresses of interfaces count as local: Docker redirects 127.0.0.11 to its own resolver.
fn reaches(recursor: SocketAddr, listener: SocketAddr) -> bool {
    let ip = recursor.ip().to_canonical();
    let takes_any = listener.ip().is_unspecified() && (listener.is_ipv6() || ip.is_ipv4());
    recursor.port() == listener.port()
        && (ip == listener.ip() || takes_any && Real.addresses().contains(&ip))
}

fn is_usable(answer: &[u8]) -> bool {
    let code = answer.get(3).map(|flags| flags & CODE);
    matches!(code, Some(NO_ERROR | NO_SUCH_NAME))
}

/// Sends a query to one upstream DNS server, under a new random message ID. The original ID is not
/// reused, because the client knows it and could forge the upstream server's response.
async fn exchange(to: SocketAddr, question: &[u8], transport: Transport) -> io::Result<Vec<u8>> {
    let own = with_id(question, rand::random());
    let answer = match transport {
        Transport::Udp => exchange_datagrams(to, &own).await?,
        Transport::Tcp => {
            let mut stream = TcpStream::connect(to).await?;
            tcp::write(&mut stream, &own).await?;
            tcp::read(&mut stream, usize::from(u16::MAX)).await?
        }
    };
    if !is_answer(&own, &answer) {
        return Err(io::Error::other("the response does not match the query"));
    }
    let number = [0, 1].map(|at| question.get(at).copied().unwrap_or_default());
    Ok(with_id(&answer, number))
}

async fn exchange_datagrams(to: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(to).await?;
    socket.send(question).await?;
    loop {
        // Wait for a datagram first, so that pending queries do not each hold a 64 KiB buffer.
        // A closed port is reported as an error of the socket, which does not make it readable.
        socket.ready(Interest::READABLE | Interest::ERROR).await?;
        if let Some(error) = socket.take_error()? {
            return Err(error);
        }
        let mut answer = vec![0; usize::from(u16::MAX)];
        match socket.try_recv(&mut answer) {
            Ok(length) => answer.truncate(length),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(error) => return Err(error),
        }
        if is_answer(question, &answer) {
            answer.shrink_to_fit();
            return Ok(answer);
        }
    }
}

fn with_id(message: &[u8], number: [u8; 2]) -> Vec<u8> {
    let rest = message.iter().copied().skip(number.len());
    number.into_iter().chain(rest).collect()
}

/// Whether `answer` is the response to `question`. An error response may omit the question section,
/// because the name server may have failed to parse the question.
fn is_answer(question: &[u8], answer: &[u8]) -> bool {
    let is_same = match (question_section(question), question_section(answer)) {
        (Some(question), Some(answer)) => question.eq_ignore_ascii_case(answer),
        _ => !is_usable(answer),
    };
    let is_reply = answer.get(2).is_some_and(|flags| flags & 0x80 != 0);
    is_reply && question.get(..2) == answer.get(..2) && is_same
}

/// The raw question section of a message: name, type and class.
fn question_section(message: &[u8]) -> Option<&[u8]> {
    let rest = message.get(HEADER_BYTES..)?;
    let mut at = 0;
    loop {
        match usize::from(*rest.get(at)?) {
            0 => return rest.get(..at + 5),
            length if length < 64 => at += length + 1,
            _pointer => return None,
        }
    }
}
