//! Performs address lookups and join attempts for the join state machine. Each result is returned
//! to the state machine as an event.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::join::{Event, Failure, Found, Reason, Retry, SourceId, Token, Window};
use quorate_autojoin::why::Refused;
use quorate_base::types::{Address, NodeId, chain};
use quorate_discovery::Kind;
use quorate_enrol::{JoinFailure, Joiner};
use quorate_gossip::{Gossip, GossipError, JoinReport};
use tokio_util::sync::CancellationToken;

use super::lookup::{Listed, Lookup, Source, Unresolved};
use super::sources::socket_addr;
use super::{Detail, Done, failures};

/// Timeout for one lookup, including all pages of a paginated API.
const RESOLVE_DEADLINE: Duration = Duration::from_secs(30);

/// If one answer is enough, the next address is tried this much later. Most exchanges of member
/// lists take less, and RFC 8305 staggers connections similarly.
const STAGGER: Duration = Duration::from_millis(200);

/// What came of an attempt to join the addresses of one source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JoinOutcome {
    /// The error message, including its causes.
    pub(super) error: Option<String>,
    pub(super) tried: Vec<SocketAddr>,
    /// The agents that have answered.
    pub(super) contacted: Vec<NodeId>,
    /// Addresses that responded and refused the join.
    pub(super) refused: Vec<Refused>,
    /// Addresses that accepted no connection.
    pub(super) silent: Vec<SocketAddr>,
    /// Addresses that accepted a connection, but did not speak the gossip protocol.
    pub foreign: Vec<SocketAddr>,
    /// Addresses that have neither accepted nor refused a connection.
    pub timed_out: Vec<SocketAddr>,
    /// When the leader has asked this client to try its enrolment again.
    pub(super) retry_after: Option<Duration>,
    /// Whether a server of this client's cluster has answered, but has not enrolled it.
    pub(super) awaits_enrolment: bool,
}

/// Resolves a join source, such as a `retry_join` entry, to addresses. If the source queries a
/// cloud API, `agents` is the number of agents that share the API's rate limit.
pub(super) async fn resolve(
    source: Source,
    lookup: Lookup,
    agents: usize,
    own: BTreeSet<SocketAddr>,
    token: Token,
) -> Done {
    let listed = list(&lookup, &source, agents).await;
    let found = |listed: &Listed| {
        let others = listed.addresses.iter().filter(|addr| !own.contains(addr));
        Found {
            addresses: others.copied().map(Address::from).collect(),
            has_own: listed.addresses.iter().any(|addr| own.contains(addr)),
            complete: listed.is_complete,
        }
    };
    let answer = listed.as_ref().map(found).map_err(failure);
    Done {
        event: Event::Resolved { token, answer },
        detail: token.source().zip(Some(Detail::Lookup(listed))),
    }
}

/// Looks a source up within the deadline.
pub(super) async fn list(
    lookup: &Lookup,
    source: &Source,
    agents: usize,
) -> Result<Listed, Unresolved> {
    let listed = tokio::time::timeout(RESOLVE_DEADLINE, lookup.source(source, agents)).await;
    listed.unwrap_or_else(|_elapsed| {
        let reason = format!("no answer within {} s", RESOLVE_DEADLINE.as_secs());
        Err(Unresolved::new(Kind::Timeout, reason))
    })
}

const fn failure(unresolved: &Unresolved) -> Failure {
    let reason = match unresolved.kind {
        Kind::Query => Reason::Misconfigured,
        Kind::Credentials | Kind::Denied => Reason::Credentials,
        Kind::Throttled => Reason::Throttled,
        Kind::Timeout => Reason::DiscoveryTimeout,
        _ => Reason::DiscoveryFailed,
    };
    let retry = unresolved.retry;
    Failure { reason, retry }
}

