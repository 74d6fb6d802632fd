//! Limits the rate of requests: of one token or node, of all that a server answers, and of all that
//! a client sends.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::time::Instant;

use super::{Sender, is_shared};
use crate::api::{Edit, ErrorKind, NodeError};
use crate::config::{RateConfig, RateMode};
use crate::host::lock;
use crate::protocol::Request;
use crate::state::acl::Lookup;
use crate::state::limits::{Limits, Subject};
use crate::state::{Command, Query, State};
use crate::telemetry::series;

/// A token or node may send in one burst as many requests as its rate allows in this time.
const CALLER_BURST: Duration = Duration::from_secs(1);
/// The burst time for `limits.request_limits`, as in Consul.
const SERVER_BURST: Duration = Duration::from_secs(10);

/// A sender is modest if it uses at most the rate divided by this, counted per token, node and
/// [`Purpose`]. Modest senders are served before greedy ones.
const MODEST_DIVISOR: u32 = 4;

/// What a request counts as.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Class {
    Read,
    Write,
}

impl Class {
    /// `None` for what is never limited: the renewal and the end of a session, the release of a lock,
    /// revocations, the operator's commands, and the agents' own work.
    pub(crate) fn of(request: &Request) -> Option<Self> {
        match request {
            Request::Select(select)
                if select.selection.plain_query().is_some_and(is_for_repair) =>
            {
                None
            }
            Request::Read(read) if is_for_repair(&read.query) => None,
            Request::Select(_) | Request::Read(_) => Some(Self::Read),
            Request::Write(
                Command::EndSession(_)
                | Command::KvLock {
                    is_release: true, ..
                }
                | Command::KvDeleteTree { .. }
                | Command::SetAutopilot { .. }
                | Command::SetLimits(_)
                | Command::Restore { .. },
            ) => None,
            Request::Write(_)
            | Request::Acl(
                Edit::Put { is_new: true, .. } | Edit::Clone { .. } | Edit::Login { .. },
            ) => Some(Self::Write),
            _ => None,
        }
    }

    const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

/// Whether an operator's command reads this before it changes it. A restore lists all ACL objects.
fn is_for_repair(query: &Query) -> bool {
    match query {
        Query::Acl(lookup) => !matches!(*lookup.0, Lookup::Secret(_) | Lookup::Rights),
        query => matches!(query, Query::Autopilot),
    }
}

/// What a request is for. This tells programs apart that share a token, and an agent's own work
/// from theirs.
pub(crate) struct Work {
    purpose: Purpose,
    /// The registered service that a read looks up. Nothing else tells the clients of DNS apart.
    service: Option<String>,
}

impl Work {
    pub(crate) fn of(request: &Request, state: &State) -> Self {
        let purpose = match request {
            Request::Select(select) => return Self::of_read(&select.selection.query(), state),
            Request::Read(read) => return Self::of_read(&read.query, state),
            Request::Write(Command::Register(all))
                if all.iter().all(|entry| entry.service.is_none()) =>
            {
                Purpose::Health
            }
            Request::Write(Command::Deregister(_)) => Purpose::Removal,
            Request::Write(Command::KvSet { .. } | Command::KvDelete { .. } | Command::Txn(_)) => {
                Purpose::Keys
            }
            _ => Purpose::Other,
        };
        let service = None;
        Self { purpose, service }
    }

    fn of_read(query: &Query, state: &State) -> Self {
        let purpose = match query {
            Query::NodeItems { .. } => Purpose::Health,
            Query::KvGet { .. }
            | Query::Key { .. }
            | Query::KvList { .. }
            | Query::KvKeys { .. }
            | Query::HeldKeys { .. }
            | Query::Tree { .. }
            | Query::Txn(_) => Purpose::Keys,
            _ => Purpose::Other,
        };
        let service = match query {
            Query::Instances { service } => {
                service.as_deref().filter(|name| state.has_service(name))
            }
            _ => None,
        };
        let service = service.map(str::to_lowercase);
        Self { purpose, service }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Purpose {
    /// What an agent needs to take a failed service out of DNS.
    Health,
    /// An agent deregisters the services of all programs with its own token. So the rate of a token or
    /// node could not tell a loop from a program that has stopped, and does not apply.
    Removal,
    Keys,
    Other,
}

/// Whose requests share a rate.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Bucket {
    Client,
    Server(Class),
    Caller(Subject, String, Class),
    /// What one token sends of a caller's rate through one node, for one purpose, and perhaps for one
    /// service.
    Share {
        parent: Box<Self>,
        accessor: String,
        node: String,
        purpose: Purpose,
        service: Option<String>,
    },
}

/// The rates at one agent.
#[derive(Debug, Default)]
pub(crate) struct Limiter {
    config: ArcSwap<RateConfig>,
    /// For each bucket, until when its past requests have used up the rate. This is the generic cell
    /// rate algorithm, a token bucket that needs no refill.
    used_until: Mutex<HashMap<Bucket, Instant>>,
}

impl Limiter {
    /// Takes the settings, at the start and after a reload.
    pub(crate) fn configure(&self, config: RateConfig) {
        self.config.store(config.into());
    }

