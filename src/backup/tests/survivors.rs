//! What the servers do that are left of a cluster without a quorum.

use super::*;

#[test]
fn half_added_server_is_no_survivor_while_a_majority_answers() {
    let added = Member {
        servers: Vec::new(),
        ..member(Role::Survivor)
    };
    let stage = |present| {
        decide(&observed(
            servers("a", present),
            Some(added.clone()),
            serving(),
        ))
    };
    assert_eq!(stage(&[1, 2]), Stage::Idle);
    assert_eq!(stage(&[1]), Stage::AskCloud(servers("a", &[2, 3])));
}

/// The first of two survivors of three servers, at `position`, beside one blank replacement.
fn surviving(position: Position, manifest: Manifest) -> Observed {
    let survivor = Member {
        position,
        ..member(Role::Survivor)
    };
    let mut observed = observed(servers("a", &[1, 2]), Some(survivor), manifest);
    observed.peers.push(Peer {
        server: servers("b", &[4]).remove(0),
        cluster: None,
        restores: true,
        knows_of_backup: true,
    });
    observed
}

#[test]
fn survivors_ask_about_every_server_that_they_or_the_store_know_and_list_only_themselves() {
    let mut observed = surviving(Position::at(50), serving());
    let configured = &mut observed.member.as_mut().unwrap().servers;
    *configured = servers("a", &[1, 2, 5, 6]);
    assert_eq!(decide(&observed), Stage::AskCloud(servers("a", &[3, 5, 6])));
    let manifest = taken_over(observed);
    assert!(manifest.is_lost());
    assert_eq!(manifest.servers, servers("a", &[2, 1]));
}

#[test]
fn only_a_half_added_server_relies_on_more_than_half_of_the_listed_servers() {
    for (listed, configured, waits) in [
        (&[1, 2, 3][..], &[][..], true),
        (&[1, 2, 3, 5], &[], false),
        (&[1, 2, 3], &[1, 2, 3], false),
    ] {
        let mut observed = surviving(Position::at(50), serving());
        observed.manifest.as_mut().unwrap().servers = servers("a", listed);
        observed.member.as_mut().unwrap().servers = servers("a", configured);
        assert_eq!(decide(&observed) == Stage::Idle, waits, "{listed:?}");
    }
    let five = Manifest {
        servers: servers("a", &[1, 2, 3, 5, 6]),
        ..serving()
    };
    let added = Member {
        servers: Vec::new(),
        ..member(Role::Survivor)
    };
    let majority = observed(servers("a", &[1, 2, 3]), Some(added), five);
    assert_eq!(decide(&majority), Stage::Idle);
}

#[test]
fn survivor_uploads_only_a_log_that_is_better_than_the_backup_and_lacks_no_committed_write() {
    let at = |term, index| Position {
        term: Some(term),
        ..Position::at(index)
    };
    let newest = Backup::at(backup(OWN, 60).name, at(2, 60));
    let declared = Manifest {
        phase: lost(),
        ..serving()
    };
    for (own, has_other_key, expected) in [
        (at(2, 61), false, Stage::Upload),
        (at(3, 55), false, Stage::Upload),
        (at(2, 60), false, Stage::HandOver),
        (at(3, 49), false, Stage::HandOver),
        (at(2, 61), true, Stage::Blocked(Cause::OtherKey)),
    ] {
        let mut observed = surviving(own, declared.clone());
        observed.member.as_mut().unwrap().is_fenced = true;
        let stored = observed.stored.as_mut().unwrap();
        (stored.newest, stored.has_other_key) = (Some(newest), has_other_key);
        // It first records the newest backup, so that a late upload cannot hide it.
        let recorded = written(&observed);
        assert_eq!(
            (recorded.backup, recorded.inherited.len()),
            (Some(newest), 2)
        );
        observed.manifest = Some(recorded);
        assert_eq!(decide(&observed), expected, "{own:?}");
    }
}
