//! Servers sleep every night, and restore in the morning while one client calls them. The client may
//! have been off for any number of nights, or come from elsewhere, and the store may be an old copy.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use quorate_autojoin::bootstrap::{Follower, Offer, Predecessors, ReplacementDecision, consider};
use quorate_base::types::ClusterId;

use super::decide::{Cause, Stage, decide};
use super::manifest::{Manifest, Order, Purpose};
use super::observed::{Answer, CloudReport};
use super::records::{Backup, Name, Position, SuccessorRecord};
use super::{FIRST, Property, first_manifest, observed, server};

/// More than a manifest or an agent's record can name.
const NIGHTS: usize = 100;

/// A rule to leave out. Version 0.8 had none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    Nothing,
    /// Every id is random.
    Lineage,
    /// The servers never ignore a client.
    Ignoring,
    /// The servers believe an id that they have not signed.
    Signature,
    /// A drill counts as a move.
    Purpose,
}

/// What an operator does in a morning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Operator {
    Absent,
    /// Orders a drill.
    Drills,
    /// Overrules the client with `raft recover -force`.
    Overrules,
}

/// The id of a later cluster, which a client has made up.
fn invented() -> ClusterId {
    (0..=NIGHTS).fold(FIRST, |last, _| last.successor(0))
}

/// A store, with the record of the servers that have last restored from it.
#[derive(Debug, Clone)]
struct Site {
    without: Without,
    manifest: Manifest,
    predecessors: Predecessors,
}

impl Site {
    fn new(without: Without) -> Self {
        Self {
            without,
            manifest: first_manifest(),
            predecessors: Predecessors::default(),
        }
    }

    /// The site after a blank server has restored, or `None` if that server waits.
    fn morning(&self, client: Option<ClusterId>, operator: Operator) -> Option<Self> {
        let index = self.manifest.index + 1;
        let name = Name::after(None, self.manifest.cluster, index, 0);
        let own = server(self.manifest.index.try_into().unwrap(), 1);
        let newest = Backup::at(name, Position::at(index));
        let mut seen = observed(own.clone(), self.manifest.clone(), Some(newest));
        (seen.cloud, seen.answer) = (Some(CloudReport::Gone), Answer::Silence);
        seen.heard = client.into_iter().collect();
        seen.proven.clone_from(&seen.heard);
        if self.without != Without::Signature {
            seen.proven.remove(&invented());
        }
        seen.addresses = self.manifest.addresses.clone().unwrap();
        match operator {
            Operator::Absent => {}
            Operator::Overrules => seen.released = std::mem::take(&mut seen.heard),
            Operator::Drills => {
                seen.manifest = Some(self.manifest.challenged(Some(Order {
                    given_to: own.clone(),
                    cluster: self.manifest.cluster,
                    backup: None,
                    purpose: (self.without != Without::Purpose).then_some(Purpose::Drill),
                })));
            }
        }
        let (backup, index) = loop {
            match decide(&seen) {
                Stage::Write(next) => seen.manifest = Some(*next),
                Stage::Ignore(_) if self.without == Without::Ignoring => return None,
                Stage::Ignore(strays) => seen.heard = &seen.heard - &strays,
                Stage::Blocked(Cause::Outdated(_)) => return None,
                Stage::Restore { backup, index } => break (backup, index),
                other => panic!("{other:?}"),
            }
        };
        let lost = seen.manifest.unwrap();
        let replaced = &lost.clusters() | &seen.released;
        // The bootstrap goes on only if the server knows of no other cluster.
        assert!(seen.heard.is_subset(&replaced));
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((lost.cluster, operator));
        let random = (u128::from(hash) << 64) | u128::from(hash);
        let successor = match lost.last_of_lineage(&seen.released) {
            Some(highest) if self.without != Without::Lineage => highest.successor(random),
            _ => ClusterId::random(random),
        };
        let predecessors = replaced.into_iter().map(|old| Predecessors::of(old, true));
        Some(Self {
            without: self.without,
            manifest: lost.succeeded_by(SuccessorRecord {
                successor,
                servers: vec![own],
                restores: Some(backup),
                index,
            }),
            predecessors: predecessors.fold(Predecessors::default(), |all, one| all.merged(&one)),
        })
    }

    /// This site, and what it is after each of the next nights.
    fn nights(self) -> Vec<Self> {
        let next = |site: &Self| site.morning(None, Operator::Absent);
        let all: Vec<_> = std::iter::successors(Some(self), next)
            .take(NIGHTS + 1)
            .collect();
        assert_eq!(all.len(), NIGHTS + 1);
        all
    }

    fn is_followed_by(&self, client: ClusterId) -> bool {
        let agent = Follower {
            is_server: false,
            cluster: Some(client),
            heard: BTreeSet::new(),
            led: BTreeSet::new(),
        };
        let offer = Offer {
            cluster: Some(self.manifest.cluster),
            has_leader: true,
            predecessors: self.predecessors.clone(),
        };
        consider(&agent, &offer) == ReplacementDecision::Follow(self.manifest.cluster)
    }
}

/// Lets the store of every night meet a client of every night, and clients of other clusters.
fn violations(without: Without) -> BTreeSet<Property> {
    let production = Site::new(without).nights();
    let drills = production[1].morning(None, Operator::Drills).unwrap();
    let strays = [
        drills.nights()[NIGHTS].manifest.cluster,
        ClusterId::new(FIRST.bits() + 1),
        invented(),
    ];
    let mut found = BTreeSet::new();
    let mut check = |holds: bool, property| found.extend((!holds).then_some(property));
    for (stored, site) in production.iter().enumerate() {
        for (joined, last) in production.iter().enumerate() {
            let client = last.manifest.cluster;
            let next = site.morning(Some(client), Operator::Absent);
            if joined <= stored {
                let follows = next.is_some_and(|next| next.is_followed_by(client));
                check(follows, Property::ClientFollowsAfterAnyAbsence);
            } else {
                check(next.is_none(), Property::OutdatedStoreWaits);
            }
        }
        for stray in strays {
            let next = site.morning(Some(stray), Operator::Absent);
            let stays_out = next.is_some_and(|next| !next.is_followed_by(stray));
            check(stays_out, Property::StrayClientStopsNothing);
        }
    }
    found
}

#[test]
fn only_a_client_of_a_later_cluster_holds_up_a_restore() {
    assert_eq!(violations(Without::Nothing), [].into());
}

#[test]
fn each_rule_is_needed() {
    let locked_out = Property::ClientFollowsAfterAnyAbsence;
    assert_eq!(
        violations(Without::Lineage),
        [locked_out, Property::OutdatedStoreWaits].into()
    );
    assert_eq!(
        violations(Without::Ignoring),
        [locked_out, Property::StrayClientStopsNothing].into()
    );
    for without in [Without::Signature, Without::Purpose] {
        let stopped = [Property::StrayClientStopsNothing];
        assert_eq!(violations(without), stopped.into(), "{without:?}");
    }
}

#[test]
fn overruled_cluster_and_all_before_it_follow_and_hold_up_no_later_restore() {
    let production = Site::new(Without::Nothing).nights();
    let latest = production[NIGHTS].manifest.cluster;
    let next = production[3].morning(Some(latest), Operator::Overrules);
    for site in next.unwrap().nights() {
        for client in [&production[0], &production[50], &production[NIGHTS]] {
            let client = client.manifest.cluster;
            let next = site.morning(Some(client), Operator::Absent);
            assert!(next.unwrap().is_followed_by(client));
        }
    }
}
