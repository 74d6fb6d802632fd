//! Damage to a file in the data directory never gives more access. The tests walk all the files
//! that they find, so they cover a new record too.

use std::fs;
use std::path::Path;

use super::secret::init;
use super::*;

/// Returns what is left of a file; `None` removes it.
type Damage = fn(&[u8]) -> Option<Vec<u8>>;

const DAMAGES: [(&str, Damage); 4] = [
    ("flipped", |bytes| {
        let mut bytes = bytes.to_vec();
        bytes[3] ^= 1;
        Some(bytes)
    }),
    ("cut", |bytes| Some(bytes[..1].to_vec())),
    ("empty", |_| Some(Vec::new())),
    ("removed", |_| None),
];

/// Lets an agent without a leader refuse at once.
const IMPATIENT: &str = "-hcl=performance { rpc_hold_timeout = \"10ms\" }";

pub(super) fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else if entry.path().is_file() {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// Starts the agent again. Returns whether it runs, or has refused to.
async fn restarts(agent: &mut Agent) -> bool {
    let is_refusal = |line: &str| line.starts_with("==> /") || line.starts_with("==> Error");
    agent.restart();
    let runs = eventually("the agent starts or refuses to", || async {
        let log = agent.log_text();
        let runs = log.contains("agent running");
        (runs || log.lines().any(is_refusal)).then_some(runs)
    })
    .await;
    if !runs {
        assert_eq!(agent.ended().await, Some(1));
    }
    runs
}

/// Starts a stopped agent with each damage to each file in `dir`. Returns the cases in which a
/// caller without a token, or with what is left of the file, is served.
async fn opening_damages(agent: &mut Agent, dir: &Path) -> Vec<String> {
    let (intact, mut opening) = (dir.with_extension("intact"), Vec::new());
    copy(dir, &intact);
    let entries = fs::read_dir(&intact).unwrap().map(Result::unwrap);
    let files = entries.filter(|entry| entry.path().is_file() && entry.file_name() != "lock");
    for file in files.collect::<Vec<_>>() {
        for (how, damage) in DAMAGES {
            fs::remove_dir_all(dir).unwrap();
            copy(&intact, dir);
            let name = file.file_name().into_string().unwrap();
            let bytes = fs::read(file.path()).unwrap();
            match damage(&bytes) {
                Some(left) => fs::write(dir.join(&name), left).unwrap(),
                None => fs::remove_file(dir.join(&name)).unwrap(),
            }
            if !restarts(agent).await {
                // A flipped raft id may still be an id. The error then names the log.
                let is_damage = how != "removed" && name != "raft-id";
                assert!(
                    !is_damage || agent.log_text().contains(&name),
                    "{name} {how}"
                );
                continue;
            }
            for token in [String::new(), format!("?token=%{:02x}", bytes[0])] {
                if agent.get(&format!("/v1/agent/self{token}")).await.0 == 200 {
                    opening.push(format!("{name} {how} {token}"));
                }
            }
            agent.kill().await;
        }
    }
    opening
}

/// An enrolled client that is stopped.
async fn enrolled(more: &[&str]) -> (Secured, Agent) {
    let cluster = Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await;
    let token = cluster.run(&["secure-join", "token", "create"]).await;
    let token = format!("-join-token={token}");
    let mut client = cluster.client(2, &[&[&token, IMPATIENT], more].concat(), Env::new());
    cluster.admits(&client, "n2").await;
    client.kill().await;
    (cluster, client)
}

#[tokio::test]
async fn no_damaged_file_opens_the_api_of_a_client() {
    let (cluster, mut client) = enrolled(&[]).await;
    let dir = cluster.world.path("data-2");
    assert_eq!(opening_damages(&mut client, &dir).await, [""; 0]);
}

#[tokio::test]
async fn either_sign_of_a_closed_api_makes_up_for_a_lost_policy() {
    let (cluster, mut client) = enrolled(&[]).await;
    for sign in ["agent-recovery-token", "api-closed.record"] {
        for name in ["inherited.record", sign] {
            fs::remove_file(cluster.world.path("data-2").join(name)).unwrap();
        }
        assert!(restarts(&mut client).await);
        assert_eq!(client.get("/v1/agent/self").await.0, 403, "{sign}");
        client.logged("inherited.record").await;
        client.kill().await;
    }
}

/// A running server with a secret file, and a function that shows a part of that file.
async fn server(world: &World, more: &[&str]) -> (Agent, impl AsyncFn(&str) -> String + use<>) {
    let (path, _) = init(world, "cluster.secret").await;
    let secret = format!("-secret-file={path}");
    let flags = [&["-server", "-bootstrap", &secret, IMPATIENT], more].concat();
    let server = world.agent(1, &flags);
    until_reported(&server, "ready", "").await;
    let show = async move |part: &str| {
        let output = quorate(&["secure-join", "show", part, &path], None).await;
        output.stdout.trim().to_owned()
    };
    (server, show)
}

#[tokio::test]
async fn no_damaged_file_opens_the_api_of_a_server() {
    let world = World::new();
    let (mut server, _) = server(&world, &[]).await;
    server.kill().await;
    let dir = world.path("data-1");
    assert_eq!(opening_damages(&mut server, &dir).await, [""; 0]);
}

#[tokio::test]
async fn damaged_token_file_brings_no_replaced_token_back() {
    let world = World::new();
    let tokens = format!(
        "-hcl=acl {{ enable_token_persistence = true \
         tokens {{ initial_management = \"{ROOT}\" default = \"{ROOT}\" }} }}"
    );
    let (mut server, _) = server(&world, &[&tokens]).await;
    let replace = server.put("/v1/agent/token/default", r#"{"Token": "anonymous"}"#);
    assert_eq!(replace.await.0, 200);
    server.kill().await;
    let path = world.path("data-1/acl-tokens.json");
    let bytes = fs::read(&path).unwrap();
    // Without the file, nothing shows that a token was replaced.
    for left in DAMAGES.iter().filter_map(|(_, damage)| damage(&bytes)) {
        fs::write(&path, left).unwrap();
        assert!(!restarts(&mut server).await);
        assert!(server.log_text().contains("acl-tokens.json is damaged"));
    }
}

#[tokio::test]
async fn lost_cluster_id_brings_no_retired_gossip_key_back() {
    let world = World::new();
    let (mut server, show) = server(&world, &[]).await;
    let (retired, root) = (show("gossip-key").await, show("management-token").await);
    let (token, addr) = (format!("-token={root}"), format!("{}:8500", server.addr()));
    let keyring = async |flag: &str| {
        let output = quorate(&["keyring", &token, flag], Some(addr.clone())).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        output.stdout
    };
    for (flag, key) in [
        ("install", GOSSIP_KEY),
        ("use", GOSSIP_KEY),
        ("remove", &retired),
    ] {
        keyring(&format!("-{flag}={key}")).await;
    }
    server.kill().await;
    fs::remove_file(world.path("data-1/cluster.record")).unwrap();
    server.restart();
    until_reported(&server, "ready", "").await;
    let listed = keyring("-list").await;
    assert!(listed.contains(GOSSIP_KEY) && !listed.contains(&retired));
}
