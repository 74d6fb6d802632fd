//! `operator raft recover -data-dir`: lets a stopped server continue its cluster at its next start.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use quorate_base::types::{chain, short_list};
use quorate_raft::offline::{StoredPeer, missing_log};
use quorate_recovery::disk::{self, Intent, RecoverError, Stopped};

use super::FAILED;
use crate::cli::{Failure, World};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the recovery plan, and stores it if `applies`.
pub(super) fn run(
    dir: &Path,
    applies: bool,
    is_forced: bool,
    world: &mut World,
) -> Result<(), Failure> {
    let failed = |error: RecoverError| Failure::new(format!("{FAILED}: {}", chain(&error)));
    let (stopped, intent) = disk::plan(dir).map_err(failed)?;
    world.out.lines(describe(&stopped, &intent, dir));
    if !applies {
        return Ok(());
    }
    if !is_forced && stopped.pending.is_none() {
        check_others_are_down(&stopped)?;
    }
    let Intent { from, to, .. } = disk::apply(dir).map_err(failed)?;
    world.out.line(format!(
        "Start the server as before. It then continues cluster {from} as {to}, and the other survivors \
         and the clients follow by themselves"
    ));
    Ok(())
}

/// A server that runs may belong to a majority, or may have been recovered already. In both cases, two
/// clusters would take writes.
fn check_others_are_down(stopped: &Stopped) -> Result<(), Failure> {
    let answers = |server: &&StoredPeer| {
        server.id != stopped.raft_id
            && TcpStream::connect_timeout(&server.peer.rpc_addr, CONNECT_TIMEOUT).is_ok()
    };
    let running: Vec<_> = stopped.stored.peers.iter().filter(answers).collect();
    if running.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{FAILED}: other servers still answer on their server port: {}. If they have a leader, start \
         this server instead. Otherwise stop them first. If new servers have taken those addresses, add -force",
        short_list(running.iter().map(|server| &server.peer.name))
    )))
}

fn describe(stopped: &Stopped, intent: &Intent, dir: &Path) -> Vec<String> {
    let mut lines = vec![format!("Cluster {} has these servers:", stopped.cluster)];
    for server in &stopped.stored.peers {
        let role = if server.is_voter { "voter" } else { "no vote" };
        let own = (server.id == stopped.raft_id).then_some(", this server");
        let (server, own) = (disk::describe(server), own.unwrap_or_default());
        lines.push(format!("  {server}: {role}{own}"));
    }
    let (index, term) = stopped.stored.last.unwrap_or_default();
    lines.push(format!("Last entry: index {index}, term {term}"));
    if let Some(log) = missing_log(dir) {
        let log = log.display();
        lines.push(format!("{log} is gone; only the snapshot is left."));
    }
    if stopped.has_left {
        let warning = "WARNING: this server has left its cluster, which went on without it and may still run.";
        lines.push(warning.to_owned());
    }
    let condition = if stopped.pending.is_some() {
        "A recovery is stored already. The server's next start will:"
    } else {
        "If most voters can come back, start them instead. Otherwise use --apply on one server only: the one \
         whose last entry has the highest term, and then the highest index. Its next start will:"
    };
    lines.extend([
        condition.to_owned(),
        format!(
            "  back up the data in {}",
            dir.join(&intent.backup).display()
        ),
        format!("  continue from this server; any writes after index {index} will be lost"),
    ]);
    lines
}
