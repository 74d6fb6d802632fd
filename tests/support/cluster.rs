//! A cluster with data, and checks that it is still the same one with all its data.

use serde_json::Value;

use super::{Agent, eventually, quorate};

/// Promotes new servers to voters quickly, for tests that do not cover the stabilization time.
pub(crate) const SOON: &str = "-hcl=autopilot { server_stabilization_time = \"100ms\" }";

/// How many writes are sent at the same time to fill a cluster.
const AT_ONCE: usize = 100;

/// The id and the data of a cluster after it was formed and filled.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// Its id.
    pub(crate) id: String,
    /// Every key with its value and indexes, as the API returns them.
    keys: Value,
}

impl Cluster {
    /// Waits until the servers have a leader, and writes this many keys through them.
    pub(crate) async fn filled(servers: &[Agent], keys: usize) -> Self {
        for server in servers {
            server.write("first", &server.addr().to_string()).await;
        }
        for batch in (0..keys).collect::<Vec<_>>().chunks(AT_ONCE) {
            let writes = batch.iter().map(|n| async move {
                let server = &servers[n % servers.len()];
                let key = format!("data/{n}");
                server.write(&key, &format!("value of {n}")).await;
            });
            futures_util::future::join_all(writes).await;
        }
        let all = servers[0].get_json("/v1/kv/data/?recurse").await;
        assert_eq!(all.as_array().map(Vec::len), Some(keys));
        Self {
            id: servers[0].cluster_id().await,
            keys: all,
        }
    }

    /// Waits until an agent serves, and checks the cluster id and every key. The indexes are
    /// compared too, because they would show a log that was rolled back and written again.
    pub(crate) async fn holds(&self, at: &Agent) {
        let found = eventually(&format!("{} serves the keys", at.addr()), || async {
            match at.try_get("/v1/kv/data/?recurse").await {
                Some((200, body)) => serde_json::from_str::<Value>(&body).ok(),
                _ => None,
            }
        })
        .await;
        assert_eq!(found, self.keys, "read through {}", at.addr());
        assert_eq!(at.cluster_id().await, self.id);
    }

    /// Checks that a server without a leader still has every key.
    pub(crate) async fn kept_by(&self, at: &Agent) {
        let found = at.get_json("/v1/kv/data/?recurse&stale").await;
        assert_eq!(found, self.keys, "kept by {}", at.addr());
    }

    /// Checks that an agent never took part in creating another cluster.
    pub(crate) async fn never_left_by(&self, newcomer: &Agent) {
        let log = newcomer.log_text();
        assert!(!log.contains("Attempting bootstrap"), "{log}");
        let own = newcomer.stat("quorate", "cluster_id").await;
        assert!(own.is_empty() || own == self.id, "{own}:\n{log}");
    }
}

/// Waits until an agent is ready. It may know a leader, and serve writes, before that.
pub(crate) async fn ready(agent: &Agent) {
    let what = format!("{} is ready", agent.addr());
    eventually(&what, || async {
        (agent.try_get("/v1/status/ready").await?.0 == 200).then_some(())
    })
    .await;
}

/// The leader, and the other servers.
pub(crate) async fn leader_and_others(servers: &[Agent]) -> (&Agent, Vec<&Agent>) {
    let leader = servers[0].led().await;
    let leads = |server: &&Agent| leader == format!("{}:8300", server.addr());
    let (leading, others): (Vec<&Agent>, Vec<&Agent>) = servers.iter().partition(leads);
    (leading[0], others)
}

/// Transfers leadership to this server, unless it already leads.
pub(crate) async fn make_leader(server: &Agent) {
    if server.led().await != format!("{}:8300", server.addr()) {
        let id = server.get_json("/v1/agent/self").await["Config"]["NodeID"].clone();
        let id = format!("-id={}", id.as_str().unwrap());
        let http = Some(format!("{}:8500", server.addr()));
        let output = quorate(&["operator", "raft", "transfer-leader", &id], http).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
}

/// Makes this server the leader, and waits for that. A leader refuses until it regards the server as healthy.
pub(crate) async fn lead(server: &Agent) {
    let transfer = format!(
        "/v1/operator/raft/transfer-leader?id={}",
        server.node_id().await
    );
    eventually(&format!("{} leads", server.addr()), || async {
        if server.led().await == format!("{}:8300", server.addr()) {
            return Some(());
        }
        drop(server.http().post(server.url(&transfer)).send().await);
        None
    })
    .await;
}

/// Waits until exactly these servers vote, according to each of them.
pub(crate) async fn vote(servers: &[&Agent]) {
    voters_are(servers, |voters, these| voters == these).await;
}

/// Waits until these servers vote. There may be more voters that are gone.
pub(crate) async fn all_vote(servers: &[&Agent]) {
    voters_are(servers, |voters, these| {
        these.iter().all(|id| voters.contains(id))
    })
    .await;
}

/// Compares raft ids, because a server with a wiped disk is another voter.
async fn voters_are(servers: &[&Agent], is_so: impl Fn(&[&str], &[&str]) -> bool) {
    let mut ids = Vec::new();
    for server in servers {
        ids.push(server.stat("quorate", "raft_id").await);
    }
    ids.sort();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    for server in servers {
        eventually(&format!("{ids:?} vote, says {}", server.addr()), || async {
            let configuration = server.stat("raft", "latest_configuration").await;
            let voters = configuration.split("Suffrage:Voter ID:").skip(1);
            let mut voters: Vec<&str> = voters.filter_map(|v| v.split(' ').next()).collect();
            voters.sort_unstable();
            is_so(&voters, &ids).then_some(())
        })
        .await;
    }
}

/// Waits until an agent reports this bootstrap reason code. Returns the log line.
pub(crate) async fn founding(at: &Agent, code: &str) -> String {
    let what = format!("{} says {code}", at.addr());
    eventually(&what, || async {
        (at.stat("quorate", "founding").await == code).then_some(())
    })
    .await;
    at.logged(code).await
}
