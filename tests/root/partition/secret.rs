//! One server of a cluster with a secret file loses one of its ports. No other node may pay for that,
//! and no command may report a success that this server would undo.

use std::time::Duration;

use futures_util::future::join4;
use serde_json::Value;

use crate::support::{
    Agent, Net, Output, SOON, World, eventually, quorate, quorate_with, ready, throughout,
};

const SERVERS: [u8; 3] = [1, 2, 3];
const ALL: [u8; 4] = [1, 2, 3, 4];
const ACCESSOR: &str = "6f1c0b0e-3c56-4b0a-9d53-0f3a4f1d2c77";
const KEY: &str = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=";

/// Three servers, and the enrolled client `n4`.
struct Secured {
    agents: Vec<Agent>,
    root: String,
    world: World,
}

fn start(net: &Net, world: &World, n: u8, more: &[&str]) -> Agent {
    let mut flags = world.flags(n);
    flags.push(format!("-bind={}", Net::addr(n)));
    flags.push(format!("-client={}", Net::api(n)));
    flags.extend(SERVERS.map(|server| format!("-retry-join={}", Net::addr(server))));
    flags.extend(more.iter().map(ToString::to_string));
    Agent::start_through(net.through(n), Net::api(n), flags)
}

impl Secured {
    async fn form(net: &Net) -> Self {
        let world = World::new();
        let file = world.path("cluster.secret").display().to_string();
        quorate(&["secure-join", "init", &file], None).await;
        let shown = quorate(&["secure-join", "show", "management-token", &file], None).await;
        let secret = format!("-secret-file={file}");
        let server = ["-server", "-bootstrap-expect=3", &secret, SOON];
        let mut cluster = Self {
            agents: SERVERS.map(|n| start(net, &world, n, &server)).into(),
            root: shown.stdout.trim().to_owned(),
            world,
        };
        for server in &cluster.agents {
            ready(server).await;
        }
        cluster.enrol(net, 4, "n4").await;
        cluster
    }

    /// Starts the n-th agent as a client with a new join token.
    async fn enrol(&mut self, net: &Net, n: u8, name: &str) {
        let created = self.run(1, "secure-join token create").await;
        let token = format!("-join-token={}", created.stdout.trim());
        let flags = [&token, &format!("-node={name}"), "-retry-interval=1s"];
        self.agents.push(start(net, &self.world, n, &flags));
        self.serves(n, name).await;
    }

    /// Waits until the n-th agent is ready, and passes in the catalog under this name.
    async fn serves(&self, n: u8, name: &str) {
        let path = format!("/v1/catalog/node/{name}?token={}", self.root);
        eventually(&format!("{name} is agent {n}"), || async {
            let node: Value = serde_json::from_str(&self.at(n).try_get(&path).await?.1).ok()?;
            let is_it = node["Node"]["Address"] == Net::addr(n).to_string();
            (is_it && self.health(1, name).await? == "passing").then_some(())
        })
        .await;
        ready(self.at(n)).await;
    }

    fn at(&self, n: u8) -> &Agent {
        &self.agents[usize::from(n) - 1]
    }

    async fn run(&self, at: u8, line: &str) -> Output {
        let env = vec![
            ("QUORATE_HTTP_ADDR".to_owned(), self.at(at).url("")),
            ("QUORATE_HTTP_TOKEN".to_owned(), self.root.clone()),
        ];
        quorate_with(&line.split(' ').collect::<Vec<_>>(), env).await
    }

    /// The status of a node's `serfHealth`.
    async fn health(&self, at: u8, name: &str) -> Option<String> {
        let path = format!("/v1/health/node/{name}?stale&token={}", self.root);
        let checks: Value = serde_json::from_str(&self.at(at).try_get(&path).await?.1).ok()?;
        Some(checks[0]["Status"].as_str()?.to_owned())
    }

    /// The leader, and a follower.
    async fn roles(&self) -> (u8, u8) {
        let leader = self.at(1).led().await;
        let leads = |n: &u8| leader == format!("{}:8300", Net::addr(*n));
        let leader = SERVERS.into_iter().find(leads).unwrap();
        (leader, leader % 3 + 1)
    }