/// Joins the agents at `addresses`. The addresses in `skipped` belong to existing members, so they
/// count as reached without being contacted. With `needs_one`, the first answer is enough.
pub(super) async fn join(
    (gossip, joiner): (Gossip, Option<Arc<Joiner>>),
    source: SourceId,
    token: Token,
    addresses: Vec<Address>,
    skipped: BTreeSet<SocketAddr>,
    needs_one: bool,
) -> Done {
    let targets = addresses.iter().filter_map(socket_addr);
    let (skipped, targets): (Vec<_>, Vec<_>) = targets.partition(|addr| skipped.contains(addr));
    let report = match enrol_and_join(&gossip, joiner.as_deref(), &targets, needs_one).await {
        Ok(report) => report,
        Err(failure) => return not_enrolled(source, token, failure),
    };
    let outcome = JoinOutcome {
        error: (!report.failed.is_empty()).then(|| failures(&report)),
        tried: [targets, skipped.clone()].concat(),
        contacted: report.contacted.iter().map(|(_, node)| *node).collect(),
        refused: refused(&report),
        silent: failed_with(&report, GossipError::is_unanswered),
        foreign: failed_with(&report, |error| {
            matches!(
                error,
                GossipError::Malformed { .. } | GossipError::Stream { .. }
            )
        }),
        timed_out: failed_with(&report, |error| match error {
            GossipError::Connect { source, .. } => source.kind() == std::io::ErrorKind::TimedOut,
            other => other.is_unanswered(),
        }),
        ..JoinOutcome::default()
    };
    let event = match refusal(&report) {
        Some(reason) if skipped.is_empty() => join_failed(token, reason),
        _ => Event::Joined {
            token,
            reached: report
                .contacted
                .iter()
                .map(|(addr, _)| addr)
                .chain(&skipped)
                .map(|addr| Address::from(*addr))
                .collect(),
            own: report.own.iter().copied().map(Address::from).collect(),
        },
    };
    Done {
        event,
        detail: Some((source, Detail::Join(outcome))),
    }
}

/// Joins the agents at `targets`. A client that gets its gossip keys from the servers enrols first,
/// and again if its keys are out of date.
pub(crate) async fn enrol_and_join(
    gossip: &Gossip,
    joiner: Option<&Joiner>,
    targets: &[SocketAddr],
    needs_one: bool,
) -> Result<JoinReport, JoinFailure> {
    let joiner = match joiner {
        Some(joiner) if !targets.is_empty() => joiner,
        _ => return Ok(contact(gossip, targets, needs_one).await),
    };
    Box::pin(joiner.before_join(targets)).await?;
    let report = contact(gossip, targets, needs_one).await;
    if refusal(&report) == Some(Reason::KeyMismatch)
        && Box::pin(joiner.after_key_mismatch(targets)).await?
    {
        return Ok(contact(gossip, targets, needs_one).await);
    }
    Ok(report)
}

/// Exchanges member lists with `targets`: with all at once, or in turn until one has answered.
pub(super) async fn contact(
    gossip: &Gossip,
    targets: &[SocketAddr],
    needs_one: bool,
) -> JoinReport {
    if !needs_one {
        return gossip.join(targets).await;
    }
    let answered = &CancellationToken::new();
    let attempts = (0_u32..).zip(targets).map(|(turn, addr)| async move {
        let waiting = tokio::time::sleep(STAGGER * turn);
        answered.run_until_cancelled(waiting).await?;
        let report = gossip.join(&[*addr]).await;
        if !report.contacted.is_empty() {
            answered.cancel();
        }
        Some(report)
    });
    let attempts: Vec<_> = attempts.collect();
    let mut all = JoinReport::default();
    for report in join_all(attempts).await.into_iter().flatten() {
        all.contacted.extend(report.contacted);
        all.own.extend(report.own);
        all.failed.extend(report.failed);
    }
    all
}

const fn join_failed(token: Token, reason: Reason) -> Event {
    let retry = Retry::Backoff;
    let failure = Failure { reason, retry };
    Event::JoinFailed { token, failure }
}

fn not_enrolled(source: SourceId, token: Token, failure: JoinFailure) -> Done {
    let reason = failure.reason;
    let refused = (reason != Reason::PeersUnreachable).then(|| Refused {
        address: failure.server.map_or_default(|addr| addr.to_string()),
        reason,
        error: failure.error.clone(),
    });
    let outcome = JoinOutcome {
        error: Some(failure.error),
        refused: refused.into_iter().collect(),
        silent: failure.silent.into(),
        retry_after: failure.retry_after,
        awaits_enrolment: !matches!(reason, Reason::PeersUnreachable | Reason::TlsMismatch)
            && failure.server.is_some(),
        ..JoinOutcome::default()
    };
    Done {
        event: join_failed(token, reason),
        detail: Some((source, Detail::Join(outcome))),
    }
}

