//! The table of phases and events, one row per cell, and how rounds begin and end.

use super::*;

/// A cell: the event, the phase after it, what it leads to.
type Cell = (Event, Phase, Actions);

/// Every event, in the order in which the tables have them. The answers carry the token.
fn every_event(token: Token) -> [Event; 12] {
    [
        Event::Started,
        found(token, &["10.0.0.1"]),
        joined(token, &["10.0.0.1"], &[]),
        join_failed(token),
        Event::Woke(token),
        Event::LeaderKnown,
        Event::LeaderLost,
        Event::Met,
        Event::Isolated,
        Event::BelowFloor,
        Event::Asked,
        Event::Changed(A),
    ]
}

fn check(start: &Engine, cells: Vec<Cell>) {
    for (event, phase, actions) in cells {
        let (engine, done) = start.clone().handle(event.clone());
        assert_eq!((engine.phase(), done), (phase, actions), "{event:?}");
    }
}

/// Checks the table in which only the given cells do anything; the others keep the phase.
fn check_only(start: &Engine, token: Token, cells: Vec<Cell>) {
    let is_named = |event: &Event| cells.iter().any(|cell| cell.0 == *event);
    for event in every_event(token) {
        if !is_named(&event) {
            let (engine, done) = start.clone().handle(event.clone());
            assert_eq!(
                (engine.phase(), done),
                (start.phase(), NOTHING),
                "{event:?}"
            );
        }
    }
    check(start, cells);
}

#[test]
fn new_engine_waits_for_start() {
    let cells = vec![(Event::Started, Phase::Seeking, vec![resolve(A, 1)])];
    check_only(&engine(&[Cost::Call], 0), work(A, 1), cells);
}

#[test]
fn events_before_start_are_remembered() {
    let facts = [Event::Met, Event::LeaderKnown, Event::Started];
    let events = facts
        .into_iter()
        .chain([unresolved(work(A, 1), Retry::Backoff)]);
    let engine = after(engine(&[Cost::Call], 0), events);
    assert_eq!(engine.phase(), Phase::Resting { token: refresh(1) });
}

#[test]
fn events_withdrawn_before_start_are_forgotten() {
    let met = [Event::Met, Event::LeaderKnown];
    for withdrawn in [Event::Isolated, Event::LeaderLost] {
        let events = met.clone().into_iter().chain([
            withdrawn.clone(),
            Event::Started,
            unresolved(work(A, 1), Retry::Backoff),
        ]);
        let engine = after(engine(&[Cost::Call], 0), events);
        assert_eq!(engine.phase(), Phase::Seeking, "{withdrawn:?}");
    }
}

#[test]
fn resolving_source_ignores_other_events() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let answer = found(work(A, 1), &["10.0.0.1"]);
    let cells = vec![
        (
            answer,
            Phase::Seeking,
            vec![resolved(A, 1, true), join(A, 1, &["10.0.0.1"])],
        ),
        (
            Event::BelowFloor,
            Phase::Seeking,
            vec![woken(Waker::BelowFloor)],
        ),
        (Event::Asked, Phase::Seeking, vec![woken(Waker::Asked)]),
    ];
    check_only(&start, work(A, 1), cells);
}

#[test]
fn joined_source_awaits_leader_and_can_be_woken() {
    let again = |waker| vec![woken(waker), resolve(A, 2)];
    let cells = vec![
        (Event::Woke(work(A, 1)), Phase::Seeking, vec![resolve(A, 2)]),
        (
            Event::LeaderKnown,
            Phase::Resting { token: refresh(1) },
            vec![Action::Notice(Notice::Rests), long_sleep(1)],
        ),
        (Event::Isolated, Phase::Seeking, again(Waker::Isolated)),
        (Event::BelowFloor, Phase::Seeking, again(Waker::BelowFloor)),
        (Event::Asked, Phase::Seeking, again(Waker::Asked)),
        (Event::Changed(A), Phase::Seeking, again(Waker::Changed(A))),
    ];
    check_only(&waiting_for_a_leader(), work(A, 1), cells);
}

#[test]
fn resting_engine_wakes_on_refresh_and_alarms() {
    let again = |waker| (Phase::Seeking, vec![woken(waker), resolve(A, 2)]);
    let cell = |event, waker| {
        let (phase, actions) = again(waker);
        (event, phase, actions)
    };
    let cells = vec![
        cell(Event::Woke(refresh(1)), Waker::Refresh),
        cell(Event::LeaderLost, Waker::LeaderLost),
        cell(Event::Isolated, Waker::Isolated),
        cell(Event::BelowFloor, Waker::BelowFloor),
        cell(Event::Asked, Waker::Asked),
        cell(Event::Changed(A), Waker::Changed(A)),
    ];
    check_only(&resting(), refresh(1), cells);
}

#[test]
fn resting_engine_ignores_stale_events() {
    for token in [work(A, 0), work(A, 1), refresh(0), refresh(2)] {
        let still = every_event(token);
        for event in still.iter().take(6).chain([&Event::Met]) {
            let (engine, done) = resting().handle(event.clone());
            assert_eq!((engine, done), (resting(), NOTHING), "{event:?}");
        }
    }
}

#[test]
fn stopped_engine_does_nothing() {
    let events = [Event::Started, unresolved(work(A, 1), Retry::Never)];
    let stopped = after(engine(&[Cost::Call], 1), events);
    assert_eq!(stopped.phase(), Phase::Stopped);
    for event in every_event(refresh(1))
        .into_iter()
        .chain(every_event(work(A, 1)))
    {
        let (engine, done) = stopped.clone().handle(event);
        assert_eq!((engine, done), (stopped.clone(), NOTHING));
    }
}

