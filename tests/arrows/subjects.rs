//! The modules of `agent` and of its subjects import only from modules below them.

use super::scan::heads;
use super::{names, sources};

/// Each crate with its modules, from the lowest to the highest.
#[rustfmt::skip]
const CRATES: &[(&str, &[&str])] = &[
    ("src/cluster", &[
        "tasks", "machine", "voters", "error", "membership", "peers", "route", "startup", "handle",
        "server_port", "testing",
    ]),
    ("src/formation", &[
        "expectation", "server_admission", "bootstrap", "join", "address", "evidence_gate", "search", "server",
        "corrected_sources", "status", "handler", "handle", "manual_join", "wan", "testing",
    ]),
    ("src/credentials", &[
        "access", "enrolled", "keyring", "secret", "replica_link", "start", "warnings", "handle",
    ]),
    ("src/recovery", &[
        "disk", "succession", "server", "contacts", "loss_warnings", "losses", "backups", "restore", "votes",
        "command", "follow", "lost_writes", "handler", "handle",
    ]),
    ("src/health", &["status", "subjects", "protection", "why", "warnings", "handler", "handle"]),
    ("src/agent", &[
        "error", "settings", "shutdown", "leader", "catalog", "cloud", "node", "statsd", "watches",
        "listeners", "lifecycle", "preflight",
    ]),
];

/// The items of the crate that a file names although they are above its folder. The re-exports in
/// `lib.rs` are above all folders. A test module may name anything, to start a whole agent.
fn upward(modules: &[&str], parts: &[String], code: &str) -> Vec<String> {
    let own = modules.iter().position(|folder| *folder == parts[0]);
    let own = own.unwrap_or_else(|| panic!("{} has no level", parts[0]));
    let code = code.split("mod tests {").next().unwrap();
    let to_root = "super::".repeat(parts.iter().filter(|part| *part != "mod").count());
    let paths = code
        .split("crate::")
        .skip(1)
        .chain(code.split(&to_root).skip(1));
    paths
        .flat_map(heads)
        .filter(|head| !modules[..=own].contains(&head.as_str()))
        .collect()
}

#[test]
fn folder_imports_from_lower_folders_only() {
    let mut wrong = Vec::new();
    for (folder, modules) in CRATES {
        for source in sources(folder) {
            if source.module != "tests" && !source.path.ends_with("tests.rs") {
                let found = upward(
                    modules,
                    &[vec![source.module], source.parts].concat(),
                    &source.code,
                );
                wrong.extend(
                    found
                        .iter()
                        .map(|item| format!("{} imports {item}", source.path.display())),
                );
            }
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
        assert_eq!(
            upward(&["peers", "route", "why", "node"], &parts, code).len(),
            found,
            "{code}"
        );
    }
}

#[test]
fn only_the_prober_sends_probes() {
    let all: Vec<_> = CRATES
        .iter()
        .flat_map(|(folder, _)| sources(folder))
        .collect();
    for probe in ["call::why", "call::removal", "Message::Ask"] {
        let senders = all.iter().filter(|source| names(&source.code, probe));
        let senders: Vec<_> = senders
            .map(|source| source.path.file_name().unwrap())
            .collect();
        assert_eq!(senders, ["prober.rs"], "{probe}");
    }
}
