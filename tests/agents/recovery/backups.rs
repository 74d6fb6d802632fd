//! Scheduled backups into a folder, and new servers that restore them. No cloud can confirm anything
//! here; `enrol::disaster` has one.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Agent, Output, World, eventually, quorate, throughout, within};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = r#"-hcl=backup { key = "ZmVkY2JhOTg3NjU0MzIxMA==" }"#;
/// The server with the lowest id proposes.
const LOWEST: &str = "-node-id=00000000-0000-4000-8000-000000000001";
const RESTORES: &str = "-hcl=backup { restore_at_bootstrap = true }";
/// An unoptimised server on a busy machine takes 20 s for each pass over a backup of several parts.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(3);

/// Servers with the same place for backups.
pub(in crate::agents) struct Site {
    pub(in crate::agents) world: World,
    pub(in crate::agents) url: String,
    pub(in crate::agents) env: Vec<(String, String)>,
}

impl Site {
    pub(in crate::agents) fn new() -> Self {
        let world = World::new();
        std::fs::create_dir(world.path("store")).unwrap();
        world.write("key", &format!("{KEY}\r\n"));
        let url = format!("file://{}", world.path("store").display());
        let env = Vec::new();
        Self { world, url, env }
    }

    /// Starts a server that forms a cluster alone, and restores if it can.
    pub(in crate::agents) fn server(&self, n: u8) -> Agent {
        self.server_with(n, &[RESTORES, "-bootstrap-expect=1"])
    }