#[test]
fn leader_alone_is_not_enough_to_rest() {
    let start = after(
        engine(&[Cost::Call], 0),
        [Event::Started, Event::LeaderKnown],
    );
    let (engine, done) = start.handle(unresolved(work(A, 1), Retry::Backoff));
    assert_eq!(engine.phase(), Phase::Seeking);
    let expected = [
        failed(A, 1, Reason::DiscoveryFailed),
        sleep(work(A, 1), 0, 250),
    ];
    assert_eq!(done, expected);
}

#[test]
fn engine_awaits_slow_source_before_resting() {
    let start = after(
        engine(&[Cost::Call, Cost::Call], 0),
        [
            Event::Started,
            found(work(A, 1), &["10.0.0.1"]),
            Event::LeaderKnown,
        ],
    );
    let (start, done) = start.handle(joined(work(A, 1), &["10.0.0.1"], &[]));
    let notice = Notice::Joined {
        source: A,
        count: 1,
    };
    assert_eq!(
        done,
        [Action::Notice(notice)],
        "nothing more to do for this source"
    );
    assert_eq!(start.phase(), Phase::Seeking);
    let engine = after(start, [unresolved(work(B, 1), Retry::Backoff)]);
    assert_eq!(engine.phase(), Phase::Resting { token: refresh(1) });
}

#[test]
fn alarm_restarts_sources_that_are_not_busy() {
    let events = [
        Event::Started,
        found(work(A, 1), &["10.0.0.1"]),
        Event::LeaderKnown,
        joined(work(A, 1), &["10.0.0.1"], &[]),
    ];
    let start = after(engine(&[Cost::Call, Cost::Call], 0), events);
    for (event, waker) in [
        (Event::LeaderLost, Waker::LeaderLost),
        (Event::Isolated, Waker::Isolated),
    ] {
        let (_, done) = start.clone().handle(event);
        assert_eq!(done, [woken(waker), resolve(A, 2)]);
    }
}

#[test]
fn refresh_leaves_out_only_the_api_calls_of_a_client_that_have_not_failed() {
    let sources = engine(&[Cost::Light, Cost::Call], 0);
    let rested = |engine| {
        let heard = [A, B].map(|source| unresolved(work(source, 1), Retry::Backoff));
        let started = after(engine, [Event::Met, Event::LeaderKnown, Event::Started]);
        after(started, heard)
    };
    let (server, client) = (rested(sources.clone()), rested(sources.of_client(false)));
    let all = [woken(Waker::Refresh), resolve(A, 2), resolve(B, 2)];
    assert_eq!(server.handle(Event::Woke(refresh(1))).1, all);
    assert_eq!(client.clone().recheck(&[B]), all);
    let (mut searching, done) = client.handle(Event::Woke(refresh(1)));
    assert_eq!(done, all[..2]);
    assert_eq!(searching.recheck(&[B]), NOTHING);
}

#[test]
fn alarm_during_refresh_starts_all_sources() {
    let events = [
        Event::Met,
        Event::LeaderKnown,
        Event::Started,
        unresolved(work(A, 1), Retry::Backoff),
        unresolved(work(B, 1), Retry::Backoff),
        Event::Woke(refresh(1)),
        unresolved(work(B, 2), Retry::Backoff),
        Event::Isolated,
    ];
    let (_, done) = last(engine(&[Cost::Call, Cost::Call], 0), events);
    assert_eq!(
        done,
        [woken(Waker::Isolated), resolve(B, 3)],
        "the first is at work"
    );
}

#[test]
fn engine_without_sources_rests_when_others_joined_it() {
    let events = [Event::Started, Event::LeaderKnown, Event::Met];
    let engine = after(engine(&[], 3), events);
    assert_eq!(engine.phase(), Phase::Resting { token: refresh(1) });
    let (engine, done) = engine.handle(Event::Woke(refresh(1)));
    assert_eq!(engine.phase(), Phase::Resting { token: refresh(2) });
    let expected = [
        woken(Waker::Refresh),
        Action::Notice(Notice::Rests),
        long_sleep(2),
    ];
    assert_eq!(done, expected);
}

#[test]
fn engine_without_sources_never_gives_up() {
    let (engine, done) = last(engine(&[], 1), [Event::Started]);
    assert_eq!((engine.phase(), done), (Phase::Seeking, NOTHING));
}

#[test]
fn alive_members_are_skipped_only_on_refresh() {
    let refreshing = after(resting(), [Event::Woke(refresh(1))]);
    let alone = after(resting(), [Event::Isolated]);
    for (engine, is_spared) in [(refreshing, true), (alone, false)] {
        let (_, done) = engine.handle(found(work(A, 2), &["10.0.0.1"]));
        let mut join = join(A, 2, &["10.0.0.1"]);
        if let Action::Join { spare_members, .. } = &mut join {
            *spare_members = is_spared;
        }
        assert_eq!(done, [resolved(A, 1, true), join]);
    }
}

#[test]
fn failed_lookup_of_an_earlier_search_is_no_reason_once_addresses_are_found() {
    for failed in [
        answered(work(A, 1), &[], true, true),
        answered(work(A, 1), &[], false, true),
        unresolved(work(A, 1), Retry::Backoff),
    ] {
        let earlier = [Event::Started, failed, Event::Met, Event::LeaderKnown];
        let later = [Event::Isolated, found(work(A, 2), &["10.0.0.1"])];
        let engine = after(after(engine(&[Cost::Call], 0), earlier), later);
        assert_eq!(engine.sources()[0].last_failure(), None);
    }
}
