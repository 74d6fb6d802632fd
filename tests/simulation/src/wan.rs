//! Several datacenters. [`run`] puts faults between three secured ones, and [`run_many`] measures
//! what twenty of them cost.
//!
//! Each datacenter is a family, so the oracle checks throughout that none loses a leader, a session
//! or a place in DNS without a fault of its own.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};

use crate::computer::{Computer, Role, Running};
use crate::net::What;
use crate::security::{APPLICATION, MANAGEMENT, Security};
use crate::story;
use crate::world::World;

/// The primary and hub, a secondary that copies all tokens, and one without a replication token.
const FAMILIES: [char; 3] = ['a', 'b', 'c'];
/// What the distance between two datacenters adds to each way, in milliseconds.
const DISTANCE_MS: u64 = 50;
/// The time allowed for each stage, in milliseconds.
const STAGE_MS: u64 = 90_000;
/// How long after the beginning or end of a fault a request may still have any result, in
/// milliseconds.
const GRACE_MS: u64 = 20_000;
/// How long a fault or a calm is watched after that, in milliseconds.
const WATCH_MS: u64 = 8_000;
/// Outside of the grace period every request ends this soon, in milliseconds.
const ANSWER_MS: u64 = 2_000;
/// The interval between requests, in milliseconds.
const ASK_MS: u64 = 100;
/// How long the traffic of idle servers is counted, in milliseconds.
const IDLE_MS: u64 = 20_000;

/// For requests from one family to another: whether they can work, and since when.
type Paths = Arc<Mutex<BTreeMap<(char, char), (bool, u64)>>>;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Nothing gets from the first to the second, so no connection works in either direction.
    Cut(char, char),
    /// Nothing gets into or out of a datacenter.
    Isolate(char),
    /// All servers of a datacenter lose their power.
    Lose(char),
}

fn datacenter(family: char) -> String {
    format!("dc-{family}")
}

/// Each datacenter has a /16 network.
fn address(family: char, number: u8) -> IpAddr {
    Ipv4Addr::new(10, family as u8 - b'a' + 1, 0, number).into()
}

/// Adds a computer that finds the other datacenters through the hub's first `hub` servers.
fn add(world: &mut World, (family, number): (char, u8), expect: Option<u32>, hub: u8) -> usize {
    let mut words = vec![
        "--retry-join=servers.example".to_owned(),
        format!("--datacenter={}", datacenter(family)),
    ];
    if expect.is_some() && family != 'a' {
        words.extend((1..=hub).map(|it| format!("--retry-join-wan={}", address('a', it))));
    }
    let role = Role {
        name: format!("{family}-{number}"),
        family,
        expect,
        reconnect: Duration::from_hours(72),
        words,
        security: None,
    };
    let at = world.add(role, address(family, number));
    world.computers[at].has_writers = expect.is_none();
    at
}

/// Runs the faults of a seed.
pub fn run(seed: u64) {
    let (mut world, paths) = (three_secured(), Paths::default());
    let is_hub_and_spoke = seed.is_multiple_of(2);
    if is_hub_and_spoke {
        cut(&world, 'b', 'c');
    }
    (0..world.computers.len()).for_each(|at| world.start(at));
    world.settle();
    for family in FAMILIES {
        let name = json!(datacenter(family));
        act(&mut world, family, |agent| async move {
            agent.put(APPLICATION, "/v1/kv/name", name).await.map(drop)
        });
    }
    // Stale reads of these keys must find them on the followers too.
    world.run_until(world.now + 1_000);
    if is_hub_and_spoke {
        watch(&mut world, &paths, Some(Fault::Cut('b', 'c')));
        let listed = act(&mut world, 'b', |agent| async move {
            agent.get("", "/v1/catalog/datacenters").await
        });
        if listed.is_some_and(|it| it != json!(["dc-b", "dc-a"])) {
            story::fail("a spoke does not list just itself and the hub");
        }
        world.net.heal();
    }
    watch(&mut world, &paths, None);
    let first = world.rng.random_range(0..3);
    let (one, other) = (FAMILIES[first], FAMILIES[(first + 1) % 3]);
    let apart = [
        Fault::Cut(one, other),
        Fault::Cut(other, one),
        Fault::Isolate(one),
    ];
    let lost = FAMILIES[(seed % 3) as usize];
    for fault in [apart[world.rng.random_range(0..3)], Fault::Lose(lost)] {
        check_new_token(&mut world);
        endure(&mut world, &paths, fault);
    }
    check_new_token(&mut world);
    check_writes(&mut world);
    world.ask_all();
}

/// Three servers and a client in each datacenter, with certificates of one CA.
fn three_secured() -> World {
    let (mut world, ca) = (World::new(), Security::new(0));
    world.net.set_distance(DISTANCE_MS);
    for family in FAMILIES {
        let security = ca.for_datacenter(&datacenter(family), 1);
        for number in 1..=4 {
            let at = add(&mut world, (family, number), (number < 4).then_some(3), 3);
            let role = &mut world.computers[at].role;
            role.security = Some(Arc::clone(&security));
            role.words
                .push(r#"--hcl=primary_datacenter = "dc-a""#.to_owned());
            if family == 'b' {
                role.words.push(format!(
                    r#"--hcl=acl {{ enable_token_replication = true
                                   tokens {{ replication = "{MANAGEMENT}" }} }}"#
                ));
            }
        }
    }
    world.update_views();
    world
}

fn cut(world: &World, from: char, to: char) {
    for (one, other) in world.members(from).flat_map(|one| {
        let others = world.members(to);
        others.map(move |other| (one.ip, other.ip))
    }) {
        world.net.cut(one, other, What::All);
    }
}

