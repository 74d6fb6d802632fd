//! The first page of the help, and what a mistyped command is told.

use clap::Command;
use quorate_config::nearest;

/// The commands, in the groups and the order in which `quorate -help` lists them.
pub(super) const GROUPS: [(&str, &str); 6] = [
    (
        "Run an agent",
        "agent setup preflight validate config reload leave reset",
    ),
    (
        "See how the cluster is doing",
        "status ui info members monitor rtt debug",
    ),
    (
        "Use the cluster",
        "kv catalog services maint lock watch event",
    ),
    (
        "Look after the cluster",
        "discover join force-leave snapshot operator",
    ),
    (
        "Secure the cluster",
        "secure-join acl login logout keyring keygen tls",
    ),
    ("About this program", "version completion man"),
];

/// Replaces clap's single list of commands with one list for each group.
pub(super) fn grouped(root: Command) -> Command {
    let mut lines = vec!["{about}\n\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{heading}:"));
        for name in names.split(' ') {
            let about = root.find_subcommand(name).and_then(Command::get_about);
            lines.extend(about.map(|about| format!("  {name:<12} {about}")));
        }
    }
    root.help_template(lines.join("\n") + "{after-help}")
}

/// The message for a word that is no subcommand of `above`.
pub(super) fn unknown(above: &Command, word: &str) -> String {
    let name = above.get_bin_name().unwrap_or_else(|| above.get_name());
    let names = above.get_subcommands().map(Command::get_name);
    let advice = nearest(word, names).map_or_else(
        || format!("`{name} -h` lists the commands"),
        |meant| format!("did you mean `{name} {meant}`?"),
    );
    format!("error: unrecognized subcommand '{word}'; {advice}")
}
