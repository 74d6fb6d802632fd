//! One source through its attempts: which answers count, when it sleeps, when it ends.

use super::*;

/// The place of an answer in [`answers`], and the number of its token.
type Awaited = (usize, u64);

/// An activity's name, an engine whose first source is in it, and what that source awaits.
type Row = (&'static str, Engine, Option<Awaited>);

/// Engines with two sources, one for each activity of the first source, with the kind and token
/// number of the awaited event.
fn every_activity() -> Vec<Row> {
    let two = || engine(&[Cost::Call, Cost::Call], 0);
    let resolving = after(two(), [Event::Started]);
    let joining = after(resolving.clone(), [found(work(A, 1), &["10.0.0.1"])]);
    let sleeping = after(joining.clone(), [join_failed(work(A, 1))]);
    let content = [Event::LeaderKnown, joined(work(A, 1), &["10.0.0.1"], &[])];
    let idle = after(joining.clone(), content);
    let ended = after(resolving.clone(), [unresolved(work(A, 1), Retry::Never)]);
    vec![
        ("idle", idle, None),
        ("resolving", resolving, Some((0, 1))),
        ("joining", joining, Some((1, 1))),
        ("sleeping", sleeping, Some((2, 1))),
        ("ended", ended, None),
    ]
}

/// The result events of resolve, join (success and failure) and sleep.
fn answers(token: Token) -> [Vec<Event>; 3] {
    [
        vec![
            found(token, &["10.0.0.9"]),
            unresolved(token, Retry::Backoff),
        ],
        vec![joined(token, &["10.0.0.9"], &[]), join_failed(token)],
        vec![Event::Woke(token)],
    ]
}

#[test]
fn only_awaited_event_affects_source() {
    for (name, start, awaited) in every_activity() {
        for number in 0..6 {
            for (kind, events) in answers(work(A, number)).into_iter().enumerate() {
                for event in events {
                    let (engine, done) = start.clone().handle(event.clone());
                    let has_effect = engine != start || done != NOTHING;
                    let is_awaited = awaited == Some((kind, number));
                    assert_eq!(has_effect, is_awaited, "{name}: {event:?}");
                }
            }
        }
    }
}

#[test]
fn event_for_unknown_source_is_ignored() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let answer = found(work(SourceId(7), 1), &["10.0.0.1"]);
    assert_eq!(start.clone().handle(answer), (start, NOTHING));
}

#[test]
fn backoff_window_grows_after_each_failure() {
    let mut engine = after(engine(&[Cost::Call], 0), [Event::Started]);
    for (attempt, cap, next) in [(1, 250, 2), (2, 500, 3), (3, 1_000, 4)] {
        let token = work(A, u64::from(attempt));
        let (slept, done) = engine.handle(unresolved(token, Retry::Backoff));
        let expected = [
            failed(A, attempt, Reason::DiscoveryFailed),
            sleep(token, 0, cap),
        ];
        assert_eq!(done, expected);
        let (woke, done) = slept.handle(Event::Woke(token));
        assert_eq!(done, [resolve(A, next)]);
        engine = woke;
    }
}

#[test]
fn retry_after_is_honoured() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let (_, done) = start.handle(unresolved(work(A, 1), Retry::After(Duration::from_secs(7))));
    assert_eq!(done[1], sleep(work(A, 1), 7_000, 7_250));
}

#[test]
fn join_without_a_leader_is_repeated_with_backoff() {
    let (engine, done) = last(
        waiting_for_a_leader(),
        [
            Event::Woke(work(A, 1)),
            found(work(A, 2), &["10.0.0.1"]),
            joined(work(A, 2), &["10.0.0.1"], &[]),
        ],
    );
    let notice = Notice::Joined {
        source: A,
        count: 1,
    };
    assert_eq!(done, [Action::Notice(notice), sleep(work(A, 2), 0, 500)]);
    assert_eq!(engine.phase(), Phase::Seeking);
}

