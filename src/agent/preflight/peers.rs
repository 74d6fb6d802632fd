//! Tries the ports of the listed machines, and compares the clocks of those that answer.
//!
//! A port fails only if its machine is seen to be up, because a peer may not have started yet.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::host::Stream;
use quorate_base::tls::{Fault, Tls};
use quorate_base::types::{NodeId, chain};
use quorate_config::ProofKind;
use quorate_gossip::knock;
use quorate_health::warnings::clocks;
use quorate_server::protocol::call::{self, CallError};
use quorate_server::rpc::{HelloError, Identity, Limits, Pool, RpcError};
use tokio::sync::watch;
use tokio::time::timeout;

use super::secret::Secrets;
use super::sources::Found;
use super::{Check, CheckResult, Outcome, Subject, enrolment};

/// The time for a connection, and for an exchange on it. It allows one lost packet.
const TIMEOUT: Duration = Duration::from_millis(2_500);
/// More than the servers of any usual cluster. A source may also list thousands of clients.
const PEERS_MAX: usize = 9;

const OTHER_CLUSTER: &str = "If that server belongs to another cluster, give each cluster its own tag or \
    join list: with the same secrets, the two would merge. Otherwise use that server's datacenter, and its";

struct Visit {
    finding: CheckResult,
    /// What the peer's clock showed at the start of the visit.
    now_ms: Option<u64>,
    /// Whether the connections to both of its ports have timed out.
    has_timed_out: bool,
}

pub(super) async fn check(
    subject: &Subject,
    found: &Found,
    secrets: Option<&Secrets>,
) -> Vec<CheckResult> {
    let others = &found.others;
    let now_ms = subject.host.now_ms();
    let tls = secrets.map(|secrets| &secrets.tls);
    let visits: Vec<_> = others
        .iter()
        .take(PEERS_MAX)
        .map(|addr| visit(subject, *addr, tls))
        .collect();
    let visits = join_all(visits).await;
    let clocks: Vec<u64> = visits.iter().filter_map(|visit| visit.now_ms).collect();
    let is_cut_off = !visits.is_empty() && visits.iter().all(|visit| visit.has_timed_out);
    let mut findings: Vec<_> = visits.into_iter().map(|visit| visit.finding).collect();
    if others.len() > PEERS_MAX {
        findings
            .push(Check::Peer.unknown(format!("{} more were not tried", others.len() - PEERS_MAX)));
    }
    if is_cut_off && found.should_answer {
        let ports = &subject.config.ports;
        let remedy = format!(
            "Allow TCP port {}, and TCP and UDP port {}, from this machine to the servers in every \
             firewall or security group. A machine that is still booting is silent too.",
            ports.server, ports.serf_lan
        );
        let detail = "the provider lists the peers as running, but all connections time out";
        findings.push(Check::Peer.warning(detail).advising(&*remedy));
    }
    if !clocks.is_empty() && !subject.is_running() {
        findings.push(Check::Peer.unknown(
            "only a join compares the gossip key, `bootstrap_expect` and the names of all members",
        ));
    }
    findings.push(compare_clocks(now_ms, &clocks));
    findings
}

fn compare_clocks(own_ms: u64, others: &[u64]) -> CheckResult {
    let differences: Vec<_> = others
        .iter()
        .filter_map(|other| clocks::difference(own_ms, *other))
        .collect();
    match differences.first() {
        Some(how) if differences.len() * 2 > others.len() => Check::Clock
            .failed(format!("this machine's clock is {how} that of its peers"))
            .advising(&*clocks::advice("this machine and its peers")),
        _ if others.is_empty() => Check::Clock.unknown("no peer tells the time"),
        _ => Check::Clock.passed("agrees with the peers"),
    }
}

async fn connect(subject: &Subject, addr: SocketAddr) -> io::Result<Stream> {
    timeout(TIMEOUT, subject.host.connect(addr)).await?
}

fn blocked(outcome: Outcome, protocol: &str, addr: SocketAddr, observed: &str) -> CheckResult {
    let (ip, port) = (addr.ip(), addr.port());
    let verb = if outcome == Outcome::Failed {
        "Allow"
    } else {
        "If a server runs there, allow"
    };
    Check::Peer
        .found(
            outcome,
            format!("{addr} cannot be reached by {protocol}: {observed}"),
        )
        .advising(&*format!(
            "{verb} {protocol} port {port} from this machine to {ip} in every firewall on the way."
        ))
}

