//! Follows the started agent until it is ready, and shows why it waits.
//!
//! It reads the reason from the unit's status, which needs no token and no open API port.

use std::time::Duration;

use quorate_base::types::Reason;
use quorate_config::{ApiPlace, Config, Mode};
use quorate_http::{Access, Client, Token, WhyJson};
use tokio::time::{Instant, sleep, timeout};

use super::service::{NAME, Unit};
use crate::cli::{DONE, Failure, NOT_READY, World, why};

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

/// Returns the exit code. `replaced` is the invocation whose status is outdated.
pub(super) async fn until_settled(
    config: &Config,
    replaced: Option<&str>,
    waits: bool,
    world: &mut World,
) -> Result<u8, Failure> {
    let is_new_server = || {
        config.mode == Mode::Server
            && !config
                .data_dir
                .as_deref()
                .is_some_and(quorate_agent::is_member)
    };
    let mut began = Instant::now();
    let (mut last, mut polls) = (String::new(), 0);
    loop {
        world.out.flush();
        let unit = Unit::named(NAME).await.map_err(Failure::context("Error"))?;
        if replaced == Some(&unit.invocation) {
            // systemd ends the former process in bounded time.
            began = Instant::now();
            sleep(POLL_INTERVAL).await;
            continue;
        }
        if !unit.is_running() && unit.state != "deactivating" || unit.is_between_starts && !waits {
            return Err(Failure::new(format!(
                "Error: the agent has ended: {}\n`journalctl -u quorate` shows its log.",
                unit.status
            )));
        }
        let code = unit.status.split(':').next().unwrap_or_default();
        let reason = code.parse::<Reason>().ok();
        if reason == Some(Reason::Ready) {
            explain(config, &unit, world).await;
            return Ok(DONE);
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
            world.out.line(format!("waiting  {}", unit.status));
            world
                .out
                .line("This server is set up, and waits for the other servers.");
            return Ok(DONE);
        }
        if !waits && began.elapsed() >= PATIENCE {
            explain(config, &unit, world).await;
            world.out.line("The agent is not ready, and keeps trying. `systemctl status quorate` shows why it waits.");
            return Ok(NOT_READY);
        }
        if counts && waits {
            explain(config, &unit, world).await;
        } else if counts {
            world.out.line(format!("waiting  {}", unit.status));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prints the reason, and with an API that answers, also the advice and the warnings.
async fn explain(config: &Config, unit: &Unit, world: &mut World) {
    let report = timeout(PATIENCE, ask(config)).await.ok().flatten();
    match report.filter(|report| !report.line.is_empty()) {
        Some(report) => world.out.lines(why::advice(&report)),
        None => world.out.line(&unit.status),
    }
}

async fn ask(config: &Config) -> Option<WhyJson> {
    let port = config.api_ports().into_iter().find(|port| !port.is_tls)?;
    let address = match port.place {
        ApiPlace::Tcp(addr) if addr.ip().is_unspecified() => format!("localhost:{}", addr.port()),
        ApiPlace::Tcp(addr) => addr.to_string(),
        ApiPlace::Socket(path) => format!("unix://{}", path.display()),
    };
    let token = std::fs::read_to_string(config.data_dir.as_ref()?.join("agent-recovery-token"));
    let access = Access {
        address: Some(address),
        token: token.ok().map(|token| Token::new(token.trim().to_owned())),
        ..Access::default()
    };
    let answer = Client::with(access)
        .ok()?
        .get("/v1/agent/why", "", &[])
        .await;
    answer.ok()?.json().ok()
}
