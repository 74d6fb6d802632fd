//! Which servers vote when they have zones, or are about to stop.

use super::*;

/// Carries out all changes. Each letter is a server's zone, in upper case for a voter; `-` and `_`
/// are a voter and a learner without one. A server that was removed is shown as `.`.
fn settled(servers: &str, [dead, ending]: [&[u8]; 2], expected: usize) -> String {
    let numbered = || (1_u8..).zip(servers.chars());
    let id = |n: u8| RaftId::new(n.into());
    let placed = numbered().filter(|it| it.1.is_alphabetic());
    let zones = Zones {
        of: placed
            .map(|(n, zone)| (id(n), zone.to_lowercase().to_string()))
            .collect(),
    };
    let ending = ending.iter().copied().map(id).collect();
    let mut view = calm();
    view.expected = Some(expected);
    view.servers = numbered().map(|it| server(it.0)).collect();
    view.peers = numbered()
        .map(|(n, it)| peer(n, it.is_uppercase() || it == '-'))
        .collect();
    view.stable = numbered()
        .filter(|it| !dead.contains(&it.0))
        .map(|it| id(it.0))
        .collect();
    for at in dead.iter().map(|n| usize::from(n - 1)) {
        (view.servers[at].status, view.peers[at].is_answering) = (MemberStatus::Failed, false);
    }
    for step in 0.. {
        assert!(step < 20, "{servers} does not settle");
        view.disregard(&ending);
        let handover = view.handover(&ending, &zones);
        let (changed, votes) = match (handover, zones.duty(&view), zones.surplus(&view)) {
            (None, Some(Duty::Remove { raft_id, .. }), _) => {
                view.peers.retain(|it| it.raft_id != raft_id);
                continue;
            }
            (Some(Handover::Promote(id)), ..) | (None, Some(Duty::Promote(id)), _) => (id, true),
            (Some(Handover::Demote(id)), ..) | (None, None, Some(id)) => (id, false),
            _ => break,
        };
        view.peers
            .iter_mut()
            .find(|it| it.raft_id == changed)
            .unwrap()
            .is_voter = votes;
    }
    let shown = |(n, zone): (u8, char)| match view.peers.iter().find(|it| it.raft_id == id(n)) {
        None => '.',
        Some(it) if it.is_voter && zone == '_' => '-',
        Some(it) if !it.is_voter && zone == '-' => '_',
        Some(it) if it.is_voter => zone.to_ascii_uppercase(),
        Some(_) => zone.to_ascii_lowercase(),
    };
    numbered().map(shown).collect()
}

#[test]
fn voters_are_spread_over_the_zones_and_spares_replace_them() {
    type Row = (&'static str, &'static [u8], usize, &'static str);
    let rows: [Row; 14] = [
        ("ABCabc", &[], 3, "ABCabc"),
        ("AAAbbc", &[], 3, "AaaBbC"),
        ("ABCABC", &[], 3, "ABCabc"),
        ("ABCabc", &[], 5, "ABCABc"),
        ("ABCde", &[], 3, "ABCDE"),
        ("ABCd", &[], 3, "ABCd"),
        ("AABb", &[], 3, "AABb"),
        ("ABCabc", &[3], 3, "AB.abC"),
        ("ABCabc", &[3, 6], 3, "AB.Ab."),
        ("ABC", &[3], 3, "ABC"),
        ("---__", &[], 3, "-----"),
        ("ABC_", &[], 3, "ABC_"),
        ("ABC_", &[3], 3, "AB.-"),
        ("AB-Ac", &[], 3, "AB-Ac"),
    ];
    for (before, dead, expected, after) in rows {
        assert_eq!(
            settled(before, [dead, &[]], expected),
            after,
            "{before} {dead:?}"
        );
    }
}

#[test]
fn every_placement_of_six_servers_settles_without_a_zone_that_could_be_relieved() {
    for number in 0..3_usize.pow(6) {
        let zone =
            |at: u32| ["abc", "ABC"][usize::from(at < 3)].as_bytes()[number / 3_usize.pow(at) % 3];
        let before: String = (0..6).map(|at| char::from(zone(at))).collect();
        let after = settled(&before, [&[], &[]], 3);
        let zones = |text: String| text.to_lowercase().chars().collect::<BTreeSet<_>>().len();
        let voters: String = after.chars().filter(char::is_ascii_uppercase).collect();
        assert_eq!((voters.len(), zones(voters)), (3, zones(before)), "{after}");
    }
}

#[test]
fn spare_whose_machine_is_ending_gets_no_vote() {
    assert_eq!(settled("ABCca", [&[3], &[4]], 3), "AB.cA");
    assert_eq!(settled("ABCc", [&[3], &[4]], 3), "ABCc");
    assert_eq!(settled("AABc", [&[], &[4]], 3), "AABc");
}

#[test]
fn voter_that_stops_gives_up_its_vote_once_enough_others_vote() {
    for (before, stopping, expected, after) in [
        ("---", &[2][..], 3, "---"),
        ("-----", &[2, 3], 3, "-__--"),
        ("-----", &[2, 3, 4], 3, "-__--"),
        ("-----", &[2, 3], 5, "-----"),
        ("----__", &[2, 3, 4], 3, "-___--"),
        ("--", &[2], 1, "--"),
        ("---", &[2], 2, "---"),
        ("----", &[2, 3], 1, "-_--"),
        ("ABCabc", &[2, 3], 3, "AbcaBC"),
        // A leader hands leadership over first.
        ("---_", &[1], 3, "----"),
    ] {
        assert_eq!(
            settled(before, [&[], stopping], expected),
            after,
            "{before} {stopping:?}"
        );
    }
    assert_eq!(settled("----", [&[4], &[2]], 3), "---.");
}

#[test]
fn leader_is_never_a_spare() {
    assert_eq!(settled("aABC", [&[], &[]], 3), "AaBC");
}

#[test]
fn only_a_former_voter_that_has_caught_up_and_stays_skips_the_wait() {
    let mut view = mourning(3, 0, 4);
    view.stable.clear();
    view.peers[4].matched = 1;
    view.disregard(&[RaftId::new(6)].into());
    assert_eq!(view.returned(|id| id != RaftId::new(7)), [peer(4, false)]);
}

#[test]
fn no_vote_is_free_for_a_spare() {
    let voters = [1, 2, 3].map(RaftId::new);
    let zones = Zones {
        of: voters.map(|id| (id, id.to_string())).into(),
    };
    assert!(!zones.has_free_vote(&voters, 0, Some(3)));
    assert!(zones.has_free_vote(&voters, 0, Some(5)));
    assert!(Zones::default().has_free_vote(&voters, 0, Some(3)));
}

#[test]
fn voter_that_stops_keeps_its_vote_unless_most_of_the_others_are_healthy() {
    let stopping = RaftId::new(2);
    for (dead, step) in [(2, Some(Handover::Demote(stopping))), (3, None)] {
        let mut view = mourning(7, dead, 0);
        view.expected = Some(3);
        assert_eq!(view.handover(&[stopping].into(), &Zones::default()), step);
    }
}

#[test]
fn zone_with_a_majority_is_named_from_three_voters_on() {
    for (placed, named) in [("aab", Some(("a", 2))), ("aabb", None), ("aa", None)] {
        let ids = (1..).map(RaftId::new);
        let zones = Zones {
            of: ids.zip(placed.chars().map(String::from)).collect(),
        };
        let voters: Vec<_> = zones.of.keys().copied().collect();
        assert_eq!(zones.holding_majority(&voters), named, "{placed}");
    }
}
