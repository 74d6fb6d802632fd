//! Compares this machine's clock with those of the servers: tells [`Clock`] the
//! time of the other voters, and warns of clocks that disagree.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::warnings::{PROBE_INTERVAL, Warnings};
use quorate_base::host::{CLOCK_TOLERANCE_MS, Clock, sleep_to_tick};
use quorate_base::log::warn;
use quorate_base::types::{Warning, WarningCode, short_list};
use quorate_cluster::Cluster;
use quorate_raft::Status;
use quorate_server::protocol::{Time, call};
use tokio::time::Instant;

/// A client asks its own server this rarely, because there may be thousands. It also asks when its own
/// clock has jumped.
const CLIENT_EVERY: Duration = Duration::from_mins(5);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub async fn run(cluster: Cluster, clock: Arc<Clock>, warnings: Warnings) {
    let name = cluster.gossip.own().name;
    let clocks = Clocks {
        cluster: &cluster,
        clock: &clock,
        name: name.as_str(),
    };
    let mut last = clocks.own_origin();
    let mut due = Instant::now();
    loop {
        let own = clocks.own_origin();
        if let Some(detail) = difference(own, std::mem::replace(&mut last, own)) {
            warn!(target: "agent", detail = format!("it is {detail} where it was"), "the clock has jumped");
            due = Instant::now();
        }
        if let Some(raft) = cluster.raft() {
            let warning = clocks.compare_with_voters(&raft.status()).await;
            warnings.set(WarningCode::WrongClock, warning);
        } else if Instant::now() >= due
            && let Some(server) = cluster.peers.table(|table, _| table.servers().next())
        {
            let asking = clocks.ask_origin(server.addr, |time| time.agreed_ms);
            if let Some(agreed) = asking.await {
                warnings.set(WarningCode::WrongClock, clocks.check_own_clock(agreed));
            }
            due = Instant::now() + CLIENT_EVERY.mul_f64(rand::random_range(0.75..=1.0));
        }
        sleep_to_tick(PROBE_INTERVAL).await;
    }
}

struct Clocks<'a> {
    cluster: &'a Cluster,
    clock: &'a Clock,
    /// This agent's name.
    name: &'a str,
}

impl Clocks<'_> {
    fn own_origin(&self) -> u64 {
        self.clock.origin(self.clock.wall_ms())
    }

    async fn ask_origin(&self, server: SocketAddr, of: fn(Time) -> u64) -> Option<u64> {
        let asked = Instant::now();
        let time = call::time()
            .send(self.cluster.router.pool(), server, TIMEOUT)
            .await;
        // If this process was paused meanwhile, the answer is old.
        if asked.elapsed() >= PROBE_INTERVAL {
            return None;
        }
        let time = time.ok()?;
        Some(self.clock.origin(of(time)))
    }

    async fn compare_with_voters(&self, status: &Status) -> Option<Warning> {
        status.peer(status.id)?;
        let others = || status.voters().filter(|voter| voter.id != status.id);
        let asked =
            others().map(|server| self.ask_origin(server.peer.rpc_addr, |time| time.wall_ms));
        let origins = join_all(asked).await;
        self.clock.set_voters(origins.clone());
        let agreed = self.clock.origin(self.clock.now_ms());
        self.check_own_clock(agreed).or_else(|| {
            let mut known = others().zip(origins);
            let (name, how) = known.find_map(|(server, origin)| {
                Some((&server.peer.name, difference(origin?, agreed)?))
            })?;
            let own = self.name;
            let line = format!("the clock of {name} is {how} that of {own}");
            Some(Warning::new(line, advice(&short_list([name, own]))))
        })
    }

    fn check_own_clock(&self, agreed: u64) -> Option<Warning> {
        let name = self.name;
        let how = difference(self.own_origin(), agreed)?;
        let line = format!("the clock of {name} is {how} the servers' time");
        Some(Warning::new(line, advice(name)))
    }
}

pub fn advice(names: &str) -> String {
    format!("Check the time on {names} (`date -u`), and keep it right with NTP.")
}

/// How a clock differs from another, if they disagree. It is rounded so that the words stay the same.
pub fn difference(one: u64, other: u64) -> Option<String> {
    let apart_ms = one.abs_diff(other);
    let minutes = apart_ms.saturating_add(30_000) / 60_000;
    let amount = match minutes {
        0..120 => format!("{minutes} min"),
        120..2_880 => format!("{} h", (minutes + 30) / 60),
        _ => format!("{} days", (minutes + 720) / 1_440),
    };
    let side = if one > other { "ahead of" } else { "behind" };
    (apart_ms > CLOCK_TOLERANCE_MS).then(|| format!("{amount} {side}"))
}
