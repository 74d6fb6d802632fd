//! Clients survive the replacement of all servers. With every kind of join source, they find the
//! new servers without a restart. While everything works, they rarely ask their sources.
//!
//! After a replacement it is still the same cluster: its servers have moved with their disks, or
//! new servers joined before the old ones left. If the new servers formed another cluster, the
//! clients would refuse it.

mod asked;
mod source;

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::{Agent, Cluster, SOON, World, assert_time, eventually, vote};
pub(crate) use source::Kind;
use source::Source;

const OLD: [u8; 3] = [1, 2, 3];
const NEW: [u8; 3] = [11, 12, 13];
/// The number of clients, and the address number of the first.
const CLIENTS: usize = 4;
const FIRST_CLIENT: u8 = 21;

/// The time limit for clients to serve again.
const READY_WITHIN: Duration = Duration::from_secs(30);

/// How long to check that a healthy cluster queries no join source; several times the DNS TTL.
const PEACE: Duration = Duration::from_secs(4);

/// The maximum lookups per client, during startup or a 30 s outage. Exponential backoff gives about
/// eight; the rest allows for jitter.
const LOOKUPS_MAX: usize = 16;

/// Three servers with keys, and clients that use the source.
async fn formed(world: &World, source: &Source, count: usize) -> (Vec<Agent>, Vec<Agent>, Cluster) {
    let servers = world.servers(3, &[SOON]);
    let cluster = Cluster::filled(&servers, 50).await;
    let flags = source.flags(world);
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let places = (FIRST_CLIENT..).take(count);
    let clients: Vec<Agent> = places.map(|n| world.agent(n, &flags)).collect();
    for client in &clients {
        is_ready(client, true).await;
        client.sees(OLD.len() + count).await;
        rests(client).await;
    }
    (servers, clients, cluster)
}

/// Waits until the agent's readiness equals `wanted`.
async fn is_ready(agent: &Agent, wanted: bool) {
    let status = if wanted { 200 } else { 503 };
    let what = format!("{} is ready: {wanted}", agent.addr());
    eventually(&what, || async {
        let (found, _) = agent.try_get("/v1/status/ready").await?;
        (found == status).then_some(())
    })
    .await;
}

async fn why(agent: &Agent) -> Value {
    agent.get_json("/v1/agent/why").await
}

/// Waits until the agent has no lookup or join in progress.
async fn rests(agent: &Agent) {
    eventually(&format!("{} rests", agent.addr()), || async {
        let output = why(agent).await;
        let sources = output["Sources"].as_array()?;
        let mut doing = sources.iter().map(|source| &source["Doing"]);
        doing.all(|doing| doing == "resting").then_some(())
    })
    .await;
}

/// Reads and writes through the clients for a while, and checks that they do not query the join
/// source.
async fn peace(source: &Source, clients: &[Agent]) {
    let before = source.asked();
    let began = Instant::now();
    while began.elapsed() < PEACE {
        for client in clients {
            client.write("in/peace", "1").await;
        }
    }
    assert_eq!(source.asked(), before, "asked in {PEACE:?} of peace");
}

/// Waits until the clients serve the keys of the cluster again. Returns how long that took.
async fn are_back(clients: &[Agent], cluster: &Cluster, places: [u8; 3]) -> Duration {
    let began = Instant::now();
    for client in clients {
        is_ready(client, true).await;
    }
    let mut names: Vec<String> = places.map(|n| format!("n{n}")).into();
    let places = (FIRST_CLIENT..).take(clients.len());
    names.extend(places.map(|n| format!("n{n}")));
    names.sort();
    for client in clients {
        cluster.holds(client).await;
        eventually("the new servers are its members", || async {
            (client.members(1).await == names).then_some(())
        })
        .await;
    }
    began.elapsed()
}

/// Waits until the agent's join backoff has grown to seconds.
async fn looks_in_vain(agent: &Agent) {
    eventually("it looks again and again", || async {
        let output = why(agent).await;
        let attempt = output["Sources"][0]["Attempt"].as_u64()?;
        (attempt > 5).then_some(())
    })
    .await;
}

/// How long all servers stay down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Away {
    /// Only as long as the servers take to start.
    Short,
    /// Until the clients have failed to find a server several times.
    Long,
}

/// Kills all servers and waits as long as `away` specifies.
async fn all_die(servers: &mut [Agent], clients: &[Agent], away: Away) {
    for server in servers {
        server.kill().await;
    }
    for client in clients {
        is_ready(client, false).await;
        if away == Away::Long {
            looks_in_vain(client).await;
        }
    }
}

/// Starts the servers with their old disks at new addresses. Their records of other members are
/// removed.
async fn elsewhere(world: &World) -> Vec<Agent> {
    let mut flags = vec!["-server".to_owned(), "-bootstrap-expect=3".to_owned()];
    flags.extend(world.list(NEW));
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let mut moved = Vec::new();
    for (n, place) in OLD.into_iter().zip(NEW) {
        std::fs::remove_file(world.path(&format!("data-{n}/peers.record"))).unwrap();
        moved.push(world.agent_at(place, n, &flags));
    }
    for server in &moved {
        server.led().await;
    }
    moved
}

