//! Rolling restarts: stopped servers stay in the cluster, and clients' writes are unaffected.

mod leaving;
mod requests;
mod returning;
mod votes;

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};

use crate::support::{Agent, STEADY, World, assert_time_with_slack, eventually};

/// How many writes are in progress at the same time.
const WRITERS: usize = 4;

/// The results of a period of constant writing.
struct Written {
    keys: Vec<String>,
    /// The longest time between two acknowledgements, over all writers.
    gap: Duration,
    /// Writes that returned anything but success.
    failed: Vec<String>,
}

/// Writes through an agent until it is stopped. Each writer sends one write after another.
async fn write_on(through: &Agent, end: &Cell<bool>) -> Written {
    let last = Cell::new(Instant::now());
    let gap = Cell::new(Duration::ZERO);
    let writers = (0..WRITERS).map(|writer| {
        let (last, gap) = (&last, &gap);
        async move {
            let (mut keys, mut failed) = (Vec::new(), Vec::new());
            for n in 0.. {
                let key = format!("during/{writer}/{n}");
                let (status, body) = through.put(&format!("/v1/kv/{key}"), "x").await;
                if status == 200 {
                    keys.push(key);
                    gap.set(gap.get().max(last.get().elapsed()));
                    last.set(Instant::now());
                } else {
                    failed.push(format!("{key}: {status} {body}"));
                }
                if end.get() {
                    break;
                }
            }
            (keys, failed)
        }
    });
    let (keys, failed): (Vec<_>, Vec<_>) = join_all(writers).await.into_iter().unzip();
    Written {
        keys: keys.concat(),
        gap: gap.get(),
        failed: failed.concat(),
    }
}

/// Stops and restarts each server once. Before the next one, waits until the server has caught up.
/// Returns how many of them handed leadership over.
async fn restart_each(servers: &mut [Agent], signal: &str) -> usize {
    let mut handed_over = 0;
    for at in 0..servers.len() {
        servers[at].signal(signal).await;
        assert_eq!(servers[at].ended().await, Some(1));
        let log = servers[at].log_text();
        handed_over += usize::from(log.contains("leadership handed over"));
        servers[at].restart();
        let key = format!("after/{at}");
        let other = (at + 1) % servers.len();
        servers[other].write(&key, "1").await;
        servers[at].holds(&key).await;
        for server in servers.iter() {
            server.sees(servers.len() + 1).await;
        }
    }
    handed_over
}

#[tokio::test]
async fn rolling_restart_loses_no_write() {
    let world = World::new();
    // A stray election could move the leader to a server that has already been restarted.
    let mut servers = world.servers(3, &[STEADY]);
    let client = world.agent(4, &[&world.list([1])[0]]);
    client.write("before", "1").await;
    for agent in servers.iter().chain([&client]) {
        agent.sees(4).await;
    }
    for signal in ["TERM", "INT"] {
        let end = Cell::new(false);
        let restart = async {
            let handed_over = restart_each(&mut servers, signal).await;
            end.set(true);
            handed_over
        };
        let (written, handed_over) = join(write_on(&client, &end), restart).await;
        let Written { keys, gap, failed } = written;
        println!("{signal}: {} writes, none for {gap:?}", keys.len());
        assert!(failed.is_empty(), "{failed:#?}");
        assert_ne!(handed_over, 0, "one of them led");
        // A write that waited for its whole hold time would take 7 s.
        assert_time_with_slack(gap, Duration::from_secs(2), Duration::from_secs(4));
        let found = eventually("all keys", || async {
            let (_, body) = servers[2].try_get("/v1/kv/during/?keys&consistent").await?;
            serde_json::from_str::<Vec<String>>(&body).ok()
        })
        .await;
        let lost: Vec<&String> = keys.iter().filter(|key| !found.contains(key)).collect();
        assert!(lost.is_empty(), "{lost:?}");
    }
}
