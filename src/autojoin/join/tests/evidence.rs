//! The engine's outputs: evidence for the bootstrap, and reasons.

use std::collections::BTreeSet;

use super::*;

/// Evidence of the first source: complete or not, listed, reached.
fn evidence_of(engine: &Engine) -> (bool, Vec<String>, Vec<String>) {
    let evidence = engine.evidence().swap_remove(0);
    let texts = |set: BTreeSet<Address>| set.iter().map(ToString::to_string).collect();
    assert_eq!(evidence.source, A);
    (
        evidence.is_complete,
        texts(evidence.listed),
        texts(evidence.reached),
    )
}

fn row(complete: bool, listed: &[&str], reached: &[&str]) -> (bool, Vec<String>, Vec<String>) {
    let texts = |hosts: &[&str]| hosts.iter().map(|&host| host.to_owned()).collect();
    (complete, texts(listed), texts(reached))
}

/// One round of the first source, from the look-up with this number to the next.
fn round(engine: Engine, number: u64, answer: Event, join: Event) -> Engine {
    let next = Event::Woke(work(A, number));
    after(engine, [answer, join, next])
}

#[test]
fn unresolved_source_gives_no_evidence() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    assert_eq!(evidence_of(&start), row(false, &[], &[]));
    let failed = after(start, [unresolved(work(A, 1), Retry::Backoff)]);
    assert_eq!(evidence_of(&failed), row(false, &[], &[]));
}

#[test]
fn addresses_are_listed_then_reached() {
    let listed = ["10.0.0.1", "10.0.0.2"];
    let start = after(
        engine(&[Cost::Call], 0),
        [Event::Started, found(work(A, 1), &listed)],
    );
    assert_eq!(evidence_of(&start), row(true, &listed, &[]));
    let joined = after(start, [joined(work(A, 1), &["10.0.0.2"], &[])]);
    assert_eq!(evidence_of(&joined), row(true, &listed, &["10.0.0.2"]));
}

#[test]
fn local_address_is_not_listed() {
    let events = [
        Event::Started,
        found(work(A, 1), &["10.0.0.1", "10.0.0.2"]),
        joined(work(A, 1), &[], &["10.0.0.1"]),
    ];
    let engine = after(engine(&[Cost::Call], 0), events);
    assert_eq!(evidence_of(&engine), row(true, &["10.0.0.2"], &[]));
}

#[test]
fn latest_join_result_classifies_address() {
    let own = joined(work(A, 1), &[], &["10.0.0.1"]);
    let other = joined(work(A, 2), &["10.0.0.1"], &[]);
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let start = round(start, 1, found(work(A, 1), &["10.0.0.1"]), own);
    let engine = round(start, 2, found(work(A, 2), &["10.0.0.1"]), other);
    assert_eq!(
        evidence_of(&engine),
        row(true, &["10.0.0.1"], &["10.0.0.1"])
    );
}

#[test]
fn partial_result_removes_no_address() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let gaps = |number, host| answered(work(A, number), &[host], false, false);
    let engine = round(start, 1, gaps(1, "10.0.0.1"), join_failed(work(A, 1)));
    assert_eq!(evidence_of(&engine), row(false, &["10.0.0.1"], &[]));
    let complete = found(work(A, 2), &["10.0.0.2"]);
    let engine = round(engine, 2, complete, join_failed(work(A, 2)));
    assert_eq!(evidence_of(&engine), row(true, &["10.0.0.2"], &[]));
    let engine = round(engine, 3, gaps(3, "10.0.0.3"), join_failed(work(A, 3)));
    assert_eq!(
        evidence_of(&engine),
        row(true, &["10.0.0.2", "10.0.0.3"], &[])
    );
    let engine = round(engine, 4, gaps(4, "10.0.0.4"), join_failed(work(A, 4)));
    assert_eq!(
        evidence_of(&engine),
        row(true, &["10.0.0.2", "10.0.0.4"], &[])
    );
}

#[test]
fn failure_keeps_evidence_and_new_result_replaces_it() {
    let reached = joined(work(A, 1), &["10.0.0.1"], &[]);
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let engine = round(start, 1, found(work(A, 1), &["10.0.0.1"]), reached);
    let engine = after(engine, [unresolved(work(A, 2), Retry::Backoff)]);
    assert_eq!(
        evidence_of(&engine),
        row(true, &["10.0.0.1"], &["10.0.0.1"])
    );
    let again = [Event::Woke(work(A, 2)), found(work(A, 3), &["10.0.0.2"])];
    let engine = after(engine, again);
    assert_eq!(evidence_of(&engine), row(true, &["10.0.0.2"], &[]));
}

#[test]
fn relisted_address_is_unreached_again() {
    let reached = joined(work(A, 1), &["10.0.0.1"], &[]);
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let engine = round(start, 1, found(work(A, 1), &["10.0.0.1"]), reached);
    let other = found(work(A, 2), &["10.0.0.2"]);
    let engine = round(engine, 2, other, join_failed(work(A, 2)));
    let engine = after(engine, [found(work(A, 3), &["10.0.0.1"])]);
    assert_eq!(evidence_of(&engine), row(true, &["10.0.0.1"], &[]));
}

#[test]
fn reached_address_is_shared_between_sources() {
    let events = [
        Event::Started,
        found(work(A, 1), &["10.0.0.1"]),
        found(work(B, 1), &["10.0.0.1"]),
        joined(work(B, 1), &["10.0.0.1"], &[]),
    ];
    let engine = after(engine(&[Cost::Call, Cost::Call], 0), events);
    assert_eq!(
        evidence_of(&engine),
        row(true, &["10.0.0.1"], &["10.0.0.1"])
    );
}

#[test]
fn join_clears_the_reason_of_its_source() {
    let start = after(engine(&[Cost::Call], 0), [Event::Started]);
    let failed = after(start, [unresolved(work(A, 1), Retry::Backoff)]);
    let reason = failed.sources()[0].last_failure();
    assert_eq!(reason, Some(Reason::DiscoveryFailed));
    let events = [
        Event::Woke(work(A, 1)),
        found(work(A, 2), &["10.0.0.1"]),
        joined(work(A, 2), &["10.0.0.1"], &[]),
    ];
    let joined = after(failed, events);
    assert_eq!(joined.sources()[0].last_failure(), None);
}

#[test]
fn only_a_providers_answer_is_expected_to_list_this_agent() {
    for (cost, has_own, lists_self) in [
        (Cost::Call, true, Some(true)),
        (Cost::Call, false, Some(false)),
        (Cost::Light, false, None),
    ] {
        let engine = Engine::new(Policy::default(), [cost]);
        let events = [
            Event::Started,
            answered(work(A, 1), &["10.0.0.2"], has_own, true),
        ];
        let engine = after(engine, events);
        assert_eq!(engine.sources()[0].provider_lists_self(), lists_self);
    }
}
