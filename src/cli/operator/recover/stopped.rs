//! `operator raft recover -data-dir`: lets a stopped server continue its cluster at its next start.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use quorate_base::types::{chain, short_list};
use quorate_raft::offline::StoredPeer;
use quorate_recovery::disk::{self, Flags, RecoverError, Stopped};

use super::FAILED;
use crate::cli::{Failure, World};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the recovery plan, and stores it if `applies`.
pub(super) fn run(
    dir: &Path,
    applies: bool,
    flags: Flags,
    world: &mut World,
) -> Result<(), Failure> {
    let stopped = disk::plan(dir, flags).map_err(|error| failure(&error))?;
    world.out.lines(describe(&stopped, flags, dir));
    if !applies {
        return Ok(());
    }
    if !flags.is_forced && !flags.is_drill {
        check_others_are_down(&stopped)?;
    }
    disk::apply(dir, flags).map_err(|error| failure(&error))?;
    let cluster = stopped.cluster;
    world.out.line(if flags.is_drill {
        format!(
            "Start a server on this directory, without retry_join and backup.url. It then has the data \
             of cluster {cluster}, and none of that cluster's agents follows it"
        )
    } else {
        format!(
            "Start the server as before. It then continues cluster {cluster} under a new id, and the other \
             survivors and the clients follow by themselves. To drop this plan, run this command with \
             -cancel in place of --apply"
        )
    });
    Ok(())
}

pub(super) fn failure(error: &RecoverError) -> Failure {
    Failure::new(format!("{FAILED}: {}", chain(error)))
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

fn describe(stopped: &Stopped, flags: Flags, dir: &Path) -> Vec<String> {
    let mut lines = vec![format!("Cluster {} has these servers:", stopped.cluster)];
    for server in &stopped.stored.peers {
        let role = if server.is_voter { "voter" } else { "no vote" };
        let own = (server.id == stopped.raft_id).then_some(", this server");
        let (server, own) = (disk::describe(server), own.unwrap_or_default());
        lines.push(format!("  {server}: {role}{own}"));
    }
    let (index, term) = stopped.stored.last.unwrap_or_default();
    lines.push(format!("Last entry: index {index}, term {term}"));
    if let Some(log) = &stopped.missing_log {
        let log = log.display();
        lines.push(format!("{log} is gone; only the snapshot is left."));
    }
    if stopped.has_left {
        let warning = "WARNING: this server has left its cluster, which went on without it and may still run.";
        lines.push(warning.to_owned());
    }
    let condition = if flags.is_drill {
        "Use --apply only if this directory is a copy. Its next start will:"
    } else if stopped.has_plan {
        "A recovery is stored already. The server's next start will:"
    } else {
        "If most voters can come back, start them instead. Otherwise use --apply on one server only: the one \
         whose last entry has the highest term, and then the highest index. Its next start will:"
    };
    lines.push(condition.to_owned());
    if stopped.can_start && !flags.is_drill {
        lines.push(
            "  ask the old servers, the bucket and the cloud, and stop if the old cluster runs"
                .to_owned(),
        );
    }
    let backup = dir.join(stopped.backup_folder());
    lines.push(format!("  back up the data in {}", backup.display()));
    lines.push(if flags.is_drill {
        format!("  start an unrelated cluster with the data up to index {index}")
    } else {
        format!("  continue from this server; any writes after index {index} will be lost")
    });
    lines
}
