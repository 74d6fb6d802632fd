//! Coverage labels. Each must occur in some run, or the properties could hold vacuously.

use quorate_autojoin::join::{Action, Activity, Ended, Notice, Phase, Reason, Source, Waker};

use super::world::World;

/// The labels that at least one run must cover.
pub(super) const EXPECTED: [&str; 27] = [
    "activity idle",
    "activity resolving",
    "activity joining",
    "activity sleeping",
    "activity exhausted",
    "activity misconfigured",
    "phase new",
    "phase seeking",
    "phase resting",
    "outcome exhausted",
    "notice resolved whole",
    "notice resolved with gaps",
    "notice joined",
    "notice failed",
    "notice ended exhausted",
    "notice ended misconfigured",
    "notice rests",
    "notice woken by refresh",
    "notice woken by leader lost",
    "notice woken by isolation",
    "notice woken by floor",
    "notice woken by operator",
    "notice woken by a change",
    "only-self",
    "source-misconfigured",
    "discovery-failed",
    "peers-unreachable",
];

/// The labels that a step covers.
pub(super) fn moves(done: &[Action]) -> impl Iterator<Item = &'static str> {
    done.iter().filter_map(|action| match action {
        Action::Notice(notice) => Some(notice_label(*notice)),
        _ => None,
    })
}

/// The labels that a state covers.
pub(super) fn state(world: &World) -> impl Iterator<Item = &'static str> {
    let phase = match world.engine.phase() {
        Phase::New => "phase new",
        Phase::Seeking => "phase seeking",
        Phase::Resting { .. } => "phase resting",
        Phase::Stopped => "outcome exhausted",
    };
    let sources = world.engine.sources();
    let reasons = sources.iter().filter_map(Source::last_failure);
    let activities = sources.iter().map(activity_label);
    activities.chain(reasons.map(Reason::code)).chain([phase])
}

const fn notice_label(notice: Notice) -> &'static str {
    match notice {
        Notice::Resolved { complete: true, .. } => "notice resolved whole",
        Notice::Resolved { .. } => "notice resolved with gaps",
        Notice::Joined { .. } => "notice joined",
        Notice::Failed { .. } => "notice failed",
        Notice::Ended { ended, .. } => match ended {
            Ended::Exhausted => "notice ended exhausted",
            Ended::Misconfigured => "notice ended misconfigured",
        },
        Notice::Rests => "notice rests",
        Notice::Woken(waker) => match waker {
            Waker::Refresh => "notice woken by refresh",
            Waker::LeaderLost => "notice woken by leader lost",
            Waker::Isolated => "notice woken by isolation",
            Waker::BelowFloor => "notice woken by floor",
            Waker::Asked => "notice woken by operator",
            Waker::Changed(_) => "notice woken by a change",
        },
    }
}

const fn activity_label(source: &Source) -> &'static str {
    match source.activity() {
        Activity::Idle => "activity idle",
        Activity::Resolving { .. } => "activity resolving",
        Activity::Joining { .. } => "activity joining",
        Activity::Sleeping { .. } => "activity sleeping",
        Activity::Ended(Ended::Exhausted) => "activity exhausted",
        Activity::Ended(Ended::Misconfigured) => "activity misconfigured",
    }
}
