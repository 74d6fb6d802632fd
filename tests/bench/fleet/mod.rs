//! A fleet on one machine: hundreds of real clients that start at once, and 10,000 that a program
//! plays against three real servers.
//!
//! `just fleet` prints both. `--only real` or `--only played` runs one part, `--clients 400,1000`
//! and `--played 10000` set the sizes, and `--seconds 30` the length of each idle period. With
//! `--warnings all`, the played clients raise a warning before the leader is killed.

mod player;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit, setpriority_process, setrlimit};
use tokio::time::sleep;

use player::Player;

use crate::rows::{self, Figures, Options, Program, cpu_time, option, until_every};
use crate::servers::{is_secure, join_flags, start_servers, term};
use crate::support::{self, Agent, World};

/// How many clients get their addresses from one [`World`].
const PER_WORLD: u8 = 250;
/// How long the clients have to get into the catalog, and then gossip to calm down.
const PATIENCE: Duration = Duration::from_mins(2);
/// How often the catalog is read. Each read counts as traffic.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Gossip is quiet once an agent sends fewer bytes than this in a second. One with news sends more.
const QUIET_BYTES: f64 = 3_000.0;
/// A shorter lull may be followed by the exchanges of lists that end a burst.
const QUIET_FOR: Duration = Duration::from_secs(10);
/// The servers log which members they have marked as failed.
const LOG: &str = "-log-level=info";

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files).unwrap();
    let options = Options::of_command_line(1);
    let numbers = |name, default: &str| -> Vec<u32> {
        let text = option(name).unwrap_or_else(|| default.to_owned());
        text.split(',').map(|it| it.parse().unwrap()).collect()
    };
    let idle = Duration::from_secs(numbers("--seconds", "30")[0].into());
    if options.takes("real") {
        for count in numbers("--clients", "400,1000") {
            options
                .compare(async |program| Box::pin(real(program, count)).await)
                .await;
        }
    }
    if options.takes("played") && !is_secure() {
        for count in numbers("--played", "10000") {
            options
                .compare(async |program| Box::pin(played(program, count, idle)).await)
                .await;
        }
    }
}

/// Three servers that have formed a cluster.
async fn cluster(world: &World, program: &Program) -> Vec<Agent> {
    let servers = start_servers(world, program, Some(LOG));
    for server in &servers {
        server.write("fleet", "x").await;
        server.sees(3).await;
    }
    support::all_vote(&Vec::from_iter(&servers)).await;
    servers
}

/// Starts real clients at once, and measures until gossip is quiet.
async fn real(program: &Program, count: u32) -> Figures {
    let world = program.world();
    let servers = cluster(&world, program).await;
    let (first_term, joins) = (
        term(&servers[0]).await,
        join_flags(&world, &servers[0], count).await,
    );
    let worlds = (0..count.div_ceil(PER_WORLD.into())).map(|_| program.world());
    let worlds: Vec<World> = worlds.collect();
    let places = worlds
        .iter()
        .flat_map(|it| (1..=PER_WORLD).map(move |n| (it, n)));
    // Otherwise the first clients would keep this program from starting the others.
    setpriority_process(None, -15).unwrap();
    let (started, bytes_before) = (Instant::now(), loopback_bytes());
    let mut clients = Vec::new();
    for (number, (world, n)) in (0..count).zip(places) {
        let mut flags = world.flags(n);
        flags.retain(|flag| !flag.starts_with("-node="));
        flags.push(format!("-node=client-{number}"));
        flags.extend_from_slice(&joins);
        let command = ["nice", "-n", "15", &program.path].map(String::from).into();
        clients.push(Agent::launch(command, world.addr(n), flags, Vec::new()));
        tokio::task::yield_now().await;
    }
    let mut listed = 0;
    while listed < clients.len() && started.elapsed() < PATIENCE {
        sleep(LOOK_EVERY).await;
        listed = listed.max(servers[0].catalog().await.len().saturating_sub(3));
    }
    let (took, agents) = (started.elapsed(), f64::from(count + 3));
    let spent = || {
        let cpu: Duration = clients.iter().map(exact_cpu_time).sum();
        (started.elapsed(), loopback_bytes() - bytes_before, cpu)
    };
    let (calm, bytes, cpu) = once_quiet(agents, spent).await;
    setpriority_process(None, 0).unwrap();
    let last = clients.last().unwrap();
    let rows = [
        ("in the catalog", number(listed)),
        ("seconds until then, at most 120", took.as_secs_f64()),
        ("seconds until gossip is quiet", calm.as_secs_f64()),
        (
            "CPU per client until then, ms",
            (cpu / count).as_secs_f64() * 1e3,
        ),
        ("traffic per agent until then, MB", bytes / agents / 1e6),
        (
            "members that the first client lacks",
            agents - number(clients[0].members(1).await.len()),
        ),
        ("private memory of the last client, MiB", private_mib(last)),
        ("marked failed by a server", marked_failed(&servers)),
        ("elections", term(&servers[0]).await - first_term),
    ];
    rows.map(|(what, value)| (format!("{count} real clients: {what}"), value))
        .into()
}

/// Returns what `spent` said when gossip became quiet, or after [`PATIENCE`].
async fn once_quiet<T>(agents: f64, spent: impl Fn() -> T) -> T {
    let (began, mut quiet) = (Instant::now(), None);
    while began.elapsed() < PATIENCE {
        if bytes_per_second().await > QUIET_BYTES * agents {
            quiet = None;
        } else if quiet
            .get_or_insert_with(|| (Instant::now(), spent()))
            .0
            .elapsed()
            > QUIET_FOR
        {
            break;
        }
    }
    quiet.map_or_else(&spent, |(_, then)| then)
}

