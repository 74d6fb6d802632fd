//! The way back to the installed files, for a change after which the agent is no longer ready.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::change::{Change, Kind};
use super::essentials::Essentials;
use super::plan::{Plan, SECRET_FILE, TOKEN_FILE, file};

/// Returns the changes that bring `folder` back to its present content after the plan. Returns none
/// if the agent would not start with that content.
///
/// A new program stays, because an older one may not open what it has stored.
pub(super) fn changes(plan: &Plan, folder: &Path) -> Vec<Change> {
    let next = Essentials::of(&plan.next);
    let mut current = plan.current.iter().map(Essentials::of);
    // A rotation does not go backwards, or it would bring back stolen credentials.
    if plan.touches(&folder.join(SECRET_FILE)) || !current.any(|now| now.can_return_from(&next)) {
        return Vec::new();
    }
    let touched = plan.changes.iter().filter_map(Change::file);
    let touched = touched.filter(|path| path.starts_with(folder));
    touched
        .map(restore)
        .collect::<Option<_>>()
        .unwrap_or_default()
}

fn restore(path: &Path) -> Option<Change> {
    let kind = if path.ends_with(TOKEN_FILE) {
        Kind::Token
    } else {
        Kind::Settings
    };
    let path = path.to_owned();
    match fs::read(&path) {
        Ok(content) => Some(Change::File(file(path, content, kind))),
        Err(error) => (error.kind() == ErrorKind::NotFound).then_some(Change::Removal(path)),
    }
}
