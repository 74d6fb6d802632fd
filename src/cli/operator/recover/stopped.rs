//! `operator raft recover -data-dir`: continues a cluster from the data directory of a stopped server.
//!
//! It prints three things: the stored state, what the recovery would lose, and the planned steps.

use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use quorate_agent::recover::{self, Plan};
use quorate_base::datadir::DataDir;
use quorate_base::types::{chain, short_list};
use quorate_raft::offline::{StoredPeer, missing_log};

use crate::cli::{Failure, World};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Prints the recovery plan, and carries it out if `applies`.
pub(super) fn run(
    dir: &Path,
    applies: bool,
    is_forced: bool,
    world: &mut World,
) -> Result<(), Failure> {
    let plan = recover::plan(dir)
        .map_err(|error| Failure::new(format!("Error recovering: {}", chain(&error))))?;
    world.out.lines(describe(&plan));
    if !applies {
        return Ok(());
    }
    if !is_forced && plan.begun.is_none() {
        check_majority_is_down(&plan)?;
    }
    let done =
        recover::apply(dir).map_err(|error| Failure::new(format!("Error recovering: {error}")))?;
    world.out.lines(vec![
        String::new(),
        format!("Recovered: cluster {} is now {}", done.from, done.to),
        format!(
            "The previous data is backed up in {}",
            done.backup.display()
        ),
        "Start the server as before; then let new servers join it".to_owned(),
    ]);
    Ok(())
}

/// A majority that runs would go on as the old cluster, and both would then take writes.
fn check_majority_is_down(plan: &Plan) -> Result<(), Failure> {
    let answers = |voter: &&StoredPeer| {
        voter.is_voter && TcpStream::connect_timeout(&voter.peer.rpc_addr, CONNECT_TIMEOUT).is_ok()
    };
    let running: Vec<_> = plan
        .others()
        .filter(answers)
        .map(|voter| &voter.peer.name)
        .collect();
    if running.len() * 2 <= plan.stored.voters().len() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "Error recovering: {} answer on their server port, and are a majority, so the cluster needs \
         no recovery. Start this server instead. If new servers have taken those addresses, add -force",
        short_list(running)
    )))
}

fn describe(plan: &Plan) -> Vec<String> {
    let mut lines = facts(plan);
    if let Some(cluster) = plan.begun {
        lines.push(String::new());
        lines.push(format!(
            "A recovery to cluster {cluster} was interrupted. Run --apply or start the agent to \
             finish it"
        ));
        return lines;
    }
    lines.extend(losses(plan));
    lines.extend(actions(plan));
    lines.extend(advice());
    lines
}

fn facts(plan: &Plan) -> Vec<String> {
    let stored = &plan.stored;
    let place = |place: Option<(u64, u64)>| match place {
        Some((index, term)) => format!("index {index}, term {term}"),
        None => "none".to_owned(),
    };
    let committed = match (stored.committed, plan.uncertain()) {
        (None, _) => "nothing is known to be committed".to_owned(),
        (Some(index), 0) => format!("all known to be committed, up to index {index}"),
        (Some(index), beyond) => {
            format!("known to be committed up to index {index}; {beyond} more may be uncommitted")
        }
    };
    let mut lines = vec![
        format!("Server:         {}", named(&plan.own)),
        format!("Data directory: {}", plan.dir.display()),
        format!("Cluster:        {}", plan.cluster),
        format!("Last vote:      term {}", stored.term),
        format!("Last entry:     {}", place(stored.last)),
        format!("Last snapshot:  {}", place(stored.snapshot)),
        format!("Entries:        {committed}"),
    ];
    if let Some(log) = missing_log(&plan.dir) {
        let log = log.display();
        lines.push(format!(
            "Missing log:    {log} is gone; only the snapshot is left"
        ));
    }
    if stored.is_torn {
        lines.push(
            "Torn tail:      the log ends in a partial entry, which was never acknowledged"
                .to_owned(),
        );
    }
    for (kind, is_voter) in [("Voters", true), ("Learners", false)] {
        let peers: Vec<&StoredPeer> = stored
            .peers
            .iter()
            .filter(|peer| peer.is_voter == is_voter)
            .collect();
        if !peers.is_empty() {
            lines.push(format!("{kind} of the cluster:"));
            lines.extend(peers.into_iter().map(|peer| format!("  {}", named(peer))));
        }
    }
    lines
}

fn losses(plan: &Plan) -> Vec<String> {
    let others: Vec<&str> = plan.others().map(|peer| peer.peer.name.as_str()).collect();
    let last = plan.stored.last.map_or(0, |(index, _)| index);
    let mut lines = vec![String::new(), "What will be lost:".to_owned()];
    if !others.is_empty() {
        lines.push(format!("  the votes of {}", others.join(", ")));
    }
    let place = match missing_log(&plan.dir) {
        Some(_) => "were in the missing log",
        None => "only those servers stored",
    };
    lines.push(format!(
        "  any writes acknowledged after index {last}, which {place}"
    ));
    if DataDir::inspect(&plan.dir).is_ok_and(|dir| dir.has_left().unwrap_or(false)) {
        lines.push(
            "  WARNING: this server has left its cluster, which went on without it and may still run".to_owned(),
        );
    }
    let kept = match plan.uncertain() {
        0 => "What will be kept: every entry on this server".to_owned(),
        beyond => format!(
            "What will be kept: every entry on this server, including the {beyond} that may or may \
             not have been acknowledged"
        ),
    };
    lines.push(kept);
    lines
}

fn actions(plan: &Plan) -> Vec<String> {
    vec![
        String::new(),
        "What --apply will do:".to_owned(),
        format!(
            "  back up the raft data and the record files in {}",
            plan.backup.display()
        ),
        "  give the cluster a new id, so that servers of the old one are rejected".to_owned(),
        format!(
            "  make {} its only voter, keeping all of its data",
            plan.own.peer.name
        ),
    ]
}

fn advice() -> Vec<String> {
    [
        "",
        "Before: make sure that the other voters are permanently gone. If a majority of them is \
         still running, it continues as the old cluster.",
        "If more than one server is left, run --plan on each. Choose the one whose last entry has \
         the highest term, and among those the highest index. Run --apply only on that server.",
        "After: start every other server, and run this command there without flags, so that it \
         joins. Clients follow by themselves.",
    ]
    .map(str::to_owned)
    .to_vec()
}

fn named(peer: &StoredPeer) -> String {
    let about = &peer.peer;
    format!(
        "{} at {} (node id {}, raft id {})",
        about.name, about.rpc_addr, about.node_id, peer.id
    )
}
