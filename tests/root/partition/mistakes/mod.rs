//! Ordinary mistakes of an operator, each with the cause that `info -why` must name.

mod secured;
mod table;

use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use crate::support::{Agent, Net, STEADY, World, eventually};

/// How soon the cause must be named, from the fault or from the start of the agents.
const BOUND: Duration = Duration::from_secs(15);
/// The required result on an open cluster is 28 of 30. Misses are printed in any case.
const MISSES_MAX: usize = 2;
/// This many mistakes are tried at a time, each on four hosts of its own.
const LANES: u8 = 6;
/// The servers n1 to n3, and the client n4.
const ALL: [u8; 4] = [1, 2, 3, 4];

type Fault = fn(&Lane<'_>, u8);

/// One row of the table.
struct Mistake {
    name: &'static str,
    /// Changes the settings or the network before the agents start.
    before: fn(&mut Lane<'_>),
    /// Changes the network once all agents are ready. It gets the number of a follower.
    after: Option<Fault>,
    /// If set, the cluster is secured, and this is done to it once the servers are ready.
    steps: Option<secured::Steps>,
    /// Texts that the report of an agent must contain, or its output if it does not start. Agent 0
    /// is that follower, and `@n` is the address of the n-th agent.
    expected: &'static [(u8, &'static [&'static str])],
}

/// Three servers and a client before their start.
struct Lane<'a> {
    net: &'a Net,
    /// The hosts of this lane follow this one.
    offset: u8,
    world: World,
    flags: [Vec<String>; 4],
    env: [Vec<(String, String)>; 4],
    /// Whether the leader is asked to write a value of 5 kB after the fault.
    writes_large: bool,
    /// The command through which the client starts.
    wrapper: &'static [&'static str],
}

impl<'a> Lane<'a> {
    fn new(net: &'a Net, offset: u8) -> Self {
        let mut lane = Self {
            net,
            offset,
            world: World::new(),
            flags: Default::default(),
            env: Default::default(),
            writes_large: false,
            wrapper: &[],
        };
        for n in ALL {
            net.reset(offset + n);
            let addr = Net::addr(offset + n);
            net.ip_on(offset + n, &format!("addr replace {addr}/24 dev eth0"));
            let data = lane.world.path(&format!("data-{n}"));
            lane.add(
                &[n],
                &format!(
                    "agent -node=n{n} -bind=@{n} -client={}",
                    Net::api(offset + n)
                ),
            );
            lane.add(&[n], "-retry-join=@1 -retry-join=@2 -retry-join=@3");
            let flags = &mut lane.flags[usize::from(n) - 1];
            flags.extend([format!("-data-dir={}", data.display()), STEADY.to_owned()]);
        }
        lane.add(&[1, 2, 3], "-server -bootstrap-expect=3");
        lane
    }

    fn with_addresses(&self, text: &str) -> String {
        ALL.iter().fold(text.to_owned(), |text, n| {
            text.replace(&format!("@{n}"), &Net::addr(self.offset + n).to_string())
        })
    }

    fn add(&mut self, agents: &[u8], flags: &str) {
        let flags = self.with_addresses(flags);
        for n in agents {
            self.flags[usize::from(*n) - 1].extend(flags.split(' ').map(str::to_owned));
        }
    }

    /// Replaces the flags that begin with `prefix`.
    fn set(&mut self, agents: &[u8], prefix: &str, flags: &str) {
        for n in agents {
            self.flags[usize::from(*n) - 1].retain(|flag| !flag.starts_with(prefix));
        }
        if !flags.is_empty() {
            self.add(agents, flags);
        }
    }

    fn drop_port(&self, from: &[u8], to: &[u8], protocol: &str, port: u16) {
        let hosts = |agents: &[u8]| agents.iter().map(|n| self.offset + n).collect::<Vec<_>>();
        self.net.drop_port(&hosts(from), &hosts(to), protocol, port);
    }

    fn start(&self, n: u8) -> Agent {
        let at = usize::from(n) - 1;
        let mut through = self.net.through(self.offset + n);
        if n == 4 {
            through.extend(self.wrapper.iter().map(|word| (*word).to_owned()));
        }
        through.push("/usr/bin/env".to_owned());
        through.extend(
            self.env[at]
                .iter()
                .map(|(key, value)| format!("{key}={value}")),
        );
        Agent::start_through(through, Net::api(self.offset + n), self.flags[at].clone())
    }
}

/// The agent's report without its join sources, or its output if it has failed to start.
async fn report(agent: &Agent) -> String {
    let path = format!("/v1/agent/why?token={}", secured::RECOVERY);
    let Some((200, body)) = agent.try_get(&path).await else {
        return agent.log_text();
    };
    let mut report: serde_json::Value = serde_json::from_str(&body).unwrap();
    report["Sources"].take();
    report.to_string()
}

async fn ready(agent: &Agent, what: &str) {
    eventually(what, || async {
        (agent.try_get("/v1/status/ready").await?.0 == 200).then_some(())
    })
    .await;
}

/// Makes a mistake. Returns what is wrong with the reports after the time limit, if anything.
async fn try_out(mistake: &Mistake, mut lane: Lane<'_>) -> Option<String> {
    let (agents, _connections) = if let Some(steps) = mistake.steps {
        secured::play(&mut lane, mistake, steps).await
    } else {
        (mistake.before)(&mut lane);
        (ALL.map(|n| lane.start(n)).into(), Vec::new())
    };
    let mut follower = 0;
    let mut writer = None;
    if let Some(after) = mistake.after {
        for agent in &agents {
            ready(agent, mistake.name).await;
        }
        let leader = agents[0].led().await;
        let leads = |n: &u8| leader == lane.with_addresses(&format!("@{n}:8300"));
        let leader = ALL.into_iter().find(leads).unwrap();
        follower = leader % 3 + 1;
        writer = lane
            .writes_large
            .then_some(&agents[usize::from(leader) - 1]);
        after(&lane, follower);
    }
    let fault = Instant::now();
    let writing = async {
        if let Some(leader) = writer {
            leader.try_put("/v1/kv/large", &"x".repeat(5_000)).await;
        }
        std::future::pending().await
    };
    let naming = async {
        let mut tick = tokio::time::interval(Duration::from_millis(250));
        for (n, texts) in mistake.expected {
            let n = if *n == 0 { follower } else { *n };
            loop {
                tick.tick().await;
                let report = report(&agents[usize::from(n) - 1]).await;
                let lacks = |text: &&&str| !report.contains(&lane.with_addresses(text));
                let Some(text) = texts.iter().find(lacks) else {
                    break;
                };
                if fault.elapsed() > BOUND {
                    let logs: String = agents.iter().map(Agent::log_text).collect();
                    let name = mistake.name;
                    return Some(format!("{name}: n{n} lacks `{text}`: {report}\n{logs}"));
                }
            }
        }
        println!("{:>6.1?} {}", fault.elapsed(), mistake.name);
        None
    };
    tokio::select! {
        wrong = naming => wrong,
        never = writing => never,
    }
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn misconfiguration_is_diagnosed_within_15_s() {
    let name = "misconfiguration_is_diagnosed_within_15_s";
    try_all(name, &table::MISTAKES, LANES, MISSES_MAX).await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn mistake_in_a_secured_cluster_is_diagnosed_within_15_s() {
    let name = "mistake_in_a_secured_cluster_is_diagnosed_within_15_s";
    // TLS without optimisation takes much CPU time.
    try_all(name, secured::MISTAKES, LANES / 2, 0).await;
}

async fn try_all(test: &str, mistakes: &[Mistake], lanes: u8, misses_max: usize) {
    let Some(net) = Net::enter(module_path!(), test, lanes * 4) else {
        return;
    };
    for n in 1..=lanes * 4 {
        // Otherwise the kernel passes large segments through the switch unsplit.
        net.ip_on(n, "link set eth0 gso_max_segs 1");
        // Like Docker's bridge, which has this address on every machine.
        net.ip_on(n, "addr add 172.17.0.1/32 dev lo");
    }
    let (net, left) = (&net, &Mutex::new(mistakes.iter()));
    let lanes = (0..lanes).map(|lane| async move {
        let mut wrong = Vec::new();
        let take = || left.lock().unwrap().next();
        while let Some(mistake) = take() {
            wrong.extend(try_out(mistake, Lane::new(net, lane * 4)).await);
        }
        wrong
    });
    let wrong = join_all(lanes).await.concat();
    println!("{}", wrong.join("\n"));
    assert!(wrong.len() <= misses_max, "{} mistakes missed", wrong.len());
}
