//! Failures are detected, and live members are not declared failed.

use quorate_base::types::NodeId;

use super::*;
use crate::wire::swim::State;
use crate::wire::{Intent, IntentKind};

#[test]
fn failure_is_found_within_five_seconds_in_a_small_cluster() {
    for number in [2_u16, 3, 5] {
        for victim_dies_after_ms in [0, 300, 900, 1_700] {
            let mut world = World::of(number + 1);
            world.pass(Duration::from_secs(7) + Duration::from_millis(victim_dies_after_ms));
            let victim = format!("s{}", number + 1);
            world.kill(number + 1);
            let found = world.until(Duration::from_secs(20), |world| {
                let seen = (1..=number).map(|n| world.status(n, &victim));
                seen.into_iter().all(|s| s == Some(MemberStatus::Failed))
            });
            let found = found.unwrap();
            assert!(found < Duration::from_millis(5_500), "{number}: {found:?}");
        }
    }
}

#[test]
fn longer_probe_interval_delays_detection() {
    let tuning = Tuning {
        probe_period: Duration::from_secs(5),
        probe_timeout: Duration::from_secs(3),
        ..Tuning::default()
    };
    let mut world = World::new();
    for number in 1..=5 {
        world.start_with(announcement_of(&format!("s{number}"), number), tuning);
        world.exchange(addr(number), addr(1)).unwrap();
    }
    world.pass(Duration::from_secs(20));
    world.kill(5);
    let is_found = |world: &World| world.status(1, "s5") == Some(MemberStatus::Failed);
    let found = world.until(Duration::from_secs(12), is_found).unwrap();
    assert!(found >= tuning.probe_period, "{found:?}");
}

#[test]
fn spread_sets_the_rounds_of_gossip() {
    let mut world = World::of(8);
    world.pass(Duration::from_secs(10));
    let spread = crate::Spread {
        interval: Duration::from_millis(5),
        nodes: 6,
        retransmit_mult: 8,
    };
    let (now, machine) = (world.now, world.machines.get_mut(&addr(1)).unwrap());
    machine.detector.swim.set_spread(spread);
    machine.announce(now, |it| it.build.push('1')).unwrap();
    assert_eq!(machine.take_effects().datagrams.len(), 6);
    for round in 1..=3 {
        machine.wake(now + spread.interval * round);
    }
    // Twenty transmissions need four rounds.
    assert_eq!(machine.take_effects().datagrams.len(), 18);
    assert_eq!(machine.detector.swim.backlog(), 0);
}

#[test]
fn ping_over_tcp_and_its_response_hold_two_members() {
    let mut world = World::of(6);
    world.pass(Duration::from_secs(5));
    let Some(Message::ListFor(_, mut ping)) = world.step(1, |it, _| it.ping(NodeId::new(2))) else {
        panic!("no ping");
    };
    assert_eq!(ping.others.len(), 1);
    ping.others[0].state = State::Suspect;
    let response = world.step(2, |it, now| it.answer_addressed(now, *ping));
    assert_eq!(response.list().unwrap().others.len(), 1);
}

#[test]
fn verdict_about_an_older_incarnation_is_ignored() {
    let mut world = World::of(4);
    world.pass(Duration::from_secs(5));
    let accused = Identity::of(&world.machines[&addr(3)].own(), 0);
    world.step(1, |it, now| {
        it.with_table(now, |table| table.suspect(&accused));
    });
    world.pass(Duration::from_secs(2));
    let now = world.now;
    let machine = world.machines.get_mut(&addr(2)).unwrap();
    let mut stale = crate::wire::Record::alive(announcement_of("s3", 3), 0);
    stale.state = State::Down;
    machine
        .with_table(now, |it| it.apply_record(stale))
        .unwrap();
    assert!(!machine.detector.has_suspicions());
    assert!(world.all_see_all());
}

