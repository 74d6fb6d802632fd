//! Two agents with the same identity: copied data directories, and names that are in use.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::{Agent, STEADY, World, assert_time, eventually, ready, throughout, vote};

/// Copies a data directory like `cp -r`, even while its agent is running.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else if entry.path().is_file() {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Starts the n-th agent with this name and these join addresses.
fn named(world: &World, n: u8, name: &str, join: &[u8], more: &[&str]) -> Agent {
    let mut flags = world.flags(n);
    flags[1] = format!("-node={name}");
    flags.extend(
        join.iter()
            .map(|other| format!("-retry-join={}", world.addr(*other))),
    );
    flags.extend(more.iter().map(|flag| (*flag).to_owned()));
    Agent::start(world.addr(n), flags)
}

/// Copies the data directory of the first agent, and starts an agent with the copy.
fn start_copy(world: &World, n: u8, name: &str, join: &[u8], more: &[&str]) -> Agent {
    copy(&world.path("data-1"), &world.path(&format!("data-{n}")));
    named(world, n, name, join, more)
}

/// The address of a member, according to an agent.
async fn address_of(at: &Agent, name: &str) -> String {
    let members = at.get_json("/v1/agent/members").await;
    let members = members.as_array().unwrap();
    let member = members
        .iter()
        .find(|member| member["Name"] == name && member["Status"] == 1);
    member.map_or_default(|member| member["Addr"].as_str().unwrap().to_owned())
}

/// Waits until an agent reports this reason.
async fn waits_for(agent: &Agent, code: &str) {
    eventually(&format!("{} says {code}", agent.addr()), || async {
        (agent.stat("quorate", "founding").await == code).then_some(())
    })
    .await;
}

async fn voters(at: &Agent) -> usize {
    let (status, body) = at.get("/v1/operator/raft/configuration").await;
    if status != 200 {
        return 0;
    }
    let configuration: serde_json::Value = serde_json::from_str(&body).unwrap();
    let servers = configuration["Servers"].as_array().unwrap();
    servers.iter().filter(|peer| peer["Voter"] == true).count()
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn copied_directory_of_live_server_is_rejected() {
    let world = World::new();
    let servers = world.servers(3, &[STEADY]);
    for server in &servers {
        server.led().await;
    }
    servers[0].write("before", "1").await;
    let (leader, term) = (
        servers[1].led().await,
        servers[1].stat("raft", "term").await,
    );
    let (first, copied) = (world.addr(1).to_string(), world.addr(9).to_string());
    // The copy joins through a server other than the original. It must be refused under any node
    // name.
    for name in ["n1", "n9"] {
        let mut copy = start_copy(&world, 9, name, &[2], &["-server"]);
        assert_eq!(copy.ended().await, Some(1));
        let line = copy.logged("agent failed").await;
        assert!(line.contains("node-id-conflict"), "{line}");
        assert!(line.contains(&first) && line.contains(&copied), "{line}");
        std::fs::remove_dir_all(world.path("data-9")).unwrap();
    }
    // Both sides report the conflict, with both addresses.
    let line = servers[0].logged("node-id-conflict").await;
    assert!(line.contains(&first) && line.contains(&copied), "{line}");
    let line = servers[1].logged("node-id-conflict").await;
    assert!(line.contains(&first) && line.contains(&copied), "{line}");
    assert_ne!(servers[0].stat("serf_lan", "refused_duplicate").await, "0");

    let begin = Instant::now();
    let third = named(&world, 4, "n4", &[2], &["-server"]);
    third.sees(4).await;
    eventually("the third votes", || async {
        (voters(&third).await == 4).then_some(())
    })
    .await;
    println!("a third server voted {:?} after its start", begin.elapsed());
    for server in &servers {
        assert_eq!(address_of(server, "n1").await, first);
        server.write("after", "2").await;
        assert_eq!(server.leader().await, leader);
        assert_eq!(server.stat("raft", "term").await, term);
    }
}

/// Starts three servers, and leaves an outdated copy of the first one's data in `data-9`.
async fn servers_with_copy(world: &World) -> Vec<Agent> {
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        ready(server).await;
    }
    servers[0].kill().await;
    copy(&world.path("data-1"), &world.path("data-9"));
    servers[0].restart();
    servers[0].write("after-the-copy", "1").await;
    servers[0].sees(3).await;
    servers
}