    fn server_with(&self, n: u8, more: &[&str]) -> Agent {
        let url = format!("-backup-url={}", self.url);
        let block = format!(r#"-hcl=backup {{ key = "{KEY}" interval = "1s" retain = 2 }}"#);
        let flags = [&["-server", &url, &block], more].concat();
        self.world.agent_in(n, &flags, self.env.clone())
    }

    /// Starts a server whose URL names the folder `store` below `home`. Servers with different
    /// homes are like those on which a mount has failed.
    fn server_in(&self, home: &str, n: u8, more: &[&str]) -> Agent {
        let home = self.world.path(home);
        std::fs::create_dir_all(home.join("store")).unwrap();
        let block = format!(
            r#"-hcl=backup {{ url = "file:///proc/self/cwd/store" key = "{KEY}" interval = "1s" }}"#
        );
        let more = [&["-server", RESTORES, &block], more].concat();
        let mut flags = self.world.flags(n);
        flags.extend(more.into_iter().map(str::to_owned));
        let through = vec!["env".to_owned(), format!("--chdir={}", home.display())];
        Agent::start_through(through, self.world.addr(n), flags)
    }

    /// Runs a command against agent `n`. `URL` and `KEY` stand for the place and its key.
    pub(in crate::agents) async fn run(&self, n: u8, line: &str) -> Output {
        let key = format!("-key-file={}", self.world.path("key").display());
        let line = line.replace("URL", &self.url).replace("KEY", &key);
        let at = (
            "QUORATE_HTTP_ADDR".to_owned(),
            format!("{}:8500", self.world.addr(n)),
        );
        let env = [&self.env[..], &[at]].concat();
        crate::support::quorate_with(&line.split(' ').collect::<Vec<_>>(), env).await
    }

    pub(in crate::agents) async fn succeeds(&self, n: u8, line: &str) -> String {
        let output = self.run(n, line).await;
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout
    }

    /// The URLs of the backups, the newest of each cluster last.
    pub(in crate::agents) async fn list(&self) -> Vec<String> {
        let all = self.succeeds(1, "snapshot list -format=json URL").await;
        let all: Vec<Value> = serde_json::from_str(&all).unwrap();
        let url = |destination: &Value| destination["URL"].as_str().unwrap().to_owned();
        all.iter().map(url).collect()
    }

    /// Checks that `replace-cluster` fails with these words.
    async fn refuses(&self, n: u8, arguments: &str, words: &str) {
        let line = format!("operator raft replace-cluster {arguments}");
        let refused = self.run(n, &line).await;
        assert!(refused.stderr.contains(words), "{refused:?}");
    }

    /// Lets a server go on that waits to restore the backup of `old`.
    pub(in crate::agents) async fn replace(&self, n: u8, old: &str) {
        let said = self
            .succeeds(n, &format!("operator raft replace-cluster {old}"))
            .await;
        assert!(said.contains("The servers restore"), "{said}");
    }
}

/// Writes a key, and returns the URL of a verified backup that has it.
pub(in crate::agents) async fn back_up(server: &Agent, key: &str, value: &str) -> String {
    server.write(key, value).await;
    let index = server
        .header(&format!("/v1/kv/{key}"), "x-consul-index")
        .await;
    verified(server, "", index.parse().unwrap()).await
}

/// Waits for a verified backup with at least this index, and returns its URL.
pub(in crate::agents) async fn verified(agent: &Agent, token: &str, index: u64) -> String {
    within(TRANSFER_TIMEOUT, "a backup has the write", || async {
        let (_, report) = agent
            .try_get(&format!("/v1/operator/backups?token={token}"))
            .await?;
        let report: Value = serde_json::from_str(&report).ok()?;
        let url = report["Destinations"][0]["Verified"]["URL"].as_str()?;
        let file = url.split('?').next()?.rsplit('/').next()?;
        (file.split('-').next()?.parse::<u64>().ok()? >= index).then(|| url.to_owned())
    })
    .await
}

/// Waits until `info -why` has all these words.
pub(in crate::agents) async fn explains(agent: &Agent, words: &[&str]) {
    eventually(&format!("{} says {words:?}", agent.addr()), || async {
        let (_, why) = agent.try_get("/v1/agent/why").await?;
        words.iter().all(|word| why.contains(word)).then_some(())
    })
    .await;
}

/// Reads a key as soon as the agent answers, and fails if its first answer is that there is none.
pub(in crate::agents) async fn first_answer(agent: &Agent, key: &str) -> String {
    within(TRANSFER_TIMEOUT, "the agent answers", || async {
        let (status, body) = agent.try_get(&format!("/v1/kv/{key}?raw&stale")).await?;
        assert_ne!(status, 404, "{}", agent.log_text());
        (status == 200).then_some(body)
    })
    .await
}

/// Kills a cluster's only server once it has a backup in which `k` is `kept`. Returns the cluster's id.
async fn lose(mut old: Agent) -> String {
    old.led().await;
    back_up(&old, "k", "kept").await;
    let id = old.cluster_id().await;
    old.kill().await;
    id
}

fn file(url: &str) -> PathBuf {
    url.strip_prefix("file://").unwrap().into()
}

#[tokio::test]
async fn leader_keeps_its_newest_backups_and_uploads_only_a_changed_state() {
    let site = Site::new();
    let server = site.server(1);
    server.led().await;
    let first = back_up(&server, "k", "a-private-value").await;
    let stored = std::fs::read(file(&first)).unwrap();
    assert!(stored.starts_with(b"QRBACKUP1\n"));
    back_up(&server, "k", "2").await;
    let last = back_up(&server, "k", "3").await;
    let kept = eventually("two are left", || async {
        Some(site.list().await).filter(|names| names.len() == 2 && names[1] == last)
    })
    .await;
    assert!(!kept.contains(&first));
    let coordinate =
        r#"{"Node": "n1", "Coord": {"Vec": [1,0,0,0,0,0,0,0], "Error": 1, "Height": 1}}"#;
    assert_eq!(server.put("/v1/coordinate/update", coordinate).await.0, 200);
    throughout(Duration::from_secs(3), || async {
        assert_eq!(site.list().await, kept);
    })
    .await;
    let status = site.succeeds(1, "status").await;
    assert!(status.contains("store: verified "), "{status}");
    let metrics = server.get("/v1/agent/metrics?format=prometheus").await.1;
    assert!(
        metrics.contains("\nquorate_backup_age_seconds "),
        "{metrics}"
    );

    // The leader notices that the newest has been damaged, and stores the same state again.
    std::fs::write(file(&last), "damaged").unwrap();
    server.logged("the newest backup cannot be used").await;
    eventually("there is another", || async {
        site.run(1, "snapshot inspect KEY URL")
            .await
            .code
            .filter(|code| *code == 0)
    })
    .await;
}

#[tokio::test]
async fn commands_save_inspect_and_restore_by_url() {
    let site = Site::new();
    let server = &site.world.servers(1, &[])[0];
    server.led().await;
    server.write("k", "saved").await;
    let said = site.succeeds(1, "snapshot save KEY URL").await;
    let url = site.list().await.remove(0);
    assert!(said.trim().ends_with(&url), "{said}");
    assert!(
        site.succeeds(1, &format!("snapshot inspect KEY {url}"))
            .await
            .contains("KVS")
    );
    server.write("k", "later").await;
    site.succeeds(1, "snapshot restore KEY URL").await;
    assert_eq!(first_answer(server, "k").await, "saved");

    let other = quorate(&["keygen"], None).await.stdout;
    let other = site.world.write("other", &other).display().to_string();
    for (line, words) in [
        ("snapshot restore URL".to_owned(), "-secret-file"),
        (
            format!("snapshot inspect -key-file={other} URL"),
            "another key",
        ),
        (
            format!("snapshot save -key-file={other} URL"),
            "current key",
        ),
        (
            "snapshot restore -datacenter=dc2 KEY URL".to_owned(),
            "no backup of datacenter dc2",
        ),
        ("snapshot list URL/missing".to_owned(), "No such file"),
        ("snapshot save -stale KEY URL".to_owned(), "neither -stale"),
    ] {
        let refused = site.run(1, &line).await;
        assert!(
            refused.code == Some(1) && refused.stderr.contains(words),
            "{refused:?}"
        );
    }
    let elsewhere = ["-server", "-bootstrap", "-datacenter=dc2"];
    let elsewhere = site.world.agent(2, &elsewhere);
    elsewhere.led().await;
    let refused = site.run(2, "snapshot restore KEY URL").await;
    assert!(refused.stderr.contains("of datacenter dc2"), "{refused:?}");
}

#[tokio::test]
async fn follower_warns_while_the_leader_lacks_the_setting() {
    let site = Site::new();
    let leader = site.world.agent(1, &["-server", "-bootstrap"]);
    leader.led().await;
    let follower = site.server_with(2, &[&format!("-retry-join={}", leader.addr())]);
    explains(
        &follower,
        &["backup-failed", "the leader n1 stores no backups"],
    )
    .await;
    eventually("the follower votes, and takes over", || async {
        let ran = site.run(1, "operator raft transfer-leader").await;
        ran.code.filter(|code| *code == 0)
    })
    .await;
    back_up(&follower, "k", "1").await;
    let (_, why) = follower.get("/v1/agent/why").await;
    assert!(!why.contains("backup-failed"), "{why}");
}

#[tokio::test]
async fn new_servers_wait_for_one_command_and_never_show_an_empty_state() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let mut join = site.world.list([1, 2, 3]);
    join.push("-retry-interval=500ms".to_owned());
    let client = site
        .world
        .agent(4, &join.iter().map(String::as_str).collect::<Vec<_>>());
    client.led().await;
    let id = old.cluster_id().await;
    back_up(&old, "k", "kept").await;
    old.kill().await;

