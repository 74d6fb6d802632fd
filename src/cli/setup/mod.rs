//! `setup`: makes an agent's flags last, as a systemd service (ADR 70).
//!
//! ```text
//! flags and files --> plan --> guards --> preflight --> changes --> reload or restart --> wait
//!                     +------ change nothing ------+    +-- undone if it is no longer ready --+
//! ```

mod change;
mod essentials;
mod guards;
mod local_api;
mod plan;
mod preflight;
mod remove;
mod resolver;
mod service;
#[cfg(test)]
mod tests;
mod undo;
mod wait;

use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use quorate_config::{CommandLine, Config, Mode};
use quorate_http::AutopilotStateJson;

use super::process::Interrupt;
use super::secrets::ask_for_join_token;
use super::{DONE, FAILED, Failure, NOT_READY, Out, World};
use change::Change;
use essentials::Essentials;
use plan::Plan;
use service::{Action, Unit};
use wait::Outcome;

pub(super) const NAME: &str = "setup";

/// The user and the paths are those of the Debian package, and of HashiCorp's.
const USER: &str = "consul";
const CONFIG_DIR: &str = "/etc/consul.d";
const VARIABLES: &str = "/etc/consul.d/consul.env";
/// The agent's flags that `-h` shows. `--help` has all.
const USUAL_FLAGS: &str = "server bootstrap-expect retry-join secret-file join-token-file ca-digest datacenter node bind ui config-file hcl";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
struct Options {
    /// Go on until the agent is ready, also after a failed check that may pass later
    #[arg(long)]
    wait: bool,

    /// Show the changes, and make none
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    /// Let this machine's programs resolve the cluster's names, through systemd-resolved
    #[arg(long)]
    resolver: bool,

    /// Allow a new server without TLS, gossip encryption or default deny
    #[arg(long)]
    insecure: bool,

    /// Leave the cluster, disable the service, and delete its settings, credentials and data
    #[arg(long, conflicts_with_all = ["wait", "resolver", "insecure"])]
    remove: bool,

    /// Allow the end of this protection, store, rule or data; the refusal gives the name
    #[arg(long, value_name = "NAME")]
    drop: Vec<String>,
}

/// Builds the command, which accepts all flags of `agent`.
pub(super) fn command() -> Command {
    let agent = quorate_config::command().mut_args(|flag| {
        let is_usual = USUAL_FLAGS
            .split(' ')
            .any(|name| flag.get_long() == Some(name));
        flag.hide_short_help(!is_usual)
    });
    Options::augment_args(agent)
        .name(NAME)
        .about("Install an agent with these flags as a service, and start it")
        .long_about(
            "Install an agent with these flags as a systemd service, and start it. The flags are \
             written to a file in /etc/consul.d, and the files that they name are copied there. \
             Each run states all flags, and changes only what differs. With -join-token-file=-, the token comes \
             from standard input, and at a terminal the command asks for it.\n\nExits with 0 if the agent \
             is ready, or is a server that only waits for its peers; with 2 if it is installed but \
             not ready, or lacks a service in the catalog; and with 1 after an error. If an agent was \
             ready and no longer is, it gets its previous files back.",
        )
        .after_help(
            "Examples, as root:\n  quorate setup -server -bootstrap-expect=3 -retry-join=servers.example.org \
             -secret-file=cluster.secret\n  quorate setup -retry-join=servers.example.org \
             -join-token-file=web.token",
        )
}

/// The data directory that the files of this machine's service name.
pub(super) fn data_dir() -> Option<PathBuf> {
    let installed = CommandLine::of_paths(vec![CONFIG_DIR.into()]);
    plan::load(&installed).ok()?.data_dir
}

