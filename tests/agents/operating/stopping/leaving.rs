//! Servers that leave: after a signal, several at once, and if the quorum would be lost.

use std::time::Duration;

use futures_util::future::join_all;

use crate::support::{
    Agent, FaultyDisk, SOON, STEADY, World, eventually, leader_and_others, make_leader, ready, vote,
};

#[tokio::test]
async fn leave_on_signal_removes_voter() {
    let world = World::new();
    let told = "-hcl=leave_on_terminate = true skip_leave_on_interrupt = false";
    let mut servers = world.servers(3, &[told]);
    servers[0].write("before", "1").await;
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    for signal in ["TERM", "INT"] {
        let mut leaving = servers.pop().unwrap();
        leaving.signal(signal).await;
        assert_eq!(leaving.ended().await, Some(0), "a graceful leave");
        let rest: Vec<&Agent> = servers.iter().collect();
        vote(&rest).await;
    }
    servers[0].write("after", "2").await;
}

/// Lets `leaving` of `count` servers leave at the same moment, with or without the leader.
async fn leave_at_once(count: u8, leaving: usize, with_leader: bool) {
    let world = World::new();
    let mut servers = world.servers(count, &[SOON]);
    servers[0].write("before", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let leader = servers[0].led().await;
    let leads = |server: &Agent| leader == format!("{}:8300", server.addr());
    servers.sort_by_key(|server| leads(server) != with_leader);
    let rest = servers.split_off(leaving);
    let asked = servers
        .iter()
        .map(|server| server.put("/v1/agent/leave", ""));
    for (status, output) in join_all(asked).await {
        assert_eq!(status, 200, "{output}");
    }
    vote(&rest.iter().collect::<Vec<_>>()).await;
    rest[0].write("after", "2").await;
    assert_eq!(rest[0].get("/v1/kv/before?raw").await.1, "1");
}

#[tokio::test]
async fn simultaneous_leaves_keep_cluster_writable() {
    leave_at_once(3, 2, false).await;
    leave_at_once(5, 3, false).await;
}

#[tokio::test]
async fn leader_that_leaves_with_others_hands_over_to_one_that_stays() {
    leave_at_once(3, 2, true).await;
    leave_at_once(5, 3, true).await;
}

#[tokio::test]
async fn leave_succeeds_only_once_the_removal_is_committed() {
    let world = World::new();
    let disk = FaultyDisk::new(&world);
    let join = format!("-retry-join={}", world.addr(1));
    let flags = ["-server", "-bootstrap-expect=3", STEADY, &join];
    let servers = [1, 2, 3].map(|number| world.agent_on(&disk, number, &flags));
    for server in &servers {
        ready(server).await;
    }
    let [leader, _, third] = &servers;
    make_leader(leader).await;
    // The removal needs both servers that stay.
    disk.delay_syncs(Duration::from_secs(2), "data-2/raft");
    let (status, body) = third.put("/v1/agent/leave", "").await;
    assert_eq!(status, 200, "{body}");
    let committed: u64 = leader.stat("raft", "commit_index").await.parse().unwrap();
    let configuration = leader.get_json("/v1/operator/raft/configuration").await;
    assert_eq!(configuration["Servers"].as_array().unwrap().len(), 2);
    assert!(
        committed >= configuration["Index"].as_u64().unwrap(),
        "{committed}: {configuration}"
    );
}

#[tokio::test]
async fn signal_keeps_voter_if_leave_would_break_quorum() {
    let world = World::new();
    let told = "-hcl=leave_on_terminate = true";
    let mut servers = world.servers(3, &[told]);
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    servers[2].kill().await;
    eventually("n3 is failed", || async {
        (servers[1].members(4).await == ["n3"]).then_some(())
    })
    .await;
    servers[1].signal("TERM").await;
    assert_eq!(servers[1].ended().await, Some(1));
    let line = servers[1].logged("error on leave").await;
    assert!(line.contains("leaving would break the quorum"), "{line}");
    servers[1].restart();
    servers[0].write("after", "1").await;
    assert_eq!(servers[1].members(3).await, Vec::<String>::new());
}

#[tokio::test]
async fn second_signal_ends_a_leave_that_takes_long() {
    let world = World::new();
    let told = "-hcl=leave_on_terminate = true";
    let mut servers = world.servers(3, &[told]);
    let all: Vec<&Agent> = servers.iter().collect();
    vote(&all).await;
    // They are still members, and have removed no server.
    for standing in &servers[1..] {
        standing.signal("STOP").await;
    }
    servers[0].signal("TERM").await;
    servers[0].logged("gracefully shutting down agent").await;
    servers[0].signal("TERM").await;
    let line = servers[0].logged("error on leave").await;
    assert!(line.contains("caught second signal, exiting"), "{line}");
    assert_eq!(servers[0].ended().await, Some(1));
}

#[tokio::test]
async fn leave_does_not_count_hung_voter() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    servers[0].write("before", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let (leader, others) = leader_and_others(&servers).await;
    others[0].signal("STOP").await;
    let (status, output) = others[1].put("/v1/agent/leave", "").await;
    assert_eq!(status, 500, "{output}");
    let told = "leaving would break the quorum: the remaining voters would be ";
    assert!(
        output.starts_with(told) && output.contains("(missing)"),
        "{output}"
    );
    leader.write("after", "2").await;
}

#[tokio::test]
async fn quick_rolling_restart_with_leave_keeps_a_leader() {
    let world = World::new();
    // No server that returns with an empty disk is promoted in the usual way.
    let never = "-hcl=autopilot { server_stabilization_time = \"1h\" }";
    let mut servers = world.servers(3, &[never]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    for (at, server) in servers.iter_mut().enumerate() {
        let (status, output) = server.put("/v1/agent/leave", "").await;
        assert_eq!(status, 200, "{output}");
        assert_eq!(server.ended().await, Some(0));
        if at < 2 {
            world.wipe(server.addr().octets()[3]);
            server.restart();
            server.write("back", "1").await;
            server.holds("back").await;
        }
    }
    servers[0].write("after", "2").await;
}

#[tokio::test]
async fn only_voter_hands_over_to_a_new_server_before_it_leaves() {
    let world = World::new();
    let never = "-hcl=autopilot { server_stabilization_time = \"1h\" }";
    let mut first = world.agent(1, &["-server", "-bootstrap", never]);
    first.write("before", "1").await;
    let second = world.agent(2, &["-server", &world.list([1])[0]]);
    first.sees(2).await;
    let (status, output) = first.put("/v1/agent/leave", "").await;
    assert_eq!(status, 200, "{output}");
    assert_eq!(first.ended().await, Some(0));
    vote(&[&second]).await;
    assert_eq!(second.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn all_servers_leave_at_once_and_return_with_their_data() {
    let world = World::new();
    let mut servers = world.servers(3, &[SOON]);
    servers[0].write("before", "1").await;
    vote(&servers.iter().collect::<Vec<_>>()).await;
    let asked = servers
        .iter()
        .map(|server| server.put("/v1/agent/leave", ""));
    for (status, output) in join_all(asked).await {
        assert_eq!(status, 200, "{output}");
    }
    for server in &mut servers {
        assert_eq!(server.ended().await, Some(0));
    }
    servers.iter_mut().for_each(Agent::restart);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    servers[0].write("after", "2").await;
    assert_eq!(servers[0].read("before").await, (200, "1".to_owned()));
}