    let [a, b] = [2, 3].map(|n| format!("-retry-join={}", site.world.addr(n)));
    let new = [2, 3].map(|n| site.server_with(n, &[RESTORES, "-bootstrap-expect=2", &a, &b]));
    let command = format!("replace-cluster {id}");
    explains(&new[1], &["founding-blocked", "cloud.enabled", &command]).await;
    eventually("the old server counts as failed", || async {
        let replaced = site.run(3, &format!("operator raft {command}")).await;
        replaced
            .stdout
            .contains("The servers restore")
            .then_some(())
    })
    .await;
    let answers = [&new[0], &new[1], &client].map(|agent| first_answer(agent, "k"));
    assert_eq!(futures_util::future::join_all(answers).await, ["kept"; 3]);
    let index = new[0].header("/v1/kv/k", "x-consul-index").await;
    assert!(index.parse::<u64>().unwrap() > 1 << 36, "{index}");
    explains(&client, &["\"ready\""]).await;
    assert_ne!(client.cluster_id().await, id);
}

#[tokio::test]
async fn damaged_newest_backup_is_reported_and_an_operator_chooses_another() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let id = old.cluster_id().await;
    let (older, newest) = (
        back_up(&old, "k", "older").await,
        back_up(&old, "k", "newest").await,
    );
    old.kill().await;
    let mut bytes = std::fs::read(file(&newest)).unwrap();
    bytes.pop();
    std::fs::write(file(&newest), bytes).unwrap();

    let new = site.server(2);
    explains(&new, &["founding-blocked"]).await;
    for (arguments, words) in [
        (id.clone(), format!("{newest} is changed or cut short")),
        (
            format!("-hold-clients {id}"),
            "leave out -hold-clients".to_owned(),
        ),
        (
            "11111111-1111-4111-8111-111111111111".to_owned(),
            format!("the latest is {id}"),
        ),
    ] {
        site.refuses(2, &arguments, &words).await;
    }
    site.replace(2, &format!("-backup={older} {id}")).await;
    assert_eq!(first_answer(&new, "k").await, "older");
}

