//! Runs `preflight` on a temporary copy of the planned folder, with the service's user and variables.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::process::Stdio;

use quorate_agent::is_member;
use quorate_agent::preflight::{Check, Outcome};
use serde::Deserialize;

use super::change::{Change, Kind, Owner};
use super::plan::Plan;
use super::{CONFIG_DIR, USER};
use crate::cli::World;
use crate::cli::preflight::Row;
use crate::cli::process::command_as;

#[derive(Deserialize)]
struct Report {
    #[serde(rename = "Checks")]
    checks: Vec<Row>,
}

/// Prints failures and warnings. With `waits`, a failure outside this machine is no error, because
/// the agent recovers from it by itself.
pub(super) async fn run(
    plan: &Plan,
    is_ready: bool,
    waits: bool,
    world: &mut World,
) -> Result<(), String> {
    world
        .out
        .line("Trying the settings with `quorate preflight`...");
    world.out.flush();
    let rows = check(plan)
        .await
        .map_err(|error| format!("cannot run preflight: {error}"))?;
    let has = |row: &Row, outcome: Outcome| row.outcome == outcome.as_str();
    // Files that the agent has not loaded are about to be loaded.
    for row in rows
        .iter()
        .filter(|row| row.check != Check::Loaded.as_str())
    {
        if has(row, Outcome::Failed)
            || has(row, Outcome::Warning)
            || row.check == Check::Address.as_str()
        {
            world.out.line(row.text());
        }
    }
    let mut local = vec![Check::Settings, Check::Address, Check::DataDir, Check::File];
    local.extend(
        plan.next
            .secret
            .command
            .0
            .is_empty()
            .then_some(Check::Secret),
    );
    // A single peer may be restarting, and a member that is cut off has to be changeable.
    let is_peer = |row: &Row| row.check == Check::Peer.as_str();
    // But settings that they all refuse would take a ready agent out, and a new secret file any agent.
    let keeps_secret = plan.new_files().all(|file| file.kind != Kind::Secret);
    let excuses_peers =
        !is_ready && keeps_secret && plan.next.data_dir.as_deref().is_some_and(is_member)
            || rows
                .iter()
                .any(|row| is_peer(row) && has(row, Outcome::Passed));
    // Preflight only warns an enrolled client of servers that its token does not fit.
    let replaces_token = is_ready && plan.new_files().any(|file| file.kind == Kind::Token);
    let is_failure = |row: &Row| {
        has(row, Outcome::Failed) || replaces_token && is_peer(row) && has(row, Outcome::Warning)
    };
    let counts = |row: &&Row| is_failure(row) && !(is_peer(row) && excuses_peers);
    let failed = || rows.iter().filter(counts);
    if failed().any(|row| local.iter().any(|check| row.check == check.as_str())) {
        return Err("a check has failed".to_owned());
    }
    if failed().next().is_some() && !waits {
        return Err(
            "a check has failed; if its cause will pass, -wait starts the agent anyway".to_owned(),
        );
    }
    Ok(())
}

async fn check(plan: &Plan) -> io::Result<Vec<Row>> {
    // Until the agent's user exists, any user without rights stands for it.
    let user = Owner::named(USER).or_else(|_| Owner::named("nobody"))?;
    let copy = tempfile::Builder::new()
        .prefix("quorate-setup")
        .tempdir_in("/tmp")?;
    let flags = stage(plan, copy.path(), user)?;
    let variables =
        fs::read_to_string(Path::new(CONFIG_DIR).join("consul.env")).unwrap_or_default();
    let mut command = tokio::process::Command::from(command_as(user.uid, user.gid));
    command
        .arg(std::env::current_exe()?)
        .args(["preflight", "-format=json"])
        .args(flags);
    command.envs(parse_variables(&variables));
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let output = child.wait_with_output().await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let text = text.replace(&copy.path().display().to_string(), CONFIG_DIR);
    let report: Report = serde_json::from_str(&text)
        .map_err(|_no_report| io::Error::other(format!("it ended with {}", output.status)))?;
    Ok(report.checks)
}

/// Fills `copy`, and returns the flags with which the agent reads it. The files that stay are links,
/// so that their own modes count.
fn stage(plan: &Plan, copy: &Path, user: Owner) -> io::Result<Vec<String>> {
    chown(copy, None, Some(user.gid))?;
    fs::set_permissions(copy, Permissions::from_mode(0o750))?;
    for entry in fs::read_dir(CONFIG_DIR).into_iter().flatten().flatten() {
        // This process passes on the variables of consul.env.
        if !plan.touches(&entry.path()) && entry.file_name() != "consul.env" {
            symlink(entry.path(), copy.join(entry.file_name()))?;
        }
    }
    let mut flags = vec![format!("-config-dir={}", copy.display())];
    for file in plan
        .files()
        .filter(|file| file.path.starts_with(CONFIG_DIR))
    {
        let path = copy.join(file.path.file_name().unwrap_or_default());
        file.write_to(&path, user)?;
        match file.kind {
            Kind::Secret => flags.push(format!("-secret-file={}", path.display())),
            Kind::Token => flags.push(format!("-join-token-file={}", path.display())),
            Kind::Program | Kind::Unit | Kind::Resolver | Kind::Settings => {}
        }
    }
    if plan
        .changes
        .iter()
        .any(|change| matches!(change, Change::DataDir(_)))
    {
        let data_dir = copy.join("data");
        fs::create_dir(&data_dir)?;
        chown(&data_dir, Some(user.uid), None)?;
        flags.push(format!("-data-dir={}", data_dir.display()));
    }
    Ok(flags)
}

/// Parses the lines `NAME=value` of a systemd environment file, where the value may be in quotes.
pub(super) fn parse_variables(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| {
        let (name, value) = line.split_once('=')?;
        let (name, value) = (name.trim(), value.trim());
        let unquoted = ['"', '\'']
            .into_iter()
            .find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
        let is_name = !name.is_empty()
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        is_name.then_some((name, unquoted.unwrap_or(value)))
    })
}
