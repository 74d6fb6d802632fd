//! Asks systemd about the agent's unit, and starts, reloads or restarts that unit.

use std::path::Path;

use quorate_agent::loaded_files;
use quorate_base::types::{Reason, short_list};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::change::Kind;
use super::plan::Plan;
use super::wait::{PATIENCE, POLL_INTERVAL};
use super::{VARIABLES, is_member};
use crate::cli::Out;

/// A reload applies these settings, but leaves the agent ready for now. Only a restart shows whether it
/// can still join.
const TRIED_BY_A_RESTART: [&str; 3] = ["retry_join", "start_join", "serf_lan_allowed_cidrs"];

pub(super) const NAME: &str = "quorate.service";
pub(super) const ENABLE: &str = "enable quorate.service, so that it starts at boot";

/// What systemd says about a unit.
#[derive(Debug, Default)]
pub(super) struct Unit {
    pub(super) id: String,
    pub(super) is_enabled: bool,
    /// Such as `active` or `activating`.
    pub(super) state: String,
    /// Whether the process has ended, and systemd is about to start it again.
    pub(super) is_between_starts: bool,
    /// Differs for each start.
    pub(super) invocation: String,
    /// The agent's last message to systemd.
    pub(super) status: String,
    /// Whether systemd still has an order for it, such as a start that waits for a dependency.
    pub(super) has_job: bool,
    pid: String,
}

pub(super) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

impl Unit {
    pub(super) async fn named(name: &str) -> Result<Self, String> {
        let shown = systemctl(&["show", name]).await?;
        let property = |name: &str| {
            let mut values = shown
                .lines()
                .filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
            values.next().unwrap_or_default().to_owned()
        };
        Ok(Self {
            id: property("Id"),
            is_enabled: property("UnitFileState") == "enabled",
            state: property("ActiveState"),
            is_between_starts: property("SubState").starts_with("auto-restart"),
            invocation: property("InvocationID"),
            status: property("StatusText"),
            has_job: !property("Job").is_empty(),
            pid: property("MainPID"),
        })
    }

    pub(super) fn is_running(&self) -> bool {
        ["active", "activating", "reloading"].contains(&self.state.as_str())
    }

    /// The code of the reason with which the agent's status begins.
    pub(super) fn code(&self) -> &str {
        self.status.split(':').next().unwrap_or_default()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_running() && self.code() == Reason::Ready.code()
    }

    /// Whether the process runs a file that has been replaced since, as by an interrupted upgrade.
    fn has_old_program(&self) -> bool {
        std::fs::read_link(format!("/proc/{}/exe", self.pid)).is_ok_and(|program| !program.exists())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Keep,
    Start,
    Reload,
    Restart,
}

impl Action {
    /// Compares with what the agent has loaded, so that a file which somebody else has changed
    /// counts too. The agent watches its token file by itself.
    pub(super) fn needed(plan: &Plan, unit: &Unit) -> Self {
        // An agent that still waits for its address may have read files that were corrected since.
        if !unit.is_running() || unit.state == "activating" {
            return Self::Start;
        }
        let changes = |kind| plan.new_files().any(|file| file.kind == kind);
        // Without the record of what the agent has loaded, only a restart is sure to apply the files.
        let Some(loaded) = plan.next.data_dir.as_deref().and_then(loaded_files) else {
            return Self::Restart;
        };
        // A member takes a rotated file while it runs.
        let cannot_take_secret = changes(Kind::Secret) && !is_member(&plan.next);
        if changes(Kind::Program)
            || changes(Kind::Unit)
            || cannot_take_secret
            || (plan.differences().iter())
                .any(|setting| !setting.is_reloaded || TRIED_BY_A_RESTART.contains(&setting.key))
            || loaded.needs_restart
            || unit.has_old_program()
        {
            Self::Restart
        } else if changes(Kind::Settings) || changes(Kind::Secret) || !loaded.changed().is_empty() {
            Self::Reload
        } else {
            Self::Keep
        }
    }

