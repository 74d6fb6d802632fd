//! A scaling group whose clients enrol with a lasting token. All start at once, and are then replaced one
//! by one. For a sixth of the time the provider's API is down, and for another its list is partial.
//!
//! Running clients must stay ready and in the catalog, and the calls of the API within their budget.
//! At the end, the leader must notice by itself that the list has lost a running client.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_state::{Answer, Query};
use rand::seq::IteratorRandom as _;
use serde_json::{Value, json};

use crate::computer::{Computer, Role};
use crate::discovery::Outage;
use crate::net::What;
use crate::security::Security;
use crate::workload::Load;
use crate::world::World;
use crate::{cloud, story};

const SERVERS: usize = 3;
/// The number of machines on a page of the API.
const PAGE: usize = 50;
const CALLS_AN_HOUR: u64 = 1_000;
/// The time between two replacements.
const ROUND_MS: u64 = 10_000;
/// How long it may take, after the last fault, until all clients are ready or removed.
const SETTLE_MS: u64 = 150_000;
/// The longest time between two reviews of a group.
const REVIEW_MS: u64 = 600_000;

/// What the API lists for the clients' label.
#[derive(Debug, Default)]
pub struct Group {
    machines: BTreeMap<usize, IpAddr>,
    /// Whether the list breaks off after its first machine.
    is_partial: bool,
}

impl Group {
    /// A page of the list, counted from 1; `None` if the API fails.
    pub fn page(&self, number: usize) -> Option<Value> {
        if self.is_partial && number > 1 {
            return None;
        }
        let size = if self.is_partial { 1 } else { PAGE };
        let machines = self.machines.iter().skip((number - 1) * size).take(size);
        let servers = machines.map(|(id, ip)| {
            json!({"id": id, "name": "web", "status": "running", "private_net": [{"network": 1, "ip": ip}]})
        });
        let next = (number * size < self.machines.len()).then_some(number + 1);
        Some(
            json!({"servers": servers.collect::<Value>(), "meta": {"pagination": {"next_page": next}}}),
        )
    }
}

struct Churn {
    world: World,
    security: Arc<Security>,
    /// The settings of the servers and of the clients.
    rule: String,
    token: String,
    /// The clients that were ready and in the catalog, and that still run.
    serving: Vec<usize>,
}

/// Runs the scenario.
pub fn run(clients: usize, minutes: u64) {
    let security = Security::new(0);
    let (rule, token) = security.lasting_token(&format!("{} label_selector=web", cloud::JOIN));
    let mut churn = Churn {
        world: World::without_checks(),
        security,
        rule,
        token,
        serving: Vec::new(),
    };
    for _ in 0..SERVERS + clients {
        churn.launch();
    }
    let took = churn.settle();
    println!(
        "{clients} clients enrolled in {took} ms, with {} calls",
        churn.calls()
    );

    let rounds = minutes * 60_000 / ROUND_MS;
    let mut unconfirmed = Vec::new();
    for round in 0..rounds {
        let sixth = round * 6 / rounds;
        churn.world.net.lookups(|lookups| {
            lookups.outage = (sixth == 1).then_some(Outage::Fails);
            lookups.group.is_partial = sixth == 3;
        });
        unconfirmed.push(churn.terminate_one());
        churn.launch();
        churn.advance(ROUND_MS);
        if !matches!(sixth, 1 | 3) {
            unconfirmed.clear();
        }
        if unconfirmed.iter().any(|at| !churn.is_in_catalog(*at)) {
            story::fail("a client was removed without a complete list");
        }
        if story::has_failed() {
            return;
        }
    }
    let took = churn.settle();
    let calls = churn.calls();
    let seconds = churn.world.now / 1_000;
    println!(
        "{rounds} replacements, settled {took} ms after the last; {calls} calls in {seconds} s"
    );
    if calls > CALLS_AN_HOUR * seconds / 3_600 {
        story::fail(&format!("more than {CALLS_AN_HOUR} calls an hour"));
    }
    churn.report_unlisted_client();
    churn.refuse_relayed_claim();
}

impl Churn {
    fn launch(&mut self) {
        let world = &mut self.world;
        let at = world.computers.len();
        let is_server = at < SERVERS;
        let mut words = vec![
            "--retry-join=servers.example".to_owned(),
            "--hcl=cloud { enabled = true }".to_owned(),
        ];
        words.extend(is_server.then(|| self.rule.clone()));
        let role = Role {
            name: format!("x-{at}"),
            family: 'x',
            expect: is_server.then_some(SERVERS as u32),
            reconnect: Duration::from_hours(72),
            words,
            security: Some(Arc::clone(&self.security)),
        };
        let ip = world.new_ip();
        world.add(role, ip);
        let computer = &mut world.computers[at];
        computer.load = Load::None;
        computer.has_service = false;
        if is_server {
            world.update_views();
        } else {
            computer.proof.argument.set(self.token.clone()).unwrap();
            world
                .net
                .lookups(|lookups| lookups.group.machines.insert(at, ip));
            world.see_all(ip, 'x');
        }
        world.start(at);
    }

