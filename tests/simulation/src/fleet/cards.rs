//! Clients with two cards start together. Each needs a lookup to choose its address, and the API
//! throttles every call for ten minutes. After that it has the quota of EC2.
//!
//! Every client is a whole agent, and has to become ready. But gossip among thousands would take
//! nearly all of the run's time, so only the first clients stay, and the others leave once they are
//! ready. That hides no call: a client that has a leader makes none, which the fleet's scenario checks.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{OLD, STAGE_MS, add, until};
use crate::story;
use crate::world::World;

const THROTTLED_MINUTES: u64 = 10;
/// A client's third call comes at least four minutes after its second.
const FIRST_MINUTES: usize = 4;
const FIRST_CALLS: usize = 2;
/// The calls that EC2 allows in a minute.
const QUOTA: usize = 1_200;
/// So many clients can start together without their repeated calls exceeding that quota in any minute.
const CLIENTS_PER_START: usize = 2_000;
/// So many throttled clients together stay within that quota on average.
const CLIENTS_PER_QUOTA: usize = 5_000;
/// The calls that the servers may make in a minute.
const SERVERS_MAX: usize = QUOTA / 20;
/// The longest pause, and a minute to join.
const RECOVERY_MINUTES: usize = 9;
/// How many clients stay in the cluster.
const STAYING: usize = 30;

struct Cards {
    world: World,
    /// The indexes of the clients that have been ready.
    started: BTreeSet<usize>,
    /// The clients that have made their first call.
    callers: BTreeSet<IpAddr>,
    /// The further calls of the clients in each minute so far.
    repeats: Vec<usize>,
    of_servers: Vec<usize>,
}

/// Runs the scenario.
pub fn run(clients: usize) {
    let mut world = World::without_checks();
    world.net.quota(|quota| quota.is_limited = true);
    let all = 0..OLD.end + clients;
    for at in all.clone() {
        add(&mut world, 'x', OLD.contains(&at));
        world.computers[at].picks_address = !OLD.contains(&at);
    }
    world.update_views();
    OLD.for_each(|at| world.start(at));
    until(&mut world, "the servers are ready", STAGE_MS, |world| {
        world.is_ready(&OLD)
    });
    world.net.quota(|quota| quota.calls.clear());
    world.net.throttle(world.now + THROTTLED_MINUTES * 60_000);
    (OLD.end..all.end).for_each(|at| world.start(at));
    let mut cards = Cards {
        world,
        started: BTreeSet::new(),
        callers: BTreeSet::new(),
        repeats: Vec::new(),
        of_servers: Vec::new(),
    };

    let throttled: Vec<_> = (0..THROTTLED_MINUTES).map(|_| cards.minute()).collect();
    println!("throttled: {throttled:?} calls a minute");
    let (first, settled) = throttled.split_at(FIRST_MINUTES);
    require_at_most("the first minutes", first, clients * FIRST_CALLS);
    let budget = clients * QUOTA * settled.len() / CLIENTS_PER_QUOTA;
    require_at_most("the other throttled minutes", settled, budget);

    let mut answered = Vec::new();
    while cards.started.len() < clients && !story::has_failed() {
        if answered.len() == RECOVERY_MINUTES {
            story::fail("not all clients are ready after their longest pause");
        }
        answered.push(cards.minute());
    }
    println!("answered: {answered:?} calls a minute");
    // The lookup for the address also serves the join. A few clients repeat it before they know the leader.
    require_at_most("joining", &answered, clients * 3 / 2);
    cards.check_all_calls();
}

fn require_at_most(what: &str, minutes: &[usize], budget: usize) {
    let calls: usize = minutes.iter().sum();
    if calls > budget {
        story::fail(&format!("budget: {what}: {calls} calls of {budget}"));
    }
}

impl Cards {
    /// Lets a minute pass, and returns the number of the clients' calls.
    fn minute(&mut self) -> usize {
        for _second in 0..60 {
            self.world.run_fleet(OLD.end, 1_000);
            self.note_ready_clients();
        }
        let (net, servers) = (&self.world.net, self.world.servers('x'));
        let callers = net.quota(|quota| std::mem::take(&mut quota.calls));
        let (of_servers, of_clients): (Vec<_>, Vec<_>) =
            callers.into_iter().partition(|ip| servers.contains(ip));
        let repeats = of_clients.iter().filter(|ip| !self.callers.insert(**ip));
        self.repeats.push(repeats.count());
        self.of_servers.push(of_servers.len());
        of_clients.len()
    }

    fn note_ready_clients(&mut self) {
        for (at, client) in self.world.computers.iter_mut().enumerate().skip(OLD.end) {
            if client.has_exited() {
                client.kill();
            } else if client.is_ready() && self.started.insert(at) && self.started.len() > STAYING {
                client.leave();
            }
        }
    }

    /// Each client has to ask once. All other calls stay within the quota, in every minute of the run.
    fn check_all_calls(&self) {
        println!("servers: {:?} calls a minute", self.of_servers);
        if self.of_servers.iter().any(|calls| *calls > SERVERS_MAX) {
            story::fail("budget: the servers call too often");
        }
        let minutes = self.repeats.iter().zip(&self.of_servers);
        let most = minutes.map(|(clients, servers)| clients + servers).max();
        let most = most.unwrap_or_default();
        let budget = QUOTA * self.callers.len().div_ceil(CLIENTS_PER_START);
        require_at_most("the busiest minute", &[most], budget);
        println!(
            "{} clients with two cards started against a throttling cloud; besides the first call \
             of each, all agents together made at most {most} of {budget} calls a minute",
            self.started.len()
        );
    }
}
