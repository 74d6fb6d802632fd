//! Upgrades a cluster of the previous release one agent at a time, while a client writes.
//!
//! `QUORATE_RELEASED` is the path of that program. `just upgrade` builds it and runs these tests.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::secured;
use crate::agents::recovery::backups::{back_up, explains, first_answer};
use crate::support::{
    Agent, SOON, World, assert_time_with_slack, eventually, lead, our_program, ready, vote,
};

/// The version of the previous release.
const PREVIOUS: &str = "0.9";
/// The cluster version once all servers are upgraded.
const UPGRADED: &str = "0.10";
const GROUP: &str = "/v1/secure-join/group/web";

fn released() -> String {
    std::env::var("QUORATE_RELEASED").expect("the path of the released program")
}

/// The result of writing while agents were restarted.
#[derive(Debug, Default)]
struct Written {
    /// The numbers whose writes were acknowledged.
    keys: Vec<u32>,
    /// The longest time without an acknowledged write.
    longest: Duration,
}

/// Writes numbers through one agent after another until it is stopped, and counts the writes.
async fn write(through: &[String], round: &str, end: &Cell<bool>, count: &Cell<u32>) -> Written {
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(quorate_http::plain_http().unwrap())
        .no_proxy()
        .timeout(Duration::from_secs(10))
        .build()
        .unwrap();
    let (mut written, mut last) = (Written::default(), Instant::now());
    for n in 0_u32.. {
        let agent = &through[usize::try_from(n).unwrap() % through.len()];
        let url = format!("{agent}/v1/kv/{round}/{n}");
        let sent = client.put(url).body(n.to_string()).send().await;
        if sent.is_ok_and(|answer| answer.status() == 200) {
            written.keys.push(n);
            count.set(count.get() + 1);
            written.longest = written.longest.max(last.elapsed());
            last = Instant::now();
        }
        if end.get() {
            break;
        }
    }
    written
}

/// Creates a session on an external node, which outlives the restart of any agent, and locks a key
/// with it. Returns the session's id.
async fn lock(agent: &Agent, key: &str) -> String {
    let service = json!({"ID": key, "Service": "external"});
    let node = json!({"Node": "external", "Address": "192.0.2.1", "Service": service});
    put(agent, "/v1/catalog/register", &node).await;
    let session = json!({"Node": "external", "NodeChecks": [], "TTL": "10m"});
    let session = put(agent, "/v1/session/create", &session).await;
    let id = session["ID"].as_str().unwrap();
    assert_eq!(
        put(agent, &format!("/v1/kv/{key}?acquire={id}"), &json!(1)).await,
        true
    );
    id.to_owned()
}

async fn put(agent: &Agent, path: &str, body: &Value) -> Value {
    let (status, response) = agent.put(path, &body.to_string()).await;
    assert_eq!(status, 200, "{path} at {}: {response}", agent.addr());
    serde_json::from_str(&response).unwrap_or_default()
}

/// Uses sessions, locks and registrations. `holder` is the session that has
/// held the key `held` from the start.
async fn use_sessions_and_services(agent: &Agent, holder: &str) {
    put(agent, &format!("/v1/session/renew/{holder}"), &Value::Null).await;
    assert_eq!(agent.get_json("/v1/kv/held").await[0]["Session"], holder);
    let name = format!("s{}", rand::random::<u64>());
    let session = lock(agent, &name).await;
    let taken = put(agent, &format!("/v1/kv/held?acquire={session}"), &json!(1)).await;
    assert_eq!(taken, false);
    put(
        agent,
        &format!("/v1/session/destroy/{session}"),
        &Value::Null,
    )
    .await;
    let service = json!({"Name": name, "Check": {"TTL": "10m", "Status": "passing"}});
    put(agent, "/v1/agent/service/register", &service).await;
    let found = agent.get_json(&format!("/v1/health/service/{name}")).await;
    assert_eq!(found[0]["Service"]["ID"], name);
    put(
        agent,
        &format!("/v1/agent/service/deregister/{name}"),
        &Value::Null,
    )
    .await;
}

