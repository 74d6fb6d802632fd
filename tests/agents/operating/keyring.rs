//! `quorate keyring`, and turning encryption on in a running cluster.

use crate::support::{Agent, World, quorate};

const OLD: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
/// A 24-byte key, which must be listed unchanged.
const NEW: &str = "MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1u";
const THIRD: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";

/// A server and a client that read the same file.
async fn pair(world: &World, text: &str) -> [Agent; 2] {
    let file = format!("-config-file={}", world.write("keys.hcl", text).display());
    let server = world.agent(1, &[&file, "-server", "-bootstrap-expect=1"]);
    server.led().await;
    let client = world.agent(2, &[&file, &world.list([1])[0]]);
    client.led().await;
    [server, client]
}

/// Runs the command, checks its exit code, and returns all output.
async fn keyring(agent: &Agent, args: &[&str], code: i32) -> String {
    let api = format!("{}:8500", agent.addr());
    let output = quorate(&[&["keyring"], args].concat(), Some(api)).await;
    assert_eq!(output.code, Some(code), "{output:?}");
    output.stdout + &output.stderr
}

async fn restart(agent: &mut Agent) {
    agent.kill().await;
    agent.restart();
    agent.led().await;
    agent.sees(2).await;
}

fn only(key: &str) -> String {
    format!(
        "==> Gathering installed encryption keys...\n\nWAN:\n  {key} [1/1]\n\ndc1 (LAN):\n  {key} [2/2]\n"
    )
}

#[tokio::test]
async fn rotated_key_survives_restarts_and_reloads_until_the_configuration_changes() {
    let world = World::new();
    let [server, mut client] = pair(&world, &format!("encrypt = {OLD:?}")).await;
    for (args, text) in [
        (["-use", NEW], "n1: Requested key is not in the keyring"),
        (["-remove", OLD], "2/2 nodes reported failure"),
        (["-install", "c2hvcnQ="], "is 5 bytes long"),
    ] {
        let printed = keyring(&client, &args, 1).await;
        assert!(
            printed.contains(text) && !printed.contains(args[1]),
            "{printed}"
        );
    }
    keyring(&client, &["-install", NEW], 0).await;
    keyring(&server, &["-use", NEW], 0).await;
    let primary = keyring(&client, &["-list-primary"], 0).await;
    assert!(primary.contains(NEW) && !primary.contains(OLD), "{primary}");
    let removed = keyring(&client, &["-remove", OLD], 0).await;
    assert!(removed.contains("`encrypt`"), "{removed}");

    assert_eq!(server.put("/v1/agent/reload", "").await.0, 200);
    restart(&mut client).await;
    assert_eq!(keyring(&client, &["-list"], 0).await, only(NEW));

    for (own, accepted) in [(NEW, &[THIRD][..]), (THIRD, &[NEW]), (THIRD, &[])] {
        world.write(
            "keys.hcl",
            &format!("encrypt = {own:?}\nencrypt_accept = {accepted:?}"),
        );
        for agent in [&server, &client] {
            assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
        }
    }
    restart(&mut client).await;
    assert_eq!(keyring(&client, &["-list"], 0).await, only(THIRD));
    let log = server.log_text();
    assert!([OLD, NEW, THIRD].iter().all(|key| !log.contains(key)));
}

#[tokio::test]
async fn without_a_keyring_file_a_restart_forgets_installed_keys() {
    let world = World::new();
    let text = format!("encrypt = {OLD:?}\ndisable_keyring_file = true");
    let [server, mut client] = pair(&world, &text).await;
    keyring(&server, &["-install", NEW], 0).await;
    restart(&mut client).await;
    let listed = keyring(&client, &["-list", "-local-only"], 0).await;
    assert!(
        listed.contains(&format!("{NEW} [1/2]")) && !listed.contains("WAN"),
        "{listed}"
    );
}

#[tokio::test]
async fn encryption_is_turned_on_in_three_rolling_restarts() {
    let world = World::new();
    let mut agents = pair(&world, "").await;
    let printed = keyring(&agents[0], &["-list"], 1).await;
    assert!(printed.contains("encryption not enabled"), "{printed}");
    for (incoming, outgoing) in [(false, false), (false, true), (true, true)] {
        let switches =
            format!("encrypt_verify_incoming = {incoming}\nencrypt_verify_outgoing = {outgoing}");
        world.write("keys.hcl", &format!("encrypt = {OLD:?}\n{switches}"));
        for n in [1, 0] {
            restart(&mut agents[n]).await;
            for agent in &agents {
                assert_eq!(agent.stat("serf_lan", "refused_key").await, "0");
            }
        }
    }
    world.write("keys.hcl", "");
    agents[1].kill().await;
    agents[1].restart();
    let line = agents[0].logged("gossip encryption key mismatch: ").await;
    assert!(line.contains("is not encrypted"), "{line}");
}