#[tokio::test]
async fn server_without_the_setting_cannot_make_the_others_form_an_empty_cluster() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let join = format!("-retry-join={}", site.world.addr(2));
    let restoring = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&restoring, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    let mut other = site.server_with(3, &["-bootstrap-expect=2", LOWEST, &join]);
    explains(&restoring, &["n3 would not restore it"]).await;
    other.logged("bootstrap attempt aborted").await;
    site.refuses(3, &id, "according to n2").await;
    other.kill().await;
    let repaired = site.server_with(3, &[RESTORES, "-bootstrap-expect=2", LOWEST, &join]);
    assert_eq!(first_answer(&repaired, "k").await, "kept");
}

#[tokio::test]
#[ignore = "waits until a leader that cannot restore hands over"]
async fn server_that_cannot_read_the_backup_does_not_hold_up_the_others() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let sound = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&sound, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    let flags = [
        RESTORES,
        "-bootstrap-expect=2",
        LOWEST,
        OTHER_KEY,
        &format!("-retry-join={}", sound.addr()),
    ];
    let stuck = site.server_with(3, &flags);
    sound.logged("joined cluster").await;
    assert_eq!(first_answer(&stuck, "k").await, "kept");
}

#[tokio::test]
#[ignore = "waits until a leader that cannot restore hands over"]
async fn server_that_finds_the_store_empty_neither_replaces_the_cluster_nor_holds_up_the_others() {
    let site = Site::new();
    let id = lose(site.server_in("mounted", 1, &["-bootstrap-expect=1"])).await;
    let sound = site.server_in("mounted", 2, &["-bootstrap-expect=2"]);
    explains(&sound, &["restore-waiting"]).await;
    let join = format!("-retry-join={}", sound.addr());
    let empty = site.server_in("empty", 3, &["-bootstrap-expect=2", LOWEST, &join]);
    explains(&empty, &["empty, but", "according to n2", "Mount"]).await;
    site.refuses(3, &id, "according to n2").await;
    site.replace(2, &id).await;
    sound.logged("joined cluster").await;
    assert_eq!(first_answer(&empty, "k").await, "kept");
}

#[tokio::test]
async fn server_without_peers_says_that_it_has_found_no_backup() {
    let site = Site::new();
    let mut old = site.server_in("mounted", 1, &["-bootstrap-expect=1"]);
    let client = site
        .world
        .agent(2, &[&format!("-retry-join={}", old.addr())]);
    explains(&client, &["\"ready\""]).await;
    old.kill().await;
    let join = format!("-retry-join={}", client.addr());
    let empty = site.server_in("empty", 3, &["-bootstrap-expect=1", &join]);
    explains(&empty, &["cluster-gone", "has found no backup at"]).await;
}

#[tokio::test]
#[ignore = "waits until the store counts as slow"]
async fn store_that_hangs_is_not_called_empty() {
    let mut site = Site::new();
    let mut old = site.server(1);
    let client = site
        .world
        .agent(2, &[&format!("-retry-join={}", old.addr())]);
    explains(&client, &["\"ready\""]).await;
    old.kill().await;
    let silent = std::net::TcpListener::bind((site.world.addr(9), 0)).unwrap();
    let at = silent.local_addr().unwrap();
    site.url = format!("s3://backups/quorate?region=eu-west-1&endpoint=http://{at}");
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"] {
        site.env.push((name.to_owned(), "a".to_owned()));
    }
    let join = format!("-retry-join={}", client.addr());
    let new = site.server_with(3, &[RESTORES, "-bootstrap-expect=1", &join]);
    explains(&new, &["cluster-gone", "still looking for a backup"]).await;
    explains(&new, &["founding-blocked", "has not finished within"]).await;
}

#[tokio::test]
async fn cluster_that_was_replaced_without_its_backup_is_not_formed_empty() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let mut unaware = site.server_with(2, &["-bootstrap-expect=2"]);
    explains(&unaware, &["waiting-for-servers"]).await;
    let command = format!("operator raft replace-cluster {id}");
    site.succeeds(2, &command).await;
    unaware.kill().await;
    let aware = site.server(2);
    explains(&aware, &["founding-blocked", "did not know of it"]).await;
    site.refuses(2, &id, "empty their data directories").await;
}

