//! Three servers and many clients, with an API that throttles like EC2 and server ports that cannot
//! hold all clients. Counts the calls of the API when all is well and with all servers down, and then
//! replaces the servers at new addresses: with their disks for an even seed, and by a successor for
//! an odd one.

pub mod cards;

use std::ops::Range;
use std::sync::mpsc;
use std::time::Duration;

use quorate_api::backups::Source;
use quorate_base::types::{ClusterId, WarningCode};

use crate::cloud;
use crate::computer::{Computer, Role};
use crate::story;
use crate::workload::Load;
use crate::world::World;

/// The indexes of the first servers. The clients follow.
const OLD: Range<usize> = 0..3;
/// How many calls the whole fleet may make in a minute.
const HEALTHY_MAX: usize = 10;
const OUTAGE_MAX: usize = 120;
/// Long enough for half of the periodic lookups, which begin after five minutes. That is most of a
/// run, so an odd seed takes one minute.
const HEALTHY_MINUTES: usize = 6;
const OUTAGE_MINUTES: usize = 2;
/// The time allowed for the cold start, which the quota limits, and for any other stage.
const START_MS: u64 = 300_000;
const STAGE_MS: u64 = 60_000;
const ELECTION_MS: u64 = 10_000;
/// The time that the manual gives a server to notice that it is no longer listed.
const LOST_TAG_MS: u64 = 120_000;

/// Runs the scenario of a seed.
pub fn run(clients: usize, seed: u64) {
    let mut world = World::new();
    world.net.quota(|quota| quota.is_limited = true);
    // Clients may hold three quarters of a port: half of them, but for the smallest fleets.
    world.net.set_connections_max((clients * 2 / 3).max(36));
    let all = 0..OLD.end + clients;
    for at in all.clone() {
        add(&mut world, 'x', OLD.contains(&at));
    }
    world.update_views();
    all.clone().for_each(|at| world.start(at));
    let took = until(&mut world, "all are ready", START_MS, |it| {
        it.is_ready(&all)
    });
    let calls = world.net.quota(|it| std::mem::take(&mut it.calls)).len();
    println!("cold start of {clients} clients: {took} ms, {calls} calls");

    lose_leader(&mut world, &all);
    let is_even = seed.is_multiple_of(2);
    let minutes = if is_even { HEALTHY_MINUTES } else { 1 };
    count(&mut world, "healthy", minutes, HEALTHY_MAX);
    check_reports(&mut world, all.len());
    if is_even {
        lose_tag(&mut world);
    }
    let Some(old) = world.computers[0].cluster() else {
        return;
    };
    for at in OLD {
        world.computers[at].cut_power(&world.net);
    }
    count(&mut world, "all servers down", OUTAGE_MINUTES, OUTAGE_MAX);

    let servers = if is_even {
        move_servers(&mut world)
    } else {
        name_successor(&mut world, old)
    };
    let led = until(&mut world, "a new leader", STAGE_MS, |it| {
        it.is_ready(&servers)
    });
    let (new, clients) = (world.computers[servers.start].cluster(), OLD.end..all.end);
    let took = until(&mut world, "the clients are back", STAGE_MS, |it| {
        it.is_ready(&clients) && clients.clone().all(|at| it.computers[at].cluster() == new)
    });
    let calls = world.net.quota(|it| it.calls.len());
    println!(
        "all servers replaced: a leader in {led} ms, all ready {took} ms later, {calls} calls"
    );
}

fn add(world: &mut World, family: char, is_server: bool) -> usize {
    let role = Role {
        name: format!("{family}-{}", world.computers.len()),
        family,
        expect: is_server.then_some(3),
        reconnect: Duration::from_hours(72),
        words: vec![format!("--retry-join={}", cloud::JOIN)],
        security: None,
    };
    let ip = world.new_ip();
    let at = world.add(role, ip);
    let computer = &mut world.computers[at];
    (computer.load, computer.has_service) = (Load::None, false);
    at
}

/// Kills the leader. Its clients crowd the ports of the others, which must still hold an election.
fn lose_leader(world: &mut World, all: &Range<usize>) {
    let Some(old) = world.leader('x') else {
        return story::fail("there is no leader to kill");
    };
    world.computers[old].kill();
    until(world, "another leader", ELECTION_MS, |it| {
        it.leader('x') != Some(old)
    });
    world.run_until(world.now + ELECTION_MS);
    world.start(old);
    until(world, "all are ready again", STAGE_MS, |it| {
        it.is_ready(all)
    });
    world.net.quota(|it| it.calls.clear());
}