/// The addresses that responded but refused the join.
fn refused(report: &JoinReport) -> Vec<Refused> {
    let all = report.failed.iter();
    let refused = all.filter(|(_, error)| reason(error) != Reason::PeersUnreachable);
    refused
        .map(|(addr, error)| Refused {
            address: addr.to_string(),
            reason: reason(error),
            error: chain(error),
        })
        .collect()
}

/// The addresses whose join failed with a certain kind of error.
fn failed_with(report: &JoinReport, is_kind: fn(&GossipError) -> bool) -> Vec<SocketAddr> {
    let all = report.failed.iter();
    all.filter(|(_, error)| is_kind(error))
        .map(|(addr, _)| *addr)
        .collect()
}

/// Returns why a join failed, or `None` if the join succeeded for at least one address. A specific
/// error, such as a wrong gossip key, takes priority over an unreachable address.
fn refusal(report: &JoinReport) -> Option<Reason> {
    if !report.contacted.is_empty() || !report.own.is_empty() {
        return None;
    }
    let reasons = report.failed.iter().map(|(_, error)| reason(error));
    reasons.max_by_key(|reason| *reason != Reason::PeersUnreachable)
}

const fn reason(error: &GossipError) -> Reason {
    match error {
        GossipError::KeyMismatch { .. }
        | GossipError::KeyMissing { .. }
        | GossipError::KeyAbsentThere { .. } => Reason::KeyMismatch,
        GossipError::NotAllowed { .. } | GossipError::NotAllowedThere { .. } => Reason::NotAllowed,
        GossipError::Refused { conflict, .. } => conflict.kind.reason(),
        _ => Reason::PeersUnreachable,
    }
}

/// Draws a random duration from a window.
pub(super) fn random_delay(window: Window) -> Duration {
    if window.from < window.to {
        rand::random_range(window.from..=window.to)
    } else {
        window.from
    }
}

#[cfg(test)]
mod tests {
    use quorate_config::Mode;
    use quorate_directory::Directory;
    use quorate_discovery::{Environment, Io, Query};
    use quorate_discovery::{FakeDns, FakeFiles};

    use super::super::pause::tests::token;
    use super::*;

    #[test]
    fn random_delay_covers_its_window() {
        let [from, to] = [300, 420].map(Duration::from_secs);
        let drawn: Vec<Duration> = (0..1_000)
            .map(|_| random_delay(Window { from, to }))
            .collect();
        let least = drawn.iter().min().unwrap();
        let most = drawn.iter().max().unwrap();
        assert!((from..=to).contains(least) && (from..=to).contains(most));
        let tenth = Duration::from_secs(12);
        assert!(
            *least < from + tenth && *most > to.saturating_sub(tenth),
            "{least:?} {most:?}"
        );
        assert_eq!(random_delay(Window { from, to: from }), from);
    }

    fn name(name: &str) -> Source {
        Source::Address(name.parse().unwrap())
    }

    /// A file that lists two names.
    fn lookup() -> Lookup {
        let files = FakeFiles::default().with("/list", "own.test\nother.test\n");
        let dns = FakeDns::default()
            .with("own.test", [[192, 0, 2, 1].into()])
            .with("other.test", [[192, 0, 2, 2].into()]);
        let io = Io::new(Environment::fixed([]), dns).with_files(files);
        Lookup::new(Directory::new(io), Mode::Server, 8301)
    }

    async fn found(entry: Source) -> Found {
        let own = BTreeSet::from(["192.0.2.1:8301".parse().unwrap()]);
        let done = resolve(entry, lookup(), 1, own, token()).await;
        match done.event {
            Event::Resolved { answer, .. } => answer.unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn local_address_is_removed_from_result_and_flagged() {
        let file = Query::parse("provider=file path=/list").unwrap();
        let both = Source::Query(Box::new(file));
        let other = "192.0.2.2:8301".parse::<Address>().unwrap();
        for (entry, has_own, addresses) in [
            (both, true, vec![other.clone()]),
            (name("own.test"), true, Vec::new()),
            (name("other.test"), false, vec![other]),
        ] {
            let found = found(entry).await;
            assert_eq!((found.has_own, found.addresses), (has_own, addresses));
        }
    }
}
