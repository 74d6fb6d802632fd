//! Two clusters side by side: no address, data directory, join list or operator can merge them.

use super::pair::{Pair, Seal, names_both, refused};
use crate::support::{Agent, eventually, follow_reset, quorate};

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn join_to_wrong_cluster_merges_nothing() {
    for seal in [Seal::Plain, Seal::SameKey, Seal::OwnKeys] {
        let pair = Pair::form(seal).await;
        let before = pair.facts().await;
        let (x, y) = (pair.ids('x').await, pair.ids('y').await);
        let watch = pair.watch();
        for (from, to) in [("x1", "y1"), ("x3", "y2"), ("y1", "x3")] {
            let (from, to) = (pair.agent(from), pair.agent(to));
            let address = to.addr().to_string();
            let http = format!("{}:8500", from.addr());
            let output = quorate(&["join", &address], Some(http)).await;
            assert_eq!(output.code, Some(1), "{output:?}");
            if matches!(seal, Seal::OwnKeys) {
                assert!(output.stderr.contains("gossip key mismatch"), "{output:?}");
                refused(to, seal).await;
                continue;
            }
            for id in x.iter().chain(&y) {
                assert!(output.stderr.contains(id), "{output:?}");
            }
            for side in [from, to] {
                refused(side, seal).await;
                let ids: Vec<&str> = x.iter().chain(&y).map(String::as_str).collect();
                names_both(side, "cluster-conflict", &ids).await;
            }
        }
        watch.end().await;
        assert_eq!(pair.facts().await, before, "{seal:?}");
        assert_eq!((x.len(), y.len()), (1, 1));
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn address_that_another_cluster_reuses_merges_nothing() {
    for seal in [Seal::Plain, Seal::SameKey, Seal::OwnKeys] {
        let mut pair = Pair::form(seal).await;
        let (x, y) = (pair.ids('x').await, pair.ids('y').await);
        // Agents of cluster y reuse the addresses of dead agents of cluster x. With a shared gossip
        // key, client and server swap addresses. Otherwise each address keeps its role.
        let (client_at, server_at) = match seal {
            Seal::SameKey => (2, 3),
            Seal::Plain | Seal::OwnKeys => (3, 2),
        };
        pair.kill("x3").await;
        pair.kill("x2").await;
        for n in [2, 3] {
            std::fs::remove_dir_all(pair.world.path(&format!("data-{n}"))).unwrap();
        }
        let watch = pair.watch();
        pair.start("y4", client_at, &[11], false);
        pair.start("y5", server_at, &[11], true);
        for name in ["y4", "y5"] {
            eventually(&format!("{name} is in y"), || async {
                let id = pair.agent(name).stat("quorate", "cluster_id").await;
                y.contains(&id).then_some(())
            })
            .await;
            pair.agent(name).sees(5).await;
        }
        // x1 still looks for the dead agents, and finds those of the other cluster at their
        // addresses.
        refused(pair.agent("x1"), seal).await;
        let (four, five) = (pair.agent("y4"), pair.agent("y5"));
        eventually("those at the old addresses count it too", || async {
            let key = if matches!(seal, Seal::OwnKeys) {
                "refused_key"
            } else {
                "refused_cluster"
            };
            let counts = [
                four.stat("serf_lan", key).await,
                five.stat("serf_lan", key).await,
            ];
            counts.iter().any(|count| count != "0").then_some(())
        })
        .await;
        if !matches!(seal, Seal::OwnKeys) {
            let ids: Vec<&str> = x.iter().chain(&y).map(String::as_str).collect();
            names_both(pair.agent("x1"), "cluster-conflict", &ids).await;
        }
        watch.end().await;
        assert_eq!(pair.ids('x').await, x);
        assert_eq!(pair.ids('y').await, y);
        // x has lost its majority, and a member of another cluster does not restore it.
        assert_ne!(pair.agent("x1").try_put("/v1/kv/of", "?").await, Some(200));
        let (_, kept) = pair.agent("x1").get("/v1/kv/of?raw&stale").await;
        assert_eq!(kept, "x");
        assert_eq!(pair.agent("y1").read("of").await.1, "y");
        assert!(!pair.agent("x1").members(1).await.contains(&"y5".to_owned()));
    }
}

#[tokio::test]
async fn moved_server_is_rejected_by_other_cluster() {
    for seal in [Seal::Plain, Seal::SameKey, Seal::OwnKeys] {
        let mut pair = Pair::form(seal).await;
        let (x, y) = (pair.ids('x').await, pair.ids('y').await);
        pair.kill("x2").await;
        let before = pair.agent("y1").stat("raft", "term").await;
        let watch = pair.watch();
        // x2 keeps its data directory and address, but its join list names only cluster y.
        let mut flags = pair.flags("x2", 2, &pair.world.list([11, 12]), true);
        flags.retain(|flag| !flag.starts_with("-encrypt"));
        flags.extend(pair.key_of("y").map(|key| format!("-encrypt={key}")));
        let moved = Agent::start(pair.world.addr(2), flags);
        if matches!(seal, Seal::OwnKeys) {
            // x2 now has y's gossip key, so only its cluster id keeps it out.
            refused(pair.agent("y1"), Seal::SameKey).await;
        } else {
            refused(pair.agent("y1"), seal).await;
        }
        let ids: Vec<&str> = x.iter().chain(&y).map(String::as_str).collect();
        names_both(&moved, "cluster-conflict", &ids).await;
        names_both(pair.agent("y1"), "cluster-conflict", &ids).await;
        watch.end().await;
        assert!(x.contains(&moved.cluster_id().await));
        assert_eq!(pair.ids('y').await, y);
        assert_eq!(pair.agent("y1").stat("raft", "term").await, before);
        assert_eq!(pair.agent("y2").read("of").await.1, "y");
        let (_, kept) = moved.get("/v1/kv/of?raw&stale").await;
        assert_eq!(kept, "x");
    }
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn blank_agent_between_two_clusters_joins_neither() {
    for is_server in [true, false] {
        let mut pair = Pair::form(Seal::SameKey).await;
        let (x, y) = (pair.ids('x').await, pair.ids('y').await);
        let before = pair.facts().await;
        pair.start("z1", 21, &[1, 2, 3, 11, 12, 13], is_server);
        let mut torn = pair.agents.pop().unwrap().1;
        eventually("the reason is ambiguous-cluster", || async {
            (torn.stat("quorate", "founding").await == "ambiguous-cluster").then_some(())
        })
        .await;
        let ids: Vec<&str> = x.iter().chain(&y).map(String::as_str).collect();
        names_both(&torn, "ambiguous-cluster", &ids).await;
        // A later server has become a voter, so x had enough time to accept the agent if it wanted
        // to.
        pair.start("x4", 4, &[1], true);
        eventually("x4 is in x", || async {
            let id = pair.agent("x4").stat("quorate", "cluster_id").await;
            x.contains(&id).then_some(())
        })
        .await;
        assert_eq!(torn.stat("quorate", "cluster_id").await, "");
        assert_eq!(torn.stat("quorate", "founding").await, "ambiguous-cluster");
        pair.agents.pop();
        assert_eq!(pair.facts().await, before);
        // Following the advice must work: list only one cluster, and start without the data.
        let told = torn.get_json("/v1/agent/why").await;
        let advice = told["Advice"].as_str().unwrap();
        torn.kill().await;
        follow_reset(advice).await;
        pair.start("z1", 21, &[1, 2, 3], is_server);
        eventually("z1 is in x", || async {
            let id = pair.agent("z1").stat("quorate", "cluster_id").await;
            x.contains(&id).then_some(())
        })
        .await;
    }
}