async fn visit(subject: &Subject, addr: SocketAddr, tls: Option<&Tls>) -> Visit {
    let without_clock = |finding| Visit {
        finding,
        now_ms: None,
        has_timed_out: false,
    };
    let by_stream = async {
        let stream = connect(subject, addr).await?;
        io::Result::Ok(timeout(TIMEOUT, knock::by_stream(stream)).await)
    };
    let (greeting, has_udp) = tokio::join!(by_stream, answers_datagrams(subject, addr));
    let greeting = match greeting {
        Ok(Ok(Ok(greeting))) => greeting,
        Ok(_) => {
            return without_clock(Check::Peer.unknown(format!(
                "{addr} accepts TCP, but answers no test; it may be an earlier version or another program"
            )));
        }
        Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
            return without_clock(
                Check::Peer.unknown(format!("{addr} cannot be tried from the address of -bind")),
            );
        }
        // The agent may have started between the two knocks.
        Err(_) if has_udp && connect(subject, addr).await.is_ok() => {
            return without_clock(Check::Peer.unknown(format!("{addr} has only just started")));
        }
        Err(error) if has_udp => {
            return without_clock(blocked(Outcome::Failed, "TCP", addr, &error.to_string()));
        }
        Err(error) => {
            let server = SocketAddr::new(addr.ip(), subject.config.ports.server);
            let at_server = connect(subject, server)
                .await
                .err()
                .map(|error| error.kind());
            return Visit {
                has_timed_out: error.kind() == ErrorKind::TimedOut
                    && at_server == Some(ErrorKind::TimedOut),
                ..without_clock(judge_silence(addr, error.kind(), server, at_server))
            };
        }
    };
    let finding = match greeting.server_port {
        _ if !has_udp => blocked(Outcome::Failed, "UDP", addr, "it answers only by TCP"),
        Some(port) => server(subject, addr, SocketAddr::new(addr.ip(), port), tls).await,
        None => Check::Peer.passed(format!("{addr} is a client, and answers by TCP and UDP")),
    };
    Visit {
        finding,
        now_ms: Some(greeting.now_ms),
        has_timed_out: false,
    }
}

/// Judges a peer whose gossip port has not answered. A refusal shows that the way to a port is open.
fn judge_silence(
    gossip: SocketAddr,
    at_gossip: ErrorKind,
    server: SocketAddr,
    at_server: Option<ErrorKind>,
) -> CheckResult {
    let is_way_open = at_server.is_none_or(|kind| kind == ErrorKind::ConnectionRefused);
    let observed = at_gossip.to_string();
    match (at_gossip == ErrorKind::ConnectionRefused, is_way_open) {
        (true, true) => Check::Peer.unknown(format!("no agent listens at {gossip} yet")),
        (true, false) => blocked(Outcome::Unknown, "TCP", server, "its machine is up"),
        (false, true) => blocked(Outcome::Failed, "TCP and UDP", gossip, &observed),
        (false, false) => Check::Peer.unknown(format!("{gossip}: {observed}")).advising(&*format!(
            "If that machine is up, allow TCP port {}, and TCP and UDP port {}, from this machine to it.",
            server.port(),
            gossip.port()
        )),
    }
}

