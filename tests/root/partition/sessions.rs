//! One of twenty clients is cut off again and again, and the other nodes keep their sessions.

use std::time::{Duration, Instant};

use super::without;
use crate::agents::recovery::failures::has_health;
use crate::support::{Agent, Net, World, assert_time, eventually};

const SERVERS: u8 = 3;
const HOSTS: u8 = 23;

/// Set this variable for twenty cuts of 5 to 60 s, which take about a quarter of an hour.
const LONG: &str = "QUORATE_LONG_CUTS";

/// How long the cluster is watched after a cut. Stale accusations arrive within a second or two.
const AFTERMATH: Duration = Duration::from_secs(4);

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn client_that_is_cut_off_costs_no_other_node_its_session() {
    let name = "client_that_is_cut_off_costs_no_other_node_its_session";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cuts = match std::env::var_os(LONG) {
        Some(_) => [5, 6, 7, 8, 10, 15, 20, 30, 45, 60].repeat(2),
        None => vec![5, 10],
    };
    let world = World::new();
    let agents: Vec<Agent> = (1..=HOSTS).map(|n| start(&net, &world, n)).collect();
    let (server, rest) = (&agents[0], without(HOSTS, HOSTS));
    is_whole(&agents).await;
    for n in &rest {
        has_health(server, &format!("n{n}"), "passing").await;
        let session = format!(r#"{{"Node": "n{n}"}}"#);
        assert_eq!(server.put("/v1/session/create", &session).await.0, 200);
    }
    let victim = format!("n{HOSTS}");
    for seconds in cuts {
        has_health(server, &victim, "passing").await;
        net.cut(&[&[HOSTS], &rest]);
        let began = Instant::now();
        if seconds >= 10 {
            has_health(server, &victim, "critical").await;
            let took = began.elapsed();
            println!("critical after {took:?}");
            assert_time(took, Duration::from_secs(10));
        }
        keeps_sessions(server, began + Duration::from_secs(seconds)).await;
        net.reconnect(HOSTS);
        let healed = Instant::now();
        is_whole(&agents).await;
        println!("cut of {seconds} s: whole after {:?}", healed.elapsed());
        keeps_sessions(server, Instant::now() + AFTERMATH).await;
    }
}

fn start(net: &Net, world: &World, n: u8) -> Agent {
    let mut flags = world.flags(n);
    flags.extend([
        format!("-bind={}", Net::addr(n)),
        format!("-client={}", Net::api(n)),
    ]);
    flags.extend((1..=SERVERS).map(|server| format!("-retry-join={}", Net::addr(server))));
    if n <= SERVERS {
        flags.extend(["-server".to_owned(), format!("-bootstrap-expect={SERVERS}")]);
    }
    Agent::start_through(net.through(n), Net::api(n), flags)
}

async fn is_whole(agents: &[Agent]) {
    for agent in agents {
        agent.sees(HOSTS.into()).await;
    }
}

/// Checks that all nodes but the last have their sessions, until `end`.
async fn keeps_sessions(server: &Agent, end: Instant) {
    let mut tick = tokio::time::interval(Duration::from_millis(200));
    loop {
        tick.tick().await;
        let list = eventually("the sessions are listed", || async {
            server
                .try_get("/v1/session/list")
                .await
                .filter(|reply| reply.0 == 200)
        });
        let sessions: Vec<serde_json::Value> = serde_json::from_str(&list.await.1).unwrap();
        assert_eq!(sessions.len(), usize::from(HOSTS) - 1, "{sessions:?}");
        if Instant::now() >= end {
            return;
        }
    }
}
