//! A cluster is replaced while the servers and clients of the old one still run, or after all its
//! servers are lost. The oracle checks throughout that no member list or raft configuration mixes
//! the two. Half of the runs are secured, and begin with a client that is off for days.

use std::ops::Range;
use std::time::Duration;

use quorate_api::backups::Source;
use quorate_base::types::ClusterId;
use rand::RngExt as _;

use crate::clock::{self, DAY_MS};
use crate::computer::{Computer, Role};
use crate::process::Running;
use crate::security::Security;
use crate::story;
use crate::workload::Load;
use crate::world::World;

/// The indexes of the computers.
const OLD: Range<usize> = 0..3;
const CLIENTS: Range<usize> = 3..6;
const NEW: Range<usize> = 6..9;
/// The time allowed for each stage, in milliseconds. It covers a client's longest pause between
/// joins, twice.
const STAGE_MS: u64 = 90_000;
/// How long clients that must not follow are watched, in milliseconds.
const WATCH_MS: u64 = 15_000;

/// Runs the scenario of a seed.
pub fn run(seed: u64) {
    let mut world = World::new();
    let old = (seed % 4 >= 2).then(|| Security::new(0));
    let new = old.as_ref().map(|it| it.for_another_cluster(0));
    for at in 0..NEW.end {
        let family = if NEW.contains(&at) { 'y' } else { 'x' };
        let security = if family == 'x' { &old } else { &new };
        let role = Role {
            name: format!("{family}-{at}"),
            family,
            expect: (!CLIENTS.contains(&at)).then_some(3),
            reconnect: Duration::from_hours(72),
            words: vec!["--retry-join=servers.example".to_owned()],
            security: security.clone(),
        };
        let ip = world.new_ip();
        world.add(role, ip);
        world.computers[at].proof.instance = security
            .as_ref()
            .map(|_| at)
            .filter(|_| CLIENTS.contains(&at));
        // The history of a family's writes does not carry over to another cluster.
        if CLIENTS.contains(&at) {
            world.computers[at].load = Load::None;
        }
        // A client that follows the successor gives up its session and its place in DNS.
        world.computers[at].has_service = !CLIENTS.contains(&at);
    }
    world.update_views();
    (0..CLIENTS.end).for_each(|at| world.start(at));
    until(&mut world, "the old cluster serves", |it| {
        are_ready(it, 0..CLIENTS.end)
    });
    let is_secured = old.is_some();
    let Some(old) = world.computers[0].cluster() else {
        return;
    };
    if is_secured {
        long_time_off(&mut world);
    }
    world.mix('x');
    world.mix('y');
    let survivor = if seed.is_multiple_of(2) {
        Some(beside_a_live_cluster(&mut world, old))
    } else {
        after_a_total_loss(&mut world, old);
        None
    };
    until(&mut world, "the clients follow", |world| {
        let new = world.computers[NEW.start].cluster();
        let follows = |at: usize| world.computers[at].cluster() == new;
        new != Some(old) && are_ready(world, CLIENTS.start..NEW.end) && CLIENTS.clone().all(follows)
    });
    // With another secret file, the old server cannot meet the successor.
    if let Some(survivor) = survivor.filter(|_| !is_secured) {
        rejoin(&mut world, survivor);
    }
}

/// The last old server refuses to be recovered beside the successor, and joins it after one command.
fn rejoin(world: &mut World, survivor: usize) {
    // The old server's programs would find the keys of the successor's.
    world.begin_recovery('x', u64::MAX);
    world.give_up_cluster('x', 'y');
    introduce(world);
    world.run_until(world.now + 3_000);
    let Some(successor) = world.computers[NEW.start].cluster() else {
        return story::fail("the successor has no cluster");
    };
    let server = &world.computers[survivor];
    let Some(agent) = server.agent() else {
        return story::fail("the old server does not run");
    };
    server.spawn(async move {
        let kept = agent.recover(Source::Own, None).await;
        if !kept
            .as_ref()
            .is_err_and(|why| why.contains("choose the side"))
        {
            story::fail(&format!(
                "raft recover -keep beside the successor: {kept:?}"
            ));
        }
        if let Err(error) = agent.recover(Source::Side(successor), None).await {
            story::fail(&format!("raft recover on the old server: {error}"));
        }
    });
    until(world, "the old server has joined", |world| {
        let [old, new] = [survivor, NEW.start].map(|at| &world.computers[at]);
        old.cluster() == new.cluster() && old.is_ready()
    });
}

