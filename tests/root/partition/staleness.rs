//! What a leader that is cut off from the other servers says about its data.

use futures_util::future::join_all;

use super::{Cluster, HOSTS, SERVERS, without};
use crate::support::{Net, eventually};

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn reads_leave_an_isolated_leader_and_it_reports_its_age() {
    let name = "reads_leave_an_isolated_leader_and_it_reports_its_age";
    let Some(net) = Net::enter(module_path!(), name, HOSTS) else {
        return;
    };
    let cluster = Cluster::form(net).await;
    let leader = cluster.leader().await;
    let (old, rest) = (cluster.at(leader), without(leader, SERVERS));
    old.write("key", "old").await;
    let index = old.header("/v1/kv/key", "x-consul-index").await;
    let clients = (SERVERS + 1..=HOSTS).map(|n| cluster.at(n));
    let paths = ["consistent", "stale", "leader"]
        .map(|mode| format!("/v1/kv/key?raw&{mode}&index={index}"));
    // Each client reaches all servers, and waits at the old leader directly or through a follower.
    let watchers = clients.flat_map(|client| paths.iter().map(|path| client.get(path)));
    let (seen, ()) = tokio::join!(join_all(watchers), async {
        cluster.net.cut(&[&[leader], &rest]);
        cluster.at(rest[0]).write("key", "new").await;
    });
    assert!(
        seen.iter().all(|reply| *reply == (200, "new".to_owned())),
        "{seen:?}"
    );

    eventually("the old leader's data is two seconds old", || async {
        let age = old.header("/v1/kv/key?stale", "x-consul-lastcontact").await;
        (age.parse::<u64>().unwrap() > 2_000).then_some(())
    })
    .await;
    assert_eq!(
        old.get("/v1/kv/key?raw&stale").await,
        (200, "old".to_owned())
    );
    assert_eq!(old.get("/v1/kv/key?raw&max_stale=1s").await.0, 500);
}
