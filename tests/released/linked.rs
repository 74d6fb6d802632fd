//! Two linked datacenters whose servers have one secret file, which version 0.4 added.
//!
//! The data are of the servers `s1` to `s3` and the enrolled client `c1` in the primary datacenter,
//! and of `w1`, the only server of `dc2`. The token in `app-token` reads only the keys under `app/`.
//! The folder `bucket` holds a backup that was saved by hand. Since version 0.7, `store` holds the
//! servers' scheduled backups and their head record.

use std::time::UNIX_EPOCH;

use serde_json::Value;

use super::{includes, restore_backup, unpacked};
use crate::support::{Agent, Clock, World, eventually, quorate};

/// The unpacked data, and what the API returned before the agents were stopped.
struct Stored {
    world: World,
    listings: Value,
    keys: Value,
    /// The management token.
    root: String,
    app_token: String,
    /// Sets an agent's clock to just after the stop, because certificates and links expire.
    env: Vec<(String, String)>,
}

impl Stored {
    async fn unpack(commit: &str) -> Self {
        let world = World::new();
        let listings = unpacked(&world, commit, "listings.json").await;
        let read = |name| std::fs::read_to_string(world.path(name)).unwrap();
        let last_written = world.path("s1/last-seen.record").metadata().unwrap();
        let [stopped, now] = [
            last_written.modified().unwrap(),
            std::time::SystemTime::now(),
        ]
        .map(|time| i64::try_from(time.duration_since(UNIX_EPOCH).unwrap().as_secs()).unwrap());
        Self {
            listings,
            keys: serde_json::from_str(&read("kv.json")).unwrap(),
            root: read("token").trim().to_owned(),
            app_token: read("app-token").trim().to_owned(),
            env: Clock::new(&world).env(stopped + 10 - now),
            world,
        }
    }

    /// Starts the node `name` with its data, at the n-th address.
    fn agent(&self, n: u8, name: &str, more: &[String]) -> Agent {
        let mut flags = self.world.flags(n);
        flags.retain(|flag| !flag.starts_with("-node=") && !flag.starts_with("-data-dir="));
        flags.push(format!("-node={name}"));
        flags.push(format!("-data-dir={}", self.world.path(name).display()));
        flags.extend_from_slice(more);
        Agent::start_with(self.world.addr(n), flags, self.env.clone())
    }

    fn server(&self, n: u8, name: &str, more: &[&str]) -> Agent {
        let secret = self.world.path("cluster.secret").display().to_string();
        let settings =
            format!("-hcl=primary_datacenter = \"dc1\" secure_join {{ secret_file = {secret:?} }}");
        let flags = ["-server", &settings]
            .into_iter()
            .chain(more.iter().copied());
        self.agent(n, name, &flags.map(str::to_owned).collect::<Vec<_>>())
    }

    /// Starts a server to restore a backup into. The limits belong to a cluster and are in no backup.
    fn empty_server(&mut self, flags: &[&str]) -> Agent {
        self.listings
            .as_object_mut()
            .unwrap()
            .remove("operator/limits");
        let default = format!("-hcl=acl {{ tokens {{ default = {:?} }} }}", self.root);
        self.server(9, "new", &[flags, &[&default]].concat())
    }

    /// Starts the three servers and the client of the primary datacenter.
    fn primary(&self, more: &[&str]) -> [Agent; 4] {
        let list = self.world.list(1..=3);
        let mut flags = vec!["-bootstrap-expect=3", "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg=="];
        flags.extend(list.iter().map(String::as_str));
        flags.extend(more);
        let [a, b, c] = [1, 2, 3].map(|n| self.server(n, &format!("s{n}"), &flags));
        let token = self.world.path("join-token");
        let client = [list, vec![format!("-join-token-file={}", token.display())]].concat();
        [a, b, c, self.agent(4, "c1", &client)]
    }

    async fn get(&self, agent: &Agent, path: &str) -> Value {
        let separator = if path.contains('?') { '&' } else { '?' };
        let path = format!("/v1/{path}{separator}token={}", self.root);
        agent.get_json(&path).await
    }

    /// Checks that an agent takes a write and gives the recorded responses.
    async fn assert_serves(&self, agent: &Agent, is_client: bool) {
        let written = format!("after-the-upgrade?token={}", self.root);
        agent.write(&written, "x").await;
        let mut keys = self.get(agent, "kv/?recurse").await;
        let rows = keys.as_array_mut().unwrap();
        rows.retain(|row| row["Key"] != "after-the-upgrade");
        assert!(includes(&keys, &self.keys), "{keys:#}");
        for (path, before) in self.listings.as_object().unwrap() {
            if is_client || !path.starts_with("agent/") {
                let now = self.get(agent, path).await;
                assert!(includes(&now, before), "{path}: {now:#}\nwas {before:#}");
            }
        }
        for (key, expected) in [("app/x", 200), ("k/1", 403)] {
            let (status, _) = agent
                .get(&format!("/v1/kv/{key}?token={}", self.app_token))
                .await;
            assert_eq!(status, expected, "{key} at {}", agent.addr());
        }
    }

