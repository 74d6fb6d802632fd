//! Three servers and a client form a cluster on 127.0.0.1, in one process, and print what happens.
//!
//! The servers have a list of addresses, and the client knows one server. With the `aws` feature,
//! the first server finds the second through a simulated EC2 API instead. Each line is a change that
//! an agent noticed. With `--ui`, the agents keep running and serve their web pages until Ctrl-C.
//! With `--secure`, it follows the manual to a secured cluster from one secret; that needs Linux.
//! With `--wan`, datacenters in two simulated clouds find each other.
//! With `--spot`, AWS announces the end of the client's instance, and the client leaves in time.

#![expect(clippy::print_stdout, reason = "an example talks to a person")]

#[path = "../tests/support/ec2.rs"]
#[expect(
    dead_code,
    reason = "the tests use more of the stand-in than this example"
)]
mod ec2;
#[path = "../tests/support/imds.rs"]
#[expect(dead_code, reason = "the demo has no scaling group")]
mod imds;
#[path = "../tests/support/manual.rs"]
mod manual;
#[path = "form_three/secure.rs"]
mod secure;
#[path = "form_three/spot.rs"]
mod spot;
#[path = "form_three/wan.rs"]
mod wan;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate::agent::Agent;
use quorate::config::{self, Config};
use quorate::state::Command;
use quorate_providers::Query;

type Failure = Box<dyn Error + Send + Sync>;
type Agents = BTreeMap<String, Agent>;

/// Timeout for querying an agent's leader. It is short so that a client that is still connecting to
/// the servers does not delay the output.
const QUERY_TIMEOUT: Duration = Duration::from_millis(20);
/// Timeout for the cluster to form; far longer than it normally takes.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The only loopback address that every operating system has.
const IP: Ipv4Addr = Ipv4Addr::LOCALHOST;
const HAS_AWS: bool = cfg!(feature = "aws");

