//! Operator commands on a running cluster: removing a server, handing leadership over, ending a
//! bootstrap that cannot finish.

use std::collections::{BTreeMap, BTreeSet};

use quorate_autojoin::bootstrap;
use quorate_autojoin::bootstrap::{Ballot, Message, Proposal, Server};
use quorate_base::datadir::DataDir;
use quorate_base::host::Location;
use quorate_base::types::{ClusterId, MemberStatus, NodeId, RaftId};

use crate::support::{Agent, Output, STEADY, World, eventually, quorate};

async fn operate(agent: &Agent, words: &[&str]) -> Output {
    let args: Vec<&str> = ["operator"].iter().chain(words).copied().collect();
    quorate(&args, Some(format!("{}:8500", agent.addr()))).await
}

/// The ids of the servers in the raft configuration, by name, as `list-peers` shows them.
async fn ids(agent: &Agent) -> BTreeMap<String, String> {
    let path = "/v1/operator/raft/configuration";
    let configuration = agent.get_json(path).await;
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let servers = configuration["Servers"].as_array().unwrap();
    servers
        .iter()
        .map(|server| (text(&server["Node"]), text(&server["ID"])))
        .collect()
}

#[tokio::test]
async fn leadership_transfers_to_named_server() {
    let world = World::new();
    let mut servers = world.servers(3, &[STEADY]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    let ids = ids(&servers[0]).await;
    for n in [1_u8, 2, 3, 1] {
        let target = format!("{}:8300", world.addr(n));
        let id = format!("-id={}", ids[&format!("n{n}")]);
        let follower = servers
            .iter()
            .find(|server| server.addr() != world.addr(n))
            .unwrap();
        if follower.led().await == target {
            let output = operate(follower, &["raft", "transfer-leader", &id]).await;
            assert_eq!(output.code, Some(1), "{output:?}");
            let told = "Error transfering leadership: ";
            assert!(output.stderr.contains(told), "{output:?}");
            assert!(output.stderr.contains("to itself"), "{output:?}");
            continue;
        }
        let output = operate(follower, &["raft", "transfer-leader", &id]).await;
        assert_eq!(output.stdout, "Success\n", "{output:?}");
        for server in &servers {
            eventually("all follow the new leader", || async {
                (server.leader().await == target).then_some(())
            })
            .await;
        }
    }
    let output = operate(&servers[0], &["raft", "transfer-leader", "-id=nobody"]).await;
    let told = "Could not find address for server id nobody";
    assert!(output.stderr.contains(told), "{output:?}");

    // A leader that is removed hands leadership over and stops.
    let leader = servers[0].led().await;
    let flag = format!("-address={leader}");
    let output = operate(&servers[1], &["raft", "remove-peer", &flag]).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    eventually("another leads", || async {
        let now = servers[1].leader().await;
        (!now.is_empty() && now != leader).then_some(())
    })
    .await;
    assert_eq!(servers[0].ended().await, Some(1));
    servers[0].logged("removed: an operator").await;
    assert_eq!(self::ids(&servers[1]).await.len(), 2);
}

#[tokio::test]
async fn remove_peer_removes_dead_server_but_keeps_quorum() {
    let world = World::new();
    let mut servers = world.servers(3, &[]);
    for server in &servers {
        server.write(&format!("by/{}", server.addr()), "1").await;
    }
    let join = format!("-retry-join={}", world.addr(1));
    let client = world.agent(9, &[&join]);
    client.led().await;
    let ids = ids(&client).await;
    servers[2].kill().await;
    client.write("while/two", "1").await;

    // Once the leader has noticed that one server is dead, removing a living one must be refused.
    let refused = eventually("the leader misses the dead one", || async {
        let id = format!("-id={}", ids["n2"]);
        let output = operate(&client, &["raft", "remove-peer", &id]).await;
        (output.code == Some(1)).then_some(output)
    });
    let dead_is_missed = eventually("gossip misses the dead one", || async {
        (client.members(4).await == ["n3"]).then_some(())
    });
    dead_is_missed.await;
    let refused = refused.await;
    assert!(refused.stderr.contains("no quorum"), "{refused:?}");

    let output = operate(&client, &["raft", "remove-peer", "-address=192.0.2.9:8300"]).await;
    let told = r#"Error removing peer: Unexpected response code: 500 (address "192.0.2.9:8300" was not found in the Raft configuration; "#;
    assert!(output.stderr.starts_with(told), "{output:?}");
    let address = format!("{}:8300", world.addr(3));
    let flag = format!("-address={address}");
    let output = operate(&client, &["raft", "remove-peer", &flag]).await;
    assert_eq!(
        output.stdout,
        format!("Removed peer with address {address:?}\n"),
        "{output:?}"
    );
    let left = self::ids(&client).await;
    assert_eq!(left.keys().collect::<Vec<_>>(), ["n1", "n2"]);
    client.write("after", "1").await;
}

/// The bootstrap record of a server that has promised to support `proposal`.
fn promise(view: &bootstrap::View, proposal: &Proposal) -> bootstrap::Ledger {
    let step = bootstrap::answer(view, &Message::Prepare(proposal.clone()));
    step.write.unwrap()
}

/// The bootstrap record of a member that has received raft's first message.
fn with_raft(
    view: &bootstrap::View,
    ledger: &bootstrap::Ledger,
    cluster: ClusterId,
) -> bootstrap::Ledger {
    let speech = bootstrap::SenderCluster {
        cluster,
        has_committed: false,
    };
    let own = view.own.server.raft_id;
    match bootstrap::admit(ledger, own, bootstrap::Raft::Pristine, speech) {
        bootstrap::Admission::Adopt(next) => next,
        other => panic!("{other:?}"),
    }
}

/// A peer known through gossip. Servers reject bootstrap proposals from unknown peers.
fn known(server: Server) -> bootstrap::Peer {
    bootstrap::Peer {
        server,
        expectation: bootstrap::Expectation::Nothing,
        announced: None,
        status: MemberStatus::Alive,
        contact: bootstrap::Contact::Answered,
        last_state: Some(bootstrap::BootstrapState::Blank),
    }
}

/// Servers 1 and 2 promised, before a restart, to form a cluster with three servers that are now
/// lost. The second one has also received raft's first message.
fn bound_to_the_lost(world: &World) -> ClusterId {
    let server = |n: u8, node_id: NodeId, raft_id: RaftId| Server {
        node_id,
        raft_id,
        name: format!("n{n}").parse().unwrap(),
        rpc_addr: (world.addr(n), 8300).into(),
    };
    let mut members = Vec::new();
    let mut dirs = Vec::new();
    for n in [1, 2] {
        let dir = DataDir::open(Location::real(world.path(&format!("data-{n}")))).unwrap();
        let ids = (dir.node_id(None).unwrap(), dir.new_raft_id().unwrap());
        members.push(server(n, ids.0, ids.1));
        dirs.push(dir);
    }
    members.extend((7..10).map(|n| server(n, NodeId::new(n.into()), RaftId::new(n.into()))));
    members.sort();
    let cluster = ClusterId::new(0xdead);
    let proposal = Proposal {
        cluster,
        ballot: Ballot {
            proposer: RaftId::new(7),
            round: 1,
        },
        members: members.clone(),
    };
    let proposer = known(server(7, NodeId::new(7), RaftId::new(7)));
    for (dir, own) in dirs.iter().zip([1, 2]) {
        let name = format!("n{own}");
        let own = members.iter().find(|m| m.name.as_str() == name);
        let view = bootstrap::View {
            own: bootstrap::Own {
                server: own.unwrap().clone(),
                expectation: bootstrap::Expectation::Nothing,
                safety: bootstrap::Safety::Majority,
                raft: bootstrap::Raft::Pristine,
            },
            ledger: bootstrap::Ledger::default(),
            peers: BTreeMap::from([(proposer.server.node_id, proposer.clone())]),
            unreached: BTreeSet::new(),
            open_sources: BTreeSet::new(),
            partial_sources: BTreeSet::new(),
            awaited: BTreeSet::new(),
            unlisted_by: None,
            admitted: None,
            called: BTreeSet::new(),
            fates: BTreeMap::new(),
            is_overdue: false,
        };
        let mut ledger = promise(&view, &proposal);
        if name == "n2" {
            ledger = with_raft(&view, &ledger, cluster);
            // Without any file of the log, the server would start as a new one.
            let log = world.path("data-2/raft/log");
            std::fs::create_dir_all(&log).unwrap();
            std::fs::write(log.join("LOCK"), "").unwrap();
        }
        dir.store("founding", &ledger).unwrap();
    }
    cluster
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn abandon_frees_servers_bound_to_lost_proposer() {
    let world = World::new();
    let lost = bound_to_the_lost(&world);
    let servers = world.servers(3, &[]);
    for server in &servers[..2] {
        let line = server.logged("founding-blocked").await;
        assert!(line.contains("operator bootstrap abandon"), "{line}");
        assert!(line.contains("n8"), "{line}");
    }
    // A server that is not bound to a bootstrap proposal has nothing to abandon.
    let output = operate(&servers[2], &["bootstrap", "abandon"]).await;
    assert_eq!(output.code, Some(1), "{output:?}");
    let told = "no bootstrap is in progress on this server";
    assert!(output.stderr.contains(told), "{output:?}");

    // Abandoning the proposal on one server also releases the other server bound to it.
    let output = operate(&servers[1], &["bootstrap", "abandon"]).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    assert!(output.stdout.contains("is restarting"), "{output:?}");
    assert!(output.stdout.contains(&lost.to_string()), "{output:?}");
    assert!(
        output.stdout.contains("still reports founding-blocked"),
        "{output:?}"
    );
    for server in &servers {
        server.led().await;
        assert_ne!(server.cluster_id().await, lost.to_string());
        let output = operate(server, &["bootstrap", "abandon"]).await;
        assert!(output.stderr.contains("is a member of it"), "{output:?}");
    }
}
