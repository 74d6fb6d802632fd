//! Tries every short history of two machines with lasting tokens.

use std::collections::HashSet;

use super::world::{Demand, Disk, Event, GROUPS, Ids, OldRule, SLOTS, Slot, World};
use super::*;

/// What the search checks. The manual names these beside its rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Property {
    /// A machine gets in only if it meets a group's rule, and has its token or the key of one of its records.
    OnlyMachinesOfARuleEnrol,
    /// A node that serves can renew, and only its own agent or an operator ends that.
    ServingNodeStays,
    /// A name does not pass to another machine while the list shows its owner running.
    NameStaysWithRunningOwner,
    /// Without a list, a name does not pass to a machine that has just met its owner.
    NameStaysWithRebootingOwner,
    /// The name of a failed node does not pass to another group, unless the list lacks the node's machine.
    NameStaysInItsGroup,
    /// Two serving machines of one group can swap their names, at once or one after the other.
    MachinesCanSwapNames,
    /// A review reports exactly the serving nodes that do not meet their rule.
    NodeOutsideRuleIsReported,
    /// Any disk that has enrolled can be revoked, and a listed machine keeps its record.
    ReturningMachineCanBeRevoked,
    /// A revoked disk stays out under every name and address.
    RevokedDiskStaysOut,
    /// No record outlasts a review if its node is long absent, and the list lacks its machine.
    RecordsOfGoneMachinesExpire,
}

fn events() -> Vec<Event> {
    use Event::{ChangeRule, Copy, MonthsPass, Outage, Review};
    let mut all = vec![Copy, ChangeRule, Outage, MonthsPass, Review];
    for disk in 0..2 {
        all.extend(
            [
                Event::Run,
                Event::Stop,
                Event::Rename,
                Event::Wipe,
                Event::Revoke,
            ]
            .map(|event| event(disk)),
        );
        all.extend((0..SLOTS).map(|slot| Event::Move(disk, slot)));
    }
    for group in [None, Some(0), Some(1)] {
        all.extend([Event::Token(0, group), Event::Tag(0, group)]);
    }
    all.extend([
        Event::Token(1, Some(1)),
        Event::Tag(1, Some(1)),
        Event::PowerOff(0),
        Event::Replace(0),
    ]);
    all
}

/// The first machine has enrolled. It runs or has stopped, and the second may have enrolled too.
fn beginnings(old_rule: Option<OldRule>) -> Vec<World> {
    let disk = |number| Disk {
        slot: number,
        name: number,
        token: Some(0),
        stored: None,
        has_met: None,
        is_member: false,
        is_barred: false,
    };
    let slot = |group| Slot {
        group,
        is_running: true,
        is_second: false,
    };
    let mut all = Vec::new();
    for (ids, demand) in [
        (Ids::Unique, Demand::List),
        (Ids::Reused, Demand::List),
        (Ids::Addresses, Demand::List),
        (Ids::Unique, Demand::Networks),
    ] {
        let blank = World {
            disks: [disk(0), disk(1)],
            slots: [slot(Some(0)), slot(Some(0)), slot(None)],
            ids,
            demand,
            are_lists_down: false,
            enrolment: Table::default(),
            old_rule,
        };
        let one = blank.after(Event::Run(0)).unwrap();
        all.extend([
            one.after(Event::Stop(0)).unwrap(),
            one.after(Event::Run(1)).unwrap(),
            one,
        ]);
    }
    all
}

/// The slot of the machine that a record names, if the list of its group has that machine.
fn listed_slot(world: &World, record: &Record) -> Option<usize> {
    let own = GroupMember::of(record)?;
    (0..SLOTS).find(|slot| {
        let machine = world.machine(*slot);
        world.slots[*slot].group.map(|group| GROUPS[group]) == Some(&own.group)
            && (Some(machine.machine), machine.serial) == (own.machine.clone(), own.serial.clone())
    })
}

fn has_list(world: &World, record: &Record) -> bool {
    world.demand == Demand::List || record.method.group() == Some("db")
}

/// Whether a disk is where the rule of a group allows.
fn meets(world: &World, disk: usize, group: usize) -> bool {
    let slot = world.disks[disk].slot;
    if group == 0 && world.demand == Demand::Networks {
        return slot < 2;
    }
    world.slots[slot].group == Some(group)
}