#[tokio::test]
async fn copy_that_has_met_its_original_stays_out_while_that_restarts() {
    let world = World::new();
    let mut servers = servers_with_copy(&world).await;
    let mut copy = named(&world, 9, "n1", &[2, 3], &["-server"]);
    assert_eq!(copy.ended().await, Some(1));
    servers[0].signal("TERM").await;
    servers[0].ended().await;
    copy.restart();
    assert_eq!(copy.ended().await, Some(1));
    let line = copy.logged("node-id-conflict").await;
    assert!(line.contains(&format!("{}:", world.addr(1))), "{line}");
    servers[0].restart();
    servers[0].write("back", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;

    // With new ids, the directory is no copy any more.
    std::fs::remove_file(world.path("data-9/node-id")).unwrap();
    let new = named(&world, 9, "n9", &[2, 3], &["-server"]);
    new.holds("back").await;
}

#[tokio::test]
async fn copy_stops_although_another_agent_has_accepted_it() {
    let world = World::new();
    let _servers = servers_with_copy(&world).await;
    // Without the stored addresses, the copy meets the cluster only after its first joins.
    drop(std::fs::remove_file(world.path("data-9/peers.record")));
    let mut copy = named(&world, 9, "n1", &[], &["-server"]);
    let _companion = named(&world, 8, "n8", &[9], &[]);
    copy.sees(2).await;
    let join = format!("/v1/agent/join/{}", world.addr(2));
    copy.try_put(&join, "").await;
    assert_eq!(copy.ended().await, Some(1));
    copy.logged("duplicate.record").await;
}

#[tokio::test]
async fn original_whose_copy_started_first_returns_by_the_printed_command() {
    let world = World::new();
    let mut servers = servers_with_copy(&world).await;
    servers[0].kill().await;
    servers[1].write("without-the-original", "1").await;
    let mut copy = named(&world, 9, "n1", &[2, 3], &["-server"]);
    copy.write("through-the-copy", "1").await;
    let copied = world.addr(9).to_string();
    for server in &servers[1..] {
        let holds = async || (address_of(server, "n1").await == copied).then_some(());
        eventually("the copy is the member", holds).await;
    }
    servers[0].restart();
    assert_eq!(servers[0].ended().await, Some(1));
    let line = servers[0].logged("agent failed").await;
    let command = line.split('`').find(|quote| quote.starts_with("rm "));
    let command = command.expect("the message has a command");
    copy.kill().await;
    servers[1].write("without-the-copy", "1").await;
    let done = std::process::Command::new("sh")
        .args(["-c", command])
        .status();
    assert!(done.unwrap().success(), "{command}");
    servers[0].restart();
    servers[0].holds("after-the-copy").await;
    servers[0].holds("through-the-copy").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
}

#[tokio::test]
async fn copy_of_leader_does_not_replace_it() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.led().await;
    }
    // Make n1, whose data is copied, the leader.
    let own = format!("{}:8300", world.addr(1));
    while servers[0].led().await != own {
        let leader = servers[0].led().await;
        let at = servers
            .iter()
            .position(|s| leader.contains(&s.addr().to_string()));
        let at = at.unwrap();
        servers[at].signal("TERM").await;
        servers[at].ended().await;
        servers[at].restart();
        servers[at].led().await;
    }
    copy(&world.path("data-1"), &world.path("data-9"));
    servers[0].write("after-the-copy", "1").await;
    // Without the other two servers, the leader has no quorum. With one of them, its copy must not
    // form a quorum.
    servers[1].kill().await;
    servers[2].kill().await;
    let mut copy = named(&world, 9, "n1", &[1, 2, 3], &["-server"]);
    servers[1].restart();
    assert_eq!(copy.ended().await, Some(1));
    copy.logged("node-id-conflict").await;
    servers[2].restart();
    for server in &servers {
        // A leader that lost its quorum may refuse reads until it has one again.
        let read = eventually("the write is read", async || {
            let (status, value) = server.read("after-the-copy").await;
            (status == 200).then_some(value)
        });
        assert_eq!(read.await, "1");
        // A server that started at the same moment may have met the copy first.
        let original = world.addr(1).to_string();
        let holds = async || (address_of(server, "n1").await == original).then_some(());
        eventually("the original is the member", holds).await;
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn server_replaced_by_its_copy_stays_out() {
    let world = World::new();
    let servers = world.servers(3, &[STEADY]);
    for server in &servers {
        server.led().await;
    }
    servers[0].write("before", "1").await;
    servers[0].signal("STOP").await;
    let copy = start_copy(&world, 9, "n1", &[2, 3], &["-server", STEADY]);
    copy.sees(3).await;
    copy.write("through-the-copy", "2").await;
    let (leader, term) = (copy.led().await, copy.stat("raft", "term").await);
    servers[0].signal("CONT").await;
    waits_for(&servers[0], "node-id-conflict").await;
    let line = servers[0].logged("node-id-conflict").await;
    assert!(line.contains(&world.addr(9).to_string()), "{line}");
    for server in [&servers[1], &servers[2], &copy] {
        assert_eq!(address_of(server, "n1").await, world.addr(9).to_string());
        server.write("after", "3").await;
        assert_eq!(server.leader().await, leader);
        assert_eq!(server.stat("raft", "term").await, term);
    }
    // The copy neither leads nor acknowledges writes.
    assert_ne!(servers[0].try_put("/v1/kv/split", "x").await, Some(200));
}

#[tokio::test]
async fn server_that_moved_with_its_directory_is_a_voter_at_once() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.led().await;
    }
    servers[0].write("before", "1").await;
    servers[0].kill().await;
    let begin = Instant::now();
    let moved = start_copy(&world, 9, "n1", &[2, 3], &["-server"]);
    moved.sees(3).await;
    let (_, body) = moved.read("before").await;
    assert_eq!(body, "1");
    println!("a server that moved was back after {:?}", begin.elapsed());
    assert_eq!(voters(&moved).await, 3);
    assert_eq!(
        address_of(&servers[1], "n1").await,
        world.addr(9).to_string()
    );
    assert!(!servers[1].log_text().contains("node-id-conflict"));
}

