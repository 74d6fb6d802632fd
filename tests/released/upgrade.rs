//! Upgrades a cluster of the released program one agent at a time, while a client writes.
//!
//! `just upgrade COMMIT` builds a released program and runs this test with it. Since version 0.3 the
//! cluster is [`secured`].

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::secured;
use crate::agents::recovery::backups::{back_up, explains, first_answer};
use crate::support::{
    Agent, SOON, World, assert_time_with_slack, eventually, our_program, quorate, ready,
    throughout, vote,
};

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
        .tls_backend_preconfigured(quorate::http::plain_http().unwrap())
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

/// Uses what version 0.2 added: sessions, locks and registrations. `holder` is the session that has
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
/// the writer has made progress, and with a `holder` uses sessions and services through every agent.
async fn restart_each(
    agents: &mut [Agent],
    count: usize,
    program: &str,
    writes: &Cell<u32>,
    holder: Option<&str>,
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
        for (agent, holder) in agents.iter().zip(holder.into_iter().cycle()) {
            use_sessions_and_services(agent, holder).await;
            let policy = agent.header("/v1/status/leader", "x-consul-default-acl-policy");
            if policy.await == "deny" {
                secured::use_acls(agent).await;
            }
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
    holder: Option<&str>,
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

async fn has_command(program: &str, words: &[&str]) -> bool {
    let mut asking = tokio::process::Command::new(program);
    let help = asking.args(words).arg("-help").output().await;
    help.unwrap().status.success()
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn cluster_is_upgraded_one_agent_at_a_time_and_no_write_is_lost() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let world = World::of(&released);
    let is_secured = has_command(&released, &["secure-join"]).await;
    let mut agents;
    if is_secured {
        agents = secured::servers(&world, &released).await;
        agents.push(secured::enrol(&world, 4, &agents[0]).await);
    } else {
        agents = world.servers(3, &[]);
        agents.push(world.agent(4, &[&world.list([1])[0], &world.list([2])[0]]));
    }
    for agent in &agents {
        agent.write("before", "1").await;
    }
    let version = agents[0].get_json("/v1/agent/members").await[0]["Tags"]["build"].clone();
    let own = env!("CARGO_PKG_VERSION");
    assert_ne!(
        version, own,
        "raise the version in Cargo.toml after a release"
    );
    let holder = match version.as_str().unwrap() {
        "0.1.0" => None,
        _ => Some(lock(&agents[0], "held").await),
    };
    let holder = holder.as_deref();
    // The way back is open while one server has not been upgraded.
    restarted_under_writes(&mut agents, 2, our_program(), "begun", holder).await;
    restarted_under_writes(&mut agents, 2, &released, "undone", holder).await;
    let upgrade = restarted_under_writes(&mut agents, 4, our_program(), "upgrade", holder).await;
    let plain = restarted_under_writes(&mut agents, 4, our_program(), "again", holder).await;
    assert_time_with_slack(
        upgrade,
        plain + Duration::from_millis(500),
        Duration::from_secs(4),
    );
    assert!(own.starts_with(&cluster_version(&agents[0]).await));
    eventually("all say that they are new", || async {
        let (_, body) = agents[3].try_get("/v1/agent/members").await?;
        (body.matches(&format!(":{own}\"")).count() == 4).then_some(())
    })
    .await;
    if is_secured {
        // A scaling group may still start clients from the old image.
        secured::enrol(&world, 5, &agents[0]).await;
    }
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn server_before_0_5_takes_no_part_in_a_restore_at_bootstrap() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let (world, older) = (World::new(), World::of(&released));
    std::fs::create_dir(world.path("store")).unwrap();
    let block = format!(
        r#"-hcl=backup {{ url = "file://{}" key = "MDEyMzQ1Njc4OWFiY2RlZg==" restore_at_bootstrap = true }}"#,
        world.path("store").display()
    );
    let flags = ["-server", "-bootstrap-expect=1", &block];
    let mut lost = world.agent(1, &flags);
    lost.logged("saved and verified a backup").await;
    let replace = format!(
        "/v1/operator/raft/replace-cluster?id={}",
        lost.cluster_id().await
    );
    lost.kill().await;

    let flags = ["-server", "-bootstrap-expect=2", &block];
    let successor = world.agent(2, &flags);
    successor.logged("restore-waiting").await;
    assert_eq!(successor.put(&replace, "").await.0, 200);
    let join = format!("-retry-join={}", successor.addr());
    // With the lowest id it proposes, again and again.
    let lowest = "-node-id=00000000-0000-4000-8000-000000000001";
    let mut founder = older.agent(5, &["-server", "-bootstrap-expect=2", lowest, &join]);
    successor.logged("n5 cannot take part in the restore").await;
    explains_only(&successor, "n5 cannot take part").await;
    founder.kill().await;

    let _partner = world.agent(6, &[&flags[..], &[&join]].concat());
    successor.logged("restored the backup").await;
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn released_server_is_refused_by_name_and_changes_nothing_for_the_others() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let world = World::new();
    let leader = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    leader.logged("raised the cluster version").await;
    let version = cluster_version(&leader).await;
    let join = format!("-retry-join={}", leader.addr());
    let older = World::of(&released);
    let mut old = older.agent(2, &["-server", &join]);
    leader.logged("so it refuses n2").await;

    // The leader considers all servers in each round, so it would have added the older one first.
    let _new = world.agent(3, &["-server", &join]);
    let peers = configuration_with(&leader, "n3").await;
    assert!(!peers.contains("\"n2\""), "{peers}");
    assert_eq!(cluster_version(&leader).await, version);
    let client = world.agent(4, &[&join]);
    client.write("k", "1").await;
    let holder = lock(&client, "held").await;
    use_sessions_and_services(&client, &holder).await;
    let output = quorate(
        &["operator", "limits", "set", "-quota=64MiB"],
        Some(client.url("")),
    )
    .await;
    assert_eq!(output.code, Some(0), "{output:?}");

    old.kill().await;
    old.restart_as(our_program());
    configuration_with(&leader, "n2").await;
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn last_released_server_can_be_replaced_without_finishing_the_upgrade() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let world = World::of(&released);
    let mut servers = world.servers(3, &[SOON]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[2].write("before", "1").await;
    for server in &mut servers[..2] {
        server.kill().await;
        server.restart_as(our_program());
        ready(server).await;
        server.sees(3).await;
    }
    let version = cluster_version(&servers[0]).await;
    if ["0.1", "0.2", "0.3", "0.4"].contains(&version.as_str()) {
        // An upgrade from these is final once their last server is gone.
        return;
    }
    servers[2].kill().await;
    world.wipe(3);
    servers[2].restart();
    vote(&servers.iter().collect::<Vec<_>>()).await;
    assert_eq!(cluster_version(&servers[0]).await, version);
}

#[tokio::test]
#[ignore = "takes the released program: just upgrade"]
async fn backups_go_on_through_an_upgrade_and_restore_a_later_loss() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    if !has_command(&released, &["snapshot", "list"]).await {
        // Scheduled backups came with this command, in version 0.5.
        return;
    }
    let world = World::of(&released);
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
    let replace = format!("/v1/operator/raft/replace-cluster?id={id}");
    put(&new[0], &replace, &Value::Null).await;
    assert_eq!(first_answer(&new[0], "before").await, "1");
    assert_eq!(first_answer(&new[0], "after").await, "2");
}

/// Makes this server the leader. A leader refuses that until it regards the server as healthy.
async fn lead(server: &Agent) {
    let transfer = format!(
        "/v1/operator/raft/transfer-leader?id={}",
        server.node_id().await
    );
    eventually(&format!("{} leads", server.addr()), || async {
        if server.led().await == format!("{}:8300", server.addr()) {
            return Some(());
        }
        drop(server.http().post(server.url(&transfer)).send().await);
        None
    })
    .await;
}

async fn cluster_version(server: &Agent) -> String {
    let own = server.get_json("/v1/agent/self").await;
    own["Stats"]["quorate"]["cluster_version"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// Waits until the raft configuration has this server, and returns it as JSON.
async fn configuration_with(leader: &Agent, name: &str) -> String {
    eventually(&format!("{name} is added"), || async {
        let (_, peers) = leader.try_get("/v1/operator/raft/configuration").await?;
        peers.contains(&format!("{name:?}")).then_some(peers)
    })
    .await
}

/// Checks that an agent keeps giving this reason, for longer than a silent peer takes to be blamed.
async fn explains_only(agent: &Agent, words: &str) {
    let says = async || {
        let why = agent.get_json("/v1/agent/why").await;
        why["Line"].as_str().unwrap().to_owned()
    };
    eventually(words, || async {
        says().await.contains(words).then_some(())
    })
    .await;
    throughout(Duration::from_secs(10), || async {
        let line = says().await;
        assert!(line.contains(words), "{line}");
    })
    .await;
}
