//! A server that is cut off from the other servers but can still reach all clients.

use std::time::Duration;

use super::{Cluster, HOSTS, SERVERS, without};
use crate::support::{Net, eventually, throughout};

/// A client asks its server every two seconds whether it has a leader.
const LONG_ENOUGH: Duration = Duration::from_secs(6);

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn clients_move_from_leaderless_server_to_led_one() {
    let name = "clients_move_from_leaderless_server_to_led_one";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cluster = Cluster::form(net).await;
    let leader = cluster.leader().await;
    // Any client may be using any server, so isolate each follower in turn.
    for cut_off in without(leader, SERVERS) {
        let others = without(cut_off, SERVERS);
        cluster.net.cut(&[&[cut_off], &others]);
        eventually("it knows no leader", || async {
            cluster.at(cut_off).leader().await.is_empty().then_some(())
        })
        .await;
        throughout(LONG_ENOUGH, || async {
            for client in SERVERS + 1..=HOSTS {
                let (status, body) = cluster.at(client).get("/v1/status/ready").await;
                assert_eq!(status, 200, "{client}, {cut_off} cut off: {body}");
            }
        })
        .await;
        cluster.net.heal();
        cluster.is_whole().await;
    }
}