    /// Takes a running client out of the list. It must keep serving, and the leader's next review must name it.
    fn report_unlisted_client(&mut self) {
        let at = self.serving[0];
        let ip = self.world.computers[at].ip;
        self.world
            .net
            .lookups(|lookups| lookups.group.machines.remove(&at));
        let warning = format!("no running machine of the group web has {ip}");
        let is_reported = Arc::new(AtomicBool::new(false));
        for _ in 0..(REVIEW_MS + SETTLE_MS) / ROUND_MS {
            for server in &self.world.computers[..SERVERS] {
                let (agent, token) = (server.agent().unwrap(), self.security.management_token());
                let (warning, is_reported) = (warning.clone(), Arc::clone(&is_reported));
                server.spawn(async move {
                    let why = agent.send(&token, "GET /v1/agent/why", "").await;
                    is_reported.fetch_or(why.contains(&warning), Ordering::Relaxed);
                });
            }
            self.advance(ROUND_MS);
            if is_reported.load(Ordering::Relaxed) {
                return;
            }
        }
        story::fail("no server has reported a running client that the list lacks");
    }

    /// Starts a client that cannot reach the leader, and that advertises a listed address of another machine.
    fn refuse_relayed_claim(&mut self) {
        self.launch();
        let world = &mut self.world;
        let at = world.computers.len() - 1;
        let ip = world.computers[at].ip;
        let claimed = world.new_ip();
        world
            .net
            .lookups(|lookups| lookups.group.machines.insert(at, claimed));
        let leads = |server: &&Computer| {
            server
                .raft_status()
                .is_some_and(|status| status.is_leader())
        };
        let leader = world.computers.iter().find(leads).unwrap().ip;
        world.net.cut(ip, leader, What::All);
        world.computers[at].kill();
        world.computers[at]
            .role
            .words
            .push(format!("--advertise={claimed}"));
        world.start(at);
        let refusal = format!("no running machine of the group web has {ip}");
        for _ in 0..SETTLE_MS / 1_000 {
            self.advance(1_000);
            if self.world.computers[at].with(|node| node.health().why().line().contains(&refusal))
                == Some(true)
            {
                return;
            }
        }
        story::fail("a relayed enrolment was not judged by the caller's own address");
    }

    fn terminate_one(&mut self) -> usize {
        let world = &mut self.world;
        let chosen = (0..self.serving.len()).choose(&mut world.rng);
        let at = self.serving.swap_remove(chosen.expect("no client serves"));
        world.computers[at].cut_power(&world.net);
        world
            .net
            .lookups(|lookups| lookups.group.machines.remove(&at));
        at
    }

    /// Lets time pass, and checks that no running client has lost its place.
    fn advance(&mut self, ms: u64) {
        self.world.run_fleet(SERVERS, ms);
        let serves = |at: &usize| self.world.computers[*at].is_ready() && self.is_in_catalog(*at);
        if let Some(at) = self.serving.iter().find(|at| !serves(at)) {
            story::fail(&format!("the running client x-{at} no longer serves"));
        }
        self.serving = (SERVERS..self.world.computers.len())
            .filter(serves)
            .collect();
    }

    /// Returns how long it took until the catalog had exactly the running clients, and all were ready.
    fn settle(&mut self) -> u64 {
        let began = self.world.now;
        while !story::has_failed()
            && let Some(at) = self.unsettled_client()
        {
            if self.world.now > began + SETTLE_MS {
                story::fail(&format!("x-{at} was not admitted, or not removed"));
            }
            self.advance(1_000);
        }
        self.world.now - began
    }

    fn unsettled_client(&self) -> Option<usize> {
        (SERVERS..self.world.computers.len()).find(|at| {
            !self.serving.contains(at)
                && (self.world.computers[*at].is_on() || self.is_in_catalog(*at))
        })
    }

    fn is_in_catalog(&self, at: usize) -> bool {
        let name = self.world.computers[at].role.name.clone();
        let found =
            self.world.computers[0].with_raft(|raft| raft.state().query(&Query::Node { name }));
        matches!(found, Some((_, Answer::Nodes(nodes))) if !nodes.is_empty())
    }

    fn calls(&self) -> u64 {
        self.world.net.quota(|quota| quota.calls.len() as u64)
    }
}
