//! Runs `preflight` on a temporary copy of the planned folder, with the service's user and variables.

use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::Path;
use std::process::Output;

use quorate_agent::preflight::{Check, CheckResult, Outcome};
use serde::Deserialize;
use tempfile::{NamedTempFile, TempPath};
use tokio::process::Command;

use super::change::{Change, Kind, Owner};
use super::plan::Plan;
use super::{CONFIG_DIR, USER, VARIABLES, is_member, service};
use crate::cli::Out;
use crate::cli::process::command_as;

#[derive(Deserialize)]
struct Report {
    #[serde(rename = "Checks")]
    checks: Vec<CheckResult>,
}

/// Prints failures and warnings. With `waits`, a failure outside this machine is no error, because
/// the agent recovers from it by itself.
pub(super) async fn run(
    plan: &Plan,
    is_ready: bool,
    waits: bool,
    out: &mut Out,
) -> Result<(), String> {
    out.line("Trying the settings with `quorate preflight`...");
    out.lines(ignored_lines(&fs::read(VARIABLES).unwrap_or_default()));
    out.flush();
    let rows = check(plan, out)
        .await
        .map_err(|error| format!("cannot run preflight: {error}"))?;
    for row in &rows {
        let is_problem = matches!(row.outcome, Outcome::Failed | Outcome::Warning);
        // Files that the agent has not loaded are about to be loaded.
        if is_problem && row.check != Check::Loaded || row.check == Check::Address {
            out.line(row.to_string());
        }
    }
    let is_local = |row: &CheckResult| match row.check {
        Check::Settings | Check::Address | Check::DataDir | Check::File => true,
        Check::Secret => plan.next.secret.command.0.is_empty(),
        _ => false,
    };
    // A single peer may be restarting, and a member that is cut off has to be changeable.
    let has_passed = |row: &CheckResult| row.check == Check::Peer && row.outcome == Outcome::Passed;
    // But settings that they all refuse would take a ready agent out, and a new secret file any agent.
    let keeps_secret = plan.new_files().all(|file| file.kind != Kind::Secret);
    let excuses_peers =
        !is_ready && keeps_secret && is_member(&plan.next) || rows.iter().any(has_passed);
    // Preflight only warns an enrolled client of servers that its token does not fit.
    let replaces_token = is_ready && plan.new_files().any(|file| file.kind == Kind::Token);
    let counts = |row: &&CheckResult| match (row.check, row.outcome) {
        (Check::Peer, _) if excuses_peers => false,
        (Check::Peer, Outcome::Warning) => replaces_token,
        (_, outcome) => outcome == Outcome::Failed,
    };
    let failed = || rows.iter().filter(counts);
    if failed().any(is_local) {
        return Err("a check has failed".to_owned());
    }
    if failed().next().is_some() && !waits {
        return Err(
            "a check has failed; if its cause will pass, -wait starts the agent anyway".to_owned(),
        );
    }
    Ok(())
}

async fn check(plan: &Plan, out: &mut Out) -> io::Result<Vec<CheckResult>> {
    // Until the agent's user exists, any user without rights stands for it.
    let user = Owner::named(USER).unwrap_or(Owner::NOBODY);
    let copy = tempfile::Builder::new()
        .prefix("quorate-setup")
        .tempdir_in("/tmp")?;
    let mut words = vec!["preflight".to_owned(), "-format=json".to_owned()];
    words.extend(stage(plan, copy.path(), user)?);
    let staged = stage_program(plan)?;
    let program = staged.as_deref().unwrap_or(&plan.program);
    let output = if service::has_systemd() {
        run_as_service(program, &words, user).await?
    } else {
        let mut command = Command::from(command_as(program, user.uid, user.gid));
        command.args(words).kill_on_drop(true).output().await?
    };
    let text = String::from_utf8_lossy(&output.stdout);
    let text = text.replace(&copy.path().display().to_string(), CONFIG_DIR);
    let report: Report = serde_json::from_str(&text).map_err(|_no_report| {
        let errors = String::from_utf8_lossy(&output.stderr);
        io::Error::other(format!(
            "it ended with {}: {}",
            output.status,
            errors.trim()
        ))
    })?;
    // A `secret_command` says there why it has failed.
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        out.problem(line);
    }
    Ok(report.checks)
}

/// Copies a new program next to its place, because the agent's user may not reach it where it is now.
fn stage_program(plan: &Plan) -> io::Result<Option<TempPath>> {
    let Some(program) = plan.files().find(|file| file.kind == Kind::Program) else {
        return Ok(None);
    };
    let folder = program.path.ancestors().find(|folder| folder.is_dir());
    let mut staged = NamedTempFile::with_prefix_in(".quorate", folder.unwrap_or(&program.path))?;
    staged.write_all(&program.content)?;
    staged
        .as_file()
        .set_permissions(Permissions::from_mode(0o755))?;
    Ok(Some(staged.into_temp_path()))
}

/// Lets systemd run the program with the variables and groups of the agent's unit and its drop-ins.
async fn run_as_service(program: &Path, words: &[String], user: Owner) -> io::Result<Output> {
    // `--pipe` would need D-Bus, which a small system may lack.
    let [stdout, stderr] = [
        NamedTempFile::new_in("/run")?,
        NamedTempFile::new_in("/run")?,
    ];
    let mut properties = vec![
        "Type=oneshot".to_owned(),
        "DefaultDependencies=no".to_owned(),
        "AmbientCapabilities=CAP_NET_BIND_SERVICE".to_owned(),
        "SuccessExitStatus=1".to_owned(),
        format!("User={}", user.uid),
        format!("Group={}", user.gid),
        format!("StandardOutput=file:{}", stdout.path().display()),
        format!("StandardError=file:{}", stderr.path().display()),
    ];
    properties.extend(service::environment().await.map_err(io::Error::other)?);
    let mut command = Command::new("systemd-run");
    command.args(["--quiet", "--collect"]);
    command.args(
        properties
            .iter()
            .map(|property| format!("--property={property}")),
    );
    let mut output = command
        .arg(program)
        .args(words)
        .kill_on_drop(true)
        .output()
        .await?;
    output.stdout = fs::read(stdout.path())?;
    output.stderr.extend(fs::read(stderr.path())?);
    Ok(output)
}

/// systemd skips these lines of an environment file without a word.
pub(super) fn ignored_lines(variables: &[u8]) -> Vec<String> {
    let lines = variables.split(|byte| *byte == b'\n').zip(1..);
    let warning = |(line, number): (&[u8], usize)| {
        let what = match line.trim_ascii_start() {
            line if line.starts_with(b"export ") => "`export`",
            line if line.starts_with("\u{feff}".as_bytes()) => "a byte order mark",
            _ => return None,
        };
        Some(format!(
            "warning  systemd ignores line {number} of {VARIABLES}, because it begins with {what}"
        ))
    };
    lines.filter_map(warning).collect()
}

/// Fills `copy`, and returns the flags with which the agent reads it. The files that stay are links,
/// so that their own modes count.
fn stage(plan: &Plan, copy: &Path, user: Owner) -> io::Result<Vec<String>> {
    chown(copy, None, Some(user.gid))?;
    fs::set_permissions(copy, Permissions::from_mode(0o750))?;
    for entry in fs::read_dir(CONFIG_DIR).into_iter().flatten().flatten() {
        // systemd reads consul.env, and the agent's user need not.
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
