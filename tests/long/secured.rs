//! Every procedure of the manual, on the secured cluster of its page on deployment. No step touches
//! the client with a platform identity, and the one with a join token gets at most a new token.

use serde_json::Value;

use crate::agents::enrol::secret::{Deployment, FILE, page};
use crate::support::manual::{SUDO_SOCKET, Step, steps};
use crate::support::{Agent, eventually};

/// The page's cluster, with client 5 from a platform, and a key.
async fn cluster() -> Deployment {
    let mut deployment = Deployment::start().await;
    deployment.add_platform_client(5).await;
    deployment.run("quorate kv put kept 1").await;
    deployment
}

/// The commands of a section of a page.
fn commands(name: &str, heading: &str) -> Vec<String> {
    let page = page(name);
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    let steps = steps(rest.split("\n## ").next().unwrap());
    let command = |step| match step {
        Step::Command(line) => Some(line),
        Step::File(_) => None,
    };
    steps.into_iter().filter_map(command).collect()
}

impl Deployment {
    async fn ask(&self, agent: &Agent, path: &str) -> Option<Value> {
        let path = format!("{path}?token={}", self.token());
        serde_json::from_str(&agent.try_get(&path).await?.1).ok()
    }

    /// Waits until the running servers vote, and until each client has written through them.
    async fn serves(&mut self) {
        self.are_ready().await;
        eventually("the servers vote", || async {
            let peers = self.ask(&self.servers[0], "/v1/status/peers").await?;
            let peers = peers.as_array()?;
            let votes = |server: &Agent| peers.contains(&format!("{}:8300", server.addr()).into());
            self.servers.iter().all(votes).then_some(())
        })
        .await;
        let path = format!("/v1/kv/probe?token={}", self.token());
        for client in &self.clients {
            eventually(&format!("{} writes", client.addr()), || async {
                (client.try_put(&path, "1").await? == 200).then_some(())
            })
            .await;
        }
        self.resolves(5, "web.service.consul", 4).await;
        self.resolves(4, "api.service.consul", 5).await;
    }

    /// Restarts the servers, one at a time.
    async fn restart_servers(&mut self) {
        for at in 0..self.servers.len() {
            self.servers[at].signal("TERM").await;
            self.servers[at].ended().await;
            self.servers[at].restart();
            self.are_ready().await;
        }
        self.serves().await;
    }

    /// Kills these servers, and deletes their data.
    async fn lose(&mut self, numbers: &[u8]) {
        for n in numbers {
            self.servers[usize::from(*n) - 1].kill().await;
            self.world.wipe(*n);
        }
    }

    async fn gossip_key(&mut self) -> String {
        self.run(&format!("quorate secure-join show gossip-key {FILE}"))
            .await
    }

    async fn rotate_gossip_key(&mut self) {
        let (old, new) = (self.gossip_key().await, self.run("quorate keygen").await);
        for (change, key) in [("install", &new), ("use", &new), ("remove", &old)] {
            self.run(&format!("quorate keyring -{change} {key}")).await;
        }
    }

    /// Loses all servers, starts new ones, and recovers with these flags.
    async fn replace_cluster(&mut self, flags: &str) {
        let own = self.ask(&self.servers[0], "/v1/agent/self").await.unwrap();
        let old = own["Stats"]["quorate"]["cluster_id"].as_str().unwrap();
        self.lose(&[1, 2, 3]).await;
        for client in &self.clients {
            eventually("the client misses its servers", || async {
                let why = self.ask(client, "/v1/agent/why").await?;
                (why["Code"] == "no-servers").then_some(())
            })
            .await;
        }
        self.servers.iter_mut().for_each(Agent::restart);
        eventually("a new server shows the old id", || async {
            let why = self.ask(&self.servers[0], "/v1/agent/why").await?;
            why.to_string().contains(old).then_some(())
        })
        .await;
        self.world.recover(1, flags).await;
        self.are_ready().await;
    }
}

