//! The manifest, over every order of events. The product's own code makes the decisions.

mod copies;
#[path = "../../../src/backup/decide/mod.rs"]
mod decide;
#[expect(dead_code, reason = "the model computes no signatures")]
#[path = "../../../src/backup/manifest.rs"]
mod manifest;
mod nights;
#[expect(dead_code, reason = "the model's cloud answers at once")]
#[path = "../../../src/backup/observed.rs"]
mod observed;
mod plans;
#[expect(dead_code, reason = "the model shows no warnings")]
#[path = "../../../src/backup/records.rs"]
mod records;
mod recoveries;
mod rules;
#[path = "../../../src/backup/seals.rs"]
mod seals;
mod shrinking;
#[path = "../../../src/backup/stop.rs"]
mod stop;
mod stops;
mod survivors;
mod takeovers;

use std::collections::{BTreeSet, VecDeque};

use quorate_base::types::{ClusterId, RaftId};

use manifest::Manifest;
use observed::{Answer, Leader, Member, Observed, Role, Stored};
use records::{Backup, Machine, Name, Position, Server};

const FIRST: ClusterId = ClusterId::new(1);
/// The first cluster's `retry_join`.
const PRODUCTION: &str = "servers.example";

/// What the searches check. `docs/internals/one-cluster.md` lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Property {
    /// Of the clusters that reach one store, only one goes on serving.
    OneClusterServes,
    /// A cluster that always reaches its store is never replaced.
    LivingClusterIsKept,
    /// Without a command, servers with another `retry_join` never get the store.
    StrangerNeedsACommand,
    /// Without a command, disks with older data than the newest backup never get the store.
    OlderDiskNeedsACommand,
    /// Older data displaces newer data only with a warning.
    LossIsReported,
    /// A successor begins with the best log of the survivors, or with the backup if that is newer.
    BestLogSurvives,
    /// Once all servers have stopped in order, the store has every acknowledged write.
    OrderlyStopLosesNothing,
    /// A backup counts as complete only if it has every acknowledged write.
    CompleteBackupLacksNothing,
    /// A client of any earlier cluster of the lineage holds up no restore, and follows the successor.
    ClientFollowsAfterAnyAbsence,
    /// A client of another lineage holds up no restore, and stays out.
    StrayClientStopsNothing,
    /// A store is not restored while a client belongs to a later cluster of its lineage.
    OutdatedStoreWaits,
    /// A record from another store stops no cluster, takes no store from one, and hides no backup.
    CopiedRecordDecidesNothing,
    /// New servers form no empty cluster while their store has a backup.
    NoEmptyClusterBesideBackups,
    /// A successor has every write of the survivors that its plan has shown.
    PlanKeepsWhatItShows,
    /// A server that no recovery holds follows a successor only if that has all its writes.
    FollowerLosesNothing,
    /// No recovery replaces a cluster whose leader answers, or reaches the bucket.
    LivingClusterGetsNoSuccessor,
    /// Servers elect no leader while a successor or the bucket can tell them of a recovery.
    ReturningServersElectNobody,
    /// A plan without a flag gives up no write that a running server has acknowledged.
    OnlyTheOperatorGivesWritesUp,
    /// A server of the side that was given up last joins the side that was kept, once they meet.
    LastDecisionWins,
}

fn server(raft_id: usize, machine: usize) -> Server {
    let machine = Machine {
        cloud: String::new(),
        scope: String::new(),
        id: machine.to_string(),
    };
    Server {
        raft_id: RaftId::new(raft_id.try_into().unwrap()),
        name: String::new(),
        machine: Some(machine),
    }
}

const fn position(term: u64, index: u64) -> Position {
    Position {
        term: Some(term),
        index,
        keys_index: index,
    }
}

fn backup(position: Position) -> Backup {
    Backup::at(Name::after(None, FIRST, position.index, 0), position)
}

const fn leader(id: u64, elected: Position) -> Leader {
    Leader {
        id,
        elected,
        recorded_in: None,
        has_old_machines: false,
        day: 0,
    }
}

fn member(role: Role, own: &Server, position: Position) -> Member {
    Member {
        cluster: FIRST,
        role,
        servers: vec![own.clone()],
        position,
        has_moved: false,
        is_fenced: false,
        restores: true,
    }
}

/// The manifest of a cluster whose only server is on machine 0.
fn first_manifest() -> Manifest {
    Manifest {
        number: 1,
        is_signed: true,
        servers: vec![server(0, 0)],
        leader: Some(0),
        addresses: Some(vec![PRODUCTION.to_owned()]),
        ..Manifest::new(FIRST)
    }
}

/// What a blank server without peers sees in a store that works, before it has asked the cloud.
fn observed(own: Server, manifest: Manifest, newest: Option<Backup>) -> Observed {
    let backups = newest.iter().map(|backup| backup.name).collect();
    Observed {
        own,
        member: None,
        peers: Vec::new(),
        sources: Vec::new(),
        addresses: vec![PRODUCTION.to_owned()],
        held: BTreeSet::new(),
        released: BTreeSet::new(),
        given_up: BTreeSet::new(),
        heard: BTreeSet::new(),
        proven: BTreeSet::new(),
        knew_of_backup: false,
        bootstrap_obstacle: None,
        manifest: Some(manifest),
        answer: Answer::Pending,
        stored: Some(Stored {
            backups,
            newest,
            newest_of_predecessor: None,
            has_other_key: false,
            is_exclusive: true,
        }),
        cloud: None,
    }
}

/// Returns all worlds that can be reached, or the first violation.
fn search<W: Clone + Ord>(
    first: W,
    steps: impl Fn(&W) -> Vec<W>,
    violation: impl Fn(&W) -> Option<Property>,
) -> Result<BTreeSet<W>, Property> {
    let mut open = VecDeque::from([first]);
    let mut seen = BTreeSet::new();
    while let Some(world) = open.pop_front() {
        violation(&world).map_or(Ok(()), Err)?;
        open.extend(
            steps(&world)
                .into_iter()
                .filter(|next| !seen.contains(next) && seen.insert(next.clone())),
        );
    }
    println!("{} states", seen.len());
    Ok(seen)
}

/// The world after a change.
fn after<W: Clone>(world: &W, change: impl FnOnce(&mut W)) -> W {
    let mut next = world.clone();
    change(&mut next);
    next
}
