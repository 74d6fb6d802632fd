//! Clients with two cards start together. Each needs a lookup to choose its address, and the API
//! throttles every call for ten minutes. After that it has the quota of EC2.

use super::{OLD, STAGE_MS, add, until};
use crate::story;
use crate::world::World;

const THROTTLED_MINUTES: u64 = 10;
/// By then all clients have reached their longest pause, which is 320 s on average.
const SETTLED_AFTER_MINUTES: usize = 3;
/// A provider repeats a throttled request, so that one lookup makes up to this many calls.
const CALLS_OF_THROTTLED_LOOKUP: usize = 6;
/// The longest pause, and a minute to join.
const RECOVERY_MINUTES: usize = 9;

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

    world.net.throttle(world.now + THROTTLED_MINUTES * 60_000);
    (OLD.end..all.end).for_each(|at| world.start(at));
    let throttled: Vec<_> = (0..THROTTLED_MINUTES).map(|_| minute(&mut world)).collect();
    println!("throttled: {throttled:?} calls a minute");
    let settled = &throttled[SETTLED_AFTER_MINUTES..];
    // One lookup in 320 s, and a third more for the jitter.
    let budget = clients * CALLS_OF_THROTTLED_LOOKUP * settled.len() / 4;
    if settled.iter().sum::<usize>() > budget {
        story::fail(&format!("budget: more than {budget} calls while throttled"));
    }

    let mut answered = Vec::new();
    while !world.is_ready(&all) && !story::has_failed() {
        if answered.len() == RECOVERY_MINUTES {
            story::fail("not all clients are ready after their longest pause");
        }
        answered.push(minute(&mut world));
    }
    println!("answered: {answered:?} calls a minute");
    // The lookup for the address also serves the join. A few clients repeat it before they know the leader.
    if answered.iter().sum::<usize>() > clients * 3 / 2 {
        story::fail("budget: the clients need more than one lookup each to join");
    }
}

/// Lets a minute pass, and returns the number of the clients' calls.
fn minute(world: &mut World) -> usize {
    world.run_fleet(OLD.end, 60_000);
    let servers = world.servers('x');
    let callers = world.net.quota(|quota| std::mem::take(&mut quota.calls));
    callers.iter().filter(|ip| !servers.contains(ip)).count()
}
