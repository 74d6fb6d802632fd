//! Compares a provider's table of states with its vendor's whole list.

use std::collections::BTreeSet;

use crate::common::answer::States;
use crate::{Answer, Fate, Instance, Notes, Phase};

/// What the agent does about a machine that matches the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Treated {
    Joined,
    /// It is joined, and new servers wait for it if it does not answer.
    JoinedAndStarting,
    Starting,
    Stopped,
    Gone,
}

fn treatment(instance: Instance) -> Treated {
    assert!(instance.matches_query(), "{instance:?}");
    let (is_kept, phase) = (instance.dropped.is_none(), instance.phase);
    let answer = Answer {
        seen: vec![(instance, Fate::Kept(Vec::new()))],
        ..Answer::default()
    };
    let is_starting = !answer.starting(&Notes::default()).is_empty();
    match phase {
        Phase::Ended if !is_kept => Treated::Gone,
        Phase::Stopped => Treated::Stopped,
        _ if is_kept && is_starting => Treated::JoinedAndStarting,
        _ if is_kept => Treated::Joined,
        Phase::Starting if is_starting => Treated::Starting,
        _ => Treated::Stopped,
    }
}

/// Asserts how each of the vendor's words is treated, and that `states` has exactly these words.
/// Each row of `vendor` separates its words with commas.
#[track_caller]
pub(crate) fn assert_states(states: &States, vendor: &[(Treated, &str)]) {
    let machine = || Instance::default().with_address(crate::Address::name("a.example"));
    let mut words = BTreeSet::new();
    for (wanted, row) in vendor {
        for word in row.split(',').map(str::trim) {
            let found = treatment(machine().kept_if_running(word.to_owned(), states));
            assert_eq!(found, *wanted, "{word}");
            if *wanted == Treated::Stopped {
                let asked_for = machine().with_state(word.to_owned(), states);
                assert_eq!(treatment(asked_for), Treated::Stopped, "{word}, asked for");
            }
            words.insert(word);
        }
    }
    let table = [
        states.running,
        states.starting,
        states.stopped,
        states.ended,
    ];
    assert_eq!(BTreeSet::from_iter(table.concat()), words);
}