/// Measures three servers and one client among played clients: idle, and when the leader is killed.
async fn played(program: &Program, count: u32, idle: Duration) -> Figures {
    let world = program.world();
    let mut servers = cluster(&world, program).await;
    let addrs: Vec<_> = servers.iter().map(Agent::addr).collect();
    let player = Player::start(&world, &addrs, count).await;
    let client = Agent::start_program(
        &program.path,
        world.addr(4),
        [world.flags(4), world.list(1..=3)].concat(),
    );
    let is_listed = || async { number(servers[0].catalog().await.len()) >= f64::from(count + 4) };
    until_every(LOOK_EVERY, "all in the catalog", Instant::now(), is_listed).await;
    // By then every played client has connected, and every server has tried to reach it.
    sleep(player.interval() * 2).await;
    let first_term = term(&servers[0]).await;
    let led = servers[0].led().await.parse::<SocketAddr>().unwrap().ip();
    let at = addrs.iter().position(|addr| *addr == led).unwrap();
    let measured = [&servers[at], &servers[(at + 1) % 3], &client];
    player.set_probing(false);
    let [leader_cpu, follower_cpu, client_cpu] = cpu_per_second(measured, idle).await;
    player.set_probing(true);
    let [probed_cpu, ..] = cpu_per_second(measured, idle).await;
    let mut rows = vec![
        (
            "played clients whose last probe was answered",
            player.served(),
        ),
        ("elections while idle", term(&servers[0]).await - first_term),
        ("marked failed by a server", marked_failed(&servers)),
        (
            "CPU of the idle leader, apart from probes, ms/s",
            leader_cpu,
        ),
        ("CPU of the idle leader, with probes, ms/s", probed_cpu),
        (
            "CPU of an idle follower, apart from probes, ms/s",
            follower_cpu,
        ),
        ("CPU of the idle client, ms/s", client_cpu),
        ("private memory of the client, MiB", private_mib(&client)),
        (
            "private memory of the leader, MiB",
            private_mib(&servers[at]),
        ),
    ];
    if option("--warnings").is_some() {
        rows.extend(all_warn(&player, &servers[at], &servers[(at + 1) % 3], count).await);
    }
    let killed = Instant::now();
    servers.remove(at).kill().await;
    let is_written = || async { servers[0].try_put("/v1/kv/fleet", "y").await == Some(200) };
    let took = rows::until("a write without the old leader", killed, is_written).await;
    sleep(player.interval() * 3).await;
    rows.push(("leader killed, to the next write, s", took));
    rows.push((
        "played clients that are answered after that",
        player.served(),
    ));
    let named = |(what, value)| (format!("{count} played clients: {what}"), value);
    rows.into_iter().map(named).collect()
}

/// Measures `status` on a follower, once all played clients have the same warning.
async fn all_warn(
    player: &Player,
    leader: &Agent,
    follower: &Agent,
    count: u32,
) -> [(&'static str, f64); 4] {
    let status = async || {
        support::quorate(&["status"], Some(follower.url("")))
            .await
            .stdout
    };
    let memory_before = private_mib(leader);
    player.raise_warning();
    let shows_all = || async {
        status()
            .await
            .contains(&format!("acl-dns-denied on {count} agents"))
    };
    let arrived = until_every(LOOK_EVERY, "all warnings", Instant::now(), shows_all).await;
    let asked = Instant::now();
    let lines = status().await.lines().count();
    [
        ("all warn, seconds until `status` counts them", arrived),
        (
            "all warn, seconds of `status`",
            asked.elapsed().as_secs_f64(),
        ),
        ("all warn, lines of `status`", number(lines)),
        (
            "all warn, added memory of the leader, MiB",
            private_mib(leader) - memory_before,
        ),
    ]
}

/// The milliseconds of CPU that each agent uses in a second.
async fn cpu_per_second(agents: [&Agent; 3], time: Duration) -> [f64; 3] {
    let before = agents.map(|agent| (agent, cpu_time(agent)));
    sleep(time).await;
    before.map(|(agent, before)| {
        cpu_time(agent)
            .saturating_sub(before)
            .div_duration_f64(time)
            * 1e3
    })
}

/// [`cpu_time`] is rounded down by up to 20 ms. The times of the running threads are not.
fn exact_cpu_time(agent: &Agent) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{}/task", agent.pid())).unwrap();
    let nanos = threads.filter_map(|thread| {
        let stat = std::fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        stat.split(' ').next()?.parse::<u64>().ok()
    });
    cpu_time(agent).max(Duration::from_nanos(nanos.sum()))
}

/// The bytes that all programs have sent over loopback, with the headers of their packets.
fn loopback_bytes() -> f64 {
    let devices = std::fs::read_to_string("/proc/net/dev").unwrap();
    let mut counters = devices.split("lo:").nth(1).unwrap().split_whitespace();
    counters.next().unwrap().parse().unwrap()
}

async fn bytes_per_second() -> f64 {
    let (before, began) = (loopback_bytes(), Instant::now());
    sleep(Duration::from_secs(1)).await;
    (loopback_bytes() - before) / began.elapsed().as_secs_f64()
}

/// How many members any server has ever listed as failed.
fn marked_failed(servers: &[Agent]) -> f64 {
    let logs: Vec<String> = servers.iter().map(Agent::log_text).collect();
    let lines = logs.iter().flat_map(|log| log.lines());
    let failed = lines.filter_map(|line| line.split("EventMemberFailed: ").nth(1));
    number(failed.collect::<BTreeSet<_>>().len())
}

fn private_mib(agent: &Agent) -> f64 {
    f64::from(u32::try_from(agent.status_kib("RssAnon:")).unwrap()) / 1_024.0
}

fn number(count: usize) -> f64 {
    u32::try_from(count).unwrap().into()
}
