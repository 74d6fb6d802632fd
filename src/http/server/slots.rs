//! The limit on all connections to the API. A few are kept spare, so that an agent whose connections
//! are all taken can still tell why, and answer its probes.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, Request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::listener::Origin;
use super::reply::Refusal;
use crate::host::connection_limit;
use crate::why::Warning;

/// Maximum number of open HTTP connections. The limit is also capped at a third of the process's
/// file descriptor limit.
///
/// The number is high because each blocking query holds a connection, and a proxy may watch
/// thousands of services.
const CONNECTIONS_MAX: usize = 50_000;
/// How many of them are spare. Chosen: each serves one short request.
const SPARE_MAX: usize = 8;
/// How long a spare connection may wait for its request. Clients send it at once.
pub(super) const SPARE_HEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a spare connection lasts. Longer than an agent waits for a leader by default.
pub(super) const SPARE_TIMEOUT: Duration = Duration::from_secs(10);

/// The right to serve one connection.
#[derive(Debug)]
pub(super) struct Slot {
    _permit: OwnedSemaphorePermit,
    /// If set, the connection gets one response, and only a diagnosis succeeds.
    pub(super) is_spare: bool,
}

#[derive(Debug)]
pub(super) struct Slots {
    regular: Arc<Semaphore>,
    spare: Arc<Semaphore>,
    /// How many spare connections are left for clients on this machine.
    local: usize,
    /// The limit in words.
    pub(super) limit: String,
    /// Why the latest connection was turned away.
    pub(super) refusals: watch::Sender<Option<Warning>>,
}

impl Default for Slots {
    fn default() -> Self {
        let (count, limit) = connection_limit(CONNECTIONS_MAX, 1);
        Self::new(count, limit)
    }
}

impl Slots {
    pub(super) fn new(count: usize, limit: String) -> Self {
        let spare = SPARE_MAX.min(count / 4);
        Self {
            regular: Arc::new(Semaphore::new(count - spare)),
            spare: Arc::new(Semaphore::new(spare)),
            local: spare / 2,
            limit,
            refusals: watch::Sender::default(),
        }
    }

    /// A slot for a new connection; `None` if it must be closed.
    pub(super) fn take(&self, origin: Origin) -> Option<Slot> {
        let take = |pool: &Arc<Semaphore>, is_spare| {
            let permit = Arc::clone(pool).try_acquire_owned().ok()?;
            Some(Slot {
                _permit: permit,
                is_spare,
            })
        };
        if let Some(slot) = take(&self.regular, false) {
            return Some(slot);
        }
        self.refusals.send_replace(Some(Warning::new(
            format!("the HTTP API is full: it takes {}", self.limit),
            "Find the clients that hold the connections (`ss -tnp`). If the limit of open files is \
             the cause, raise it (systemd: LimitNOFILE) and restart the agent.",
        )));
        let is_local = origin.0.is_none_or(|ip| ip.to_canonical().is_loopback());
        if !is_local && self.spare.available_permits() <= self.local {
            return None;
        }
        take(&self.spare, true)
    }

    /// Refuses a request on a spare connection, unless it asks about the agent's condition.
    pub(super) fn refuse<T>(&self, request: &Request<T>) -> Option<Refusal> {
        let path = request.uri().path();
        let is_diagnosis = path.starts_with("/v1/status/")
            || matches!(
                path,
                "/v1/agent/why" | "/v1/agent/self" | "/v1/agent/metrics" | "/v1/operator/why"
            );
        (!is_diagnosis || request.method() != Method::GET).then(|| {
            let why = format!("its HTTP API takes {}", self.limit);
            crate::api::overloaded(&why).into()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_spare_connections_are_kept_for_this_machine() {
        let slots = Slots::new(16, String::new());
        let take_all = |ip: [u8; 4]| -> Vec<Slot> {
            std::iter::from_fn(|| slots.take(Origin(Some(ip.into())))).collect()
        };
        let (remote, local) = (take_all([192, 0, 2, 1]), take_all([127, 0, 0, 1]));
        let spare = |taken: &[Slot]| taken.iter().filter(|slot| slot.is_spare).count();
        assert_eq!([remote.len(), spare(&remote), spare(&local)], [14, 2, 2]);
    }
}
