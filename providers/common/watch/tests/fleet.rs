//! Simulates many agents that start at once and share one rate-limited API. Each agent must find
//! all others quickly and with few calls.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::header::{HeaderMap, RETRY_AFTER};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::watch::Watch;
use crate::{
    About, Address, BoxFuture, Clock, Environment, FakeDns, Http, HttpError, Instance, Io, Keys,
    Kind, Lookup, Provider, Registry, Reply, Request, ResolveError, Rest, Seen,
};

/// The number of simulated agents. The fake API lists one machine for each.
const AGENTS: u32 = 200;

/// The simulated API's rate limit in calls per second, which is also its burst size.
const RATE: f64 = 20.0;

/// A provider whose list has zones.
#[derive(Debug)]
struct Fleet;

#[derive(Debug, Serialize, Deserialize)]
struct List {
    instances: Vec<IpAddr>,
    failed_zones: Vec<String>,
}

impl Provider for Fleet {
    fn name(&self) -> &'static str {
        "fleet"
    }

    fn about(&self) -> &'static About {
        &About {
            finds: "the agents of this test",
            credentials: "",
            permissions: "",
            link: "",
        }
    }

    fn keys(&self) -> Keys {
        &[]
    }

    fn read<'a>(
        &'a self,
        lookup: Lookup<'a>,
        seen: &'a mut Seen,
    ) -> BoxFuture<'a, Result<(), ResolveError>> {
        Box::pin(async move {
            let rest = Rest::open(lookup, "https://api.example").await?;
            let list: List = rest.get("list", "list").json().await?;
            for ip in list.instances {
                seen.add(Instance::from_call("list").with_address(Address::of(ip)));
            }
            for zone in list.failed_zones {
                let error = rest.error(Kind::Unavailable, "list");
                seen.gap(
                    format!("zone {zone}"),
                    error.with("reply", "the zone failed"),
                );
            }
            Ok(())
        })
    }
}

/// The state of the simulated API.
#[derive(Debug)]
struct Api {
    /// The number of tokens in the rate limiter's bucket at the instant `counted`. Each API call
    /// takes one token.
    tokens: f64,
    counted: Instant,
    /// Calls that were answered.
    served: usize,
    throttled: usize,
    calls: BTreeMap<u32, usize>,
}

/// How the API reacts to a call.
enum Reaction {
    Throttle,
    Hang,
    Busy,
    FailAZone,
    Answer,
}

fn judge(api: &mut Api, agent: u32) -> Reaction {
    let now = Instant::now();
    let fresh = now.duration_since(api.counted).as_secs_f64() * RATE;
    (api.tokens, api.counted) = ((api.tokens + fresh).min(RATE), now);
    *api.calls.entry(agent).or_default() += 1;
    if api.tokens < 1.0 {
        api.throttled += 1;
        return Reaction::Throttle;
    }
    api.tokens -= 1.0;
    api.served += 1;
    match api.served {
        10 => Reaction::Hang,
        50 => Reaction::Busy,
        100 => Reaction::FailAZone,
        _ => Reaction::Answer,
    }
}

fn instances() -> Vec<IpAddr> {
    let first = u32::from(Ipv4Addr::new(10, 1, 0, 0));
    (0..AGENTS)
        .map(|agent| IpAddr::V4(Ipv4Addr::from(first + agent)))
        .collect()
}

/// The network and the clock of one agent, in simulated time.
#[derive(Debug, Clone)]
struct Machine {
    number: u32,
    api: Arc<Mutex<Api>>,
    start: Instant,
}

impl Http for Machine {
    fn send(&self, _request: Request) -> BoxFuture<'_, Result<Reply, HttpError>> {
        let mut list = List {
            instances: instances(),
            failed_zones: Vec::new(),
        };
        let retry_after = |seconds: u16| HeaderMap::from_iter([(RETRY_AFTER, seconds.into())]);
        let (status, headers) = match judge(&mut self.api.lock().unwrap(), self.number) {
            Reaction::Throttle => (429, retry_after(1)),
            Reaction::Busy => (503, retry_after(3)),
            Reaction::Hang => return Box::pin(std::future::pending()),
            Reaction::FailAZone => {
                list.instances.truncate(100);
                list.failed_zones.push("b".to_owned());
                (200, HeaderMap::new())
            }
            Reaction::Answer => (200, HeaderMap::new()),
        };
        let body = if status == 200 {
            serde_json::to_vec(&list).unwrap()
        } else {
            Vec::new()
        };
        Box::pin(std::future::ready(Ok(Reply {
            status,
            headers,
            body,
        })))
    }
}

impl Clock for Machine {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH + self.elapsed()
    }

    fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(pause))
    }

    /// Pseudo-random, so that every run is the same.
    fn chance(&self) -> f64 {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let bits = hasher.hash_one((self.number, self.elapsed()));
        f64::from(u16::try_from(bits % 1_001).unwrap()) / 1_000.0
    }
}

/// Returns when the agent knows all others.
async fn agent(number: u32, api: Arc<Mutex<Api>>, start: Instant) -> Duration {
    let machine = Machine { number, api, start };
    // The agents start evenly within one second.
    machine.sleep(Duration::from_millis(5) * number).await;
    let io = Io::new(Environment::fixed([]), FakeDns::default())
        .with_http(machine.clone())
        .with_clock(machine);
    let registry = Registry::empty().with(&Fleet);
    let query = registry.parse("provider=fleet").unwrap();
    let mut watch = Watch::new(io)
        .with_registry(registry)
        .with_query(query)
        .start();
    loop {
        let update = watch.next().await.unwrap();
        if !update.is_old() && update.contacts.len() == instances().len() {
            return start.elapsed();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn throttled_fleet_resolves_within_a_minute() {
    let api = Arc::new(Mutex::new(Api {
        tokens: RATE,
        counted: Instant::now(),
        served: 0,
        throttled: 0,
        calls: BTreeMap::new(),
    }));
    let start = Instant::now();
    let agents = (0..AGENTS).map(|number| tokio::spawn(agent(number, Arc::clone(&api), start)));
    let agents: Vec<_> = agents.collect();
    let mut times = Vec::new();
    for agent in agents {
        times.push(agent.await.unwrap());
    }
    times.sort_unstable();
    let api = api.lock().unwrap();
    let calls: Vec<usize> = api.calls.values().copied().collect();
    let most = calls.iter().max().copied().unwrap_or_default();
    let by = |calls_each: usize| calls.iter().filter(|calls| **calls == calls_each).count();
    println!(
        "all know all after {:?} (half of them after {:?}); {} calls, {} throttled; agents with 1 to 5 calls: {:?}",
        times[times.len() - 1],
        times[times.len() / 2],
        calls.iter().sum::<usize>(),
        api.throttled,
        [by(1), by(2), by(3), by(4), by(5)]
    );
    assert_eq!(calls.len(), 200);
    assert!(times[times.len() - 1] < Duration::from_mins(1), "{times:?}");
    assert!(most < 5, "{most} calls");
}
