//! Puts a cluster's state back: from a backup, or from the disk of its last server.

use bytes::Bytes;
use quorate_api::backups::Source;
use quorate_base::types::{ClusterId, INDEX_GAP};
use serde_json::Value;

use super::{PATIENCE_MS, Run, VOTERS_MS};
use crate::checks::Check;
use crate::computer::Computer;
use crate::process::Running;
use crate::workload::{Registers, entry_of};

/// How long the cluster goes on after the backup, in milliseconds.
const AFTER_BACKUP_MS: u64 = 3_000;
/// How soon agents correct their services after a restore, in milliseconds: at their next catalog
/// sync, which comes every one to two minutes.
const SYNC_MS: u64 = 130_000;
/// How far a healthy follower may be behind its leader, in milliseconds.
const LAG_MS: u64 = 1_000;
/// How long clients that are not held need to follow a successor, in milliseconds: a little more than
/// the `retry_interval` of a fault run.
const FOLLOW_MS: u64 = 12_000;
/// A key that is written after the backup.
const LATER: &str = "/v1/kv/app/after-the-backup";
/// The request for all keys of the programs.
const LIST: &str = "GET /v1/kv/app/?recurse";

/// Restores a backup into the running cluster.
pub fn restore(run: &mut impl Run, family: char) -> Option<()> {
    let root = run.security(family).map(|it| it.management_token());
    let mut token = Value::Null;
    if root.is_some() {
        token = run
            .request(family, "PUT /v1/acl/token", r#"{"Local": true}"#)?
            .json();
    }
    let (backup, taken) = save(run, family)?;
    let mut is_deleted = false;
    if let Some((root, id)) = root.zip(token["AccessorID"].as_str()) {
        // Only once, because a server with a fault may fail the deletion for as long as that lasts.
        let deletion = run.send(family, &root, &format!("DELETE /v1/acl/token/{id}"), "")?;
        is_deleted = deletion.status == 200;
    }
    // The cluster that has ended a token never takes it back from a backup.
    let written = run.world_mut().begin_recovery(family, u64::MAX);
    run.request(family, "PUT /v1/snapshot", backup)?;
    finish(run, family, &written, taken)?;
    if let Some(secret) = token["SecretID"].as_str().filter(|_| is_deleted) {
        let own = run.send(family, secret, "GET /v1/acl/token/self", "")?;
        Check::EndedTokenIsRefused.that(own.status == 403, || format!("after a restore: {own}"));
    }
    Some(())
}

/// Loses all servers, and gives the backup to a successor before the clients may follow it.
pub fn recover_from_backup(run: &mut impl Run, family: char) -> Option<()> {
    let (backup, taken) = save(run, family)?;
    let issued = run.request(family, LIST, "")?.index;
    let written = run.world_mut().begin_recovery(family, taken);
    let (old, servers) = lose_servers(run, family, 0)?;
    let all = run.world().computers.iter().enumerate();
    let clients = all.filter(|(_, it)| it.is_member() && it.cluster() == Some(old));
    let clients: Vec<usize> = clients.map(|(at, _)| at).collect();
    run.world_mut().replace_cluster(family);
    let new: Vec<usize> = servers.iter().map(|_| run.launch_server(family)).collect();
    run.pass(10_000);
    recover(run, family, Source::File, old)?;
    run.expect(
        VOTERS_MS,
        "raft recover: the new servers are not ready",
        |it| new.iter().all(|at| it.computers[*at].is_ready()),
    )?;
    run.pass(FOLLOW_MS);
    let new_id = run.world().computers[new[0]].cluster();
    for client in clients.iter().map(|at| &run.world().computers[*at]) {
        Check::HeldClientsWait.that(client.cluster() != new_id, || client.role.name.clone());
    }
    run.request(family, "PUT /v1/snapshot", backup)?;
    await_index(run, family, issued + INDEX_GAP / 2)?;
    finish(run, family, &written, taken)
}

/// Waits until the successor has skipped the indexes that the lost servers may have issued.
fn await_index(run: &mut impl Run, family: char, least: u64) -> Option<()> {
    let until = run.world().now + PATIENCE_MS;
    while run.request(family, LIST, "")?.index < least {
        if run.world().now >= until {
            run.world().explain("the successor has kept its indexes");
            return None;
        }
        run.pass(500);
    }
    Some(())
}

/// Repeats the command until it works. A client that has not noticed the loss of the servers may tell
/// new ones that they live.
fn recover(run: &mut impl Run, family: char, source: Source, old: ClusterId) -> Option<()> {
    let until = run.world().now + PATIENCE_MS;
    loop {
        let servers = run.world().server_numbers(family);
        let at = run.world_mut().choose(&servers)?;
        let command = |agent: Running| async move { agent.recover(source, Some(old)).await };
        match run.act(at, command)? {
            Ok(()) => return Some(()),
            Err(error) if run.world().now >= until => {
                run.world().explain(&format!("raft recover gave {error}"));
                return None;
            }
            Err(_) => run.pass(500),
        }
    }
}

/// Loses all servers but one, and continues with that one's disk.
pub fn recover_quorum(run: &mut impl Run, family: char) -> Option<()> {
    run.pass(2 * LAG_MS);
    let kept = run.world().now - LAG_MS;
    let written = run.world_mut().begin_recovery(family, kept);
    let (old, servers) = lose_servers(run, family, 1)?;
    run.pass(3_000);
    let world = run.world_mut();
    let survivor = world.server_numbers(family)[0];
    world.replace_cluster(family);
    world.family(family).states.lost = Some(old);
    world.family(family).conditions.has_continued_from_disk = true;
    recover(run, family, Source::Own, old)?;
    run.expect(
        VOTERS_MS,
        "a recovery: the survivor keeps its cluster",
        |it| {
            it.computers[survivor]
                .cluster()
                .is_some_and(|now| now != old)
        },
    )?;
    for _ in 1..servers.len() {
        run.launch_server(family);
    }
    run.expect(
        VOTERS_MS,
        "a recovery: the voters are not the servers",
        |it| it.has_all_voters(family),
    )?;
    finish(run, family, &written, kept)
}

/// Returns a backup, and a time before which it has all writes.
fn save(run: &mut impl Run, family: char) -> Option<(Bytes, u64)> {
    let began = run.world().now;
    let backup = run.request(family, "GET /v1/snapshot", "")?.body;
    run.request(family, &format!("PUT {LATER}"), "")?;
    run.pass(AFTER_BACKUP_MS);
    Some((backup, began))
}

/// Terminates all servers but `kept` random ones. Returns the cluster, and the servers that it had.
fn lose_servers(run: &mut impl Run, family: char, kept: usize) -> Option<(ClusterId, Vec<usize>)> {
    let world = run.world_mut();
    world.tell(&format!("all servers but {kept} are lost"));
    let (old, all) = (
        world.members(family).find_map(Computer::cluster)?,
        world.server_numbers(family),
    );
    while world.server_numbers(family).len() > kept {
        let lost = world.choose(&world.server_numbers(family))?;
        world.terminate(lost);
    }
    Some((old, all))
}

/// Checks that the cluster has every write from before `kept`, and nothing from after a backup.
/// Then waits until it serves all agents again.
fn finish(run: &mut impl Run, family: char, written: &Registers, kept: u64) -> Option<()> {
    let entries = run.request(family, LIST, "")?.json();
    let find = |key: &str| entries.as_array()?.iter().find(|it| it["Key"] == key);
    for key in written.keys() {
        // A restore may raise an index.
        let seen = find(&key).and_then(entry_of).map(|it| it.at_any_index());
        Check::DataOutlastsRecovery.passes(written.is_fresh(&key, seen, kept));
    }
    let later = run.request(family, &format!("GET {LATER}"), "")?;
    Check::DataOutlastsRecovery.that(later.status == 404, || format!("{LATER} gave {later}"));
    run.end_faults();
    let world = run.world_mut();
    world.family(family).history.lock().is_stopped = false;
    world.settle_within(SYNC_MS);
    world.family(family).conditions.is_recovering = false;
    Some(())
}