#[test]
fn failed_member_is_removed_after_retention() {
    let kept = Duration::from_secs(30);
    let mut world = World::new();
    for number in 1..=3 {
        let tuning = Tuning {
            failed_kept: kept,
            ..Tuning::default()
        };
        world.start_with(announcement_of(&format!("s{number}"), number), tuning);
        if number > 1 {
            world.exchange(addr(number), addr(1)).unwrap();
        }
    }
    world.kill(3);
    let is = |status| move |world: &World| [1, 2].iter().all(|n| world.status(*n, "s3") == status);
    let failed = world.until(kept, is(Some(MemberStatus::Failed)));
    assert!(failed.is_some());
    let forgotten = world.until(kept * 2, is(None)).unwrap();
    assert!(forgotten < kept + Duration::from_secs(5), "{forgotten:?}");
}

#[test]
fn idle_cluster_sends_few_datagrams() {
    let mut world = World::new();
    for number in 1..=5 {
        world.start(announcement_of(&format!("s{number}"), number));
    }
    // Probes begin at the join, out of step with the tick.
    world.pass(Duration::from_millis(300));
    for number in 2..=5 {
        world.exchange(addr(number), addr(1)).unwrap();
    }
    world.pass(Duration::from_secs(10));
    let (datagrams, wakes) = (world.datagrams, world.wakes);
    let minutes = 5;
    world.pass(Duration::from_mins(minutes));
    assert!(world.all_see_all());
    let seconds = minutes * 60 * 5;
    let per_second = |total: u64| f64::from(u32::try_from(total / seconds * 10).unwrap()) / 10.0;
    let (datagrams, wakes) = (world.datagrams - datagrams, world.wakes - wakes);
    // A random probe and a ring probe each second, and their acknowledgements.
    assert!(
        datagrams <= seconds * 4 + 50,
        "{} per agent and second",
        per_second(datagrams)
    );
    assert!(
        wakes <= seconds * 2 + 50,
        "{} per agent and second",
        per_second(wakes)
    );
}

#[test]
fn quarter_of_all_datagrams_may_be_lost_without_a_false_failure() {
    let mut world = World::of(20);
    world.loss_percent = 25;
    let fell = world.until(Duration::from_mins(2), |world| {
        (1..=20).any(|n| {
            let members = world.members(n);
            members
                .values()
                .any(|status| *status != MemberStatus::Alive)
        })
    });
    assert_eq!(fell, None, "somebody was seen as failed");
}

#[test]
fn tcp_probe_prevents_failure_when_udp_is_lost() {
    let mut world = World::of(3);
    world.loss_percent = 100;
    world.pass(Duration::from_secs(30));
    assert!(world.all_see_all());
}

#[test]
fn partitioned_cluster_is_whole_again_within_ten_seconds() {
    let mut world = World::of(6);
    world.pass(Duration::from_secs(5));
    for a in 1..=3 {
        for b in 4..=6 {
            world.cut(a, b);
        }
    }
    world.pass(Duration::from_secs(90));
    assert_eq!(world.status(1, "s6"), Some(MemberStatus::Failed));
    assert_eq!(world.status(6, "s1"), Some(MemberStatus::Failed));
    world.cut.clear();
    let healed = world.until(Duration::from_mins(1), World::all_see_all);
    assert!(healed.unwrap() < Duration::from_secs(10), "{healed:?}");
}

#[test]
fn partitioned_member_rejoins_without_restart() {
    let mut world = World::of(3);
    world.pass(Duration::from_secs(5));
    world.cut(3, 1);
    world.cut(3, 2);
    world.pass(Duration::from_secs(30));
    assert_eq!(world.status(1, "s3"), Some(MemberStatus::Failed));
    world.step(1, |it, now| {
        it.with_table(now, |table| table.force_leave("s3", false))
    });
    assert_eq!(world.status(2, "s3"), Some(MemberStatus::Left));
    world.cut.clear();
    // Agents do not reconnect to members that left, so the isolated agent has to contact them.
    assert!(
        world
            .until(Duration::from_secs(20), World::all_see_all)
            .is_some()
    );
    // The forced leave no longer applies after the member has rejoined.
    world.kill(3);
    world.pass(Duration::from_secs(20));
    assert_eq!(world.status(1, "s3"), Some(MemberStatus::Failed));
}