#[tokio::test]
async fn follower_warns_if_it_does_not_find_the_leaders_backup() {
    let site = Site::new();
    let leader = site.server_in("empty", 1, &["-bootstrap-expect=1"]);
    leader.led().await;
    let follower = site.server_in("mounted", 2, &[&format!("-retry-join={}", leader.addr())]);
    explains(&follower, &["backup-failed", "see the same store"]).await;
}

#[tokio::test]
async fn backups_with_another_key_are_reported_and_push_out_no_others() {
    let site = Site::new();
    let mut first = site.server(1);
    first.led().await;
    back_up(&first, "k", "1").await;
    back_up(&first, "k", "2").await;
    first.kill().await;
    let readable = site.list().await;

    let mut wrong = site.server_with(1, &["-bootstrap-expect=1", OTHER_KEY]);
    wrong.led().await;
    let pruned = back_up(&wrong, "k", "3").await;
    back_up(&wrong, "k", "4").await;
    back_up(&wrong, "k", "5").await;
    eventually("it has pruned its own", || async {
        (!site.list().await.contains(&pruned)).then_some(())
    })
    .await;
    wrong.kill().await;
    let mut unreadable = site.list().await;
    assert!(unreadable.starts_with(&readable), "{unreadable:?}");
    unreadable.drain(..readable.len());

    let repaired = site.server(1);
    verified(&repaired, "", 0).await;
    throughout(Duration::from_secs(1), || async {
        let all = site.list().await;
        assert!(all.len() >= unreadable.len() + 2, "{all:?}");
    })
    .await;
    let join = format!("-retry-join={}", repaired.addr());
    let follower = site.server_with(2, &[OTHER_KEY, &join]);
    explains(&follower, &["backup-failed", "the same backup.key"]).await;
}

#[tokio::test]
#[ignore = "waits for several rounds of looking into the store"]
async fn server_that_joins_during_the_restore_shows_no_empty_state() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let first = site.server_with(2, &[RESTORES, "-bootstrap-expect=2"]);
    explains(&first, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    // Once this warning has come and gone, the server has verified the backup, and does not repeat that.
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    explains(&first, &["No such file"]).await;
    std::fs::rename(&away, &store).unwrap();
    eventually("the warning has gone", || async {
        let (_, why) = first.try_get("/v1/agent/why").await?;
        (!why.contains("restore-waiting")).then_some(())
    })
    .await;
    let backup = file(&site.list().await.pop().unwrap());
    let whole = std::fs::read(&backup).unwrap();
    std::fs::write(&backup, &whole[..whole.len() - 1]).unwrap();

    let join = format!("-retry-join={}", first.addr());
    let _second = site.server_with(3, &[RESTORES, "-bootstrap-expect=2", &join]);
    first.logged("joined cluster").await;
    let late = site.server_with(4, &[RESTORES, &join]);
    let repair = async {
        explains(&late, &["the leader is restoring the backup"]).await;
        std::fs::write(&backup, &whole).unwrap();
    };
    assert_eq!(tokio::join!(first_answer(&late, "k"), repair).0, "kept");
}

#[tokio::test]
async fn empty_new_cluster_displaces_nothing() {
    let site = Site::new();
    let mut old = site.server(1);
    old.led().await;
    let id = old.cluster_id().await;
    let last = back_up(&old, "k", "kept").await;
    old.kill().await;

    let mut empty = site.server_with(2, &["-bootstrap-expect=1"]);
    empty.led().await;
    for value in ["1", "2", "3"] {
        back_up(&empty, "k", value).await;
    }
    empty.kill().await;
    assert!(site.list().await.contains(&last));
    let new = site.server(3);
    explains(&new, &["several clusters", &id]).await;
    site.replace(3, &id).await;
    assert_eq!(first_answer(&new, "k").await, "kept");
    explains(&new, &["restore-needs-operator"]).await;
}

#[tokio::test]
async fn unreadable_store_holds_a_bootstrap_but_not_a_cluster() {
    let site = Site::new();
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    let first = site.server(1);
    explains(&first, &["founding-blocked", "No such file"]).await;
    std::fs::rename(&away, &store).unwrap();
    first.led().await;
    back_up(&first, "k", "1").await;

    std::fs::rename(&store, &away).unwrap();
    explains(&first, &["backup-failed", "No such file"]).await;
    let join = format!("-retry-join={}", first.addr());
    let second = site.server_with(2, &[RESTORES, &join]);
    second.led().await;
    second.write("k", "2").await;
}

