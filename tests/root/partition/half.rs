//! Partial partitions, which block only one direction or one port.

use super::{Cluster, HOSTS, Led, NOBODY, SERVERS, Watch, without};
use crate::support::{Net, eventually};

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn one_way_partition_leaves_one_writable_leader() {
    let name = "one_way_partition_leaves_one_writable_leader";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cluster = Cluster::form(net).await;
    let watch = Watch::begin(&cluster);
    for is_deaf in [true, false] {
        let leader = cluster.leader().await;
        let rest = without(leader, HOSTS);
        if is_deaf {
            cluster.net.drop_from_to(&rest, &[leader]);
        } else {
            cluster.net.drop_from_to(&[leader], &rest);
        }
        let what = if is_deaf {
            "leader that hears nothing"
        } else {
            "leader that nobody hears"
        };
        let servers = without(leader, SERVERS);
        eventually("the others write", || async {
            let writers = cluster.writers(&servers, "one-way").await;
            (writers.len() == servers.len()).then_some(())
        })
        .await;
        assert_eq!(cluster.writers(&[leader], "old").await, NOBODY, "{what}");
        cluster.heal(what, Led::BySome).await;
    }
    watch.end(2).await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn leader_with_blocked_server_port_is_replaced() {
    let name = "leader_with_blocked_server_port_is_replaced";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cluster = Cluster::form(net).await;
    let watch = Watch::begin(&cluster);
    let leader = cluster.leader().await;
    cluster.net.drop_rpc(leader);
    let rest = without(leader, HOSTS);
    eventually("the others write", || async {
        let writers = cluster.writers(&rest, "no-rpc").await;
        (writers.len() == rest.len()).then_some(())
    })
    .await;
    assert_eq!(cluster.writers(&[leader], "old").await, NOBODY);
    for agent in &cluster.agents {
        agent.sees(HOSTS.into()).await;
    }
    cluster.heal("gossip yes, rpc no", Led::BySome).await;
    watch.end(1).await;
}
