//! The rules of `docs/backups.md`, one step at a time. `tests/model/restore` tries their orders.

mod blank;
mod leader;
mod manifest;
mod records;
mod survivors;
mod waits;

use quorate_base::types::{ClusterId, RaftId};

use super::decide::{Cause, Stage, decide};
use super::import::Folder;
use super::manifest::Predecessor;
use super::observed::{Answer, CloudReport, Leader, Member, Observed, Peer, Role, Stored};
use super::stop::{Stop, is_complete};
use super::*;

const OLD: ClusterId = ClusterId::new(1);
const OWN: ClusterId = ClusterId::new(2);
const OTHER: ClusterId = ClusterId::new(3);

const LEADER: Leader = Leader {
    id: 7,
    elected: Position::at(50),
    recorded_in: None,
    has_old_machines: false,
    day: 100,
};

/// Servers on machines whose ids begin with `fleet`.
fn servers(fleet: &str, numbers: &[u128]) -> Vec<Server> {
    let server = |number: &u128| Server {
        raft_id: RaftId::new(*number),
        name: format!("s{number}"),
        machine: Some(Machine {
            cloud: "aws".to_owned(),
            scope: "eu-west-1".to_owned(),
            id: format!("{fleet}{number}"),
        }),
    };
    numbers.iter().map(server).collect()
}

fn backup(cluster: ClusterId, index: u64) -> Backup {
    Backup::named(Name {
        cluster,
        index,
        random: 0,
    })
}

/// The stop of one of four voters, whose log a backup at index 50 covers.
fn stop(server: u128) -> Stop {
    Stop {
        server: RaftId::new(server),
        term: 1,
        index: 50,
        voters: (1..=4).map(RaftId::new).collect(),
        backup: Some(Position::at(50)),
    }
}

fn predecessor(cluster: ClusterId, was_challenged: bool, last_index: Option<u64>) -> Predecessor {
    Predecessor {
        cluster,
        was_challenged,
        last_index,
    }
}

fn lost() -> Phase {
    Phase::Lost {
        ends_lineage: false,
        declared_by: servers("b", &[4]).remove(0),
        committed: Position::at(50),
    }
}

/// What [`LEADER`] has recorded of three servers.
fn serving() -> Manifest {
    Manifest {
        number: 5,
        is_signed: true,
        servers: servers("a", &[1, 2, 3]),
        sources: vec!["provider=aws".to_owned()],
        addresses: Some(vec!["10.0.0.1".to_owned()]),
        leader: Some(LEADER.id),
        day: LEADER.day,
        ..Manifest::new(OWN)
    }
}

fn member(role: Role) -> Member {
    Member {
        cluster: OWN,
        role,
        servers: servers("a", &[1, 2, 3]),
        position: Position::at(50),
        has_moved: false,
        is_fenced: false,
        restores: true,
    }
}

/// What the first of the `present` servers sees. All are in the cluster of `member`, or all are blank.
fn observed(mut present: Vec<Server>, member: Option<Member>, manifest: Manifest) -> Observed {
    let cluster = member.as_ref().map(|member| member.cluster);
    let peer = |server| Peer {
        server,
        cluster,
        restores: true,
        knows_of_backup: true,
    };
    Observed {
        own: present.remove(0),
        member,
        peers: present.into_iter().map(peer).collect(),
        sources: serving().sources,
        addresses: serving().addresses.unwrap(),
        held: [].into(),
        released: [].into(),
        given_up: [].into(),
        heard: [].into(),
        proven: [].into(),
        knew_of_backup: true,
        bootstrap_obstacle: None,
        manifest: Some(manifest),
        answer: Answer::Pending,
        stored: Some(Stored {
            backups: [40, 50].map(|index| backup(OWN, index).name).into(),
            newest: Some(backup(OWN, 50)),
            newest_of_predecessor: None,
            has_other_key: false,
            is_exclusive: true,
        }),
        cloud: None,
    }
}

fn leading(leader: Leader, manifest: Manifest) -> Observed {
    observed(
        servers("a", &[1, 2, 3]),
        Some(member(Role::Leader(leader))),
        manifest,
    )
}

fn written(observed: &Observed) -> Manifest {
    match decide(observed) {
        Stage::Write(manifest) => *manifest,
        stage => panic!("nothing written: {stage:?}"),
    }
}

/// Passes rule 2: the cloud denies the old machines, and nobody objects to the challenge.
fn taken_over(mut observed: Observed) -> Manifest {
    observed.cloud = Some(CloudReport::Gone);
    observed.manifest = Some(written(&observed));
    assert_eq!(decide(&observed), Stage::Blocked(Cause::Confirming));
    observed.answer = Answer::Silence;
    written(&observed)
}
