//! The limit on all connections to the API. A few are kept spare, so that an agent whose connections
//! are all taken can still tell why, answer its probes, and keep sessions and checks alive.

use std::sync::Arc;
use std::time::Duration;

use axum::http::Request;
use quorate_api::overloaded;
use quorate_base::host::{OldestFirst, connection_limit};
use quorate_base::types::Warning;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::endpoints::Vital;
use super::listener::Origin;
use super::path::route;
use super::reply::Refusal;

/// Maximum number of open HTTP connections. The limit is also capped at a third of the process's
/// file descriptor limit.
///
/// The number is high because each blocking query holds a connection, and a proxy may watch
/// thousands of services.
const CONNECTIONS_MAX: usize = 50_000;
/// How many of them are spare. Chosen: each serves one short request.
const SPARE_MAX: usize = 8;
/// How many more are spare for addresses that have too many without a request.
const OVERFLOW_MAX: usize = 256;
/// How long a spare connection may wait for its request. Clients send it at once.
pub(super) const SPARE_HEADER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a spare connection lasts. Longer than an agent waits for a leader by default.
pub(super) const SPARE_TIMEOUT: Duration = Duration::from_secs(10);

/// The right to serve one connection.
#[derive(Debug)]
pub(super) struct Slot {
    _permit: OwnedSemaphorePermit,
    /// If set, the connection gets one response, which may be [a refusal](Slots::admit).
    pub(super) is_spare: bool,
}

/// The limit because of which a connection gets only one response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exceeded {
    Total,
    PerClient,
}

#[derive(Debug)]
pub(super) struct Slots {
    regular: Arc<Semaphore>,
    spare: Arc<Semaphore>,
    /// How many spare connections are left for clients on this machine.
    local: usize,
    /// [`OVERFLOW_MAX`], or fewer if the API takes few connections.
    overflow: usize,
    /// Bounds the requests of clients at their limit that are not vital.
    ordinary: Arc<Semaphore>,
    /// The limit in words.
    pub(super) limit: String,
    /// Which limit a connection has met last.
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
        let (spare, overflow) = (SPARE_MAX.min(count / 4), OVERFLOW_MAX.min(count / 8));
        Self {
            regular: Arc::new(Semaphore::new(count - spare)),
            spare: Arc::new(Semaphore::new(spare)),
            local: spare / 2,
            overflow,
            ordinary: Arc::new(Semaphore::new(overflow / 4)),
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
        let is_local = origin.ip.is_none_or(|ip| ip.to_canonical().is_loopback());
        if !is_local && self.spare.available_permits() <= self.local {
            return None;
        }
        take(&self.spare, true)
    }

    /// An empty list for the spare connections of one listener.
    pub(super) fn spare_list(&self) -> OldestFirst {
        OldestFirst::new(self.overflow.max(SPARE_MAX))
    }

    /// Decides on a request beyond a limit. Hold the result until the request is answered.
    pub(super) fn admit<T>(
        &self,
        exceeded: Exceeded,
        request: &Request<T>,
    ) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
        if is_vital(request) {
            return Ok(None);
        } else if exceeded == Exceeded::Total {
            return Err(overloaded(&format!(
                "its HTTP API takes {} (rule: connections)",
                self.limit
            ))
            .into());
        }
        let permit = Arc::clone(&self.ordinary).try_acquire_owned().ok();
        let permit = permit.filter(|_| !may_last(request)).map(Some);
        permit.ok_or_else(|| {
            Refusal::over_limit("too many connections from this address (rule: connections)")
        })
    }
}

/// Whether a request may take longer than a spare connection lasts.
fn may_last<T>(request: &Request<T>) -> bool {
    let query = request.uri().query().unwrap_or_default();
    let mut parameters = form_urlencoded::parse(query.as_bytes());
    let path = request.uri().path().strip_prefix("/v1/");
    parameters.any(|(name, value)| name == "index" && value != "0" || name == "hash")
        || matches!(
            path,
            Some("snapshot" | "agent/monitor" | "agent/metrics/stream" | "agent/leave")
        )
}

fn is_vital<T>(request: &Request<T>) -> bool {
    let Some((endpoint, _)) = route(request.method(), request.uri().path()) else {
        return false;
    };
    let is_write = !request.method().is_safe();
    match endpoint.vital {
        Vital::Never => false,
        Vital::Always => true,
        Vital::Writes => is_write,
        Vital::WritesWith(names) => {
            let query = request.uri().query().unwrap_or_default();
            let mut parameters = form_urlencoded::parse(query.as_bytes());
            is_write && parameters.any(|(name, _)| names.contains(&name.as_ref()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_spare_connections_are_kept_for_this_machine() {
        let slots = Slots::new(16, String::new());
        let take_all = |ip: [u8; 4]| -> Vec<Slot> {
            let origin = Origin {
                ip: Some(ip.into()),
                ..Origin::LOCAL
            };
            std::iter::from_fn(|| slots.take(origin)).collect()
        };
        let (remote, local) = (take_all([192, 0, 2, 1]), take_all([127, 0, 0, 1]));
        let spare = |taken: &[Slot]| taken.iter().filter(|slot| slot.is_spare).count();
        assert_eq!([remote.len(), spare(&remote), spare(&local)], [14, 2, 2]);
    }

    #[test]
    fn full_api_admits_repairs_but_nothing_new() {
        let slots = Slots::new(CONNECTIONS_MAX, String::new());
        for (method, path, is_admitted) in [
            ("PUT", "/v1/agent/maintenance?enable=true", true),
            ("DELETE", "/v1/acl/token/a", true),
            ("GET", "/v1/acl/token/a", false),
            ("PUT", "/v1/kv/a?release=b", true),
            ("DELETE", "/v1/kv/a?recurse", true),
            ("GET", "/v1/kv/a?recurse", false),
            ("PUT", "/v1/agent/service/deregister/a", true),
            ("PUT", "/v1/agent/service/register", false),
        ] {
            let request = Request::builder().method(method).uri(path);
            let admitted = slots.admit(Exceeded::Total, &request.body(()).unwrap());
            assert_eq!(admitted.is_ok(), is_admitted, "{method} {path}");
        }
    }

    #[test]
    fn ordinary_requests_leave_spare_connections_for_renewals() {
        let slots = Slots::new(CONNECTIONS_MAX, String::new());
        let put = |path| slots.admit(Exceeded::PerClient, &Request::put(path).body(()).unwrap());
        let writes = std::iter::from_fn(|| put("/v1/kv/a").ok());
        let held: Vec<_> = writes.take(OVERFLOW_MAX).collect();
        assert_eq!(held.len(), OVERFLOW_MAX / 4);
        put("/v1/session/renew/a").unwrap();
    }
}
