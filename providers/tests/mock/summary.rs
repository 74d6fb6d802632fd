//! Summarises the result of a provider lookup (an `Answer`) as short values that tests compare.

use crate::{Answer, Fate, Kind};

/// The contacts as text.
pub(crate) fn contact_list(answer: &Answer) -> Vec<String> {
    answer.contacts.iter().map(ToString::to_string).collect()
}

/// The names of the pages, zones or other parts that the lookup could not read.
pub(crate) fn parts(answer: &Answer) -> Vec<&str> {
    answer.gaps.iter().map(|gap| gap.part.as_str()).collect()
}

/// A lookup's partial failures: the name of each failed part, such as a zone, and its error kind.
pub(crate) fn gaps(answer: &Answer) -> Vec<(&str, Kind)> {
    let gaps = answer.gaps.iter();
    gaps.map(|gap| (&*gap.part, gap.error.kind())).collect()
}

/// Whether the lookup included the named instance in its result, and if not, why.
pub(crate) fn fate(answer: &Answer, name: &str) -> Fate {
    let mut all = answer.seen.iter();
    let actual = all.find(|(one, _)| one.name.as_deref() == Some(name));
    actual.unwrap().1.clone()
}

/// Shorthand for `Fate::Dropped`, the outcome for an instance that the lookup excluded.
pub(crate) fn dropped(why: &str) -> Fate {
    Fate::Dropped(why.to_owned())
}