#[tokio::test]
#[ignore = "takes over 30 seconds: just long"]
async fn secret_file_and_node_ca_are_rotated() {
    let _turn = super::turn().await;
    let mut deployment = cluster().await;
    let (old_token, old_key) = (deployment.token().to_owned(), deployment.gossip_key().await);
    let old_file = std::fs::read_to_string(deployment.world.path("cluster.secret")).unwrap();
    deployment
        .run(&commands("secure-join.md", "Rotating the secret file")[0])
        .await;
    deployment.take_management_token().await;
    eventually("the rotation is complete", || async {
        let completed = |server: &Agent| server.log_text().contains("completed the rotation");
        deployment.servers.iter().any(completed).then_some(())
    })
    .await;
    assert!(
        !deployment
            .run("quorate keyring -list")
            .await
            .contains(&old_key)
    );
    let path = format!("/v1/acl/token/self?token={old_token}");
    assert_eq!(deployment.servers[0].get(&path).await.0, 403);
    deployment.add_platform_client(6).await;
    deployment.restart_servers().await;

    // The running servers refuse it too.
    deployment.world.write("cluster.secret", &old_file);
    let with_old_file = deployment.server(7);
    with_old_file.logged("outgoing TLS failed").await;
    assert!(!with_old_file.log_text().contains("took the gossip keys"));
}

#[tokio::test]
#[ignore = "takes over 30 seconds: just long"]
async fn servers_are_replaced_after_a_new_gossip_key_with_and_without_a_leader() {
    let _turn = super::turn().await;
    let mut deployment = cluster().await;
    deployment.rotate_gossip_key().await;
    deployment.servers[1].kill().await;
    deployment.lose(&[3]).await;
    deployment.servers[2].restart();
    deployment.servers[2].logged("took the gossip keys").await;
    deployment.servers[1].restart();
    deployment.serves().await;

    for n in 6..=8 {
        deployment.servers.push(deployment.server(n));
    }
    deployment.serves().await;
    for n in 1..=3 {
        deployment
            .shell
            .env
            .push((SUDO_SOCKET.to_owned(), format!("data-{n}/admin.sock")));
        let addr = format!("{}:8500", deployment.world.addr(n));
        deployment
            .shell
            .env
            .push(("QUORATE_HTTP_ADDR".to_owned(), addr));
        for line in commands("servers.md", "Remove a server") {
            deployment.run(&line).await;
        }
        deployment.servers.remove(0).ended().await;
    }
    deployment.serves().await;
    let kept = deployment
        .ask(&deployment.servers[0], "/v1/kv/kept")
        .await
        .unwrap();
    assert_eq!(kept[0]["Key"], "kept");
}

#[tokio::test]
#[ignore = "takes over 30 seconds: just long"]
async fn secured_cluster_recovers_from_lost_quorum_and_from_a_backup() {
    let _turn = super::turn().await;
    let mut deployment = cluster().await;
    deployment.lose(&[2, 3]).await;
    deployment.world.recover(1, "").await;
    deployment.servers[1..].iter_mut().for_each(Agent::restart);
    deployment.serves().await;

    deployment.run("quorate snapshot save backup.snap").await;
    deployment.add_platform_client(6).await;
    let from = format!("-from={}", deployment.world.path("backup.snap").display());
    deployment.replace_cluster(&from).await;
    deployment.serves().await;
    deployment.resolves(6, "api.service.consul", 6).await;
    assert_eq!(deployment.run("quorate kv get kept").await, "1");
}

#[tokio::test]
#[ignore = "takes over 30 seconds: just long"]
async fn secured_cluster_is_replaced_without_a_backup_or_its_gossip_key() {
    let _turn = super::turn().await;
    let mut deployment = cluster().await;
    deployment.rotate_gossip_key().await;
    deployment.replace_cluster("-empty").await;
    deployment.resolves(5, "api.service.consul", 5).await;
    // The group was part of the lost data. `setup` has left its token in this file.
    let mut admit = commands("deploy.md", "4. Admit a client").into_iter();
    let admit = admit.find(|line| line.contains(" admit ")).unwrap();
    deployment
        .run(&admit.replace(" admit ", " admit -join-token-file=standard-input "))
        .await;
    deployment.serves().await;
}
