//! Everything that an operator does to the servers, while clients come and go.

use super::*;
use crate::support::throughout;

impl Fleet {
    async fn rotate_secret_file(&self, servers: &Servers) {
        self.run(&servers[0][0], &["secure-join", "rotate", &self.file])
            .await;
        self.take_management_token().await;
        eventually("the rotation is complete", || async {
            let output = self
                .try_run(&servers[0][0], &["secure-join", "status"])
                .await;
            (output.code == Some(0)).then_some(())
        })
        .await;
        for (dc, servers) in servers.iter().enumerate() {
            self.create_join_token(dc, &servers[0]).await;
        }
    }

    /// Kills one server after the other, and starts an empty one at another address for each.
    async fn replace_servers(&self, dc: usize, servers: &mut Vec<Agent>) {
        for n in 4..=6 {
            servers.remove(0).kill().await;
            self.templates[dc].lock().unwrap().servers =
                (n - 2..=n).map(|n| number(dc, n)).collect();
            servers.push(self.server(dc, n));
            self.all_vote(dc, &servers[2]).await;
        }
        // Raft can drop a killed server before gossip does, and `keyring` asks every live member.
        let killed = [1, 2, 3].map(|n| format!("n{}", number(dc, n)));
        let members = format!("/v1/agent/members?token={}", self.root());
        eventually("gossip has noticed the killed servers", || async {
            let members = servers[0].get_json(&members).await;
            let is_live_and_killed =
                |it: &Value| it["Status"] == 1 && killed.iter().any(|name| it["Name"] == *name);
            (!members.as_array()?.iter().any(is_live_and_killed)).then_some(())
        })
        .await;
    }

    async fn snapshot(&self, verb: &str, servers: &Servers) {
        for (dc, servers) in servers.iter().enumerate() {
            let file = self.world.path(&format!("{dc}.snap"));
            let words = ["snapshot", verb, file.to_str().unwrap()];
            self.run(&servers[0], &words).await;
        }
    }

    /// Checks that a token of the old file and the old gossip key are of no use in a datacenter.
    async fn has_retired(&self, server: &Agent, token: &str, key: &str) {
        let own = format!("/v1/acl/token/self?token={token}");
        assert_eq!(server.get(&own).await.0, 403);
        let keys = self.run(server, &["keyring", "-list"]).await;
        assert!(!keys.contains(key), "{keys}");
    }
}

/// How often each steady client has got a certificate from the servers.
fn certificates(steady: &[Steady; 2]) -> [usize; 2] {
    let count = |datacenter: &Steady| {
        datacenter
            .client
            .log_text()
            .matches("certificate renewed")
            .count()
    };
    steady.each_ref().map(count)
}

#[tokio::test]
#[ignore = "takes about 90 s"]
async fn rotations_new_servers_and_a_restore_cost_the_clients_nothing() {
    let (fleet, mut servers, steady) = Fleet::start(None).await;
    let (old_root, old_key) = (fleet.root(), fleet.show("gossip-key").await);
    let began = std::time::Instant::now();
    let overhaul = async {
        fleet.snapshot("save", &servers).await;
        fleet.rotate_secret_file(&servers).await;
        println!("the secret file is rotated after {:?}", began.elapsed());

        // No command waits for the clients to learn the new CA.
        let before = eventually("the clients have followed the rotation", || async {
            let status = fleet
                .try_run(&servers[0][0], &["secure-join", "status"])
                .await
                .stdout;
            let mut lagging = status
                .lines()
                .filter(|line| line.starts_with("Running nodes that lag"));
            lagging
                .all(|line| line.ends_with("none"))
                .then(|| certificates(&steady))
        })
        .await;
        let [first, second] = &mut servers;
        join(
            fleet.replace_servers(0, first),
            fleet.replace_servers(1, second),
        )
        .await;
        println!("the servers are replaced after {:?}", began.elapsed());
        assert_eq!(certificates(&steady), before);
        // The restore would bring a lost session back.
        fleet.have_sessions(&servers, &steady).await;

        fleet.snapshot("restore", &servers).await;
        for (dc, servers) in servers.iter().enumerate() {
            fleet.run(&servers[0], &["secure-join", "rotate-ca"]).await;
            let _newcomer = fleet.passing_client(dc, STEADY_CLIENT + 1).await;
            fleet.has_retired(&servers[0], &old_root, &old_key).await;
        }
        // After a restore, a leader gives the nodes that are no members 15 s.
        throughout(Duration::from_secs(17), || {
            fleet.have_sessions(&servers, &steady)
        })
        .await;
    };
    fleet.during_churn(&steady, overhaul).await;
}
