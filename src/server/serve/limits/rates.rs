//! Limits the rate of requests: of one token or node, of all that a server answers, and of all that
//! a client sends.

use std::sync::Mutex;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::{NodeError, Refusals};
use quorate_base::host::lock;
use quorate_base::telemetry::series;
use quorate_config::{RateConfig, RateMode};
use quorate_state::State;
use quorate_state::limits::bucket::{Buckets, Rate};
use quorate_state::limits::{Caller, CallerId, Class, Rule};
use quorate_state::operator_limits::{Limits, Subject};
use tokio::time::Instant;

use super::{class_of, is_shared};
use crate::protocol::Request;

/// A token or node may send in one burst as many requests as its rate allows in this time.
const CALLER_BURST: Duration = Duration::from_secs(1);
/// The burst time for `limits.request_limits`, as in Consul.
const SERVER_BURST: Duration = Duration::from_secs(10);

/// Whose requests share a rate.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Bucket {
    Client,
    Server { is_write: bool },
    Caller { id: CallerId, is_write: bool },
}

/// Each rate has a second bucket for health, so that a loop cannot keep a failed service in DNS.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Key {
    Health(Bucket),
    Other(Bucket),
}

/// The rates at one agent.
#[derive(Debug)]
pub struct Limiter {
    config: ArcSwap<RateConfig>,
    buckets: Mutex<Buckets<Key>>,
    began: Instant,
    refusals: Refusals,
}

impl Limiter {
    pub fn new(refusals: Refusals) -> Self {
        Self {
            config: ArcSwap::default(),
            buckets: Buckets::new().into(),
            began: Instant::now(),
            refusals,
        }
    }

    /// Takes the settings, at the start and after a reload.
    pub fn configure(&self, config: RateConfig) {
        self.config.store(config.into());
    }

    /// Applies `limits.rpc_rate` to a request that a client is about to send.
    pub fn admit_own(&self, request: &Request) -> Result<(), NodeError> {
        let config = self.config.load();
        let Some(rate) = config.rpc_rate else {
            return Ok(());
        };
        let interval = rate.interval();
        let burst = interval.saturating_mul(config.rpc_max_burst);
        let class = class_of(request, None);
        if self.take(Bucket::Client, class, Rate { interval, burst }) {
            return Ok(());
        }
        series::CLIENT_RPC_EXCEEDED.count();
        let why = format!("limits.rpc_rate of this agent allows {rate} requests a second");
        Err(self.refusals.refuse(Rule::Rate, &why))
    }

    /// Whether [`Self::admit`] could limit any request.
    pub(super) fn has_rates(&self, limits: &Limits) -> bool {
        !limits.rates.is_empty() || self.config.load().mode != RateMode::Disabled
    }

    /// Applies the rates of a caller's token and node, and then those of this server. So the requests
    /// that a caller's own limit refuses cost other callers nothing.
    pub(super) fn admit(
        &self,
        caller: Caller<'_>,
        request: &Request,
        state: &State,
    ) -> Result<(), NodeError> {
        let class = class_of(request, Some(state));
        let is_write = request.is_change();
        let what = if is_write { "write" } else { "read" };
        let token = if is_shared(caller.accessor) {
            caller
        } else {
            Caller::new(caller.accessor, "")
        };
        let node = Caller::new("", caller.node);
        for (subject, noun, name, owner) in [
            (Subject::Token, "token", caller.accessor, token),
            (Subject::Node, "node", caller.node, node),
        ] {
            let rates = state.limits().rates_of(subject, name).unwrap_or_default();
            let per_second = if is_write { rates.writes } else { rates.reads };
            let Some(per_second) = per_second.filter(|_| !name.is_empty()) else {
                continue;
            };
            let rate = Rate {
                interval: Duration::from_secs(1) / per_second.get(),
                burst: CALLER_BURST,
            };
            let id = owner.id();
            if !self.take(Bucket::Caller { id, is_write }, class, rate) {
                series::RATE_LIMIT_EXCEEDED.count();
                let why = format!(
                    "the {noun} {name} may send {per_second} {what}s a second; see `quorate operator limits show`"
                );
                return Err(self.refusals.refuse(Rule::Rate, &why));
            }
        }
        let config = self.config.load();
        let per_second = if is_write {
            config.write_rate
        } else {
            config.read_rate
        };
        let Some(per_second) = per_second.filter(|_| config.mode != RateMode::Disabled) else {
            return Ok(());
        };
        let rate = Rate {
            interval: per_second.interval(),
            burst: SERVER_BURST,
        };
        if !self.take(Bucket::Server { is_write }, class, rate) {
            series::RATE_LIMIT_EXCEEDED.count();
            if config.mode == RateMode::Enforcing {
                let why = format!(
                    "limits.request_limits.{what}_rate of the server allows {per_second} {what}s a second; \
                     `quorate operator limits show` lists the callers"
                );
                return Err(self.refusals.refuse(Rule::Rate, &why));
            }
        }
        Ok(())
    }

    fn take(&self, bucket: Bucket, class: Class, rate: Rate) -> bool {
        let key = match class {
            Class::Vital => return true,
            Class::Health => Key::Health(bucket),
            Class::Record | Class::Data => Key::Other(bucket),
        };
        lock(&self.buckets).take(key, rate, self.began.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use quorate_base::types::Health;
    use quorate_state::operator_limits::{Change, EACH, Rates};
    use quorate_state::testing::{after, check, delete_tree, on_node, set};
    use quorate_state::{Command, LimitsCommand};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_token_has_its_own_rate_and_a_second_one_for_health() {
        let limit = |name: &str, rate| {
            let rates = Rates {
                reads: None,
                writes: NonZeroU32::new(rate),
            };
            Command::SetLimits(LimitsCommand(
                Change::Rates(Subject::Token, name.to_owned(), rates).into(),
            ))
        };
        let health = on_node("a", None, vec![check("c", "", Health::Warning)]);
        let state = after(&[limit(EACH, 10), limit("large", 50), health.clone()]);
        let limiter = Limiter::new(Refusals::default());
        limiter.configure(RateConfig {
            mode: RateMode::Enforcing,
            write_rate: "8".parse().ok(),
            ..RateConfig::default()
        });
        let admitted = |token, command: &Command| {
            let request = Request::Write(command.clone());
            (0..100)
                .filter(|_| {
                    limiter
                        .admit(Caller::new(token, "web1"), &request, &state)
                        .is_ok()
                })
                .count()
        };
        let key = set("a", "", None);
        assert_eq!(
            ["a", "b", "large"].map(|token| admitted(token, &key)),
            [10, 10, 50]
        );
        assert_eq!(admitted("", &key), 10, "the rest of the server's burst");
        assert_eq!(admitted("a", &health), 10);
        assert_eq!(admitted("a", &delete_tree("a")), 100);
        tokio::time::advance(Duration::from_millis(500)).await;
        assert_eq!(admitted("a", &key), 4);
    }
}