#[test]
fn addresses_are_deduplicated_in_order() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let answer = found(work(A, 1), &["10.0.0.2", "10.0.0.1", "10.0.0.2"]);
    let (_, done) = start.handle(answer);
    let expected = [resolved(A, 2, true), join(A, 1, &["10.0.0.2", "10.0.0.1"])];
    assert_eq!(done, expected);
}

#[test]
fn partial_result_is_joined_immediately() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let (_, done) = start.handle(answered(work(A, 1), &["10.0.0.1"], false, false));
    assert_eq!(done, [resolved(A, 1, false), join(A, 1, &["10.0.0.1"])]);
}

#[test]
fn empty_result_fails_with_reason() {
    let rows = [
        (false, true, Reason::DiscoveryEmpty),
        (false, false, Reason::DiscoveryGaps),
        (true, true, Reason::OnlySelf),
        (true, false, Reason::OnlySelf),
    ];
    for (has_own, complete, reason) in rows {
        let start = after(engine(&[Cost::Call], 0), [Event::Started]);
        let (engine, done) = start.handle(answered(work(A, 1), &[], has_own, complete));
        let expected = [
            resolved(A, 0, complete),
            failed(A, 1, reason),
            sleep(work(A, 1), 0, 250),
        ];
        assert_eq!(done, expected);
        assert_eq!(engine.sources()[0].last_failure(), Some(reason));
    }
}

#[test]
fn join_without_other_member_fails() {
    let rows: [(&[&str], Reason); 2] = [
        (&[], Reason::PeersUnreachable),
        (&["10.0.0.1"], Reason::OnlySelf),
    ];
    for (own, reason) in rows {
        let events = [
            Event::LeaderKnown,
            Event::Started,
            found(work(A, 1), &["10.0.0.1"]),
            joined(work(A, 1), &[], own),
        ];
        let (engine, done) = last(engine(&[Cost::Call], 0), events);
        let expected = [failed(A, 1, reason), sleep(work(A, 1), 0, 250)];
        assert_eq!(done, expected);
        assert_eq!(engine.phase(), Phase::Seeking);
    }
}

#[test]
fn misconfigured_source_does_not_stop_others() {
    let start = after(engine(&[Cost::Call, Cost::Call], 0), [Event::Started]);
    let (engine, done) = start.handle(unresolved(work(A, 1), Retry::Never));
    let notice = Notice::Ended {
        source: A,
        ended: Ended::Misconfigured,
        reason: Reason::DiscoveryFailed,
    };
    assert_eq!(done, [Action::Notice(notice)]);
    let (_, done) = engine.clone().handle(found(work(B, 1), &["10.0.0.1"]));
    assert_eq!(done[1], join(B, 1, &["10.0.0.1"]));
    let (_, done) = engine.handle(Event::Asked);
    assert_eq!(done, [woken(Waker::Asked)], "it is not asked again");
}

/// Fails the source's attempts from the first look-up on; gives the number of look-ups made until
/// it was not tried again, and what the last failure led to.
fn exhaust(start: Engine, source: SourceId, fail: fn(Token) -> Event) -> (Engine, u64, Actions) {
    let mut engine = start;
    for attempt in 1..20 {
        let (slept, done) = engine.handle(fail(work(source, attempt)));
        let wakes = |action: &Action| matches!(action, Action::Sleep { .. });
        if !done.iter().any(wakes) {
            return (slept, attempt, done);
        }
        engine = after(slept, [Event::Woke(work(source, attempt))]);
    }
    panic!("the source is never exhausted");
}

fn backoff_failure(token: Token) -> Event {
    unresolved(token, Retry::Backoff)
}

#[test]
fn retry_max_allows_one_more_attempt() {
    for max in 1..4 {
        let start = after(engine(&[Cost::Call], max), [Event::Started]);
        let (engine, attempts, done) = exhaust(start, A, backoff_failure);
        assert_eq!(attempts, u64::from(max) + 1);
        let notice = Notice::Ended {
            source: A,
            ended: Ended::Exhausted,
            reason: Reason::DiscoveryFailed,
        };
        let expected = [Action::Notice(notice), Action::GiveUp];
        assert_eq!(done, expected);
        assert_eq!(engine.phase(), Phase::Stopped);
    }
}