/// A client returns after all certificates have expired. Its record is deleted by hand, because a
/// server believes a jump of its clock only after a day.
fn long_time_off(world: &mut World) {
    let at = world.rng.random_range(CLIENTS);
    world.computers[at].cut_power(&world.net);
    clock::skip(5 * DAY_MS);
    let path = format!("/v1/secure-join/node/{}", world.computers[at].role.name);
    let server = &world.computers[OLD.start];
    if let (Some(agent), Some(security)) = (server.agent(), server.role.security.clone()) {
        server.spawn(async move {
            let (token, request) = (security.management_token(), format!("DELETE {path}"));
            if let Err(status) = agent.send(&token, &request, "").await.ok() {
                story::fail(&format!("{path}: status {status}"));
            }
        });
    }
    world.run_until(world.now + 8_000);
    world.start(at);
    until(world, "the clients have new certificates", |it| {
        are_ready(it, 0..CLIENTS.end)
    });
}

/// The operator is mistaken: the old cluster lives. Only later does it lose its quorum. Returns the
/// server that is left.
fn beside_a_live_cluster(world: &mut World, old: ClusterId) -> usize {
    NEW.for_each(|at| world.start(at));
    until(world, "the new cluster serves", |it| are_ready(it, NEW));
    replace(world, old, Source::Own);
    introduce(world);
    stay(world, 0..CLIENTS.end, old);
    let survivor = world.rng.random_range(OLD);
    for at in OLD.filter(|at| *at != survivor) {
        world.computers[at].cut_power(&world.net);
    }
    stay(world, survivor..survivor + 1, old);
    survivor
}

fn after_a_total_loss(world: &mut World, old: ClusterId) {
    for at in OLD {
        world.computers[at].cut_power(&world.net);
    }
    world.run_until(world.now + 30_000);
    // The new servers know only a client at first, so they learn of the old cluster.
    for at in NEW {
        let client = world.computers[world.rng.random_range(CLIENTS)].ip;
        world.net.set_view(world.computers[at].ip, vec![client]);
        world.start(at);
    }
    world.run_until(world.now + WATCH_MS);
    if NEW
        .clone()
        .any(|at| world.computers[at].cluster().is_some())
    {
        story::fail("I3: a cluster was bootstrapped before the old one was given up");
    }
    world.update_views();
    replace(world, old, Source::File);
    until(world, "the new cluster serves", |it| are_ready(it, NEW));
    introduce(world);
    stay(world, CLIENTS, old);
    // The successor now skips the old indexes, which its programs would take for writes.
    world.begin_recovery('y', u64::MAX);
    replace(world, old, Source::Own);
}

/// The operator's command, on any new server.
fn replace(world: &mut World, old: ClusterId, source: Source) {
    let server = &world.computers[world.rng.random_range(NEW)];
    let Some(agent) = server.agent() else {
        return story::fail("a new server does not run");
    };
    server.spawn(async move {
        if let Err(error) = agent.recover(source, Some(old)).await {
            story::fail(&format!("raft recover: {error}"));
        }
    });
}

/// Makes every agent of the old cluster that runs meet a new server.
fn introduce(world: &World) {
    let new = world.computers[NEW.start].ip.to_string();
    for computer in &world.computers[..CLIENTS.end] {
        if let Some(Running { node, .. }) = computer.agent() {
            let new = new.clone();
            computer.spawn(async move { drop(node.join(&new).await) });
        }
    }
}

/// Checks that these agents are still in the old cluster after a while.
fn stay(world: &mut World, agents: Range<usize>, old: ClusterId) {
    world.run_until(world.now + WATCH_MS);
    for computer in &world.computers[agents] {
        if computer.cluster() != Some(old) {
            story::fail(&format!("I9: {} left its cluster", computer.role.name));
        }
    }
}

fn until(world: &mut World, what: &str, is_so: impl Fn(&World) -> bool) {
    let end = world.now + STAGE_MS;
    while !story::has_failed() && !is_so(world) {
        if world.now >= end {
            return world.explain(&format!("did not happen: {what}"));
        }
        world.run_until(world.now + 500);
    }
    world.tell(what);
}

fn are_ready(world: &World, agents: Range<usize>) -> bool {
    world.computers[agents].iter().all(Computer::is_ready)
}