    /// Applies `limits.rpc_rate` to a request that a client is about to send.
    pub(crate) fn admit_own(&self, request: &Request) -> Result<(), NodeError> {
        let config = self.config.load();
        let Some(rate) = config.rpc_rate.filter(|_| Class::of(request).is_some()) else {
            return Ok(());
        };
        let burst = rate.interval().saturating_mul(config.rpc_max_burst);
        if self.take(Bucket::Client, rate.interval(), burst) {
            return Ok(());
        }
        series::CLIENT_RPC_EXCEEDED.count();
        Err(exceeded(&format!(
            "limits.rpc_rate of this agent allows {rate} requests a second"
        )))
    }

    /// Whether [`Self::admit`] could limit any request.
    pub(crate) fn has_rates(&self, limits: &Limits) -> bool {
        !limits.rates.is_empty() || self.config.load().mode != RateMode::Disabled
    }

    /// Applies the rates of a caller's token and node, and then those of this server. So the requests
    /// that a caller's own limit refuses cost other callers nothing.
    pub(crate) fn admit(
        &self,
        class: Class,
        work: &Work,
        limits: &Limits,
        sender: Sender<'_>,
    ) -> Result<(), NodeError> {
        let what = class.as_str();
        let is_limited = !limits.rates.is_empty() && work.purpose != Purpose::Removal;
        for (subject, name) in [
            (Subject::Token, sender.accessor),
            (Subject::Node, sender.node),
        ]
        .into_iter()
        .filter(|(_, name)| is_limited && !name.is_empty())
        {
            let rates = limits.rates_of(subject, name).unwrap_or_default();
            let Some(rate) = (if class == Class::Read {
                rates.reads
            } else {
                rates.writes
            }) else {
                continue;
            };
            let owner = match subject {
                Subject::Token if is_shared(name) => format!("{name} {}", sender.node),
                _ => name.to_owned(),
            };
            let bucket = Bucket::Caller(subject, owner, class);
            if !self.take_shared(bucket, sender, work, rate) {
                series::RATE_LIMIT_EXCEEDED.count();
                let who = if subject == Subject::Token {
                    "token"
                } else {
                    "node"
                };
                return Err(exceeded(&format!(
                    "the {who} {name} may send {rate} {what}s a second; see `quorate operator limits show`"
                )));
            }
        }
        let config = self.config.load();
        let rate = if class == Class::Read {
            config.read_rate
        } else {
            config.write_rate
        };
        let Some(rate) = rate.filter(|_| config.mode != RateMode::Disabled) else {
            return Ok(());
        };
        if !self.take(Bucket::Server(class), rate.interval(), SERVER_BURST) {
            series::RATE_LIMIT_EXCEEDED.count();
            if config.mode == RateMode::Enforcing {
                return Err(exceeded(&format!(
                    "limits.request_limits.{what}_rate of the server allows {rate} {what}s a second"
                )));
            }
        }
        Ok(())
    }

    /// Counts a request against a shared rate, and returns whether it is admitted. A runaway
    /// program would use up the rate for everyone. So a modest sender may borrow from the next
    /// second, and the runaway program waits that much longer.
    fn take_shared(
        &self,
        bucket: Bucket,
        sender: Sender<'_>,
        work: &Work,
        rate: NonZeroU32,
    ) -> bool {
        let interval = Duration::from_secs(1) / rate.get();
        let is_modest = |service| {
            let share = Bucket::Share {
                parent: bucket.clone().into(),
                accessor: sender.accessor.to_owned(),
                node: sender.node.to_owned(),
                purpose: work.purpose,
                service,
            };
            self.is_modest(share, interval)
        };
        let for_service = work.service.is_some() && is_modest(work.service.clone());
        let borrowed = match (is_modest(None), for_service) {
            (true, _) => CALLER_BURST,
            // Less, because a loop over many services must leave room for changes of health.
            (false, true) => CALLER_BURST / 2,
            (false, false) => Duration::ZERO,
        };
        self.take(bucket, interval, CALLER_BURST + borrowed)
    }

    /// Returns whether a share stays within its fraction of a rate. Refused requests count too, so
    /// a program that retries in a loop is never modest.
    fn is_modest(&self, share: Bucket, interval: Duration) -> bool {
        let step = interval * MODEST_DIVISOR;
        let burst = CALLER_BURST * MODEST_DIVISOR;
        self.with_bucket(share, |until, now| {
            let next = now.max(*until) + step;
            *until = next.min(now + burst);
            next - now <= burst
        })
    }