#[tokio::test]
async fn destinations_of_consuls_snapshot_agent_each_get_backups() {
    let site = Site::new();
    let folders = ["a", "b"].map(|name| site.world.path("store").join(name));
    let places = folders.clone().map(|folder| {
        std::fs::create_dir(&folder).unwrap();
        serde_json::json!({"path": folder})
    });
    let file = serde_json::json!({
        "backup": {"key": KEY},
        "snapshot_agent": {
            "token": "a-consul-token",
            "snapshot": {"interval": "1s", "retain": 1},
            "backup_destinations": {"local_storage": places},
        },
    });
    let file = site.world.write("consul.json", &file.to_string());
    let server = &site
        .world
        .servers(1, &[&format!("-config-file={}", file.display())])[0];
    server.led().await;
    back_up(server, "k", "1").await;
    eventually("each folder has one backup", || async {
        let all = site.list().await;
        let is_in = |(url, folder): (&String, _)| self::file(url).starts_with(folder);
        (all.len() == 2 && all.iter().zip(&folders).all(is_in)).then_some(())
    })
    .await;
    assert!(
        !server
            .get("/v1/agent/self")
            .await
            .1
            .contains("a-consul-token")
    );
}

#[tokio::test]
async fn backup_follows_first_writes_a_restore_and_the_last_stop_without_waiting_for_its_time() {
    let site = Site::new();
    let hourly = r#"-hcl=backup { interval = "1h" }"#;
    let mut old = site.server_with(1, &[RESTORES, "-bootstrap-expect=1", hourly]);
    verified(&old, "", 0).await;
    // With this second backup, the cluster has all that it retains, and is no longer young.
    back_up(&old, "k", "first").await;
    old.write("k", "undone").await;
    site.succeeds(1, "snapshot restore KEY URL").await;
    let restored = old.header("/v1/kv/?keys", "x-consul-index").await;
    verified(&old, "", restored.parse().unwrap()).await;

    old.write("k", "last").await;
    let id = old.cluster_id().await;
    let (store, away) = (site.world.path("store"), site.world.path("away"));
    std::fs::rename(&store, &away).unwrap();
    old.signal("TERM").await;
    old.logged("cannot take a last backup, will retry").await;
    std::fs::rename(&away, &store).unwrap();
    old.ended().await;
    let new = site.server(2);
    explains(&new, &["restore-waiting"]).await;
    site.replace(2, &id).await;
    assert_eq!(first_answer(&new, "k").await, "last");
    explains(&new, &["backup-restored", "restored the backup of 20"]).await;
}

#[cfg(feature = "aws")]
#[tokio::test]
async fn leader_takes_a_backup_when_another_server_gets_a_notice() {
    use crate::agents::cloud::aws::{IN_AWS, env};
    let mut site = Site::new();
    let never_young = r#"-hcl=backup { interval = "1h" retain = 1 }"#;
    let leader = site.server_with(1, &["-bootstrap-expect=1", never_young]);
    verified(&leader, "", 0).await;
    leader.write("k", "1").await;
    let index = leader.header("/v1/kv/k", "x-consul-index").await;
    let imds = crate::support::imds::Imds::start("i-2", "eu-west-1a")
        .await
        .unwrap();
    imds.set_spot_notice(Some(Duration::from_mins(2)));
    site.env = env(&imds);
    let _ending = site.server_with(2, &[IN_AWS, &format!("-retry-join={}", leader.addr())]);
    verified(&leader, "", index.parse().unwrap()).await;
}

#[tokio::test]
async fn store_whose_backups_have_expired_is_not_empty() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    for backup in site.list().await {
        std::fs::remove_file(file(&backup)).unwrap();
    }
    let new = site.server(2);
    explains(&new, &["founding-blocked", "has no backup of it"]).await;
    site.succeeds(2, &format!("operator raft replace-cluster {id}"))
        .await;
    explains(&new, &["\"ready\""]).await;
}

#[tokio::test]
async fn restore_asks_which_backup_after_a_cluster_was_replaced_by_hand() {
    let site = Site::new();
    let id = lose(site.server(1)).await;
    let empty = site.server_with(2, &["-bootstrap-expect=1"]);
    verified(&empty, "", 0).await;
    site.succeeds(2, &format!("operator raft replace-cluster {id}"))
        .await;
    eventually("the store has the succession", || async {
        let listed = site.succeeds(2, "snapshot list URL").await;
        listed.contains("replaced").then_some(())
    })
    .await;
    let refused = site.run(2, "snapshot restore KEY URL").await;
    assert!(
        refused.code == Some(1) && refused.stderr.contains(&id),
        "{refused:?}"
    );
}