fn require(is_true: bool, property: Property) -> Result<(), Property> {
    is_true.then_some(()).ok_or(property)
}

fn check_step(before: &World, event: Event, after: &World) -> Result<(), Property> {
    for disk in (0..2).filter(|disk| before.serves(*disk)) {
        let is_meant = event == Event::Stop(disk) || matches!(event, Event::Revoke(_));
        require(after.serves(disk) || is_meant, Property::ServingNodeStays)?;
    }
    if let Event::Run(disk) = event
        && before.accepted(disk).is_none()
        && after.serves(disk)
    {
        let key = after.disks[disk].stored.map(|(_, key)| [key]);
        let has_record_of = |group: usize| {
            let mut records = before.enrolment.0.iter();
            records.any(|record| {
                key.is_some_and(|key| record.public_key == key)
                    && record.method.group() == Some(GROUPS[group])
            })
        };
        let of_record = (0..GROUPS.len()).find(|group| has_record_of(*group));
        let shown = after.disks[disk].token.or(of_record);
        let is_allowed = shown.is_some_and(|group| meets(after, disk, group));
        require(is_allowed, Property::OnlyMachinesOfARuleEnrol)?;
        let owner = before.enrolment.record(NAMES[before.disks[disk].name]);
        let is_unlisted = owner.is_some_and(|owner| owner.instance.is_empty());
        require(
            !is_unlisted || !before.has_met_owner(disk),
            Property::NameStaysWithRebootingOwner,
        )?;
        if let (Some(owner), Some(new)) = (owner, after.accepted(disk)) {
            let may_return = !has_list(before, owner)
                || listed_slot(before, owner).is_some_and(|slot| slot != before.disks[disk].slot);
            let is_taken =
                owner.method.group() != new.method.group() && !owner.is_same_machine(new);
            require(
                !is_taken || !may_return || before.has_owner_left(disk),
                Property::NameStaysInItsGroup,
            )?;
        }
    }
    for old in before
        .enrolment
        .0
        .iter()
        .filter(|old| has_list(before, old))
    {
        let (Some(slot), now) = (
            listed_slot(before, old),
            after.enrolment.record(old.name.as_str()),
        ) else {
            continue;
        };
        if let Event::Run(disk) = event {
            let has_passed = now.is_some_and(|now| now.public_key != old.public_key);
            let is_owner = before.disks[disk].slot == slot;
            require(
                !has_passed || is_owner || !after.slots[slot].is_running,
                Property::NameStaysWithRunningOwner,
            )?;
        }
        let has_moved = after.enrolment.of_key(&old.public_key).count() > 0;
        let is_unlisted = listed_slot(after, old).is_none();
        let has_successor = after
            .enrolment
            .0
            .iter()
            .any(|new| listed_slot(after, new) == Some(slot));
        require(
            has_moved || has_successor || is_unlisted,
            Property::ReturningMachineCanBeRevoked,
        )?;
    }
    Ok(())
}

fn check_state(world: &World) -> Result<(), Property> {
    for disk in 0..2 {
        let it = world.disks[disk];
        require(
            it.stored.is_none() || world.clone().revoke(disk).is_some(),
            Property::ReturningMachineCanBeRevoked,
        )?;
        for (name, slot, token) in (0..12)
            .map(|n| (n % 2, n / 2 % SLOTS, Some(n / 6)))
            .filter(|_| it.is_barred)
        {
            let mut moved = world.clone();
            moved.disks[disk] = Disk {
                slot,
                name,
                token,
                ..it
            };
            require(moved.decide(disk).is_err(), Property::RevokedDiskStaysOut)?;
        }
    }
    if world.are_lists_down {
        return Ok(());
    }
    // Two nodes that have swapped their machines need a second round, and the third only reports.
    let mut reviewed = world.clone();
    let reported = (0..3).map(|_| reviewed.review()).last().unwrap();
    for disk in (0..2).filter(|disk| reviewed.serves(*disk)) {
        let own = reviewed.accepted(disk).unwrap();
        let group = usize::from(own.method.group() == Some("db"));
        let is_inside = meets(&reviewed, disk, group)
            && reviewed.disks[disk]
                .token
                .is_none_or(|shown| shown == group);
        // A node is also reported if its machine belongs to another record.
        let is_its_own = !has_list(&reviewed, own)
            || listed_slot(&reviewed, own) == Some(reviewed.disks[disk].slot);
        require(
            reported.contains(&disk) != (is_inside && is_its_own),
            Property::NodeOutsideRuleIsReported,
        )?;
    }
    if reported.is_empty() {
        check_swap(&reviewed)?;
    }
    // A list gives no serial number for a stopped machine.
    let is_known = reviewed.ids != Ids::Reused || reviewed.slots.iter().all(|slot| slot.is_running);
    let mut absent = reviewed
        .absent()
        .filter(|record| has_list(&reviewed, record) && !record.instance.is_empty());
    require(
        !is_known || absent.all(|record| listed_slot(&reviewed, record).is_some()),
        Property::RecordsOfGoneMachinesExpire,
    )
}

