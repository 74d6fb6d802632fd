//! Scheduled backups into a folder, and new servers that restore them. No cloud can confirm anything
//! here; `enrol::disaster` has one.

mod commands;
mod forks;
mod nights;
mod restoring;
mod retired;
mod stopping;
mod survivors;
mod taking;

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use crate::support::{Agent, Output, World, eventually, quorate, throughout, within};

const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const OTHER_KEY: &str = r#"-hcl=backup { key = "ZmVkY2JhOTg3NjU0MzIxMA==" }"#;
/// What every advice about a recovery names.
const RECOVER: &str = "operator raft recover";
/// The server with the lowest id proposes.
const LOWEST: &str = "-node-id=00000000-0000-4000-8000-000000000001";
const RESTORES: &str = "-hcl=backup { restore_at_bootstrap = true }";
/// An unoptimised server on a busy machine takes 20 s for each pass over a backup of several parts.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(3);

/// Servers with the same place for backups.
pub(crate) struct Site {
    pub(crate) world: World,
    pub(crate) url: String,
    pub(crate) env: Vec<(String, String)>,
}

impl Site {
    pub(crate) fn new() -> Self {
        let world = World::new();
        std::fs::create_dir(world.path("store")).unwrap();
        world.write("key", &format!("{KEY}\r\n"));
        let url = format!("file://{}", world.path("store").display());
        let env = Vec::new();
        Self { world, url, env }
    }

    /// Starts a server that forms a cluster alone, and restores if it can.
    pub(crate) fn server(&self, n: u8) -> Agent {
        self.server_with(n, &[RESTORES, "-bootstrap-expect=1"])
    }

    /// The flags that give a server this store.
    pub(super) fn flags(&self) -> [String; 2] {
        [
            format!("-backup-url={}", self.url),
            format!(r#"-hcl=backup {{ key = "{KEY}" interval = "1s" retain = 2 }}"#),
        ]
    }

    pub(crate) fn server_with(&self, n: u8, more: &[&str]) -> Agent {
        let [url, block] = self.flags();
        let flags = [&["-server", &url, &block], more].concat();
        self.world.agent_in(n, &flags, self.env.clone())
    }

    /// Starts a server that does not know of the store.
    fn unaware(&self, n: u8, more: &[&str]) -> Agent {
        self.world.agent(n, &[&["-server"], more].concat())
    }

    /// Starts a cluster of one server, which gets the store only after it has formed.
    async fn rival(&self, n: u8) -> Agent {
        let mut unaware = self.unaware(n, &["-bootstrap-expect=1"]);
        unaware.led().await;
        unaware.kill().await;
        self.server_with(n, &["-bootstrap-expect=1"])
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
    pub(crate) async fn run(&self, n: u8, line: &str) -> Output {
        let key = format!("-key-file={}", self.world.path("key").display());
        let line = line.replace("URL", &self.url).replace("KEY", &key);
        let at = (
            "QUORATE_HTTP_ADDR".to_owned(),
            format!("{}:8500", self.world.addr(n)),
        );
        let env = [&self.env[..], &[at]].concat();
        crate::support::quorate_with(&line.split(' ').collect::<Vec<_>>(), env).await
    }

    pub(crate) async fn succeeds(&self, n: u8, line: &str) -> String {
        let output = self.run(n, line).await;
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout
    }

    /// The URLs of the backups, the newest of each cluster last.
    pub(crate) async fn list(&self) -> Vec<String> {
        let all = self.succeeds(1, "snapshot list -format=json URL").await;
        let all: Vec<Value> = serde_json::from_str(&all).unwrap();
        let url = |destination: &Value| destination["URL"].as_str().unwrap().to_owned();
        all.iter().map(url).collect()
    }

    /// Checks that `recover` with these flags has no plan, and gives these words as the reason.
    async fn refuses(&self, n: u8, flags: &str, words: &str) {
        let refused = self.world.run_recover(n, flags).await;
        assert!(refused.stderr.contains(words), "{refused:?}");
    }

    /// Checks that a leader objects when the plan is applied.
    pub(super) async fn is_objected_to(&self, n: u8, flags: &str) {
        let plan = self.world.recovery_plan(n, flags).await;
        let refused = self.world.apply_plan(n, &plan).await;
        assert!(
            refused.stderr.contains("its leader has objected"),
            "{refused:?}"
        );
    }

    /// Lets a server go on that waits to restore the backup of `old`.
    pub(crate) async fn replace(&self, n: u8, old: &str) {
        self.replace_with(n, "", old).await;
    }

    async fn replace_with(&self, n: u8, flags: &str, old: &str) {
        let output = self.world.recover(n, flags).await;
        assert!(output.contains("restore "), "{output}");
        assert!(
            output.contains(&format!("{old} will be replaced unless")),
            "{output}"
        );
    }
}

/// Writes a key, and returns the URL of a verified backup that has it.
pub(crate) async fn back_up(server: &Agent, key: &str, value: &str) -> String {
    server.write(key, value).await;
    let index = server
        .header(&format!("/v1/kv/{key}"), "x-consul-index")
        .await;
    verified(server, "", index.parse().unwrap()).await
}

/// Waits for a verified backup with at least this index, and returns its URL.
pub(crate) async fn verified(agent: &Agent, token: &str, index: u64) -> String {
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
pub(crate) async fn explains(agent: &Agent, words: &[&str]) {
    eventually(&format!("{} says {words:?}", agent.addr()), || async {
        let (_, why) = agent.try_get("/v1/agent/why").await?;
        words.iter().all(|word| why.contains(word)).then_some(())
    })
    .await;
}

/// Reads a key as soon as the agent answers, and fails if its first answer is that there is none.
pub(crate) async fn first_answer(agent: &Agent, key: &str) -> String {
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
