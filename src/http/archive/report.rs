//! What was imported from a Consul snapshot, and what was not. It never holds secrets or values.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

/// Maximum number of objects that a report names of each kind. The others are only counted.
const NAMED_MAX: usize = 100;

/// Maximum length of a line, in characters.
const LINE_CHARS_MAX: usize = 300;

/// The outcome of an import, by kind of object, such as `keys`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Report {
    imported: BTreeMap<&'static str, usize>,
    /// Imported objects that behave differently than in Consul.
    different: BTreeMap<&'static str, Named>,
    not_imported: BTreeMap<&'static str, Named>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Named {
    count: usize,
    names: Vec<String>,
}

impl Named {
    fn add(&mut self, line: &str) {
        self.count += 1;
        if !line.is_empty() && self.names.len() < NAMED_MAX {
            let printable = line.chars().filter(|it| !it.is_control());
            self.names.push(printable.take(LINE_CHARS_MAX).collect());
        }
    }
}

impl Report {
    pub(super) fn imported(&mut self, kind: &'static str) {
        *self.imported.entry(kind).or_default() += 1;
    }

    pub(super) fn different(&mut self, kind: &'static str, line: &str) {
        self.different.entry(kind).or_default().add(line);
    }

    /// `line` names the object and the reason. It is empty for an object without a name.
    pub(super) fn dropped(&mut self, kind: &'static str, line: &str) {
        self.not_imported.entry(kind).or_default().add(line);
    }

    /// The report for people.
    pub fn text(&self) -> String {
        let mut text = String::from("This snapshot was saved by Consul.\nImported:\n");
        for (kind, count) in &self.imported {
            let _infallible = writeln!(text, "  {kind}: {count}");
        }
        for (title, kinds) in [
            ("Imported, with a difference:", &self.different),
            ("Not imported:", &self.not_imported),
        ] {
            if !kinds.is_empty() {
                let _infallible = writeln!(text, "{title}");
            }
            for (kind, Named { count, names }) in kinds {
                let _infallible = writeln!(text, "  {kind}: {count}");
                let more = (names.len() == NAMED_MAX && *count > NAMED_MAX).then_some("...");
                for name in names.iter().map(String::as_str).chain(more) {
                    let _infallible = writeln!(text, "    {name}");
                }
            }
        }
        text
    }
}