/// Restarts the first `count` agents with this program. After each, waits until it serves and
/// the writer has made progress, and uses sessions, services and ACLs through every agent.
async fn restart_each(
    agents: &mut [Agent],
    count: usize,
    program: &str,
    writes: &Cell<u32>,
    holder: &str,
) {
    for at in 0..count {
        let agent = &mut agents[at];
        agent.signal("TERM").await;
        agent.ended().await;
        agent.restart_as(program);
        eventually(&format!("{} serves", agent.addr()), || async {
            let (status, _) = agent.try_get("/v1/status/ready").await?;
            (status == 200).then_some(())
        })
        .await;
        writes.set(0);
        eventually("more writes", || async {
            (writes.get() >= 20).then_some(())
        })
        .await;
        for agent in &*agents {
            use_sessions_and_services(agent, holder).await;
            secured::use_acls(agent).await;
        }
    }
}

/// Restarts `count` agents with this program while numbers are written, and checks that every
/// acknowledged one is there.
async fn restarted_under_writes(
    agents: &mut [Agent],
    count: usize,
    program: &str,
    round: &str,
    holder: &str,
) -> Duration {
    let urls: Vec<String> = agents.iter().map(|agent| agent.url("")).collect();
    let (end, writes) = (Cell::new(false), Cell::new(0));
    let restarting = async {
        restart_each(agents, count, program, &writes, holder).await;
        end.set(true);
    };
    let ((), written) = tokio::join!(restarting, write(&urls, round, &end, &writes));
    assert!(
        written.keys.len() >= count * 20,
        "{} writes",
        written.keys.len()
    );
    for n in &written.keys {
        let found = agents[0].read(&format!("{round}/{n}")).await;
        assert_eq!(found, (200, n.to_string()));
    }
    println!(
        "{round}: {} writes, longest wait {:?}",
        written.keys.len(),
        written.longest
    );
    written.longest
}