#[tokio::test]
async fn copy_of_blank_directory_reports_node_id_conflict() {
    let world = World::new();
    let expect = ["-server", "-bootstrap-expect=3"];
    let first = named(&world, 1, "n1", &[], &expect);
    waits_for(&first, "waiting-for-servers").await;
    let mut copy = start_copy(&world, 2, "n2", &[1], &expect);
    assert_eq!(copy.ended().await, Some(1));
    let line = copy.logged("agent failed").await;
    assert!(line.contains("node-id-conflict"), "{line}");
    assert!(line.contains(&world.addr(1).to_string()), "{line}");
    let line = first.logged("node-id-conflict").await;
    assert!(
        line.contains("'n1'") || line.contains(&world.addr(1).to_string()),
        "{line}"
    );
    assert!(line.contains("'n2'"), "{line}");
    waits_for(&first, "waiting-for-servers").await;
}

#[tokio::test]
async fn duplicate_configured_node_id_is_named_as_such() {
    let world = World::new();
    let id = "-node-id=00000000-0000-0000-0000-0000000000aa";
    let first = named(
        &world,
        1,
        "n1",
        &[],
        &["-server", "-bootstrap-expect=3", id],
    );
    waits_for(&first, "waiting-for-servers").await;
    let modes: [&[&str]; 2] = [&["-server", id], &[id]];
    for (n, more) in [2, 3].into_iter().zip(modes) {
        let mut second = named(&world, n, &format!("n{n}"), &[1], more);
        assert_eq!(second.ended().await, Some(1));
        let line = second.logged("agent failed").await;
        assert!(line.contains("node-id-conflict"), "{line}");
        assert!(line.contains("remove node_id (-node-id) from"), "{line}");
        assert!(!line.contains("directory"), "{line}");
    }
}

#[tokio::test]
async fn live_name_is_rejected_until_holder_fails() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.led().await;
    }
    let mut second = named(&world, 9, "n3", &[1], &["-server"]);
    waits_for(&second, "name-conflict").await;
    // The duplicate joins through the first server only. The name's owner must still learn of the
    // conflict and log it once.
    let both = [world.addr(3), world.addr(9)].map(|addr| addr.to_string());
    let ids = [servers[2].node_id().await, second.node_id().await];
    for agent in [&servers[0], &servers[2], &second] {
        let line = agent.logged("name-conflict").await;
        for part in both.iter().chain(&ids) {
            assert!(line.contains(part), "{part}: {line}");
        }
    }
    assert_ne!(servers[2].stat("serf_lan", "refused_duplicate").await, "0");
    let log = servers[2].log_text();
    let told = log.lines().filter(|line| line.contains("name-conflict"));
    assert_eq!(told.count(), 1, "{log}");
    assert_eq!(
        address_of(&servers[0], "n3").await,
        world.addr(3).to_string()
    );
    let third = named(&world, 4, "n4", &[1], &[]);
    third.sees(4).await;
    // Once a name's owner has failed, another agent can take the name immediately, even with a new
    // node id.
    second.kill().await;
    servers[2].kill().await;
    eventually("the holder has failed", || async {
        let failed = servers[0].members(4).await;
        failed.contains(&"n3".to_owned()).then_some(())
    })
    .await;
    let begin = Instant::now();
    second.restart();
    eventually("the name is given away", || async {
        (address_of(&servers[0], "n3").await == world.addr(9).to_string()).then_some(())
    })
    .await;
    let took = begin.elapsed();
    println!("admitted {took:?} after the start");
    assert_time(took, Duration::from_secs(10));
    second.led().await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn blank_servers_with_live_names_do_not_bootstrap() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    for server in &servers {
        server.led().await;
    }
    let mut join = vec![1, 11, 12, 13];
    for expect in ["-bootstrap-expect=3", "-bootstrap"] {
        let start = |n: u8| {
            named(
                &world,
                10 + n,
                &format!("n{n}"),
                &join,
                &["-server", expect],
            )
        };
        let mut empty: Vec<Agent> = (1..=3).map(start).collect();
        waits_for(&empty[0], "name-conflict").await;
        throughout(Duration::from_secs(5), || async {
            for server in &empty {
                assert_eq!(server.stat("quorate", "cluster_id").await, "", "{expect}");
            }
        })
        .await;
        for server in &mut empty {
            server.kill().await;
        }
        (11..14).for_each(|n| world.wipe(n));
        join = vec![1, 2, 3];
    }
}
