//! `setup`: makes an agent's flags last, as a systemd service (ADR 70).
//!
//! ```text
//! flags and files --> plan --> guards --> preflight --> changes --> reload or restart --> wait
//!                     +------ change nothing ------+
//! ```

mod change;
mod guards;
mod plan;
mod preflight;
mod service;
#[cfg(test)]
mod tests;
mod wait;

use std::path::Path;

use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use quorate_config::CommandLine;

use super::process::Interrupt;
use super::{DONE, FAILED, Failure, NOT_READY, World};
use plan::Plan;
use service::{Action, Unit};

pub(super) const NAME: &str = "setup";

/// The user and the paths are those of the Debian package, and of HashiCorp's.
const USER: &str = "consul";
const CONFIG_DIR: &str = "/etc/consul.d";

#[derive(Debug, Clone, Copy, clap::Args)]
#[command(next_help_heading = "Options")]
struct Options {
    /// Go on until the agent is ready, also after a failed check that may pass later
    #[arg(long)]
    wait: bool,

    /// Show the changes, and make none
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
}

/// Builds the command, which accepts all flags of `agent`.
pub(super) fn command() -> Command {
    Options::augment_args(quorate_config::command())
        .name(NAME)
        .about("Install an agent with these flags as a service, and start it")
        .long_about(
            "Install an agent with these flags as a systemd service, and start it. The flags are \
             written to a file in /etc/consul.d, and the files that they name are copied there. \
             Each run states all flags, and changes only what differs.\n\nExits with 0 if the agent \
             is ready, or is a server that only waits for its peers; with 2 if it is installed but \
             not ready; and with 1 after an error.",
        )
        .after_help(
            "Examples, as root:\n  quorate setup -server -bootstrap-expect=3 -retry-join=servers.example.org \
             -secret-file=cluster.secret\n  quorate setup -retry-join=servers.example.org \
             -join-token-file=web.token",
        )
}

pub(super) async fn run(matches: &ArgMatches, world: &mut World) -> Result<u8, Failure> {
    let options = Options::from_arg_matches(matches).map_err(Failure::context("Error"))?;
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::new(
            "Error: setup installs a service, so run it with sudo",
        ));
    }
    let mut interrupt = Interrupt::listen()?;
    tokio::select! {
        ended = Box::pin(set_up(matches, options, world)) => ended,
        // Dropping the work removes its temporary copies of the secret files.
        () = interrupt.received() => Ok(FAILED),
    }
}

async fn set_up(matches: &ArgMatches, options: Options, world: &mut World) -> Result<u8, Failure> {
    let refused = |why: String| Failure::new(format!("Error: {why}\nNothing changed."));
    let has_systemd = service::has_systemd();
    if has_systemd {
        guards::no_consul(&Unit::named("consul.service").await.map_err(refused)?)
            .map_err(refused)?;
    }
    let plan = Plan::new(
        CommandLine::from_matches(matches),
        Path::new("/"),
        &mut world.stdin,
    );
    let plan = plan.map_err(refused)?;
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
        preflight::run(&plan, options.wait, world)
            .await
            .map_err(refused)?;
    }
    world.out.lines(plan.changed_settings());
    if options.dry_run {
        show(&plan, has_systemd.then_some((&unit, action)), world);
        return Ok(DONE);
    }
    for change in &plan.changes {
        let failed = |why| Failure::new(format!("Error: cannot {}: {why}", change.describe()));
        change.apply().map_err(failed)?;
        world.out.line(format!("changed  {}", change.describe()));
    }
    if !has_systemd {
        return Ok(without_systemd(&plan, world));
    }
    let replaced = service::apply(&plan, &unit, action, world).await;
    let replaced = replaced.map_err(Failure::context("Error"))?;
    if plan.changes.is_empty() && action == Action::Keep && unit.is_enabled {
        world.out.line("Nothing changed.");
    }
    wait::until_settled(&plan.next, replaced.as_deref(), options.wait, world).await
}

fn show(plan: &Plan, service: Option<(&Unit, Action)>, world: &mut World) {
    let mut steps: Vec<String> = plan.changes.iter().map(change::Change::describe).collect();
    if let Some((unit, action)) = service {
        steps.extend((!unit.is_enabled).then(|| service::ENABLE.to_owned()));
        steps.extend(action.describe());
    }
    for step in &steps {
        world.out.line(format!("would    {step}"));
    }
    world.out.line(if steps.is_empty() {
        "Nothing would change."
    } else {
        "This was a dry run."
    });
}

fn without_systemd(plan: &Plan, world: &mut World) -> u8 {
    if plan.changes.is_empty() {
        world.out.line("Nothing changed.");
    }
    world.out.line(format!(
        "systemd does not run here, so no agent was started. Let your service manager run this \
         command as the user {USER}, and restart it after a change:\n  {} agent -config-dir={CONFIG_DIR}",
        plan.program.display()
    ));
    NOT_READY
}
