//! Formats the output of `discover -explain`, which shows why each cloud instance was included in
//! the result or left out.

use quorate_discovery::{Fate, Instance};

use super::lookups::{Finished, Outcome};

/// Formats the `-explain` output for one lookup. It lists the steps taken, the places searched and
/// the cloud instances found, and ends with a summary.
pub(super) fn lines(finished: &Finished<'_>) -> Vec<String> {
    let steps = finished.notes.steps().into_iter();
    let steps = steps.map(|step| format!("step: {step}"));
    let places = finished.notes.places().into_iter();
    let steps = steps.chain(places.map(|place| format!("searched: {place}")));
    let Outcome::Answered(answer) = &finished.outcome else {
        return steps.collect();
    };
    let instances = answer.seen.iter();
    let instances = instances.map(|(instance, fate)| line(instance, fate));
    let mut lines: Vec<String> = steps.chain(instances).collect();
    let of = |is: fn(&Fate) -> bool| answer.seen.iter().filter(|(_, fate)| is(fate)).count();
    let kept = of(|fate| matches!(fate, Fate::Kept(_)));
    let dropped = of(|fate| matches!(fate, Fate::Dropped(_)));
    let seen = answer.seen.len();
    let lost = seen - kept - dropped;
    lines.push(format!(
        "instances: {seen} seen, {kept} kept, {dropped} dropped, {lost} with an unusable address"
    ));
    lines
}

fn line(instance: &Instance, fate: &Fate) -> String {
    let label = instance.label();
    let call = instance.call;
    match fate {
        Fate::Kept(contacts) => {
            let contacts: Vec<String> = contacts.iter().map(ToString::to_string).collect();
            format!("kept: {label} at {} (from {call})", contacts.join(", "))
        }
        Fate::Dropped(why) => format!("dropped: {label} {why} (from {call})"),
        Fate::Unreachable(why) => format!("unreachable: {label} {why} (from {call})"),
    }
}