/// All servers stop at once, and come back with their disks at other addresses. They do not
/// remember the clients, so the clients can find them only through the source.
pub(crate) async fn all_servers_move(kind: Kind, away: Away, count: usize) {
    let world = World::new();
    let source = Source::start(kind, &world, &OLD, &NEW).await;
    let (mut servers, clients, cluster) = formed(&world, &source, count).await;
    let at_start = source.asked();
    peace(&source, &clients).await;

    all_die(&mut servers, &clients, away).await;
    let _moved = elsewhere(&world).await;
    source.set(&world, &NEW);
    let took = are_back(&clients, &cluster, OLD).await;
    for client in &clients {
        rests(client).await;
    }
    let in_outage = source.asked() - at_start;
    println!(
        "{kind:?}, {away:?}: {} clients ready {took:.1?} after their servers; lookups at the start {at_start}, \
         in the outage {in_outage}",
        clients.len()
    );
    assert_time(took, READY_WITHIN);
    let most = LOOKUPS_MAX * clients.len();
    assert!(
        at_start <= most && in_outage <= most,
        "{at_start} {in_outage}"
    );
    peace(&source, &clients).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_api() {
    all_servers_move(Kind::Api, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_api_after_long_outage() {
    all_servers_move(Kind::Api, Away::Long, CLIENTS).await;
}

#[cfg(feature = "aws")]
#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_ec2() {
    all_servers_move(Kind::Ec2, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_dns_name() {
    all_servers_move(Kind::Name, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_srv() {
    all_servers_move(Kind::Service, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_file() {
    all_servers_move(Kind::File, Away::Short, CLIENTS).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn clients_find_moved_servers_by_static_list() {
    all_servers_move(Kind::List, Away::Short, CLIENTS).await;
}

/// New servers join the old ones, which then leave.
async fn relieved(world: &World, old: Vec<Agent>) -> Vec<Agent> {
    let listed = [OLD, NEW].concat();
    let new: Vec<Agent> = NEW.iter().map(|n| world.newcomer(*n, &listed)).collect();
    let all: Vec<&Agent> = old.iter().chain(&new).collect();
    vote(&all).await;
    for mut server in old {
        assert_eq!(server.put("/v1/agent/leave", "").await.0, 200);
        assert_eq!(server.ended().await, Some(0));
    }
    vote(&new.iter().collect::<Vec<_>>()).await;
    new
}

/// New servers replace all old ones, one after another, while the clients are paused.
async fn all_servers_are_replaced(kind: Kind) {
    let world = World::new();
    let source = Source::start(kind, &world, &OLD, &NEW).await;
    let (servers, clients, cluster) = formed(&world, &source, CLIENTS).await;
    for client in &clients {
        client.signal("STOP").await;
    }
    let _new = relieved(&world, servers).await;
    source.set(&world, &NEW);
    for client in &clients {
        client.signal("CONT").await;
    }
    let took = are_back(&clients, &cluster, NEW).await;
    println!(
        "{kind:?}: {} clients ready {took:.1?} after they went on",
        clients.len()
    );
    assert_time(took, READY_WITHIN);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn paused_clients_find_replacement_servers() {
    all_servers_are_replaced(Kind::List).await;
}

#[tokio::test]
async fn client_rejects_other_cluster_and_rejoins_its_own() {
    let world = World::new();
    let source = Source::start(Kind::File, &world, &OLD, &NEW).await;
    let (mut servers, clients, cluster) = formed(&world, &source, CLIENTS).await;
    for server in &mut servers {
        server.kill().await;
    }
    for client in &clients {
        is_ready(client, false).await;
    }
    let strangers: Vec<Agent> = NEW.iter().map(|n| world.newcomer(*n, &NEW)).collect();
    strangers[0].led().await;
    source.set(&world, &NEW);
    for client in &clients {
        eventually("it says that this is another cluster", || async {
            (why(client).await["Code"] == "cluster-conflict").then_some(())
        })
        .await;
        assert_eq!(client.cluster_id().await, cluster.id);
    }
    for server in &mut servers {
        server.restart();
    }
    source.set(&world, &OLD);
    let took = are_back(&clients, &cluster, OLD).await;
    println!(
        "{} clients ready {took:.1?} after the list was right again",
        clients.len()
    );
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn changed_file_is_read_before_next_attempt() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    // No agent is at the other address.
    let source = Source::start(Kind::File, &world, &[9], &[]).await;
    // With the default interval, a new agent would read the file every few seconds anyway.
    let client = world.agent(2, &[&source.flags(&world)[0], "-retry-interval=29s"]);
    let until_next = eventually("it will not look again soon", || async {
        let output = why(&client).await;
        let next = output["Sources"][0]["NextAttemptSeconds"].as_f64()?;
        (next > 8.0).then_some(Duration::from_secs_f64(next))
    })
    .await;
    let began = Instant::now();
    source.set(&world, &[1]);
    client.sees(2).await;
    let took = began.elapsed();
    println!("joined {took:.1?} after the file changed, {until_next:.1?} before the next attempt");
    assert!(took < until_next, "{took:?} {until_next:?}");
}

#[tokio::test]
async fn changed_file_is_read_while_ready() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    let source = Source::start(Kind::File, &world, &[1], &[]).await;
    let client = world.agent(2, &[&source.flags(&world)[0]]);
    is_ready(&client, true).await;
    rests(&client).await;
    // This agent has no join source, so it only joins if another agent contacts it.
    let other = world.agent(3, &[]);
    // A ready client tries a new address only once, so the agent must be listening.
    other.sees(1).await;
    source.set(&world, &[1, 3]);
    other.sees(3).await;
    server.sees(3).await;
}
