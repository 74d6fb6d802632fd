//! Generates the reference of commands from their help texts.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use clap::Command;

use super::run_alone;
use crate::cli::absent::ABSENT;
use crate::cli::help::GROUPS;

/// The commands that have no subcommands, with their full names.
pub(super) fn leaves<'c>(name: &str, command: &'c Command) -> Vec<(String, &'c Command)> {
    if !command.has_subcommands() {
        return vec![(name.trim_start().to_owned(), command)];
    }
    let below = command.get_subcommands();
    below
        .flat_map(|one| leaves(&format!("{name} {}", one.get_name()), one))
        .collect()
}

#[tokio::test]
async fn reference_says_what_each_command_does() {
    let root = crate::cli::command();
    let mut page = String::new();
    let mut listed = 0;
    for (heading, names) in GROUPS {
        write!(page, "\n## {heading}\n\n").unwrap();
        let group = names
            .split(' ')
            .flat_map(|name| leaves(name, root.find_subcommand(name).unwrap()));
        for (name, command) in group {
            writeln!(
                page,
                "- **`{name}`**: {}.",
                command.get_about().expect(&name)
            )
            .unwrap();
            listed += 1;
        }
    }
    assert_eq!(listed, leaves("", &root).len(), "a command is in no group");
    page.push_str("\n## Flags of Consul with a limited effect\n\n");
    page.extend(limited_flags(&root));
    page.push_str("\n## Commands of Consul that are absent\n\n");
    page.push_str(&absent_commands().await);
    page.push('\n');
    quorate_formats::check_page("commands.md", "the commands in src/cli", &page);
}

/// The flags that are accepted but hidden in the help. Those of settings have their own page.
fn limited_flags(root: &Command) -> BTreeSet<String> {
    let mut items = BTreeSet::new();
    for (name, command) in leaves("", root) {
        let takes_settings = command
            .get_arguments()
            .any(|arg| arg.get_long() == Some("hcl"));
        // The ACL commands share their flags, and each hides those of the others.
        if takes_settings || name.starts_with("acl ") {
            continue;
        }
        for arg in command.get_arguments().filter(|arg| arg.is_hide_set()) {
            if let Some((flag, help)) = arg.get_long().zip(arg.get_help()) {
                items.insert(format!("- `-{flag}`: {help}.\n"));
            }
        }
    }
    items
}

/// Each absent command is run to check its answer.
async fn absent_commands() -> String {
    let mut items = String::new();
    for (names, why) in ABSENT {
        writeln!(items, "- `{}`: {why}.", names.join("`, `")).unwrap();
        for name in *names {
            let ran = run_alone(&name.split(' ').collect::<Vec<_>>()).await;
            assert!(ran.code == 127 && ran.stderr.contains(why), "{ran:?}");
        }
    }
    items
}
