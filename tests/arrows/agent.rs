//! The folders of `src/agent` are small and import only from folders below them.

use std::collections::{BTreeMap, BTreeSet};

use super::scan::heads;
use super::{names, sources};

/// The folders and files from the lowest to the highest.
const FOLDERS: &[&str] = &[
    "error",
    "tasks",
    "membership",
    "peers",
    "route",
    "server",
    "join",
    "address",
    "status",
    "settings",
    "access",
    "machine",
    "components",
    "leader",
    "why",
    "warnings",
    "catalog",
    "cloud",
    "restore",
    "shutdown",
    "node",
    "statsd",
    "watches",
    "listeners",
    "lifecycle",
    "preflight",
];

/// How many files and folders one folder may have.
const ENTRIES_MAX: usize = 12;

/// The items of the crate that a file names although they are above its folder. The re-exports in
/// `lib.rs` are above all folders. A test module may name anything, to start a whole agent.
fn upward(parts: &[String], code: &str) -> Vec<String> {
    let own = FOLDERS.iter().position(|folder| *folder == parts[0]);
    let own = own.unwrap_or_else(|| panic!("agent/{} has no level", parts[0]));
    let code = code.split("mod tests {").next().unwrap();
    let to_root = "super::".repeat(parts.iter().filter(|part| *part != "mod").count());
    let paths = code
        .split("crate::")
        .skip(1)
        .chain(code.split(&to_root).skip(1));
    paths
        .flat_map(heads)
        .filter(|head| !FOLDERS[..=own].contains(&head.as_str()))
        .collect()
}

#[test]
fn folder_imports_from_lower_folders_only() {
    let mut wrong = Vec::new();
    for source in sources("src/agent") {
        if source.module != "tests" && !source.path.ends_with("tests.rs") {
            let found = upward(&[vec![source.module], source.parts].concat(), &source.code);
            wrong.extend(
                found
                    .iter()
                    .map(|item| format!("{} imports {item}", source.path.display())),
            );
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn every_form_of_an_upward_import_is_found() {
    for (file, code, found) in [
        ("route/local", "use crate::why::Why;", 1),
        ("route/local", "use crate::{peers, node::X, End};", 2),
        ("route/local", "super::super::why::run()", 1),
        ("route/mod", "use super::why;", 1),
        ("route/local", "use super::why;", 0),
    ] {
        let parts: Vec<String> = file.split('/').map(str::to_owned).collect();
        assert_eq!(upward(&parts, code).len(), found, "{code}");
    }
}

#[test]
fn no_folder_has_more_than_twelve_entries() {
    let all = sources("src/agent");
    let mut folders: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for source in &all {
        for entry in source.path.ancestors().take(source.parts.len()) {
            folders.entry(entry.parent()).or_default().insert(entry);
        }
    }
    folders.retain(|_, entries| entries.len() > ENTRIES_MAX);
    assert!(folders.is_empty(), "{:?}", folders.keys());
}

#[test]
fn only_the_prober_sends_probes() {
    let all = sources("src/agent");
    for probe in ["call::why", "call::removal", "Message::Ask"] {
        let senders = all.iter().filter(|source| names(&source.code, probe));
        let senders: Vec<_> = senders
            .map(|source| source.path.file_name().unwrap())
            .collect();
        assert_eq!(senders, ["prober.rs"], "{probe}");
    }
}
