//! Follows the started agent until it is ready, and shows why it waits.
//!
//! It reads the reason from the unit's status, which needs no token and no open API port.

use std::time::Duration;

use quorate_base::types::{Reason, short_list};
use quorate_config::{Config, Mode};
use quorate_http::WhyJson;
use tokio::time::{Instant, sleep, timeout};

use super::service::{NAME, Unit, units_in};
use super::{is_member, local_api};
use crate::cli::{Failure, Out, why};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a healthy agent may need. A new server gets its vote after 10 s.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// A reason counts once it has lasted for this many polls. A normal start passes through several.
const POLLS_TO_COUNT: u32 = 6;

/// Why the first servers of a cluster wait until the others are set up.
const LACKS_PEERS: [Reason; 5] = [
    Reason::NoSources,
    Reason::OnlySelf,
    Reason::PeersUnreachable,
    Reason::WaitingForServers,
    Reason::WaitingUnknownPeers,
];

pub(super) enum Outcome {
    Done,
    /// The agent is ready, but the catalog lacks a service of its files.
    Unregistered,
    NotReady,
}

/// `replaced` is the invocation whose status is outdated.
pub(super) async fn until_settled(
    config: &Config,
    replaced: Option<&str>,
    waits: bool,
    out: &mut Out,
) -> Result<Outcome, Failure> {
    if let Some(replaced) = replaced
        && !until_started(replaced, waits, out).await?
    {
        return Ok(Outcome::NotReady);
    }
    until_ready(config, waits, out).await
}

/// Returns whether systemd has started a new process in time.
async fn until_started(replaced: &str, waits: bool, out: &mut Out) -> Result<bool, Failure> {
    let (mut began, mut polls) = (Instant::now(), 0);
    loop {
        out.flush();
        let unit = Unit::named(NAME).await.map_err(Failure::context("Error"))?;
        if ![replaced, ""].contains(&unit.invocation.as_str()) {
            return Ok(true);
        } else if unit.state == "deactivating" {
            // systemd ends the former process in bounded time.
            (began, polls) = (Instant::now(), 0);
        } else if !unit.has_job {
            return Err(Failure::new(format!(
                "Error: systemd has not started the agent, because a unit that it needs has failed. \
                 Failed units: {}\n`journalctl -u quorate` shows its log.",
                units_in("failed").await
            )));
        }
        polls += 1;
        if polls == POLLS_TO_COUNT {
            let units = units_in("activating").await;
            out.line(format!(
                "waiting  systemd starts other units first: {units}"
            ));
        }
        if !waits && began.elapsed() >= PATIENCE {
            out.line(
                "The agent has not started yet. `systemctl list-jobs` shows what it waits for.",
            );
            return Ok(false);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn until_ready(config: &Config, waits: bool, out: &mut Out) -> Result<Outcome, Failure> {
    let is_new_server = || config.mode == Mode::Server && !is_member(config);
    let began = Instant::now();
    let (mut last, mut polls) = (String::new(), 0);
    loop {
        out.flush();
        let unit = Unit::named(NAME).await.map_err(Failure::context("Error"))?;
        if !unit.is_running() && unit.state != "deactivating" || unit.is_between_starts && !waits {
            return Err(Failure::new(format!(
                "Error: the agent has ended: {}\n`journalctl -u quorate` shows its log.",
                unit.status
            )));
        }
        let code = unit.code();
        let reason = code.parse::<Reason>().ok();
        if reason == Some(Reason::Ready) {
            return Ok(until_registered(config, &unit, out).await);
        }
        // An agent that is started again and again has no status in between.
        if !code.is_empty() && code != last {
            (last, polls) = (code.to_owned(), 0);
        }
        polls += u32::from(!code.is_empty());
        let counts = polls == POLLS_TO_COUNT && !code.is_empty();
        if counts
            && !waits
            && reason.is_some_and(|reason| LACKS_PEERS.contains(&reason))
            && is_new_server()
        {
            out.line(format!("waiting  {}", unit.status));
            out.line("This server is set up, and waits for the other servers.");
            return Ok(Outcome::Done);
        }
        if !waits && began.elapsed() >= PATIENCE {
            explain(config, &unit, out).await;
            out.line("The agent is not ready. `systemctl status quorate` shows why it waits.");
            return Ok(Outcome::NotReady);
        }
        if counts && waits {
            explain(config, &unit, out).await;
        } else if counts {
            out.line(format!("waiting  {}", unit.status));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the catalog has the services of the files. The agent repeats a refused write, so a
/// grant from a moment ago counts too.
async fn until_registered(config: &Config, unit: &Unit, out: &mut Out) -> Outcome {
    let mut missing = Vec::new();
    let registered = async {
        for polls in 1.. {
            missing = ask(config)
                .await
                .map_or_default(|report| report.unregistered);
            if missing.is_empty() {
                break;
            } else if polls == POLLS_TO_COUNT {
                let names = short_list(&missing);
                out.line(format!("waiting  the catalog lacks {names}"));
                out.flush();
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let _judged_below = timeout(PATIENCE, registered).await;
    explain(config, unit, out).await;
    if missing.is_empty() {
        return Outcome::Done;
    }
    out.line(format!(
        "The servers have not accepted these services: {}. The agent keeps trying.",
        short_list(&missing)
    ));
    Outcome::Unregistered
}

/// Prints the reason, and with an API that answers, also the advice and the warnings.
async fn explain(config: &Config, unit: &Unit, out: &mut Out) {
    let report = timeout(PATIENCE, ask(config)).await.ok().flatten();
    match report.filter(|report| !report.line.is_empty()) {
        Some(report) => out.lines(why::advice(&report)),
        None => out.line(&unit.status),
    }
}

async fn ask(config: &Config) -> Option<WhyJson> {
    let client = local_api::client(config)?;
    client.get_json("/v1/agent/why", &[]).await.ok()
}
