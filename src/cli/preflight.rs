//! `preflight`: prints what [`quorate_agent::preflight`] finds for an agent's flags.

use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use quorate_agent::preflight::{self, Check, CheckResult, Outcome};
use quorate_base::types::hide_secrets;
use quorate_config::{self as config, Config, Mode, Unchecked};
use serde_json::json;

use super::agent::check_query;
use super::format::{Format, print_json};
use super::{DONE, FAILED, Failure, World};

pub(super) const NAME: &str = "preflight";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Builds the command, which accepts all flags of `agent`.
pub(super) fn command() -> Command {
    Format::augment_args(config::command())
        .name(NAME)
        .about("Try the ports, permissions and secrets that an agent will need")
        .long_about(
            "Try the ports, permissions and secrets that an agent will need. Run it with the user, \
             flags and environment of `agent`. It joins nothing, and is safe beside a running \
             agent. Exits with 1 if a check fails.",
        )
        .after_help("Example:\n  quorate preflight -config-dir=/etc/consul.d")
}

pub(super) async fn run(matches: &ArgMatches, world: &mut World) -> Result<u8, Failure> {
    let is_json = Format::from_arg_matches(matches).is_ok_and(Format::is_json);
    let mut findings = Vec::new();
    let mut report = |mut finding: CheckResult| {
        finding.detail = hide_secrets(&finding.detail);
        finding.remedy = finding.remedy.as_deref().map(hide_secrets);
        if !is_json {
            world.out.line(finding.to_string());
            world.out.flush();
        }
        findings.push(finding);
    };
    if let Some(config) = load(matches, &mut report) {
        Box::pin(preflight::run(config, &mut report)).await;
    }
    let count = |outcome| {
        findings
            .iter()
            .filter(|finding| finding.outcome == outcome)
            .count()
    };
    let failed = count(Outcome::Failed);
    if is_json {
        let all = json!({"Version": VERSION, "Failed": failed, "Checks": findings});
        print_json(&all, world)?;
    } else {
        let (passed, unknown) = (count(Outcome::Passed), count(Outcome::Unknown));
        world.out.line(format!(
            "\nQuorate {VERSION}: {passed} passed, {failed} failed, {unknown} unknown"
        ));
    }
    Ok(if failed == 0 { DONE } else { FAILED })
}

fn load(matches: &ArgMatches, report: &mut impl FnMut(CheckResult)) -> Option<Config> {
    let loaded = Unchecked::from_matches(matches).and_then(|settings| {
        for path in &settings.paths {
            if let Some(finding) = preflight::unread_environment(path) {
                report(finding);
            }
        }
        match settings.missing_interface() {
            Some(missing) if missing.is_optional => {
                report(Check::Address.warning(missing.description));
            }
            // The agent would wait for the interface.
            Some(missing) => report(Check::Address.failed(missing.description)),
            None => {}
        }
        settings.check(check_query)
    });
    match loaded {
        Ok(loaded) => {
            report(Check::Settings.passed(role(&loaded.config)));
            for warning in loaded.warnings {
                report(Check::Settings.warning(warning));
            }
            Some(loaded.config)
        }
        Err(errors) => {
            for error in errors.iter() {
                report(Check::Settings.failed(error.to_string()));
            }
            None
        }
    }
}

fn role(config: &Config) -> String {
    let node = format!(
        "{} in the datacenter {}",
        config.node_name, config.datacenter
    );
    match config.mode {
        Mode::Client => format!("client {node}"),
        Mode::Server if config.bootstrap || config.dev || config.bootstrap_expect.is_some() => {
            format!("server {node}")
        }
        Mode::Server => {
            format!("server {node}; without bootstrap_expect, it only joins a cluster that exists")
        }
    }
}