#[tokio::main]
async fn main() -> Result<ExitCode, Failure> {
    if std::env::var_os(secure::AS_PROGRAM).is_some() {
        let world = quorate::cli::World::of_process();
        return Ok(quorate::cli::run(std::env::args_os().collect(), world).await);
    }
    let net = u8::try_from(std::process::id() % 200)? + 20;
    let ip = move |n: u8| Ipv4Addr::new(127, net, 33, n);
    let dir = tempfile::tempdir()?;
    if std::env::args().any(|word| word == "--secure") {
        secure::run(ip, dir.path()).await?;
    } else if std::env::args().any(|word| word == "--wan") {
        wan::run(dir.path()).await?;
    } else {
        form(dir.path()).await?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn form(dir: &Path) -> Result<(), Failure> {
    // Each agent has three ports from here on. They are below those of outgoing connections.
    let first = 20_000 + 20 * u16::try_from(std::process::id() % 500)?;
    let port = move |n: u16| first + 3 * n;
    let instance = ec2::Instance::running("i-1", IP).tag("role", "prod-server");
    let has_page = std::env::args().any(|word| word == "--ui");
    let cloud = ec2::StandIn::start(vec![instance]).await?;
    if std::env::args().any(|word| word == "--spot") {
        return spot::run(port, &cloud.url(), dir).await;
    }
    if HAS_AWS {
        log(
            None,
            &format!(
                "an EC2 API with this machine, tagged role=prod-server: {}",
                cloud.url()
            ),
        );
        log(
            None,
            "a second cluster in this account needs its own tag, such as tag_value=staging-server",
        );
    }

    let started = Instant::now();
    let mut agents = Agents::new();
    for n in 1..=4 {
        let (name, mut flags) = describe(n, port, &cloud.url(), dir);
        flags.extend(has_page.then(|| "--ui".to_owned()));
        let line = format!("starting {name} at {IP}:{}", port(n));
        log(Some(started), &line);
        agents.insert(name, Agent::start(configure(flags)?).await?);
    }
    watch_it_form(&agents, started).await?;
    for (name, agent) in &agents {
        let (key, value) = (format!("hello/{name}"), Bytes::from("from this agent"));
        agent
            .node()
            .apply(Command::KvSet {
                key,
                value,
                flags: 0,
                cas: None,
            })
            .await?;
        log(
            Some(started),
            &format!("{name}: a write through it is acknowledged"),
        );
    }
    if HAS_AWS {
        log(
            None,
            &format!("the EC2 API was asked {} time(s)", cloud.requests().len()),
        );
    }
    if has_page {
        let url = format!("http://{IP}:{}/ui/", port(1) + 2);
        log(None, &format!("their page: {url} (Ctrl-C ends them)"));
        tokio::signal::ctrl_c().await?;
    }
    for agent in agents.into_values() {
        agent.stop().await;
    }
    Ok(())
}

/// Name and flags of the n-th agent: three servers, then a client.
fn describe(n: u16, port: impl Fn(u16) -> u16, ec2: &str, dir: &Path) -> (String, Vec<String>) {
    let name = if n == 4 {
        "client".to_owned()
    } else {
        format!("server-{n}")
    };
    let mut flags = vec![
        format!("--node={name}"),
        format!("--bind={IP}"),
        format!("--serf-lan-port={}", port(n)),
        format!("--server-port={}", port(n) + 1),
        format!("--http-port={}", port(n) + 2),
        "--dns-port=-1".to_owned(),
        format!("--data-dir={}", dir.join(&name).display()),
    ];
    match n {
        1 if HAS_AWS => flags.push(format!(
            "--retry-join=provider=aws region=eu-west-1 tag_key=role tag_value=prod-server \
             endpoint={ec2} access_key_id=example secret_access_key=example port={}",
            port(2)
        )),
        4 => flags.push(format!("--retry-join={IP}:{}", port(2))),
        _ => flags.extend((1..=3).map(|other| format!("--retry-join={IP}:{}", port(other)))),
    }
    if n < 4 {
        flags.extend(["--server".to_owned(), "--bootstrap-expect=3".to_owned()]);
    }
    (name, flags)
}

/// The configuration for these flags.
fn configure(flags: Vec<String>) -> Result<Config, Failure> {
    let words = std::iter::once("agent".to_owned()).chain(flags);
    let matches = config::command().try_get_matches_from(words)?;
    let check = |text: &str| {
        Query::parse(text)
            .map(drop)
            .map_err(|error| error.to_string())
    };
    Ok(config::load(&matches, check)?.config)
}

/// Prints each agent's state changes until all know a leader and see all four agents.
async fn watch_it_form(agents: &Agents, started: Instant) -> Result<(), Failure> {
    let mut shown: BTreeMap<&str, String> = BTreeMap::new();
    let mut tick = tokio::time::interval(Duration::from_millis(2));
    loop {
        tick.tick().await;
        let mut formed = 0;
        for (name, agent) in agents {
            let members = agent.node().members().len();
            let leader = tokio::time::timeout(QUERY_TIMEOUT, agent.leader())
                .await
                .ok()
                .flatten();
            formed += usize::from(leader.is_some() && members == agents.len());
            let leader = leader.map_or_else(|| "none yet".to_owned(), |leader| leader.to_string());
            let line = format!(
                "{name:8}  sees {members} of {}, leader: {leader}",
                agents.len()
            );
            if shown.get(name.as_str()) != Some(&line) {
                log(Some(started), &line);
                shown.insert(name, line);
            }
        }
        if formed == agents.len() {
            log(Some(started), "formed: one cluster, known to all");
            return Ok(());
        }
        if started.elapsed() > FORMATION_TIMEOUT {
            return Err(format!("not formed within {FORMATION_TIMEOUT:?}").into());
        }
    }
}

/// Prints a line, with the time since the start if it is given.
fn log(started: Option<Instant>, line: &str) {
    match started {
        Some(started) => println!("{:8.3} s  {line}", started.elapsed().as_secs_f64()),
        None => println!("            {line}"),
    }
}
