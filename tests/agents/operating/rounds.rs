//! All servers are replaced in rounds, as a platform does with machines, without any operator
//! command.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{Agent, SOON, World, assert_time, eventually, vote};

pub(crate) const SERVERS: u8 = 5;

/// A short hold time, so that requests without a leader fail soon.
pub(crate) const HOLD: &str = "-hcl=performance { rpc_hold_timeout = \"2s\" }";

fn flags(world: &World, known: &[u8]) -> Vec<String> {
    let mut flags = vec![
        "-server".to_owned(),
        format!("-bootstrap-expect={SERVERS}"),
        SOON.to_owned(),
        HOLD.to_owned(),
    ];
    flags.extend(world.list(known.iter().copied()));
    flags
}

fn start(world: &World, n: u8, known: &[u8]) -> Agent {
    let flags = flags(world, known);
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    world.agent(n, &flags)
}

/// The longest time without an acknowledged write. If a write fails, the next one goes to the next
/// server.
async fn longest_gap(through: &[&Agent], end: &Cell<bool>) -> Duration {
    let (mut gap, mut last) = (Duration::ZERO, Instant::now());
    for n in 0.. {
        let agent = through[n % through.len()];
        if agent.try_put("/v1/kv/during", &n.to_string()).await == Some(200) {
            gap = gap.max(last.elapsed());
            last = Instant::now();
        }
        if end.get() {
            break;
        }
    }
    gap.max(last.elapsed())
}

/// Autopilot's health report, once it says that all servers are healthy.
async fn healthy(at: &Agent) -> Value {
    eventually("every server is healthy", || async {
        let (status, body) = at.try_get("/v1/operator/autopilot/health").await?;
        (status == 200).then(|| serde_json::from_str(&body).unwrap())
    })
    .await
}

/// Waits until the leader reports, in `info` and in its metrics, that five servers vote and two may
/// fail.
pub(crate) async fn tolerate_two(servers: &[Agent]) {
    let values = [
        ("failure_tolerance", 2),
        ("healthy_voters", 5),
        ("voters", 5),
    ];
    eventually("five vote and two may fail", || async {
        let leader = servers[0].leader().await;
        let leads = |server: &&Agent| leader == format!("{}:8300", server.addr());
        let leader = servers.iter().find(leads)?;
        let (_, metrics) = leader
            .try_get("/v1/agent/metrics?format=prometheus")
            .await?;
        for (name, value) in values {
            let shown = format!("quorate_autopilot_{name} {value}\n");
            let told = leader.stat("autopilot", name).await;
            if told != value.to_string() || !metrics.contains(&shown) {
                return None;
            }
        }
        Some(())
    })
    .await;
}

/// Kills the first two servers and starts two empty ones, whose join lists have the remaining
/// servers and themselves. No server may be without a leader for 10 s.
pub(crate) async fn round(
    servers: &mut Vec<Agent>,
    number: u8,
    start: impl FnOnce(&[u8], [u8; 2]) -> [Agent; 2],
) {
    let mut lost: Vec<Agent> = servers.drain(..2).collect();
    let rest: Vec<&Agent> = servers.iter().collect();
    let end = Cell::new(false);
    let replace = async {
        for server in &mut lost {
            server.kill().await;
        }
        let known: Vec<u8> = rest
            .iter()
            .map(|server| server.addr().octets()[3])
            .collect();
        let first = SERVERS + 1 + 2 * number;
        let new = start(&known, [first, first + 1]);
        let all: Vec<&Agent> = rest.iter().copied().chain(&new).collect();
        vote(&all).await;
        end.set(true);
        new
    };
    let (gap, new) = futures_util::future::join(longest_gap(&rest, &end), replace).await;
    servers.extend(new);
    println!("round {number}: no leader for {gap:?}");
    assert_time(gap, Duration::from_secs(10));
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn rolling_replacement_of_five_needs_no_operator() {
    let world = World::new();
    let known: Vec<u8> = (1..=SERVERS).collect();
    let mut servers: Vec<Agent> = known.iter().map(|n| start(&world, *n, &known)).collect();
    servers[0].write("before", "1").await;
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    for number in 0..3 {
        let new = |known: &[u8], numbers: [u8; 2]| numbers.map(|n| start(&world, n, known));
        round(&mut servers, number, new).await;
    }
    let health = healthy(&servers[0]).await;
    assert_eq!(health["FailureTolerance"], 2, "{health}");
    tolerate_two(&servers).await;
    assert_eq!(
        health["Servers"].as_array().map(Vec::len),
        Some(5),
        "{health}"
    );
    assert_eq!(servers[4].read("before").await, (200, "1".to_owned()));

    // By now, all addresses in the join lists of the oldest servers are dead.
    shrink(&mut servers).await;
}

/// Kills servers until two are left, and checks that writes fail. Writes must succeed again once a
/// third is back.
pub(crate) async fn shrink(servers: &mut [Agent]) {
    let (rest, failing) = servers.split_at_mut(2);
    for (dead, server) in failing.iter_mut().enumerate() {
        server.kill().await;
        if dead < 2 {
            rest[0].write(&format!("without/{dead}"), "1").await;
            eventually("its end is known", || async {
                let (_, body) = rest[0].try_get("/v1/operator/autopilot/health").await?;
                let health: Value = serde_json::from_str(&body).ok()?;
                let tolerance = u64::try_from(1 - dead).unwrap();
                (health["FailureTolerance"] == tolerance).then_some(())
            })
            .await;
        }
    }
    for server in rest.iter() {
        let status = server.try_put("/v1/kv/with/two", "1").await;
        assert_ne!(status, Some(200), "two of five acknowledged a write");
    }
    let alive: Vec<&Agent> = rest.iter().collect();
    for server in alive {
        let configuration = server.stat("raft", "latest_configuration").await;
        let voters = configuration.matches("Suffrage:Voter").count();
        assert_eq!(voters, 5, "{configuration}");
    }
    failing[0].restart();
    rest[1].write("with/three", "1").await;
}