/// Upgrades three servers and a client of the released program, with a way back in between.
async fn upgrade(agents: &mut [Agent]) {
    for agent in &*agents {
        agent.write("before", "1").await;
    }
    let own = env!("CARGO_PKG_VERSION");
    let members = agents[0].get_json("/v1/agent/members").await;
    let build = members[0]["Tags"]["build"].as_str().unwrap();
    assert!(build.contains(&format!(":{PREVIOUS}.")), "{build}");
    assert!(
        !own.starts_with(PREVIOUS),
        "raise the version in Cargo.toml"
    );
    has_cluster_version(&agents[0], PREVIOUS).await;
    let holder = &lock(&agents[0], "held").await;

    restarted_under_writes(agents, 2, our_program(), "begun", holder).await;
    restarted_under_writes(agents, 2, &released(), "undone", holder).await;
    let upgrade = restarted_under_writes(agents, 4, our_program(), "upgrade", holder).await;
    let plain = restarted_under_writes(agents, 4, our_program(), "again", holder).await;
    assert_time_with_slack(
        upgrade,
        plain + Duration::from_millis(500),
        Duration::from_secs(4),
    );
    has_cluster_version(&agents[0], UPGRADED).await;
    eventually("all say that they are new", || async {
        let (_, body) = agents[3].try_get("/v1/agent/members").await?;
        (body.matches(&format!(":{own}\"")).count() == 4).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn secured_cluster_is_upgraded_one_agent_at_a_time_and_no_write_or_lock_is_lost() {
    let world = World::of(&released());
    let mut agents = secured::servers(&world, &released()).await;
    agents.push(secured::enrol(&released(), &world, 4, &agents[0]).await);
    let conditions = json!({"Networks": [world.addr(6).to_string()], "Services": ["web"]});
    let group = put(&agents[0], GROUP, &conditions).await;
    let member = secured::member_of(&released(), &world, 6, &group).await;
    agents.push(member);
    upgrade(&mut agents).await;
    // A scaling group may still start clients from the old image.
    secured::enrol(&released(), &world, 5, &agents[0]).await;

    // The group's member has stayed on the released program.
    let found = agents[0].get_json("/v1/health/service/web?passing").await;
    assert_eq!(found[0]["Node"]["Node"], "n6");
    let mut repeated = conditions;
    repeated["ReplaceConditions"] = true.into();
    let same = put(&agents[0], GROUP, &repeated).await;
    assert_eq!(
        (&same["Token"], &same["Running"]),
        (&group["Token"], &json!(1))
    );
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn new_client_enrols_and_works_with_released_servers() {
    let world = World::of(&released());
    let servers = secured::servers(&world, &released()).await;
    let client = secured::enrol(our_program(), &world, 4, &servers[0]).await;
    let holder = lock(&client, "held").await;
    use_sessions_and_services(&client, &holder).await;
    secured::use_acls(&client).await;

    let ports = json!([
        {"Name": "grpc", "Port": 81, "Default": false},
        {"Name": "http", "Port": 80, "Default": true},
    ]);
    let service = json!({"Name": "several", "Ports": ports});
    put(&client, "/v1/agent/service/register", &service).await;
    let found = servers[0].get_json("/v1/health/service/several").await;
    assert_eq!(found[0]["Service"]["Ports"], ports);
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn reason_of_a_new_client_without_gossip_reaches_released_servers() {
    let world = World::of(&released());
    let servers = secured::servers(&world, &released()).await;
    let flags = secured::new_client_flags(&world, 4, &servers[0]).await;
    // It enrols, and then looks for gossip at a port that the servers do not use.
    let mistake = ["-serf-lan-port=9301".to_owned()];
    let mistaken = [flags.as_slice(), &mistake].concat();
    let mut client = Agent::start_program(our_program(), world.addr(4), mistaken);
    eventually("the servers know the reason", || async {
        let fleet = servers[0].get_json("/v1/operator/fleet").await;
        fleet
            .to_string()
            .contains("peers-unreachable")
            .then_some(())
    })
    .await;

    client.kill().await;
    let repaired = Agent::start_program(our_program(), world.addr(4), flags);
    repaired.write("afterwards", "1").await;
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn servers_of_both_releases_take_turns_as_the_leader() {
    let (world, older) = (World::new(), World::of(&released()));
    let old = older.agent(2, &["-server", "-bootstrap-expect=1", SOON]);
    has_cluster_version(&old, PREVIOUS).await;
    let join = format!("-retry-join={}", old.addr());
    let [new, third] = [1, 3].map(|n| world.agent(n, &["-server", SOON, &join]));
    ready(&new).await;
    let holder = lock(&new, "held").await;
    vote(&[&new, &old, &third]).await;
    for leader in [&old, &new] {
        lead(leader).await;
        for server in [&new, &old] {
            use_sessions_and_services(server, &holder).await;
        }
    }
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn backups_go_on_through_an_upgrade_and_restore_a_later_loss() {
    let world = World::of(&released());
    std::fs::create_dir(world.path("store")).unwrap();
    let block = format!(
        r#"-hcl=backup {{ url = "file://{}" key = "MDEyMzQ1Njc4OWFiY2RlZg==" interval = "1s" restore_at_bootstrap = true }}"#,
        world.path("store").display()
    );
    let flags = [block.as_str(), "-hcl=cloud { enabled = false }"];
    let mut servers = world.servers(3, &flags);
    for server in &servers {
        ready(server).await;
    }
    back_up(&servers[0], "before", "1").await;
    let id = servers[0].cluster_id().await;
    for at in 0..3 {
        servers[at].signal("TERM").await;
        servers[at].ended().await;
        servers[at].restart_as(our_program());
        ready(&servers[at]).await;
        // Until the last step, leaders of the two versions take turns at the store.
        for leader in [at, 2] {
            lead(&servers[leader]).await;
            back_up(&servers[leader], "during", &format!("{at} {leader}")).await;
        }
    }
    back_up(&servers[2], "after", "2").await;
    for server in &servers {
        eventually("no warning is left", || async {
            let why = server.get_json("/v1/agent/why").await;
            let mut warnings = why["Warnings"].as_array().into_iter().flatten();
            // That one depends on the machine that runs the test.
            warnings
                .all(|warning| warning["Code"] == "disk-slow")
                .then_some(())
        })
        .await;
        assert_eq!(server.cluster_id().await, id);
        assert!(!server.log_text().contains("backups-forked"));
    }

    for server in &mut servers {
        server.kill().await;
    }
    let elsewhere = World::new();
    let new = elsewhere.servers(3, &flags);
    // With other addresses, or without a cloud, a restore needs this command.
    explains(&new[0], &["another retry_join", &id]).await;
    elsewhere.recover(1, "").await;
    assert_eq!(first_answer(&new[0], "before").await, "1");
    assert_eq!(first_answer(&new[0], "after").await, "2");
}

async fn has_cluster_version(server: &Agent, version: &str) {
    eventually(&format!("the cluster version is {version}"), || async {
        let own = server.get_json("/v1/agent/self").await;
        (own["Stats"]["quorate"]["cluster_version"] == version).then_some(())
    })
    .await;
}
