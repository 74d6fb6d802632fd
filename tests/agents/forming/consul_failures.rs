//! Situations in which Consul lost data or made a second cluster: peers that do not answer or
//! answer partly, incomplete member lists, wiped voters, an old server in a new cluster.

use crate::support::{Agent, Cluster, Door, SOON, World, eventually, founding, vote};

async fn three(world: &World) -> (Vec<Agent>, Cluster) {
    let servers = world.servers(3, &[SOON]);
    let cluster = Cluster::filled(&servers, 200).await;
    (servers, cluster)
}

/// Waits until a server knows no leader, so that it accepts no new servers.
async fn leaderless(server: &Agent) {
    eventually(&format!("{} has no leader", server.addr()), || async {
        server.leader().await.is_empty().then_some(())
    })
    .await;
}

/// Waits until a new server reports that it will not bootstrap because `cluster` exists, and that
/// it cannot join because the `silent` servers do not answer.
async fn waits_for(newcomer: &Agent, cluster: &Cluster, silent: &str) {
    let told = format!("unresponsive servers: {silent}\"");
    let line = newcomer.logged(&told).await;
    assert!(line.contains("reason=joining"), "{line}");
    assert!(line.contains(&cluster.id), "{line}");
    assert_eq!(newcomer.leader().await, "");
    cluster.never_left_by(newcomer).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn no_bootstrap_from_partial_member_list() {
    let world = World::new();
    let (servers, cluster) = three(&world).await;
    for stopped in &servers[..2] {
        stopped.signal("STOP").await;
    }
    leaderless(&servers[2]).await;
    let newcomers = [4, 5, 6].map(|n| world.newcomer(n, &[3]));
    for newcomer in &newcomers {
        waits_for(newcomer, &cluster, "n1, n2").await;
    }
    let line = founding(&servers[2], "quorum-lost").await;
    for told in [
        // At first a hanging server still counts as present.
        "2 of 3 voters are missing: n1 (",
        "), n2 (",
        "`quorate operator raft recover`",
    ] {
        assert!(line.contains(told), "{line}");
    }
    for stopped in &servers[..2] {
        stopped.signal("CONT").await;
    }
    let all: Vec<&Agent> = servers.iter().chain(&newcomers).collect();
    vote(&all).await;
    for agent in all {
        cluster.holds(agent).await;
    }
    eventually("the survivor is well again", || async {
        (servers[2].stat("quorate", "founding").await == "formed").then_some(())
    })
    .await;
}

/// Kills the two other servers of a cluster, and waits until the third has no leader.
async fn outlive(survivor: &Agent, others: &mut [Agent]) {
    // A server can know the leader before it has learnt that the bootstrap is committed.
    survivor.cluster_id().await;
    survivor.led().await;
    for server in others {
        server.kill().await;
    }
    leaderless(survivor).await;
}

/// One of three servers remains. It gossips, but its server port is closed. Then empty servers join
/// it.
async fn survivor_with_a_shut_port(door: Door, newcomers: &[u8]) {
    let world = World::new();
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=3", SOON];
    flags.extend(list.iter().map(String::as_str));
    let mut dead = [1, 2].map(|n| world.agent(n, &flags));
    let (survivor, gate) = world.gated(3, &flags).await;
    let cluster = Cluster::filled(&dead, 200).await;
    outlive(&survivor, &mut dead).await;
    gate.set(door);
    let listed = [&[3], newcomers].concat();
    let mut empty = Vec::new();
    for n in newcomers {
        empty.push(world.newcomer(*n, &listed));
    }
    for newcomer in &empty {
        waits_for(newcomer, &cluster, "n1, n2").await;
    }
    founding(&survivor, "quorum-lost").await;
    gate.set(Door::Open);
    for server in &mut dead {
        server.restart();
    }
    let all: Vec<&Agent> = dead.iter().chain([&survivor]).chain(&empty).collect();
    vote(&all).await;
    for agent in all {
        cluster.holds(agent).await;
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn survivor_with_closed_port_is_not_blank() {
    survivor_with_a_shut_port(Door::Refusing, &[4, 5, 6]).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn survivor_with_silent_port_is_not_blank() {
    survivor_with_a_shut_port(Door::Silent, &[4, 5]).await;
}

#[tokio::test]
async fn wiped_voter_loses_no_acknowledged_write() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    for server in &servers {
        server.write("before", "1").await;
    }
    servers[2].kill().await;
    // Acknowledged by the first and the second server only.
    let cluster = Cluster::filled(&servers[..2], 50).await;
    for server in &mut servers[..2] {
        server.kill().await;
    }
    world.wipe(2);
    for server in &mut servers[1..] {
        server.restart();
    }
    let line = founding(&servers[2], "quorum-lost").await;
    let told = "n1 (does not answer), n2 (restarted with a different data directory)";
    assert!(line.contains(told), "{line}");
    cluster.never_left_by(&servers[1]).await;
    assert_eq!(servers[2].leader().await, "");
    servers[0].restart();
    vote(&servers.iter().collect::<Vec<_>>()).await;
    for server in &servers {
        cluster.holds(server).await;
    }
}

#[tokio::test]
async fn wiped_majority_cannot_overwrite_old_log() {
    let world = World::new();
    let (mut servers, cluster) = three(&world).await;
    // The survivor may be a follower that has yet to apply the last keys.
    servers[2].write("last", "x").await;
    servers[2].holds("last").await;
    for server in &mut servers[..2] {
        server.kill().await;
    }
    leaderless(&servers[2]).await;
    for (n, server) in (1..).zip(&mut servers[..2]) {
        world.wipe(n);
        server.restart();
    }
    let write = servers[2].try_put("/v1/kv/new", "x");
    let lost = founding(&servers[2], "quorum-lost");
    let (written, line) = futures_util::future::join(write, lost).await;
    assert_eq!(written, Some(500));
    let told = "n1 (restarted with a different data directory), n2 (restarted with a different data directory)";
    assert!(line.contains(told), "{line}");
    for wiped in &servers[..2] {
        cluster.never_left_by(wiped).await;
        assert_eq!(wiped.leader().await, "");
    }
    cluster.kept_by(&servers[2]).await;
}

#[tokio::test]
async fn old_server_is_rejected_by_new_cluster_without_data_loss() {
    let world = World::new();
    let (mut old, first) = three(&world).await;
    for server in &mut old {
        server.kill().await;
    }
    let listed = [3, 4, 5, 6];
    let new = [4, 5, 6].map(|n| world.newcomer(n, &listed));
    let second = Cluster::filled(&new, 200).await;
    assert_ne!(first.id, second.id);
    let returned = world.newcomer(3, &listed);
    for side in [&returned, &new[0], &new[1], &new[2]] {
        let line = side.logged("belongs to cluster").await;
        assert!(
            line.contains(&first.id) && line.contains(&second.id),
            "{line}"
        );
    }
    assert_eq!(returned.leader().await, "");
    vote(&new.iter().collect::<Vec<_>>()).await;
    // A second old server restores the old cluster's quorum. Both clusters now run side by side.
    old[0].restart();
    for (cluster, agents) in [(&first, &[&old[0], &returned][..]), (&second, &[&new[0]])] {
        for agent in agents {
            cluster.holds(agent).await;
        }
    }
    for agent in [&returned, &new[0]] {
        let members = agent.members(1).await;
        assert!(
            members == ["n1", "n3"] || members == ["n4", "n5", "n6"],
            "{members:?}"
        );
    }
}

/// Waits until a server follows a leader other than `leader`.
async fn follows_another(server: &Agent, leader: &str) {
    eventually(&format!("{} follows another", server.addr()), || async {
        let now = server.leader().await;
        (!now.is_empty() && now != leader).then_some(())
    })
    .await;
}

#[tokio::test]
async fn resumed_leader_follows_new_leader() {
    let world = World::new();
    let (servers, cluster) = three(&world).await;
    let leader = servers[0].led().await;
    let leads = |server: &&Agent| leader == format!("{}:8300", server.addr());
    let stopped = servers.iter().find(leads).unwrap();
    let others: Vec<&Agent> = servers.iter().filter(|server| !leads(server)).collect();
    stopped.signal("STOP").await;
    // Wait for a new leader first: a write forwarded to the paused server would hang.
    for other in &others {
        follows_another(other, &leader).await;
    }
    for other in &others {
        other
            .write("while/stopped", &other.addr().to_string())
            .await;
    }
    stopped.signal("CONT").await;
    // The resumed server must not serve reads that miss the writes made while it was paused.
    let seen = stopped.read("while/stopped").await;
    assert_eq!(seen, (200, others[1].addr().to_string()));
    follows_another(stopped, &leader).await;
    cluster.holds(stopped).await;
}