    /// Waits until the application's token reads its key in `dc2` through this agent.
    async fn reaches_dc2(&self, agent: &Agent) {
        let path = format!("/v1/kv/app/there?dc=dc2&raw&token={}", self.app_token);
        eventually("dc2 answers", || async {
            (agent.try_get(&path).await? == (200, "2".to_owned())).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn data_directories_of_version_0_4_open_whole() {
    open_data_directories("d6308a12").await;
}

#[tokio::test]
async fn data_directories_of_version_0_5_open_whole() {
    open_data_directories("9c2223c1").await;
}

#[tokio::test]
async fn data_directories_of_version_0_6_open_whole() {
    open_data_directories("624c95ee").await;
}

#[tokio::test]
async fn data_directories_of_version_0_7_open_whole() {
    open_data_directories("21413b87").await;
}

#[tokio::test]
async fn data_directories_of_version_0_8_open_whole() {
    open_data_directories("15f24822").await;
}

#[tokio::test]
async fn data_directories_of_version_0_9_open_whole() {
    open_data_directories("539c0a04").await;
}

/// The client `c4` belongs to a stored group, whose token is in `stored.token`.
#[tokio::test]
async fn stored_group_of_version_0_9_keeps_its_client_and_admits_another() {
    let stored = Stored::unpack("539c0a04").await;
    let agents = stored.primary(&[]);
    let token = stored.world.path("stored.token");
    let token = format!("-join-token-file={}", token.display());
    let flags = [stored.world.list(1..=3), vec![token]].concat();
    let written = format!("after-the-upgrade?token={}", stored.root);
    // The group admits only the addresses that its data was made at, so a key is all that `c4` has.
    stored.agent(8, "c4", &flags).write(&written, "x").await;
    let groups = stored.get(&agents[0], "secure-join/groups").await;
    assert_eq!(groups[0]["Nodes"], 1, "{groups:#}");

    let name = groups[0]["Name"].as_str().unwrap();
    let path = format!("/v1/secure-join/group/{name}?token={}", stored.root);
    let network = serde_json::json!({"Networks": [stored.world.addr(9).to_string()]});
    assert_eq!(agents[0].put(&path, &network.to_string()).await.0, 200);
    stored.agent(9, "c5", &flags).write(&written, "x").await;
}

#[expect(clippy::cognitive_complexity, reason = "assertions count as branches")]
async fn open_data_directories(commit: &str) {
    let stored = Stored::unpack(commit).await;
    let mut second = stored.server(5, "w1", &["-bootstrap", "-datacenter=dc2"]);
    // The primary is down, so only the stored copy of the token can allow this.
    stored.reaches_dc2(&second).await;
    let mut agents = stored.primary(&[]);
    for is_restart in [false, true] {
        for agent in agents
            .iter_mut()
            .chain([&mut second])
            .filter(|_| is_restart)
        {
            agent.kill().await;
            agent.restart();
        }
        for (at, agent) in agents.iter().enumerate() {
            stored.assert_serves(agent, at == 3).await;
        }
        assert_eq!(agents[3].get("/v1/agent/self").await.0, 403);
        if !is_restart {
            // The join token is spent, so the client has used what its enrolment stored.
            let tokens = stored.get(&agents[0], "secure-join/tokens").await;
            assert_eq!(tokens, Value::Array(Vec::new()));
            // The link is stored, but with the addresses that the servers had then.
            for (server, other) in [(&agents[0], "\"w1.dc2\""), (&second, "\"s1.dc1\"")] {
                let members = stored.get(server, "agent/members?wan=1").await;
                assert!(members.to_string().contains(other), "{members:#}");
            }
            let join = format!(
                "/v1/agent/join/{}?wan=1&token={}",
                second.addr(),
                stored.root
            );
            assert_eq!(agents[0].put(&join, "").await, (200, String::new()));
        }
        stored.reaches_dc2(&agents[3]).await;
    }
}

#[tokio::test]
async fn backup_of_version_0_4_restores_whole() {
    restore_saved_snapshot("d6308a12").await;
}

#[tokio::test]
async fn backup_of_version_0_5_restores_whole() {
    restore_saved_snapshot("9c2223c1").await;
}

#[tokio::test]
async fn backup_of_version_0_6_restores_whole() {
    restore_saved_snapshot("624c95ee").await;
}

#[tokio::test]
async fn backup_of_version_0_7_restores_whole() {
    restore_saved_snapshot("21413b87").await;
}

#[tokio::test]
async fn backup_of_version_0_8_restores_whole() {
    restore_saved_snapshot("15f24822").await;
}

#[tokio::test]
async fn backup_of_version_0_9_restores_whole() {
    restore_saved_snapshot("539c0a04").await;
}

async fn restore_saved_snapshot(commit: &str) {
    let mut stored = Stored::unpack(commit).await;
    let server = stored.empty_server(&["-bootstrap"]);
    restore_backup(&stored.world, &server).await;
    stored.assert_serves(&server, false).await;
}

#[tokio::test]
async fn encrypted_backup_of_version_0_5_restores_whole() {
    restore_from_store("9c2223c1", "bucket").await;
}

#[tokio::test]
async fn encrypted_backup_of_version_0_6_restores_whole() {
    restore_from_store("624c95ee", "bucket").await;
}

#[tokio::test]
async fn encrypted_backup_of_version_0_7_restores_whole() {
    restore_from_store("21413b87", "bucket").await;
}

#[tokio::test]
async fn encrypted_backup_of_version_0_8_restores_whole() {
    restore_from_store("15f24822", "bucket").await;
}

#[tokio::test]
async fn encrypted_backup_of_version_0_9_restores_whole() {
    restore_from_store("539c0a04", "bucket").await;
}

#[tokio::test]
async fn scheduled_backup_of_version_0_7_restores_whole() {
    restore_from_store("21413b87", "store").await;
}

#[tokio::test]
async fn scheduled_backup_of_version_0_8_restores_whole() {
    restore_from_store("15f24822", "store").await;
}

#[tokio::test]
async fn scheduled_backup_of_version_0_9_restores_whole() {
    restore_from_store("539c0a04", "store").await;
}

async fn restore_from_store(commit: &str, folder: &str) {
    let mut stored = Stored::unpack(commit).await;
    let server = stored.empty_server(&["-bootstrap"]);
    server.write("before", "x").await;
    let secret = format!(
        "-secret-file={}",
        stored.world.path("cluster.secret").display()
    );
    let bucket = format!("file://{}", stored.world.path(folder).display());
    let output = quorate(
        &["snapshot", "restore", &secret, &bucket],
        Some(server.url("")),
    )
    .await;
    assert_eq!(output.code, Some(0), "{output:?}");
    stored.assert_serves(&server, false).await;
}

#[tokio::test]
async fn store_of_version_0_5_restores_at_bootstrap() {
    restore_at_bootstrap("9c2223c1", "bucket").await;
}

#[tokio::test]
async fn store_of_version_0_6_restores_at_bootstrap() {
    restore_at_bootstrap("624c95ee", "bucket").await;
}

#[tokio::test]
async fn store_of_version_0_7_restores_at_bootstrap() {
    restore_at_bootstrap("21413b87", "store").await;
}

#[tokio::test]
async fn store_of_version_0_8_restores_at_bootstrap() {
    restore_at_bootstrap("15f24822", "store").await;
}

#[tokio::test]
async fn store_of_version_0_9_restores_at_bootstrap() {
    restore_at_bootstrap("539c0a04", "store").await;
}

#[tokio::test]
async fn servers_of_version_0_7_go_on_using_their_store() {
    use_store("21413b87").await;
}

#[tokio::test]
async fn servers_of_version_0_8_go_on_using_their_store() {
    use_store("15f24822").await;
}

#[tokio::test]
async fn servers_of_version_0_9_go_on_using_their_store() {
    use_store("539c0a04").await;
}

async fn use_store(commit: &str) {
    let stored = Stored::unpack(commit).await;
    let block = format!(
        r#"-hcl=backup {{ url = "file://{}" interval = "1s" restore_at_bootstrap = true }}"#,
        stored.world.path("store").display()
    );
    let agents = stored.primary(&[&block]);
    stored.assert_serves(&agents[0], false).await;
    eventually("the leader saves a backup", || async {
        let has_saved = |agent: &Agent| agent.log_text().contains("saved and verified a backup");
        agents.iter().any(has_saved).then_some(())
    })
    .await;
}

/// The stored cluster ran without a cloud, so an operator has to confirm that it is lost.
async fn restore_at_bootstrap(commit: &str, folder: &str) {
    let mut stored = Stored::unpack(commit).await;
    let bucket = stored.world.path(folder);
    let folders = bucket.join("dc1").read_dir().unwrap();
    let mut names = folders.map(|entry| entry.unwrap().file_name());
    let lost = names.find(|name| name != "head").unwrap();
    let block = format!(
        r#"-hcl=backup {{ url = "file://{}" restore_at_bootstrap = true }}"#,
        bucket.display()
    );
    let server = stored.empty_server(&["-bootstrap-expect=1", &block]);
    server.logged("restore-waiting").await;
    // The archive has put the store into another folder.
    let output = stored.world.recover_in("new", "-move").await;
    assert!(output.contains(lost.to_str().unwrap()), "{output}");
    server.logged("restored the backup").await;
    drop_modify_indexes(&mut stored.keys);
    drop_modify_indexes(&mut stored.listings);
    stored.assert_serves(&server, false).await;
}

/// A successor raises these indexes, so that they stay valid as fencing tokens.
fn drop_modify_indexes(recorded: &mut Value) {
    match recorded {
        Value::Object(fields) => {
            fields.remove("ModifyIndex");
            fields.values_mut().for_each(drop_modify_indexes);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_modify_indexes),
        _ => {}
    }
}