async fn answers_datagrams(subject: &Subject, addr: SocketAddr) -> bool {
    let bound = subject.config.gossip_bind().ip();
    let from = match addr {
        _ if bound.is_ipv4() == addr.is_ipv4() => bound,
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    match subject.host.datagrams(SocketAddr::new(from, 0)) {
        Ok(socket) => knock::by_datagram(&*socket, addr).await,
        Err(_) => false,
    }
}

async fn server(
    subject: &Subject,
    gossip: SocketAddr,
    addr: SocketAddr,
    tls: Option<&Tls>,
) -> CheckResult {
    let stream = match connect(subject, addr).await {
        Ok(stream) => stream,
        Err(error) => return blocked(Outcome::Failed, "TCP", addr, &error.to_string()),
    };
    let reached = format!(
        "{gossip} answers by TCP and UDP, and on port {}",
        addr.port()
    );
    let untried = Check::Peer.unknown(format!("{reached}, but no handshake was completed"));
    let Some(tls) = tls else { return untried };
    if let Some(client) = enrolment::client(subject, tls.clone()) {
        // The token names the CA, and a client that has enrolled may have deleted it.
        if client.kind == ProofKind::JoinToken && Box::pin(client.try_proof()).await.is_err() {
            return untried;
        }
        return match timeout(TIMEOUT, client.try_handshake(stream)).await {
            Ok(Some(Ok(()))) => Check::Peer.passed(reached),
            Ok(None | Some(Err(Fault::Interrupted))) | Err(_) => untried,
            Ok(Some(Err(fault))) => {
                let remedy = format!(
                    "{OTHER_CLUSTER} CA in `secure_join.ca_digest`, `ca_file` or the join token."
                );
                enrolment::obstacle(subject, Check::Peer, &format!("{addr}: {fault}"))
                    .advising(matches!(fault, Fault::Theirs(_)).then_some(&*remedy))
            }
        };
    }
    drop(stream);
    let pool = pool(subject, tls);
    let (error, namesake) =
        tokio::join!(greet(&pool, addr), Box::pin(namesake(subject, &pool, addr)));
    match error {
        // Any answer shows that the handshake has passed.
        None | Some(RpcError::Refused { .. }) => namesake.unwrap_or_else(|| Check::Peer.passed(reached)),
        Some(RpcError::Hello { source: HelloError::Tls(Fault::WantsTls), .. }) => Check::Peer
            .failed(format!("{addr} requires TLS, and this agent has no certificate"))
            .advising("Add the `secure_join` block: `secret_file` (`-secret-file`) on a server, and `ca_digest` (`-ca-digest`) or a join token on a client. With certificates of your own, add the `tls` block."),
        Some(RpcError::Hello { source: HelloError::Slow | HelloError::Ended(_) | HelloError::Tls(Fault::Interrupted), .. }) => untried,
        Some(error @ RpcError::Hello { .. }) => {
            Check::Peer.failed(chain(&error)).advising(&*format!("{OTHER_CLUSTER} secret file or CA."))
        }
        Some(error) => Check::Peer.unknown(chain(&error)),
    }
}

/// Fails if the server at `addr` has this agent's name.
async fn namesake(subject: &Subject, pool: &Pool, addr: SocketAddr) -> Option<CheckResult> {
    let name = timeout(TIMEOUT, pool.party_at(addr)).await.ok()??.name;
    // A running agent may have reached itself, through a virtual address.
    (name.is_same(&subject.config.node_name) && !subject.is_running()).then(|| {
        Check::Peer
            .failed(format!("the server at {addr} is also called {name}"))
            .advising("Give this machine another host name, or set `node_name`.")
    })
}

/// Connects under a new node id, so that no running agent is displaced.
fn pool(subject: &Subject, tls: &Tls) -> Pool {
    let config = &subject.config;
    let (_no_cluster, cluster) = watch::channel(None);
    let node_id = NodeId::random(rand::random());
    let (name, datacenter) = (config.node_name.clone(), config.datacenter.clone());
    let identity = Identity::new(node_id, name, datacenter, cluster).proven_by(tls.clone());
    Pool::new(None, Arc::clone(&subject.host), identity, Limits::default())
}

/// Sends a request that changes nothing.
async fn greet(pool: &Pool, addr: SocketAddr) -> Option<RpcError> {
    match call::time().send(pool, addr, TIMEOUT).await {
        Err(CallError::Rpc(error)) => Some(error),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use ErrorKind::{ConnectionRefused, TimedOut};

    use super::*;

    #[test]
    fn silent_gossip_port_fails_only_if_its_machine_is_up() {
        let at = |port| SocketAddr::from(([10, 0, 0, 1], port));
        for (gossip, server, outcome) in [
            (ConnectionRefused, Some(ConnectionRefused), Outcome::Unknown),
            (ConnectionRefused, Some(TimedOut), Outcome::Unknown),
            (TimedOut, Some(TimedOut), Outcome::Unknown),
            (TimedOut, Some(ConnectionRefused), Outcome::Failed),
            (TimedOut, None, Outcome::Failed),
        ] {
            let finding = judge_silence(at(8301), gossip, at(8300), server);
            assert_eq!(finding.outcome, outcome, "{finding:?}");
        }
    }

    #[test]
    fn clock_fails_only_against_most_peers() {
        let outcome = |others: &[u64]| compare_clocks(0, others).outcome;
        assert_eq!(outcome(&[]), Outcome::Unknown);
        assert_eq!(outcome(&[5, 600_000]), Outcome::Passed);
        assert_eq!(outcome(&[5, 600_000, 600_000]), Outcome::Failed);
    }
}