    /// Waits until a command fails with these words.
    async fn refuses(&self, at: u8, line: &str, words: &str) {
        eventually(&format!("`{line}` says {words:?}"), || async {
            let output = self.run(at, line).await;
            assert_eq!(output.code, Some(1), "{output:?}");
            output.stderr.contains(words).then_some(())
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn leader_without_gossip_fails_nobody_and_holds_a_key_change_back() {
    let name = "leader_without_gossip_fails_nobody_and_holds_a_key_change_back";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let cluster = Secured::form(&net).await;
    let (leader, follower) = cluster.roles().await;
    for protocol in ["tcp", "udp"] {
        net.drop_port(&ALL, &[leader], protocol, 8301);
        net.drop_port(&[leader], &ALL, protocol, 8301);
    }
    let is_running = || async {
        assert_eq!(cluster.health(follower, "n4").await.unwrap(), "passing");
        let status = cluster.run(follower, "secure-join status").await;
        // While the leader changes, there is no status.
        assert!(!status.stdout.contains("n4"), "{status:?}");
        status.stdout.contains("Absent nodes in dc1: none")
    };
    eventually("the next leader finds the former one failed", || async {
        is_running().await;
        (cluster.health(follower, &format!("n{leader}")).await? == "critical").then_some(())
    })
    .await;
    throughout(Duration::from_secs(1), || async {
        assert!(is_running().await);
    })
    .await;

    let install = format!("keyring -install {KEY}");
    let words = "runs, but gossip does not reach it";
    cluster.refuses(follower, &install, words).await;
    cluster.refuses(leader, &install, "no majority").await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn revocation_fails_until_every_live_server_has_it() {
    let name = "revocation_fails_until_every_live_server_has_it";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let cluster = Secured::form(&net).await;
    let (leader, follower) = cluster.roles().await;
    let create = format!("acl token create -node-identity=n9:dc1 -accessor={ACCESSOR}");
    assert_eq!(cluster.run(leader, &create).await.code, Some(0));
    net.drop_port(&SERVERS, &[follower], "tcp", 8300);
    // `forget -gone` has nothing to write here, and rightly succeeds while no server lacks an entry.
    assert_eq!(cluster.run(leader, "kv put a b").await.code, Some(0));
    let (revoke, words) = ("secure-join revoke n4", format!("it: n{follower}."));
    let delete = format!("acl token delete -accessor-id={ACCESSOR}");
    join4(
        cluster.refuses(leader, revoke, &words),
        cluster.refuses(leader, &delete, &words),
        cluster.refuses(leader, "secure-join forget n9", &words),
        cluster.refuses(leader, "secure-join forget -gone", &words),
    )
    .await;
    for n in SERVERS {
        net.reset(n);
    }
    eventually("the revocation succeeds", || async {
        (cluster.run(leader, revoke).await.code == Some(0)).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn leader_that_missed_a_key_change_does_not_undo_it() {
    let name = "leader_that_missed_a_key_change_does_not_undo_it";
    let Some(net) = Net::enter(module_path!(), name, 4) else {
        return;
    };
    let cluster = Secured::form(&net).await;
    let (leader, late) = cluster.roles().await;
    let keys = |at| {
        let path = format!("/v1/operator/keyring?token={}", cluster.root);
        let cluster = &cluster;
        async move {
            let rings: Value =
                serde_json::from_str(&cluster.at(at).try_get(&path).await?.1).ok()?;
            let mut lan = rings.as_array()?.iter().filter(|ring| ring["WAN"] == false);
            lan.next()?["Keys"].as_object().cloned()
        }
    };
    let old = eventually("the keys are listed", || keys(leader)).await;
    let old = old.keys().next().unwrap();

    // The client keeps the late server company, so that it is not simply a server that is alone.
    let others: Vec<u8> = SERVERS
        .into_iter()
        .filter(|server| *server != late)
        .collect();
    for protocol in ["tcp", "udp"] {
        net.drop_port(&others, &[late, 4], protocol, 8301);
        net.drop_port(&[late, 4], &others, protocol, 8301);
    }
    cluster.at(late).signal("STOP").await;
    let succeeds = |at, line: String| {
        let cluster = &cluster;
        async move {
            let run = || async { (cluster.run(at, &line).await.code == Some(0)).then_some(()) };
            eventually(&line, run).await;
        }
    };
    for step in [("install", KEY), ("use", KEY), ("remove", old)] {
        succeeds(leader, format!("keyring -{}={}", step.0, step.1)).await;
    }
    cluster.at(late).signal("CONT").await;
    let id = std::fs::read_to_string(cluster.world.path(&format!("data-{late}/node-id"))).unwrap();
    succeeds(
        leader,
        format!("operator raft transfer-leader -id={}", id.trim()),
    )
    .await;
    // At first no majority has the new key, and the third server meets only the old one.
    cluster.at(leader).signal("STOP").await;
    for n in ALL {
        net.reset(n);
    }
    let third = cluster.at(6 - leader - late);
    third.logged("key mismatch").await;
    throughout(Duration::from_secs(8), || async {
        assert!(!third.log_text().contains("took the gossip keys"));
    })
    .await;
    cluster.at(leader).signal("CONT").await;

    let all = eventually("all members have one key", || async {
        keys(leader)
            .await
            .filter(|counts| counts.values().eq([4].iter()))
    })
    .await;
    assert!(all.contains_key(KEY), "the removed key is in use again");
}

#[tokio::test]
#[ignore = "needs root and `ip`: just root"]
async fn client_enrols_through_a_follower_and_takes_the_name_of_a_revoked_member() {
    let name = "client_enrols_through_a_follower_and_takes_the_name_of_a_revoked_member";
    let Some(net) = Net::enter(module_path!(), name, 6) else {
        return;
    };
    let mut cluster = Secured::form(&net).await;
    let (leader, _) = cluster.roles().await;
    net.drop_port(&[5], &[leader], "tcp", 8300);
    cluster.enrol(&net, 5, "n5").await;

    // Without a server port the revoked client never learns of it, and stays in gossip.
    net.drop_port(&[4], &SERVERS, "tcp", 8300);
    let freed = cluster
        .run(leader, "secure-join revoke -free-name n4")
        .await;
    assert_eq!(freed.code, Some(0), "{freed:?}");
    cluster.enrol(&net, 6, "n4").await;
    cluster.at(6).signal("INT").await;
    cluster.agents[5].ended().await;
    eventually("the name leaves the catalog", || async {
        cluster.health(leader, "n4").await.is_none().then_some(())
    })
    .await;
    let status = cluster.run(leader, "secure-join status").await;
    assert!(
        status.stdout.contains("without a record in dc1: n4"),
        "{status:?}"
    );
    cluster.agents[5].restart();
    cluster.serves(6, "n4").await;
    throughout(Duration::from_secs(3), || async {
        assert_eq!(cluster.at(6).get("/v1/status/ready").await.0, 200);
    })
    .await;
}
