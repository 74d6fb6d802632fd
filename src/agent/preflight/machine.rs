//! Checks this machine's ports and the data directory.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::SocketAddr;

use quorate_autojoin::why::loopback_warning;
use quorate_base::datadir::DataDir;
use quorate_base::host::{Real, is_caused_by};
use quorate_base::types::chain;
use quorate_config::{ApiPlace, Config};
use quorate_directory::Directory;
use quorate_formation::address::{self, Cards as _};
use quorate_formation::join::Sources;
use quorate_formation::join::lookup::Lookup;
use quorate_gossip::GossipError;
use quorate_health::warnings::mistakes::risks::volatile_data;
use tokio::time::timeout;

use super::sources::Found;
use super::{Check, CheckResult, Outcome, PATIENCE, Subject};
use crate::error::AgentError;
use crate::lifecycle::start::check_addresses;
use crate::listeners::dns;
use crate::settings::changed_files;

/// Picks the address if no setting names it, and returns the reason for the choice.
pub(super) async fn pick_address(
    config: &mut Config,
    sources: &Sources,
    directory: &Directory,
) -> Result<Option<&'static str>, CheckResult> {
    if !config.picks_address {
        return Ok(None);
    }
    let machine = address::machine(config, sources, &Real.interfaces());
    let lookup = Lookup::new(directory.clone(), config.mode, config.ports.serf_lan);
    let choosing = timeout(PATIENCE, address::choose(&machine, sources, &lookup, &Real));
    let chosen = match choosing.await {
        Ok(chosen) => chosen,
        Err(_silent) => machine.choose(&[]),
    };
    // With join sources, the agent would wait until they or the routes decide.
    let outcome = if machine.has_join_sources {
        Outcome::Unknown
    } else {
        Outcome::Failed
    };
    let choice = chosen.map_err(|why| Check::Address.found(outcome, why))?;
    config.advertise_addr = choice.ip;
    Ok(Some(choice.reason))
}

pub(super) async fn check(
    subject: &Subject,
    picked: Result<Option<&'static str>, CheckResult>,
    found: impl Future<Output = Found>,
) -> Vec<CheckResult> {
    let own = subject.config.advertise_addr;
    let mut address = match picked {
        Ok(None) => ports(subject, &own.to_string()).await,
        Ok(Some(reason)) => ports(subject, &format!("{own}, because {reason}")).await,
        Err(undecided) => match ports(subject, "").await {
            failed if failed.outcome == Outcome::Failed => failed,
            _ => undecided,
        },
    };
    // Only then does this finding have to wait for the lookups.
    if own.is_loopback() {
        address = on_loopback(subject, &found.await.others).unwrap_or(address);
    }
    let mut findings = vec![address, data_dir(subject)];
    findings.extend(unloaded_files(subject));
    findings
}

fn unloaded_files(subject: &Subject) -> Option<CheckResult> {
    let dir = subject.config.data_dir.as_deref();
    let loaded = changed_files::loaded_files(dir.filter(|_| subject.is_running())?)?;
    let warning = changed_files::warning(&loaded.changed())?;
    Some(Check::Loaded.of_warning(Outcome::Warning, warning))
}

/// Fails a loopback address if one of `peers` is on another machine.
pub(super) fn on_loopback(subject: &Subject, peers: &BTreeSet<SocketAddr>) -> Option<CheckResult> {
    let own = subject.config.advertise_addr;
    let warning = loopback_warning("this agent", own, peers.iter().copied(), || {
        subject.host.addresses()
    })?;
    Some(Check::Address.of_warning(Outcome::Failed, warning))
}

async fn ports(subject: &Subject, advertised: &str) -> CheckResult {
    match bind_ports(subject).await {
        Ok(()) => Check::Address.passed(format!("advertises {advertised}; its ports are free")),
        Err(error) if is_caused_by(&error, &[ErrorKind::AddrInUse]) && subject.is_running() => {
            Check::Address.passed(format!("advertises {advertised}; the agent is running"))
        }
        // The service manager may give the agent a capability that this process lacks.
        Err(error) if is_caused_by(&error, &[ErrorKind::PermissionDenied]) => {
            Check::Address.unknown(chain(&error))
        }
        Err(error) => Check::Address.failed(chain(&error)),
    }
}

/// Opens each port and closes it at once. Unix sockets are tried with the other files.
async fn bind_ports(subject: &Subject) -> Result<(), AgentError> {
    let Subject { config, host, .. } = subject;
    check_addresses(&**host, config)?;
    let addr = config.gossip_bind();
    host.datagrams(addr).map_err(|source| GossipError::Bind {
        protocol: "UDP",
        addr,
        source,
    })?;
    for port in config.api_ports() {
        if let ApiPlace::Tcp(addr) = port.place
            && let Err(error) = host.listen(addr)
        {
            return Err(AgentError::listen_for_api(addr, port.is_tls, error));
        }
    }
    dns::open(config, &quorate_dns::Handover::default()).await?;
    Ok(())
}

fn data_dir(subject: &Subject) -> CheckResult {
    let Some(dir) = &subject.config.data_dir else {
        return Check::DataDir.skipped("the agent keeps its data in memory");
    };
    let mut tried = DataDir::try_writing(dir);
    if subject.is_server() {
        tried = tried.and_then(|()| DataDir::check_not_consul(dir));
    }
    let uid = nix::unistd::geteuid();
    let user = nix::unistd::User::from_uid(uid).ok().flatten();
    let user = user.map_or_else(|| format!("the user {uid}"), |user| user.name);
    let volatile = volatile_data(dir).filter(|_| subject.is_server());
    match tried {
        Ok(()) if let Some(risk) = volatile => Check::DataDir.of_warning(Outcome::Warning, risk),
        Ok(()) => Check::DataDir.passed(format!("{user} can write to {}", dir.display())),
        Err(error) => Check::DataDir.failed(chain(&error)),
    }
}
