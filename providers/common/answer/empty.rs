//! Explains why a lookup returned no addresses: which regions or projects it searched, and why it
//! excluded the instances that it found there.
//!
//! This module does no I/O. An empty answer may be correct, or caused by a typo in the query. The
//! explanation helps the operator to tell which.

use std::collections::BTreeMap;

use super::instance::shown;
use super::{Answer, Fate, Notes};

/// Maximum number of exclusion reasons, such as `is stopped`, shown when a lookup finds no
/// addresses. The most frequent reasons come first. Three fit on one or two lines.
const REASONS_MAX: usize = 3;

impl Answer {
    /// Returns a message that explains why the lookup found no addresses, or `None` if it found
    /// some. The message has no trailing full stop.
    pub fn why_empty(&self, notes: &Notes) -> Option<String> {
        if !self.contacts.is_empty() {
            return None;
        }
        let places = match notes.places().as_slice() {
            [] => String::new(),
            places => format!(" in {}", places.join(", ")),
        };
        let hint = notes
            .hint()
            .map_or_else(String::new, |it| format!("; {it}"));
        let mut reasons = self.reasons();
        if reasons.is_empty() {
            return Some(format!("nothing was found{places}{hint}"));
        }
        let all = self.seen.len();
        if reasons.len() > REASONS_MAX {
            reasons.truncate(REASONS_MAX);
            reasons.push("and more".to_owned());
        }
        let reasons = reasons.join("; ");
        Some(format!(
            "{all} found{places}, all left out: {reasons}{hint}"
        ))
    }

    /// Describes why instances were excluded, with one entry per reason, such as
    /// `i-0a1b is stopped (and 2 others)`.
    fn reasons(&self) -> Vec<String> {
        let mut known: BTreeMap<&str, (String, usize)> = BTreeMap::new();
        for (instance, fate) in &self.seen {
            if let Fate::Dropped(why) | Fate::Unreachable(why) = fate {
                let entry = known.entry(why).or_insert_with(|| (instance.label(), 0));
                entry.1 += 1;
            }
        }
        let mut reasons: Vec<_> = known.into_iter().collect();
        reasons.sort_by_key(|(_, (_, count))| std::cmp::Reverse(*count));
        let describe = |(why, (label, count)): (&str, (String, usize))| {
            let others = match count {
                1 => String::new(),
                2 => " (and 1 other)".to_owned(),
                _ => format!(" (and {} others)", count - 1),
            };
            format!("{}{others}", shown(&format!("{label} {why}")))
        };
        reasons.into_iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Contact, Host, Instance};
    use super::*;

    fn notes() -> Notes {
        let notes = Notes::default();
        notes.add_place("project p-1 (from the machine)");
        notes
    }

    fn answer(dropped: &[(&str, &str)]) -> Answer {
        let seen = dropped.iter().map(|(id, why)| {
            let fate = Fate::Dropped((*why).to_owned());
            (Instance::from_call("list").with_id(*id), fate)
        });
        Answer {
            seen: seen.collect(),
            ..Answer::default()
        }
    }

    #[test]
    fn empty_result_lists_locations_and_frequent_reasons() {
        assert_eq!(
            answer(&[]).why_empty(&notes()).as_deref(),
            Some("nothing was found in project p-1 (from the machine)")
        );
        let rows = [
            ("i-1", "is stopped"),
            ("i-2", "has no public_v4 address"),
            ("i-3", "has no public_v4 address"),
            ("i-4", "is lost"),
            ("i-5", "is in z-5"),
        ];
        assert_eq!(
            answer(&rows).why_empty(&notes()).as_deref(),
            Some(
                "5 found in project p-1 (from the machine), all left out: i-2 has no public_v4 \
                 address (and 1 other); i-5 is in z-5; i-4 is lost; and more"
            )
        );
    }

    #[test]
    fn nonempty_result_has_no_explanation() {
        let mut answer = answer(&[("i-1", "is stopped")]);
        answer
            .contacts
            .push(Contact::new(Host::Name("a".to_owned())));
        assert_eq!(answer.why_empty(&notes()), None);
    }
}
