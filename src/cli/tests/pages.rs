//! Generates the tables of commands on the page about compatibility.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use clap::{Arg, Args as _, Command};

use super::run_alone;
use crate::cli::absent::ABSENT;
use crate::cli::connect::AgentOptions;

/// The files that test the commands. A command belongs to the first row that lists a prefix of its
/// name.
const TESTS: &[(&str, &[&str])] = &[
    ("src/cli/tests/autopilot.rs", &["operator autopilot"]),
    (
        "src/cli/tests/catalog.rs",
        &["catalog", "event", "watch", "kv export", "kv import"],
    ),
    ("src/cli/tests/discover.rs", &["discover"]),
    ("src/cli/tests/flags.rs", &["config", "operator usage"]),
    ("src/cli/tests/keys.rs", &["kv"]),
    (
        "src/cli/tests/membership.rs",
        &[
            "join",
            "members",
            "leave",
            "force-leave",
            "info",
            "operator raft list-peers",
        ],
    ),
    (
        "tests/agents/recovery/succession.rs",
        &["operator raft replace-cluster"],
    ),
    ("tests/agents/acl/limits.rs", &["operator limits"]),
    ("src/cli/tests/operator.rs", &["operator"]),
    ("src/cli/tests/shells.rs", &["completion", "man"]),
    ("src/cli/tests/usage.rs", &["keygen", "validate", "version"]),
    ("src/cli/tests/why.rs", &["reload"]),
    (
        "tests/agents/operating/commands.rs",
        &["services", "lock", "maint", "debug", "status"],
    ),
    ("tests/agents/acl/commands.rs", &["acl"]),
    ("tests/agents/operating/config_files.rs", &["agent"]),
    ("tests/agents/tls/files.rs", &["tls"]),
    ("tests/agents/enrol/consul.rs", &["login", "logout"]),
    ("tests/agents/enrol/tokens.rs", &["secure-join"]),
    ("tests/agents/recovery/snapshots.rs", &["snapshot"]),
    ("tests/agents/operating/telemetry.rs", &["monitor"]),
    ("tests/agents/operating/keyring.rs", &["keyring"]),
    ("tests/agents/serving/coordinates.rs", &["rtt"]),
];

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

fn flag(arg: &Arg) -> Option<String> {
    let name = arg
        .get_long()
        .map(str::to_owned)
        .or_else(|| arg.get_short().map(String::from));
    name.filter(|name| name != "help")
        .map(|name| format!("`-{name}`"))
}

#[tokio::test]
async fn compatibility_page_lists_all_commands_and_flags() {
    let root = crate::cli::command();
    let common = AgentOptions::augment_args(Command::new(""));
    let common: Vec<String> = common.get_arguments().filter_map(flag).collect();
    let mut page = format!(
        "\nEvery command that talks to an agent also has {}.\n\n\
         | command that works | flags | test |\n|---|---|---|\n",
        common.join(", ")
    );
    let mut limited = BTreeSet::new();
    let mut commands = leaves("", &root);
    commands.sort_by_key(|(name, _)| name.clone());
    for (name, command) in commands {
        let is_tested = |names: &[&str]| names.iter().any(|one| name.starts_with(one));
        let (test, _) = TESTS
            .iter()
            .find(|(_, names)| is_tested(names))
            .expect(&name);
        assert!(
            Path::new(env!("CARGO_MANIFEST_DIR")).join(test).exists(),
            "{test}"
        );
        let has_settings = matches!(name.as_str(), "agent" | "config explain");
        let mut flags = Vec::new();
        for arg in command.get_arguments() {
            let is_setting =
                has_settings && crate::config::settings::all().any(|it| it.flag == arg.get_long());
            let Some(flag) = flag(arg).filter(|_| !is_setting) else {
                continue;
            };
            // The ACL commands share their flags, and each hides those of the others.
            if name.starts_with("acl ") && arg.is_hide_set() && arg.get_help_heading().is_none() {
                continue;
            }
            if let Some(help) = arg.get_help().filter(|_| arg.is_hide_set()) {
                limited.insert(format!("| {flag} | {help} |\n"));
            }
            let shown = if arg.is_hide_set() {
                format!("({flag})")
            } else {
                flag.clone()
            };
            flags.extend((!common.contains(&flag)).then_some(shown));
        }
        flags.extend(has_settings.then(|| "and those of the settings below".to_owned()));
        writeln!(page, "| `{name}` | {} | `{test}` |", flags.join(", ")).unwrap();
    }
    page.push_str("\n| flag in brackets | verdict |\n|---|---|\n");
    page.extend(limited);
    page.push_str(&absent_table().await);
    page.push('\n');
    crate::config::tests::generated::check("commands.md", "the commands in src/cli", &page);
}

/// The table of absent commands. Each is run to check its answer.
async fn absent_table() -> String {
    let mut page = String::new();
    page.push_str("\n| absent command | what it answers, with exit code 127 |\n|---|---|\n");
    for (names, why) in ABSENT {
        writeln!(page, "| `{}` | {why} |", names.join("`, `")).unwrap();
        for name in *names {
            let ran = run_alone(&name.split(' ').collect::<Vec<_>>()).await;
            assert!(ran.code == 127 && ran.stderr.contains(why), "{ran:?}");
        }
    }
    page
}