fn check_swap(world: &World) -> Result<(), Property> {
    use Event::{Rename, Run, Stop};
    let group = world.disks[0].token.map(|group| GROUPS[group]);
    let is_ready = |disk: usize| {
        let enrolled_in = world.accepted(disk).and_then(|own| own.method.group());
        let shown = world.disks[disk].token.map(|group| GROUPS[group]);
        world.serves(disk) && group.is_some() && [enrolled_in, shown] == [group; 2]
    };
    let at_once = [
        Stop(0),
        Stop(1),
        Rename(0),
        Rename(1),
        Run(0),
        Run(1),
        Run(0),
    ];
    let in_turn = [
        Stop(0),
        Rename(0),
        Run(0),
        Stop(1),
        Rename(1),
        Run(1),
        Run(0),
        Run(1),
    ];
    for events in [&at_once[..], &in_turn]
        .into_iter()
        .filter(|_| (0..2).all(is_ready))
    {
        let end = events
            .iter()
            .fold(world.clone(), |world, event| world.after(*event).unwrap());
        require(
            end.serves(0) && end.serves(1),
            Property::MachinesCanSwapNames,
        )?;
    }
    Ok(())
}

/// A property that does not hold, with the history and the state that show it.
type Violation = (Property, Vec<Event>, Box<World>);

/// Searches breadth first, and returns the number of states.
fn search(old_rule: Option<OldRule>, depth: usize) -> Result<usize, Violation> {
    let mut level: Vec<_> = beginnings(old_rule)
        .into_iter()
        .map(|world| (world, Vec::new()))
        .collect();
    let (events, mut seen) = (events(), HashSet::new());
    for _ in 0..depth {
        let mut next = Vec::new();
        for (world, history) in &level {
            for event in &events {
                let Some(after) = world.after(*event).filter(|after| after != world) else {
                    continue;
                };
                let history = [history.as_slice(), &[*event]].concat();
                let failed = |property| (property, history.clone(), Box::new(after.clone()));
                check_step(world, *event, &after).map_err(failed)?;
                if seen.insert(format!("{after:?}")) {
                    check_state(&after).map_err(failed)?;
                    next.push((after, history));
                }
            }
        }
        level = next;
    }
    Ok(seen.len())
}

#[test]
fn every_property_holds_after_four_events() {
    println!("{} states", search(None, 4).unwrap());
}

#[test]
#[ignore = "takes minutes: just model"]
fn every_property_holds_after_six_events() {
    println!("{} states", search(None, 6).unwrap());
}

#[test]
fn search_finds_each_rule_of_earlier_versions() {
    for (old_rule, property) in [
        (OldRule::TokenJudgesRenewal, Property::ServingNodeStays),
        (OldRule::NameIgnoresGroup, Property::NameStaysInItsGroup),
        (
            OldRule::NameIgnoresList,
            Property::NameStaysWithRunningOwner,
        ),
        (
            OldRule::OnlyClientAsksForReview,
            Property::NodeOutsideRuleIsReported,
        ),
        (
            OldRule::EveryRecordExpires,
            Property::ReturningMachineCanBeRevoked,
        ),
        (
            OldRule::FormerKeyOnlyWithoutList,
            Property::RevokedDiskStaysOut,
        ),
        (
            OldRule::WaitingMachineKeepsName,
            Property::MachinesCanSwapNames,
        ),
        (
            OldRule::NamesakeForgetsOwner,
            Property::NameStaysWithRebootingOwner,
        ),
    ] {
        let (found, history, world) = search(Some(old_rule), 4).unwrap_err();
        assert_eq!(
            found, property,
            "{old_rule:?} after {history:?} in {world:?}"
        );
    }
}
