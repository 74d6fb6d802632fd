//! Replaces the credentials of running clusters. No client is touched.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::json;

use super::{Run, VOTERS_MS};
use crate::checks::Check;
use crate::world::{LARGE_CLUSTER, NEXT_EXCHANGE_MS};

/// How soon all clients must have a new CA, in milliseconds. It covers the longest backoff.
const LEARN_MS: u64 = 90_000;
/// How long a client's disk hangs, in milliseconds. Each step of a key change waits 5 s for it.
const HANG_MS: u64 = 20_000;

/// How soon a client that a change of the gossip key has skipped must have the key, in milliseconds.
const CATCH_UP_MS: u64 = 3_000;

/// Rotates the secret file, and restarts a server at some point of that.
pub fn rotate_secret_file(run: &mut impl Run, families: &[char]) -> Option<()> {
    let security = run.security(families[0])?;
    let old_token = security.management_token();
    run.world().tell("the secret file is rotated");
    security.rotate();
    run.pass(rand::random_range(0..4_000));
    let first = run.world().server_numbers(families[0])[0];
    restart_server(run, first)?;
    run.calm()?;
    security.use_new_management_token();
    for family in families.iter().copied() {
        await_rotation(run, family)?;
        await_clients(run, family)?;
        let response = run.send(family, &old_token, "GET /v1/acl/tokens", "")?;
        Check::EndedTokenIsRefused.that(response.status == 403, || {
            format!("the management token of the old file gave {response}")
        });
        check_gossip_key(run, family, &security.show("gossip-key"), true)?;
    }
    Some(())
}

/// Waits until the servers have finished, and confirms a review if they ask for one.
fn await_rotation(run: &mut impl Run, family: char) -> Option<()> {
    let (token, until) = (
        run.security(family)?.management_token(),
        run.world().now + LEARN_MS,
    );
    loop {
        let response = run.send(family, &token, "GET /v1/secure-join/status", "")?;
        let status = response.ok().unwrap_or_default();
        let servers = status["Servers"].as_array();
        let have_finished =
            servers.is_some_and(|all| all.iter().all(|server| server["Step"] == "none"));
        if have_finished && status["Next"].is_null() {
            return Some(());
        } else if status["Next"] == "await-review" {
            run.request(family, "PUT /v1/secure-join/confirm-review", "")?;
        } else if run.world().now >= until {
            run.world()
                .explain(&format!("the rotation does not end: {status}"));
        }
        run.pass(1_000);
    }
}

/// Replaces a CA that the operator has made by hand, with reloads.
pub fn replace_ca(run: &mut impl Run, family: char) -> Option<()> {
    let security = run.security(family)?;
    security.add_ca();
    run.reload_servers(family);
    await_clients(run, family)?;
    security.switch_ca();
    run.reload_servers(family);
    // Only a new connection shows whether the clients trust the new certificate.
    restart_servers(run, family)
}

/// Changes the gossip key while a client's disk hangs, and replaces a server with one that has only
/// the file's first key.
pub fn rotate_gossip_key(run: &mut impl Run, family: char) -> Option<()> {
    let world = run.world();
    // The change skips this client, which has to fetch the key without its disk.
    let mut clients = world.members(family).filter(|it| !it.is_server());
    if let Some(client) = clients.find(|it| it.is_ready()) {
        client.disk.hang(world.now + HANG_MS);
    }
    drop(clients);
    change_gossip_key(run, family, &BASE64.encode(rand::random::<[u8; 32]>()))?;
    let old = run.world().server_numbers(family)[0];
    run.world_mut().terminate(old);
    run.launch_server(family);
    run.expect(
        VOTERS_MS,
        "a new gossip key: the new server does not vote",
        |it| it.has_all_voters(family),
    )
}

/// Restarts the servers one at a time, each once the last is ready.
fn restart_servers(run: &mut impl Run, family: char) -> Option<()> {
    let servers = run.world().server_numbers(family);
    servers
        .into_iter()
        .try_for_each(|at| restart_server(run, at))
}

/// Restarts a server, and waits until it is ready.
pub fn restart_server(run: &mut impl Run, at: usize) -> Option<()> {
    let family = run.world().computers[at].role.family;
    run.world_mut().computers[at].kill();
    run.world_mut().family(family).reasons.server_stopped(at);
    run.world_mut().start(at);
    run.expect(VOTERS_MS, "a restart: not ready", |it| {
        it.computers[at].is_ready() && it.has_all_voters(family)
    })
}

/// Waits until no client that exists lacks the new CA.
fn await_clients(run: &mut impl Run, family: char) -> Option<()> {
    // A client that was cut off has missed the servers' announcements.
    let is_large = run.world().members(family).count() >= LARGE_CLUSTER;
    let until = run.world().now + LEARN_MS + u64::from(is_large) * NEXT_EXCHANGE_MS;
    for is_calm in [false, true] {
        loop {
            let records = run.request(family, "GET /v1/secure-join/nodes", "")?.json();
            let lacks = |name: &str| {
                let mut records = records.as_array().into_iter().flatten();
                records.any(|it| it["Node"] == name && it["LacksCA"] == true)
            };
            let Some(client) = run.world().members(family).find(|it| lacks(&it.role.name)) else {
                break;
            };
            if run.world().now >= until {
                run.world()
                    .explain(&format!("{} has not learnt the CA", client.role.name));
            }
            run.pass(1_000);
        }
        // A client may have been off, or may not have stored the CA yet.
        if !is_calm {
            run.calm()?;
        }
    }
    let world = run.world_mut();
    world.run_until(world.now + 1_000);
    Some(())
}

fn change_gossip_key(run: &mut impl Run, family: char, key: &str) -> Option<()> {
    run.world().tell("the gossip key changes");
    let is_done = try_keyring(run, family, key)?;
    check_gossip_key(run, family, key, is_done)
}

fn check_gossip_key(run: &mut impl Run, family: char, key: &str, is_done: bool) -> Option<()> {
    run.calm()?;
    let world = run.world_mut();
    world.run_until(world.now + CATCH_UP_MS);
    let rings = run.request(family, "GET /v1/operator/keyring", "")?.json();
    let primary = rings[0]["PrimaryKeys"].as_object()?;
    Check::NewGossipKeyIsInUse.that(is_done && primary.keys().eq([key]), || rings.to_string());
    Some(())
}

/// Installs and uses a key, and removes all others. Returns whether every command succeeded.
fn try_keyring(run: &mut impl Run, family: char, key: &str) -> Option<bool> {
    let token = run.security(family)?.management_token();
    let mut command = |method: &str, key: &str| {
        let request = format!("{method} /v1/operator/keyring");
        let response = run.send(family, &token, &request, json!({"Key": key}).to_string())?;
        if response.status != 200 {
            run.world().tell(&format!("{request} gave {response}"));
        }
        response.ok().ok()
    };
    let mut change = || {
        command("POST", key)?;
        command("PUT", key)?;
        let rings = command("GET", key)?;
        let mut others = rings[0]["Keys"].as_object()?.keys().filter(|it| *it != key);
        others.try_for_each(|old| command("DELETE", old).map(drop))
    };
    let is_done = change().is_some();
    (!crate::story::has_failed()).then_some(is_done)
}