pub(super) async fn run(matches: &ArgMatches, world: &mut World) -> Result<u8, Failure> {
    let options = Options::from_arg_matches(matches).map_err(Failure::context("Error"))?;
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::new(
            "Error: setup installs a service, so run it with sudo",
        ));
    }
    if CommandLine::from_matches(matches).flag("secure_join.token_file") == Some("-") {
        ask_for_join_token(world)?;
    }
    let mut interrupt = Interrupt::listen()?;
    tokio::select! {
        ended = Box::pin(set_up(matches, &options, world)) => ended,
        // Dropping the work removes its temporary copies of the secret files.
        () = interrupt.received() => Ok(FAILED),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes it")]
fn refused(why: String) -> Failure {
    Failure::new(format!("Error: {why}\nNothing changed."))
}

async fn set_up(matches: &ArgMatches, options: &Options, world: &mut World) -> Result<u8, Failure> {
    let World { out, stdin, .. } = world;
    let has_systemd = service::has_systemd();
    if has_systemd {
        guards::no_consul(&Unit::named("consul.service").await.map_err(refused)?)
            .map_err(refused)?;
    }
    let given = CommandLine::from_matches(matches);
    if options.remove {
        if !given.paths.is_empty() || !given.to_hcl().trim().is_empty() {
            return Err(refused(
                "-remove takes none of the agent's flags".to_owned(),
            ));
        }
        return remove::run(options, out).await;
    }
    let plan = Plan::new(given, options, Path::new("/"), stdin).map_err(refused)?;
    if !options.insecure {
        Essentials::of(&plan.next)
            .check_protected()
            .map_err(refused)?;
    }
    let unit = if has_systemd {
        Unit::named(service::NAME).await.map_err(refused)?
    } else {
        Unit::default()
    };
    if let Some(current) = plan.current.as_ref().filter(|_| unit.is_running()) {
        guards::free_ports(current, &plan.next).map_err(refused)?;
    }
    let action = Action::needed(&plan, &unit);
    if !plan.changes.is_empty() || action != Action::Keep {
        preflight::run(&plan, unit.is_ready(), options.wait, out)
            .await
            .map_err(refused)?;
    }
    out.lines(plan.changed_settings());
    if options.dry_run {
        show(&plan, has_systemd.then_some((&unit, action)), out);
        return Ok(DONE);
    }
    if !has_systemd {
        apply(&plan.changes, out)?;
        return Ok(without_systemd(&plan, out));
    }
    install_or_undo(&plan, &unit, action, options.wait, out).await
}

async fn install_or_undo(
    plan: &Plan,
    unit: &Unit,
    action: Action,
    waits: bool,
    out: &mut Out,
) -> Result<u8, Failure> {
    let undo = undo::changes(plan, Path::new(CONFIG_DIR));
    let outcome = install(plan, unit, action, waits, out).await;
    let has_failed = matches!(outcome, Ok(Outcome::NotReady) | Err(_));
    let goes_back = has_failed && unit.is_ready() && !undo.is_empty();
    if let Some(current) = plan.current.as_ref().filter(|_| goes_back) {
        if let Err(failure) = outcome {
            out.line(failure.text);
        }
        return go_back(&undo, current, unit, out).await;
    }
    let outcome = outcome?;
    // The route comes last, so that it still leads to the agent after a change that was undone.
    if let Some(route) = &plan.route {
        apply(plan.changes.iter().filter(|change| is_route(change)), out)?;
        let now = Unit::named(service::NAME).await;
        route
            .start(plan, now.is_ok_and(|now| now.is_ready()), out)
            .await;
    }
    Ok(match outcome {
        Outcome::Done => DONE,
        Outcome::Unregistered | Outcome::NotReady => NOT_READY,
    })
}

/// Whether the data directory of these settings belongs to a member of a cluster.
fn is_member(config: &Config) -> bool {
    let data_dir = config.data_dir.as_deref();
    data_dir.is_some_and(quorate_cluster::membership::cluster_id::is_member)
}

fn is_route(change: &Change) -> bool {
    change.file() == Some(Path::new(resolver::PATH))
}

fn apply<'a>(changes: impl IntoIterator<Item = &'a Change>, out: &mut Out) -> Result<(), Failure> {
    for change in changes {
        let failed = |why| Failure::new(format!("Error: cannot {}: {why}", change.describe()));
        change.apply().map_err(failed)?;
        out.line(format!("changed  {}", change.describe()));
    }
    Ok(())
}

async fn install(
    plan: &Plan,
    unit: &Unit,
    action: Action,
    waits: bool,
    out: &mut Out,
) -> Result<Outcome, Failure> {
    apply(plan.changes.iter().filter(|change| !is_route(change)), out)?;
    if action == Action::Restart && unit.is_ready() && is_needed_for_quorum(&plan.next).await {
        out.line("warning  no server may fail, so the cluster has no leader during this restart");
    }
    let replaced = service::apply(plan, unit, action, out).await;
    let replaced = replaced.map_err(Failure::context("Error"))?;
    if plan.changes.is_empty() && action == Action::Keep && unit.is_enabled {
        out.line("Nothing changed.");
    }
    wait::until_settled(&plan.next, replaced.as_deref(), waits, out).await
}

async fn is_needed_for_quorum(config: &Config) -> bool {
    let Some(client) = local_api::client(config).filter(|_| config.mode == Mode::Server) else {
        return false;
    };
    let state = client.get_json("/v1/operator/autopilot/state", &[]).await;
    state.is_ok_and(|state: AutopilotStateJson| state.failure_tolerance == 0)
}

/// Runs the agent with its previous files again. `before` is the unit as it was with them.
async fn go_back(
    undo: &[Change],
    previous: &Config,
    before: &Unit,
    out: &mut Out,
) -> Result<u8, Failure> {
    out.line("The agent was ready before, so it gets its previous files back.");
    let needed = undo.iter().filter(|change| change.is_needed());
    apply(needed, out)?;
    let replaced = service::load_again(before).await;
    let replaced = replaced.map_err(Failure::context("Error"))?;
    let state = match wait::until_settled(previous, replaced.as_deref(), false, out).await? {
        Outcome::Done | Outcome::Unregistered => "is ready again",
        Outcome::NotReady => "is not ready with them either",
    };
    Err(Failure::new(format!(
        "Error: the new settings have failed. The previous files are back, and the agent {state}. \
         If the settings only work once other machines have them too, add -wait"
    )))
}

fn show(plan: &Plan, service: Option<(&Unit, Action)>, out: &mut Out) {
    let mut steps: Vec<String> = plan.changes.iter().map(Change::describe).collect();
    if let Some((unit, action)) = service {
        steps.extend((!unit.is_enabled).then(|| service::ENABLE.to_owned()));
        steps.extend(action.describe());
    }
    for step in &steps {
        out.line(format!("would    {step}"));
    }
    out.line(if steps.is_empty() {
        "Nothing would change."
    } else {
        "This was a dry run."
    });
}

fn without_systemd(plan: &Plan, out: &mut Out) -> u8 {
    if plan.changes.is_empty() {
        out.line("Nothing changed.");
    }
    out.line(format!(
        "systemd does not run here, so no agent was started. Let your service manager run this \
         command as the user {USER}, and restart it after a change:\n  {} agent -config-dir={CONFIG_DIR}",
        plan.program.display()
    ));
    NOT_READY
}