/// Lets minutes pass, and checks the number of calls in each.
fn count(world: &mut World, what: &str, minutes: usize, most: usize) {
    let minute = |_| {
        world.run_until(world.now + 60_000);
        world.net.quota(|it| std::mem::take(&mut it.calls)).len()
    };
    let counts: Vec<usize> = (0..minutes).map(minute).collect();
    println!("{what}: {counts:?} calls a minute");
    if counts.iter().any(|count| *count > most) {
        story::fail(&format!("budget: {what}: more than {most} calls a minute"));
    }
}

/// Checks that a new leader has learnt every agent's report.
fn check_reports(world: &mut World, agents: usize) {
    let (sender, receiver) = mpsc::channel();
    let server = &world.computers[0];
    if let Some(agent) = server.agent() {
        server.spawn(async move {
            drop(sender.send(agent.get("", "/v1/operator/fleet").await));
        });
    }
    world.run_until(world.now + 1_000);
    match receiver.try_recv() {
        Ok(Ok(fleet)) if fleet["Agents"] == agents && fleet["Unknown"]["Count"] == 0 => {}
        other => story::fail(&format!("the leader lacks reports: {other:?}")),
    }
}

/// Takes a running server out of the API's list, and puts it back. Its warning has to follow both.
fn lose_tag(world: &mut World) {
    let is_warned = |world: &World| {
        let report = world.computers[0].with(|node| node.health().why());
        report.is_some_and(|report| report.warnings.contains_key(&WarningCode::ServerNotListed))
    };
    let others = world.computers[1..OLD.end].iter().map(|server| server.ip);
    world.net.set_view(world.computers[0].ip, others.collect());
    until(world, "the lost tag is noticed", LOST_TAG_MS, is_warned);
    world.update_views();
    until(world, "the warning ends", LOST_TAG_MS, |world| {
        !is_warned(world)
    });
    world.net.quota(|quota| quota.calls.clear());
}

fn move_servers(world: &mut World) -> Range<usize> {
    for at in OLD {
        world.computers[at].ip = world.new_ip();
    }
    world.update_views();
    OLD.for_each(|at| world.start(at));
    OLD
}

/// Starts servers with empty disks, which only the API tells of, and runs the operator's command.
fn name_successor(world: &mut World, old: ClusterId) -> Range<usize> {
    let new = world.computers.len()..world.computers.len() + OLD.len();
    for _ in new.clone() {
        add(world, 'y', true);
    }
    for computer in &world.computers {
        world.see_all(computer.ip, 'y');
    }
    for family in ['x', 'y'] {
        world.mix(family);
    }
    new.clone().for_each(|at| world.start(at));
    world.run_until(world.now + 5_000);
    let server = &world.computers[new.start];
    match server.agent() {
        Some(agent) => server.spawn(async move {
            if let Err(error) = agent.recover(Source::Empty, Some(old)).await {
                story::fail(&format!("raft recover: {error}"));
            }
        }),
        None => story::fail("a new server does not run"),
    }
    new
}

/// Returns how many milliseconds it took until something was so.
fn until(world: &mut World, what: &str, limit_ms: u64, is_so: impl Fn(&World) -> bool) -> u64 {
    let began = world.now;
    while !story::has_failed() && !is_so(world) {
        if world.now >= began + limit_ms {
            let on = world.computers.iter().filter(|it| it.is_on());
            let reports =
                on.filter_map(|it| Some((&it.role.name, it.with(|node| node.health().why())?)));
            let late = reports.filter(|(_, report)| !report.is_ready());
            let late: Vec<_> = late.map(|(name, it)| (name, it.line())).collect();
            let (count, first) = (late.len(), late.first());
            story::fail(&format!(
                "did not happen in {limit_ms} ms: {what}; {count} are not ready, such as {first:?}"
            ));
        }
        world.run_until(world.now + 500);
    }
    world.tell(what);
    world.now - began
}

impl World {
    fn is_ready(&self, agents: &Range<usize>) -> bool {
        self.computers[agents.clone()]
            .iter()
            .all(Computer::is_ready)
    }
}
