//! Measures what many datacenters cost: the traffic of an idle server, and the time of a remote
//! read.

use std::sync::{Arc, Mutex};

use super::{DISTANCE_MS, GRACE_MS, add, datacenter};
use crate::computer::Computer;
use crate::process::Running;
use crate::story;
use crate::world::World;

/// The time allowed for each stage, in milliseconds.
const STAGE_MS: u64 = 90_000;
/// How long the traffic of idle servers is counted, in milliseconds.
const IDLE_MS: u64 = 20_000;

/// Grows to twenty datacenters of one server each.
pub fn run_many() {
    let mut world = World::new();
    world.net.set_distance(DISTANCE_MS);
    let mut per_datacenter = Vec::new();
    for count in [5, 20] {
        for family in ('a'..).take(count).skip(world.computers.len()) {
            let at = add(&mut world, (family, 1), Some(1), 1);
            world.computers[at].has_service = false;
            world.update_views();
            world.start(at);
        }
        until(&mut world, "all are ready", |world| {
            world.computers.iter().all(Computer::is_ready)
        });
        world.run_until(world.now + GRACE_MS);
        for family in ('a'..).take(count) {
            let listed = act(&mut world, family, |agent| async move {
                agent.get("", "/v1/catalog/datacenters").await
            });
            if listed.is_some_and(|it| it.as_array().map(Vec::len) != Some(count)) {
                story::fail(&format!(
                    "dc-{family} does not list all {count} datacenters"
                ));
            }
        }
        world.net.take_most_sent_far();
        world.run_until(world.now + IDLE_MS);
        let rate = world.net.take_most_sent_far() * 1_000 / IDLE_MS;
        println!(
            "{count} datacenters: an idle server sends at most {rate} bytes a second to others"
        );
        per_datacenter.push(rate / (count as u64 - 1));
    }
    // A quarter allows for the probes that fall just inside or outside of the time.
    if per_datacenter[1] * 4 > per_datacenter[0] * 5 {
        story::fail("traffic grows faster than the number of datacenters");
    }
    check_round_trips(&mut world);
}

/// Checks that a read on an open connection crosses the distance once in each direction.
fn check_round_trips(world: &mut World) {
    let slowest = act(world, 'b', |agent| async move {
        let mut times = Vec::new();
        for family in ['t', 'a'].into_iter().cycle().take(12) {
            let (dc, began) = (datacenter(family), story::now());
            agent.get("", &format!("/v1/catalog/nodes?dc={dc}")).await?;
            times.push(story::now() - began);
        }
        // The first two open the connections.
        Ok(times.into_iter().skip(2).max().unwrap_or(0))
    });
    let Some(slowest) = slowest else { return };
    println!("a remote read takes at most {slowest} ms, {DISTANCE_MS} ms away");
    if !(2 * DISTANCE_MS..3 * DISTANCE_MS).contains(&slowest) {
        story::fail("a remote read does not take one round trip");
    }
}

/// Sends requests at the last agent of a family, and fails the run if they do not succeed.
fn act<T, F>(world: &mut World, family: char, requests: impl FnOnce(Running) -> F) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T, u16>> + Send + 'static,
{
    let computer = world.members(family).last()?;
    let Some(agent) = computer.agent().filter(|_| !story::has_failed()) else {
        if !story::has_failed() {
            story::fail(&format!("{} does not run", computer.role.name));
        }
        return None;
    };
    let (result, asking) = (Arc::new(Mutex::new(None)), requests(agent));
    let shared = Arc::clone(&result);
    computer.spawn(async move {
        let answer = asking.await;
        *shared.lock().unwrap() = Some(answer);
    });
    until(world, "an answer", |_| result.lock().unwrap().is_some());
    let answer = result.lock().unwrap().take()?;
    let fail = |status: &u16| story::fail(&format!("a request in dc-{family} gave {status}"));
    answer.inspect_err(fail).ok()
}

fn until(world: &mut World, what: &str, is_so: impl Fn(&World) -> bool) {
    let end = world.now + STAGE_MS;
    while !story::has_failed() && !is_so(world) {
        if world.now >= end {
            return story::fail(&format!("did not happen: {what}"));
        }
        world.run_until(world.now + 10);
    }
}
