//! A simulated cloud API. It imitates Hetzner's server list, one of the simplest, and lists the
//! servers that are currently visible to the calling computer. At times it throttles. It is also
//! the metadata service of a machine that has an identity.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_discovery::{Http, HttpError, Request};
use quorate_providers::{BoxFuture, Reply};
use rand::RngExt as _;
use tokio::time::sleep;

use crate::net::Net;
use crate::platform::{self, Platform};
use crate::store::{self, Store};

/// The `retry_join` entry for this API.
pub const JOIN: &str = "provider=hetzner api_token=simulated";

/// The API's latency, in milliseconds.
const THINKS_MS: std::ops::RangeInclusive<u64> = 50..=500;

/// The quota of EC2: one call in this many milliseconds, and a hundred at once.
const CALL_MS: u64 = 50;
const BURST: u64 = 100;

/// The calls of all computers, and their shared quota.
#[derive(Debug, Default)]
pub struct Quota {
    /// Whether the quota is that of EC2. Otherwise there is none.
    pub is_limited: bool,
    /// The caller of each call, including those that were refused.
    pub calls: Vec<IpAddr>,
    /// When the calls so far will have been paid for.
    paid_at: u64,
    /// The calls of each client from its first throttled one on, until it has a leader or restarts.
    since_throttled: BTreeMap<IpAddr, Vec<Call>>,
}

#[derive(Debug)]
struct Call {
    at: u64,
    was_throttled: bool,
}

impl Quota {
    /// Whether the next call would be refused.
    pub const fn is_spent(&self, now: u64) -> bool {
        self.is_limited && self.paid_at >= now + BURST * CALL_MS
    }

    /// Until when a client may leave the API alone if all is well from `since` on: the longest of the
    /// documented pauses, after its last call until then, or after a later one that was throttled.
    pub fn paused_until(&self, client: IpAddr, since: u64) -> u64 {
        let (mut throttled, mut until) = (0, 0);
        for call in self.since_throttled.get(&client).into_iter().flatten() {
            throttled += usize::from(call.was_throttled);
            if call.at <= since || call.was_throttled {
                until = call.at + if throttled == 1 { 125_000 } else { 480_000 };
            }
        }
        until
    }

    /// Notes that a client has a leader or has restarted, and so has no pause to keep.
    pub fn forget_throttling(&mut self, client: IpAddr) {
        self.since_throttled.remove(&client);
    }

    fn count(&mut self, from: IpAddr, now: u64, was_throttled: bool) {
        self.calls.push(from);
        if was_throttled || self.since_throttled.contains_key(&from) {
            let calls = self.since_throttled.entry(from).or_default();
            calls.push(Call {
                at: now,
                was_throttled,
            });
        }
        if !self.is_spent(now) {
            self.paid_at = self.paid_at.max(now) + CALL_MS;
        }
    }
}

/// The API, asked from one address.
#[derive(Debug)]
pub struct Cloud {
    net: Net,
    ip: IpAddr,
    identity: Option<Identity>,
    store: Store,
}

/// A platform, and the number of a machine there.
pub type Identity = (Arc<Platform>, usize);

impl Cloud {
    /// The API as an address sees it.
    pub fn new(net: Net, ip: IpAddr, identity: Option<Identity>, store: Store) -> Self {
        Self {
            net,
            ip,
            identity,
            store,
        }
    }
}

impl Http for Cloud {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        Box::pin(async move {
            if request.url.host_str() == Some(store::HOST) {
                return self.store.send(self.ip, request).await;
            } else if request.url.host_str() == Some(platform::HOST) {
                let (platform, instance) = self.identity.as_ref().unwrap();
                let mut pairs = request.url.query_pairs();
                let (_, audience) = pairs.find(|(name, _)| name == "audience").unwrap();
                let mut headers = http::HeaderMap::new();
                headers.insert("metadata-flavor", http::HeaderValue::from_static("Google"));
                let body = platform.token(*instance, &audience).into_bytes();
                return Ok(Reply {
                    status: 200,
                    headers,
                    body,
                });
            }
            let thinks = rand::rng().random_range(THINKS_MS);
            sleep(Duration::from_millis(thinks)).await;
            let (is_throttled, now) = (self.net.is_throttled(), self.net.now());
            self.net
                .quota(|quota| quota.count(self.ip, now, is_throttled));
            let pairs: BTreeMap<_, _> = request.url.query_pairs().collect();
            let (status, body) = if is_throttled {
                let error = r#"{"error":{"code":"rate_limit_exceeded","message":"limit reached"}}"#;
                (429, error.to_owned())
            } else if crate::discovery::lookup_fails(&self.net, self.ip).await {
                (503, String::new())
            } else if pairs
                .get("label_selector")
                .is_some_and(|label| label == "web")
            {
                let number = pairs.get("page").map_or(1, |page| page.parse().unwrap());
                let page = self.net.lookups(|lookups| lookups.group.page(number));
                page.map_or((503, String::new()), |page| (200, page.to_string()))
            } else if request.url.path() == "/v1/servers" {
                (200, page(&self.net.view(self.ip)))
            } else {
                (404, String::new())
            };
            Ok(Reply {
                status,
                headers: Default::default(),
                body: body.into_bytes(),
            })
        })
    }
}

/// A single-page response that lists all servers.
fn page(servers: &[IpAddr]) -> String {
    let mut list = String::new();
    for (id, ip) in (1..).zip(servers) {
        let comma = if id > 1 { "," } else { "" };
        write!(
            list,
            r#"{comma}{{"id":{id},"name":"s{id}","status":"running","private_net":[{{"network":1,"ip":"{ip}"}}]}}"#
        )
        .unwrap();
    }
    format!(r#"{{"servers":[{list}],"meta":{{"pagination":{{"next_page":null}}}}}}"#)
}