#[test]
fn member_that_rejoins_learns_at_once_what_it_has_missed() {
    let mut world = World::new();
    let tuning = Tuning {
        push_pull: Duration::from_hours(1),
        ..Tuning::default()
    };
    for number in 1..=5 {
        world.start_with(announcement_of(&format!("s{number}"), number), tuning);
        world.exchange(addr(number), addr(1)).unwrap();
    }
    world.pass(Duration::from_secs(5));
    let paused = world.machines.remove(&addr(5)).unwrap();
    world.step(1, |it, now| {
        it.announce(now, |own| own.build.push('1')).unwrap();
    });
    world.pass(Duration::from_secs(20));
    world.machines.insert(addr(5), paused);
    let news = world.machines[&addr(1)].own();
    let has_learnt = |world: &World| {
        let list = &world.machines[&addr(5)].table.list;
        list.get(news.node_id).unwrap().info == news
    };
    assert!(world.until(Duration::from_secs(3), has_learnt).is_some());
}

#[test]
fn forced_leave_of_a_living_member_has_no_lasting_effect() {
    let mut world = World::of(3);
    let life = world.machines[&addr(3)].detector.swim.identity().life;
    let intent = Intent {
        node_id: NodeId::new(3),
        life,
        kind: IntentKind::Forced,
    };
    world.step(1, |machine, now| {
        machine
            .detector
            .swim
            .broadcast(&machine.table, &Broadcast::Intent(intent));
        machine.with_table(now, |table| table.apply_intent(intent));
    });
    world.pass(Duration::from_secs(5));
    assert!(world.all_see_all());
    world.kill(3);
    world.pass(Duration::from_secs(20));
    for number in [1, 2] {
        assert_eq!(world.status(number, "s3"), Some(MemberStatus::Failed));
    }
}

#[test]
fn live_agent_refutes_forced_leave() {
    let mut world = World::of(3);
    let life = world.machines[&addr(3)].detector.swim.identity().life;
    // The first wrongly believes that the third is down.
    let own = Identity::of(&world.machines[&addr(3)].own(), 0);
    world.step(1, |machine, now| {
        machine.with_table(now, |table| {
            table.mark_down(&own);
            assert!(table.force_leave("s3", true));
        });
    });
    assert!(
        world
            .until(Duration::from_secs(10), World::all_see_all)
            .is_some()
    );
    assert!(world.machines[&addr(3)].detector.swim.identity().life > life);
}

#[test]
fn leave_is_announced_before_it_happens() {
    let mut world = World::of(5);
    world.pass(Duration::from_secs(5));
    let notice = world.step(5, Machine::begin_leave);
    let all_know = |world: &World| {
        let mut seen = (1..=5).map(|n| world.status(n, "s5"));
        seen.all(|s| s == Some(MemberStatus::Leaving))
    };
    assert!(world.until(notice.wait, all_know).is_some());
    world.step(5, Machine::finish_leave);
    let all_know = |world: &World| {
        let mut seen = (1..=5).map(|n| world.status(n, "s5"));
        seen.all(|s| s == Some(MemberStatus::Left))
    };
    assert!(world.until(Duration::from_secs(1), all_know).is_some());
}

#[test]
fn lost_leave_announcement_is_not_failure() {
    let mut world = World::of(5);
    world.pass(Duration::from_secs(5));
    world.loss_percent = 100;
    let notice = world.step(5, Machine::begin_leave);
    world.pass(notice.wait);
    world.loss_percent = 0;
    world.step(5, Machine::finish_leave);
    let has_failed =
        |world: &World| (1..=4).any(|n| world.status(n, "s5") == Some(MemberStatus::Failed));
    assert_eq!(world.until(Duration::from_secs(5), has_failed), None);
    for number in 1..=4 {
        assert_eq!(world.status(number, "s5"), Some(MemberStatus::Left));
    }
}