    /// Counts a request, unless that would exceed one in each `interval` by more than `burst`.
    fn take(&self, bucket: Bucket, interval: Duration, burst: Duration) -> bool {
        self.with_bucket(bucket, |until, now| {
            let next = now.max(*until) + interval;
            let is_admitted = next - now <= burst.max(interval);
            if is_admitted {
                *until = next;
            }
            is_admitted
        })
    }

    fn with_bucket(
        &self,
        bucket: Bucket,
        count: impl FnOnce(&mut Instant, Instant) -> bool,
    ) -> bool {
        let mut all = lock(&self.used_until);
        let now = Instant::now();
        if all.len() == all.capacity() {
            // A bucket whose time has passed equals a new one, so only recent callers are kept.
            all.retain(|_, until| *until > now);
        }
        count(all.entry(bucket).or_insert(now), now)
    }
}

fn exceeded(detail: &str) -> NodeError {
    ErrorKind::RateLimited.error(&format!(": {detail}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::limits::{EACH, Rates};

    fn work(purpose: Purpose, service: Option<&str>) -> Work {
        let service = service.map(str::to_owned);
        Work { purpose, service }
    }

    fn admitted(limiter: &Limiter, limits: &Limits, token: &str, class: Class) -> usize {
        let caller = Sender::new(token, "web1");
        (0..1_000)
            .filter(|_| {
                limiter
                    .admit(class, &work(Purpose::Keys, None), limits, caller)
                    .is_ok()
            })
            .count()
    }

    #[tokio::test(start_paused = true)]
    async fn loops_under_a_node_rate_leave_room_for_other_tokens_health_and_services() {
        let reads = NonZeroU32::new(20);
        let writes = None;
        let rate = ((Subject::Node, "web1".to_owned()), Rates { reads, writes });
        let limits = Limits {
            rates: std::sync::Arc::new([rate].into()),
            ..Limits::default()
        };
        let limiter = Limiter::default();
        let admits = |token, work: Work| {
            let caller = Sender::new(token, "web1");
            limiter.admit(Class::Read, &work, &limits, caller).is_ok()
        };
        let mut total = 0;
        for ms in (0..50_000).step_by(10) {
            let loops = ["a", "b", "c", "d", "e", "f"].into_iter();
            total += loops
                .filter(|token| admits(token, work(Purpose::Other, Some("db"))))
                .count();
            // The loops have used up their shares after the first seconds.
            if ms >= 2_000 && ms % 500 == 0 {
                assert!(admits("a", work(Purpose::Other, Some("web"))), "at {ms} ms");
                assert!(admits("a", work(Purpose::Health, None)), "at {ms} ms");
                assert!(admits("quiet", work(Purpose::Other, None)), "at {ms} ms");
                total += 3;
            }
            tokio::time::advance(Duration::from_millis(10)).await;
        }
        assert!((1_015..=1_020).contains(&total), "{total}");
    }

    #[tokio::test(start_paused = true)]
    async fn loop_under_a_token_rate_leaves_room_for_other_nodes_and_for_removals() {
        let reads = None;
        let writes = NonZeroU32::new(20);
        let rate = ((Subject::Token, "a".to_owned()), Rates { reads, writes });
        let limits = Limits {
            rates: std::sync::Arc::new([rate].into()),
            ..Limits::default()
        };
        let limiter = Limiter::default();
        let admits = |node, purpose| {
            let work = work(purpose, None);
            limiter
                .admit(Class::Write, &work, &limits, Sender::new("a", node))
                .is_ok()
        };
        while admits("web1", Purpose::Health) {}
        assert!(admits("web2", Purpose::Health));
        assert!((0..100).all(|_| admits("web1", Purpose::Removal)));
    }

    #[tokio::test(start_paused = true)]
    async fn each_token_has_its_own_rate_and_its_refusals_cost_others_nothing() {
        let writes = |name: &str, rate| {
            let reads = None;
            let writes = NonZeroU32::new(rate);
            ((Subject::Token, name.to_owned()), Rates { reads, writes })
        };
        let limits = Limits {
            rates: std::sync::Arc::new([writes(EACH, 10), writes("large", 50)].into()),
            ..Limits::default()
        };
        let limiter = Limiter::default();
        limiter.configure(RateConfig {
            mode: RateMode::Enforcing,
            write_rate: "8".parse().ok(),
            ..RateConfig::default()
        });
        let count = |token, class| admitted(&limiter, &limits, token, class);
        assert_eq!(
            ["a", "b", "large"].map(|token| count(token, Class::Write)),
            [10, 10, 50]
        );
        assert_eq!(
            count("", Class::Write),
            10,
            "the rest of the server's burst"
        );
        assert_eq!(count("a", Class::Read), 1_000);
        tokio::time::advance(Duration::from_millis(500)).await;
        assert_eq!(count("a", Class::Write), 4);
    }
}