/// Causes a fault, ends it, and watches both.
fn endure(world: &mut World, paths: &Paths, fault: Fault) {
    world.tell(&format!("{fault:?}"));
    let mut lost = Vec::new();
    match fault {
        Fault::Cut(from, to) => cut(world, from, to),
        Fault::Isolate(one) => {
            for other in FAMILIES.into_iter().filter(|it| *it != one) {
                cut(world, one, other);
                cut(world, other, one);
            }
        }
        Fault::Lose(family) => {
            for (at, computer) in world.computers.iter_mut().enumerate() {
                if computer.role.family == family && computer.is_server() {
                    computer.cut_power(&world.net);
                    lost.push(at);
                }
            }
        }
    }
    watch(world, paths, Some(fault));
    world.net.heal();
    lost.into_iter().for_each(|at| world.start(at));
    paths.lock().unwrap().retain(|_, (works, _)| *works);
    world.settle();
    watch(world, paths, None);
}

/// Sends random requests while there is this fault, or none.
fn watch(world: &mut World, paths: &Paths, fault: Option<Fault>) {
    let mut all = paths.lock().unwrap();
    for path in FAMILIES
        .into_iter()
        .flat_map(|it| FAMILIES.map(|to| (it, to)))
    {
        let touches = |family| path.0 == family || path.1 == family;
        let works = match fault {
            None => true,
            Some(Fault::Cut(one, other)) => !(touches(one) && touches(other)),
            Some(Fault::Isolate(one)) => path.0 == path.1 || !touches(one),
            Some(Fault::Lose(one)) => !touches(one),
        };
        if matches!(fault, Some(Fault::Lose(one)) if path.0 == one) {
            // A client without servers holds a request as long as it does in any cluster.
            all.remove(&path);
        } else if all.get(&path).is_none_or(|it| it.0 != works) {
            all.insert(path, (works, world.now));
        }
    }
    drop(all);
    let end = world.now + GRACE_MS + WATCH_MS;
    while world.now < end && !story::has_failed() {
        let at = world.rng.random_range(0..world.computers.len());
        let to = FAMILIES[world.rng.random_range(0..3)];
        let (computer, kind) = (&world.computers[at], world.rng.random_range(0..5));
        if let Some(agent) = computer.agent() {
            let path = (computer.role.family, to);
            computer.spawn(ask(agent, path, kind, Arc::clone(paths)));
        }
        world.run_until(world.now + ASK_MS);
    }
}

/// Sends one request, and checks who has answered and how soon.
async fn ask(agent: Running, (from, to): (char, char), kind: u8, paths: Paths) {
    let (dc, began) = (datacenter(to), story::now());
    let url = match kind {
        0 => format!("/v1/kv/name?raw&dc={dc}"),
        1 => format!("/v1/kv/name?raw&stale&dc={dc}"),
        2 => format!("/v1/catalog/nodes?dc={dc}"),
        3 => format!("/v1/health/service/web?cached&dc={dc}"),
        _ => format!("/v1/kv/for/{dc}/{from}?dc={dc}"),
    };
    let answer = match kind {
        0..4 => agent.get(APPLICATION, &url).await,
        _ => agent.put(APPLICATION, &url, json!(began)).await,
    };
    let is_there = |node: &Value| {
        let name = node["Node"].as_str().or(node["Node"]["Node"].as_str());
        name.is_some_and(|name| name.starts_with(to))
    };
    let is_right = match &answer {
        Ok(Value::String(name)) => *name == dc,
        Ok(Value::Array(nodes)) => nodes.iter().all(is_there),
        Ok(other) => *other == json!(true),
        Err(status) => *status >= 500,
    };
    let what = format!("{url} in {} gave {answer:?}", datacenter(from));
    if !is_right {
        return story::fail(&format!("wrong answer: {what}"));
    }
    let path = paths.lock().unwrap().get(&(from, to)).copied();
    let Some((works, _)) = path.filter(|(_, since)| since + GRACE_MS <= began) else {
        return;
    };
    let took = story::now() - began;
    if works && answer.is_err() {
        story::fail(&format!("isolation: {what}, although both are well"));
    } else if !works && answer.is_ok() && kind != 3 {
        story::fail(&format!("{what}, although there is no path"));
    } else if took > ANSWER_MS {
        story::fail(&format!("{what} after {took} ms"));
    }
}

/// Checks that a global token which is created anywhere works everywhere at its first use.
fn check_new_token(world: &mut World) {
    let home = FAMILIES[world.rng.random_range(0..3)];
    let created = act(world, home, |agent| async move {
        let token = json!({"Policies": [{"Name": "application"}]});
        agent.put(MANAGEMENT, "/v1/acl/token", token).await
    });
    let Some(created) = created else { return };
    for family in FAMILIES.into_iter().rev() {
        let secret = created["SecretID"].as_str().unwrap().to_owned();
        act(world, family, |agent| async move {
            agent.get(&secret, "/v1/kv/name").await
        });
    }
}

/// Checks that no datacenter holds a write that was meant for another.
fn check_writes(world: &mut World) {
    for family in FAMILIES {
        let keys = act(world, family, |agent| async move {
            agent.get(APPLICATION, "/v1/kv/for/?keys&separator=/").await
        });
        let dc = datacenter(family);
        if let Some(keys) = keys.filter(|it| *it != json!([format!("for/{dc}/")])) {
            story::fail(&format!("wrong datacenter: {dc} holds {keys}"));
        }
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