#[test]
fn retry_max_lasts_its_intervals_with_shortest_pauses() {
    for (seconds, max) in [(3, 10), (30, 1), (30, 5), (1, 100)] {
        let interval = Duration::from_secs(seconds);
        let policy = Policy::configured(interval, NonZeroU32::new(max));
        let mut engine = after(Engine::new(policy, [Cost::Call]), [Event::Started]);
        let mut waited = Duration::ZERO;
        for number in 1.. {
            let token = work(A, number);
            let (slept, done) = engine.handle(unresolved(token, Retry::Backoff));
            let Some(Action::Sleep { window, .. }) = done.last() else {
                break;
            };
            waited = waited.saturating_add(window.from);
            engine = after(slept, [Event::Woke(token)]);
        }
        assert_eq!(waited, interval.saturating_mul(max), "{seconds} s, {max}");
    }
}

#[test]
fn engine_gives_up_only_when_every_source_has_ended() {
    let start = after(engine(&[Cost::Call, Cost::Call], 1), [Event::Started]);
    let (engine, _, _) = exhaust(start, A, backoff_failure);
    assert_eq!(engine.phase(), Phase::Seeking);
    let (engine, done) = engine.handle(unresolved(work(B, 1), Retry::Never));
    assert_eq!(engine.phase(), Phase::Stopped);
    assert_eq!(done.last(), Some(&Action::GiveUp));
}

#[test]
fn engine_never_gives_up_without_retry_max() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let engine = after(start, [unresolved(work(A, 1), Retry::Never)]);
    assert_eq!(engine.phase(), Phase::Seeking);
}

#[test]
fn joined_engine_never_gives_up() {
    let met_then_alone = [Event::Started, Event::Met, Event::Isolated];
    let mut engine = after(engine(&[Cost::Call], 1), met_then_alone);
    for number in [1, 2, 3, 4] {
        let (slept, done) = engine.handle(unresolved(work(A, number), Retry::Backoff));
        assert!(matches!(done[..], [_, Action::Sleep { .. }]), "{done:?}");
        engine = after(slept, [Event::Woke(work(A, number))]);
    }
}

#[test]
fn source_misconfigured_after_a_join_does_not_end_the_agent() {
    let start = after(engine(&[Cost::Call], 1), [Event::Started, Event::Met]);
    let engine = after(start, [unresolved(work(A, 1), Retry::Never)]);
    assert_eq!(engine.phase(), Phase::Seeking);
}

#[test]
fn exhausted_source_restarts_after_meeting_member() {
    let start = after(engine(&[Cost::Call, Cost::Call], 1), [Event::Started]);
    let (engine, _, _) = exhaust(start, A, backoff_failure);
    let (_, done) = engine.clone().handle(Event::Met);
    assert_eq!(done, [resolve(A, 3)]);
    let (_, done) = engine.handle(Event::Asked);
    assert_eq!(done, [woken(Waker::Asked), resolve(A, 3)]);
}

#[test]
fn source_listing_local_agent_is_never_exhausted() {
    fn only_self(token: Token) -> Event {
        answered(token, &[], true, true)
    }
    let mut engine = after(engine(&[Cost::Call], 1), [Event::Started]);
    for number in [1, 2, 3, 4] {
        let (slept, done) = engine.handle(only_self(work(A, number)));
        assert!(matches!(done[..], [_, _, Action::Sleep { .. }]), "{done:?}");
        engine = after(slept, [Event::Woke(work(A, number))]);
    }
    let (engine, done) = last(
        engine,
        [found(work(A, 5), &["10.0.0.1"]), join_failed(work(A, 5))],
    );
    assert_eq!(engine.phase(), Phase::Stopped, "{done:?}");
}
