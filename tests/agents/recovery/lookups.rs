//! DNS on a client and on the surviving server while `operator raft recover` is applied.

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures_util::future::join_all;

use super::lost_quorum::{on_disk, three_with_data};
use crate::agents::serving::dns::{ask, ask_within};
use crate::support::{PATIENCE, World, eventually};

const WEB: &str = "web.service.consul.";
/// A server's restart takes several times as long, so some lookups fall into it.
const EVERY: Duration = Duration::from_millis(20);

/// Looks the service up at an agent until `is_done`. Each query is sent once, and must get the address.
async fn resolves_until(is_done: &Cell<bool>, at: Ipv4Addr, wanted: Ipv4Addr) {
    let mut tick = tokio::time::interval(EVERY);
    let mut lookups = Vec::new();
    while !is_done.get() {
        tick.tick().await;
        lookups.push(tokio::spawn(ask_within(PATIENCE, at, WEB)));
    }
    for (n, answer) in join_all(lookups).await.into_iter().enumerate() {
        let answer = answer.unwrap();
        let record = answer.as_ref().and_then(|answer| answer.answers.first());
        let found = record.and_then(|record| record.data.ip_addr());
        assert_eq!(found, Some(wanted.into()), "lookup {n} at {at}: {answer:?}");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn no_lookup_fails_on_a_client_or_the_survivor_during_a_recovery() {
    let world = World::new();
    let mut servers = three_with_data(&world).await;
    let join = world.list([1]);
    let client = world.agent(4, &[&join[0], r#"-hcl=services { name = "web" }"#]);
    let asked = [client.addr(), servers[0].addr()];
    for at in asked {
        eventually(&format!("{at} resolves the service"), || async {
            ask(at, WEB).await?.answers.first().map(drop)
        })
        .await;
    }
    // A recovery keeps only what the survivor has on its disk.
    servers[0].write("registered", "1").await;
    on_disk(&world, 1, "registered").await;
    for server in &mut servers[1..] {
        server.kill().await;
    }
    world.recovery_plan(1, "").await;

    let is_done = Cell::new(false);
    let recovering = async {
        world.recover(1, "").await;
        client.logged("following the successor").await;
        client.write("after", "1").await;
        is_done.set(true);
    };
    let looking = asked.map(|at| resolves_until(&is_done, at, client.addr()));
    tokio::join!(recovering, join_all(looking));
}
