//! The reason codes of a server that can connect to its peers but cannot be reached by them.

use std::time::Instant;

use super::{all_miss, listening, probes, ready, why};
use crate::support::{Agent, Door, Gate, World, eventually, make_leader, quorate};

/// Three servers, the third behind a gate, and a client that uses one of them. All are ready.
async fn three_with_a_gate(world: &World, to: u8) -> ([Agent; 3], Gate, Agent) {
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=3"];
    flags.extend(list.iter().map(String::as_str));
    let (third, gate) = world.gated(3, &flags).await;
    let first = world.agent(1, &flags);
    let second = world.agent(2, &flags);
    let client = world.agent(7, &[&world.list([to])[0]]);
    for agent in [&first, &second, &third, &client] {
        ready(agent).await;
    }
    ([first, second, third], gate, client)
}

#[tokio::test]
async fn voter_with_closed_port_names_leader() {
    let world = World::new();
    let ([first, second, third], gate, client) = three_with_a_gate(&world, 3).await;
    // A leader with a closed port still has followers, because it opens the connections.
    let third_leads = format!("{}:8300", third.addr());
    if third.led().await == third_leads {
        let http = Some(format!("{}:8500", third.addr()));
        let output = quorate(&["operator", "raft", "transfer-leader"], http).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
    eventually("another leads", || async {
        let leader = third.leader().await;
        (!leader.is_empty() && leader != third_leads).then_some(())
    })
    .await;
    for door in [Door::Refusing, Door::Silent] {
        let leader = match third.led().await {
            addr if addr.starts_with(&format!("{}:", first.addr())) => "n1",
            _ => "n2",
        };
        let fault = Instant::now();
        gate.set(door);
        let code = "server-port-unreached";
        let output = all_miss(fault, code, Some(&["n3"]), &[&third]).await;
        let line = output[0]["Line"].as_str().unwrap();
        assert!(line.contains(&format!("the leader {leader}")), "{line}");
        assert!(line.contains(&third_leads), "{line}");
        assert_eq!(probes(&third).await, [200, 503, 200]);
        for agent in [&first, &second, &client] {
            assert_eq!(why(agent).await["Code"], "ready", "{}", agent.addr());
        }
        let cured = Instant::now();
        gate.set(Door::Open);
        ready(&third).await;
        println!("ready {:.1?} after {door:?}", cured.elapsed());
    }
}

#[tokio::test]
async fn new_server_with_closed_port_reports_it() {
    let world = World::new();
    let first = world.agent(1, &["-server", "-bootstrap"]);
    ready(&first).await;
    let (second, gate) = world.gated(2, &["-server", &world.list([1])[0]]).await;
    gate.set(Door::Refusing);
    let fault = listening(&[&second]).await;
    let code = "server-port-unreached";
    let output = all_miss(fault, code, Some(&["n2"]), &[&second]).await;
    assert!(
        output[0]["Line"]
            .as_str()
            .unwrap()
            .contains("the leader n1")
    );
    assert_eq!(why(&first).await["Code"], "ready");
    gate.set(Door::Open);
    ready(&second).await;
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn leader_with_closed_port_hands_over() {
    let world = World::new();
    let ([first, second, third], gate, client) = three_with_a_gate(&world, 1).await;
    let third_leads = format!("{}:8300", third.addr());
    make_leader(&third).await;
    let code = "server-port-unreached";
    let fault = Instant::now();
    gate.set(Door::Refusing);
    let output = all_miss(fault, code, Some(&["n3"]), &[&first, &second, &client]).await;
    let line = output[0]["Line"].as_str().unwrap();
    assert!(line.contains(&third_leads), "{line}");
    third.logged("handing leadership over").await;
    for agent in [&first, &second, &client] {
        ready(agent).await;
        agent.write(&format!("through/{}", agent.addr()), "1").await;
    }
    eventually("the old leader names the new one", || async {
        let output = why(&third).await;
        (output["Code"] == code && output["Line"].as_str()?.contains("have the leader"))
            .then_some(())
    })
    .await;
    gate.set(Door::Open);
    ready(&third).await;
}