    pub(super) fn describe(self) -> Option<String> {
        let verb = match self {
            Self::Keep => return None,
            Self::Start => "start",
            Self::Reload => "reload",
            Self::Restart => "restart",
        };
        Some(format!("{verb} {NAME}"))
    }
}

/// Enables the unit, and carries out the action. Returns the invocation that a new process replaces.
pub(super) async fn apply(
    plan: &Plan,
    unit: &Unit,
    mut action: Action,
    out: &mut Out,
) -> Result<Option<String>, String> {
    let mut report = |change: String| out.line(format!("changed  {change}"));
    if plan.files().any(|file| file.kind == Kind::Unit) {
        systemctl(&["daemon-reload"]).await?;
    }
    if !unit.is_enabled {
        systemctl(&["enable", NAME]).await?;
        report(ENABLE.to_owned());
    }
    if action == Action::Reload && !reload(plan).await? {
        action = Action::Restart;
    }
    let mut replaced = None;
    if matches!(action, Action::Start | Action::Restart) {
        replaced = Some(restart().await?);
    }
    action.describe().into_iter().for_each(report);
    Ok(replaced)
}

/// Makes the agent read files that were put back. Returns the invocation that a new process replaces.
pub(super) async fn load_again(before: &Unit) -> Result<Option<String>, String> {
    let now = Unit::named(NAME).await?;
    let is_same_process = now.invocation == before.invocation && now.is_running() && !now.has_job;
    if is_same_process && systemctl(&["reload", NAME]).await.is_ok() {
        return Ok(None);
    }
    restart().await.map(Some)
}

/// Returns the invocation that the new process replaces.
async fn restart() -> Result<String, String> {
    let replaced = Unit::named(NAME).await?.invocation;
    // Otherwise this would hang while the agent waits for an address.
    systemctl(&["restart", "--no-block", NAME]).await?;
    Ok(replaced)
}

/// The properties with which another unit gets the variables and groups of the agent's.
pub(super) async fn environment() -> Result<Vec<String>, String> {
    let wanted = "--property=Environment,EnvironmentFiles,SupplementaryGroups";
    let shown = systemctl(&["show", wanted, NAME]).await?;
    let mut properties = Vec::new();
    // A unit that is not installed yet will read this one.
    if !shown.contains("EnvironmentFiles=/") {
        properties.push(format!("EnvironmentFile=-{VARIABLES}"));
    }
    for line in shown.lines().filter(|line| !line.ends_with('=')) {
        let file = line
            .strip_prefix("EnvironmentFiles=")
            .and_then(|file| file.rsplit_once(" (ignore_errors="));
        properties.push(match file {
            Some((path, "no)")) => format!("EnvironmentFile={path}"),
            Some((path, _)) => format!("EnvironmentFile=-{path}"),
            None => line.to_owned(),
        });
    }
    Ok(properties)
}

/// The names of the units in a state, such as `failed`.
pub(super) async fn units_in(state: &str) -> String {
    let listed = systemctl(&["list-units", "--plain", "--no-legend", "--state", state]).await;
    let listed = listed.unwrap_or_default();
    let names = listed
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    short_list(names)
}

/// Returns whether the reload has applied everything.
async fn reload(plan: &Plan) -> Result<bool, String> {
    // It also fails if a change needs a restart, which the agent's record tells apart.
    let _judged_below = systemctl(&["reload", NAME]).await;
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let loaded = plan.next.data_dir.as_deref().and_then(loaded_files);
        if let Some(loaded) = loaded.filter(|loaded| loaded.changed().is_empty()) {
            return Ok(!loaded.needs_restart);
        }
        sleep(POLL_INTERVAL).await;
    }
    // A restart with settings that the agent has just refused could leave the machine without one.
    Err("the agent has not accepted the new files, and keeps its former settings; `journalctl -u quorate` says why".to_owned())
}

pub(super) async fn systemctl(words: &[&str]) -> Result<String, String> {
    let failed = |why: &str| format!("`systemctl {}` has failed: {why}", words.join(" "));
    let output = Command::new("systemctl").args(words).output().await;
    let output = output.map_err(|error| failed(&error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
