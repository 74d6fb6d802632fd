//! What `setup` refuses, because a slip in its flags would cost a cluster its data or its protection.

use quorate_agent::is_member;
use quorate_base::tls::{ClusterSecret, Stage};
use quorate_config::{AgentConfig, Mode};

use super::change::{File, Kind};
use super::plan::read_secret;
use super::service::Unit;

/// In the package, `consul.service` is only another name of Quorate's unit.
pub(super) fn no_consul(unit: &Unit) -> Result<(), String> {
    if unit.id == "consul.service" && (unit.is_running() || unit.is_enabled) {
        return Err(
            "consul.service is running or enabled, and uses the same files and ports. To keep \
                    its cluster's data, follow the manual's page on migration; otherwise run \
                    `systemctl disable --now consul` first"
                .to_owned(),
        );
    }
    Ok(())
}

/// Refuses settings that would take the machine out of its cluster. `files` are about to be installed.
pub(super) fn same_cluster(
    current: Option<&AgentConfig>,
    next: &AgentConfig,
    files: &[File],
) -> Result<(), String> {
    let secret = files.iter().find(|file| file.kind == Kind::Secret);
    same_secret(current, next, secret)?;
    let Some(current) = current else {
        return Ok(());
    };
    let Some(data_dir) = current.data_dir.as_deref().filter(|dir| is_member(dir)) else {
        return Ok(());
    };
    let is_secured =
        |config: &AgentConfig| config.secret.is_set() || config.enrolment.proof_kind().is_some();
    let rules = [
        (
            current.mode == Mode::Server && next.mode != Mode::Server,
            "lacks -server",
        ),
        (current.data_dir != next.data_dir, "has another -data-dir"),
        (
            current.datacenter != next.datacenter,
            "has another -datacenter",
        ),
        (
            is_secured(current) && !is_secured(next),
            "lacks its -secret-file, -join-token-file or -ca-digest",
        ),
    ];
    rules.into_iter().find(|(is_broken, _)| *is_broken).map_or(Ok(()), |(_, what)| {
        Err(format!(
            "this machine is a member of a cluster, and the command {what}. Each run has to state all \
             flags. To start afresh instead, stop the agent, and move {} aside",
            data_dir.display()
        ))
    })
}

/// Only the next step of a rotation may replace a secret file. An earlier one would bring back
/// credentials that were dropped, perhaps because they were stolen.
fn same_secret(
    current: Option<&AgentConfig>,
    next: &AgentConfig,
    given: Option<&File>,
) -> Result<(), String> {
    let new = match given {
        Some(file) => ClusterSecret::parse(&file.content).ok(),
        None => next
            .secret
            .file
            .as_deref()
            .and_then(|path| read_secret(path).ok()),
    };
    let Some(new) = new.map(|secret| secret.stage()) else {
        return Ok(());
    };
    let in_use = current.and_then(|current| current.secret.file.as_deref());
    for path in in_use
        .into_iter()
        .chain(given.map(|file| file.path.as_path()))
    {
        if read_secret(path).is_ok_and(|old| old.stage() != new && !follows(&old.stage(), &new)) {
            return Err(format!(
                "the given secret file is neither the same as {0} nor the next step of its rotation. \
                 If your copy is outdated, use -secret-file={0}. If that file belongs to another \
                 cluster, stop the agent, and move the file and the data directory aside",
                path.display()
            ));
        }
    }
    Ok(())
}

fn follows(old: &Stage, new: &Stage) -> bool {
    let steps = (old.step.as_str(), new.step.as_str());
    matches!(
        steps,
        ("none", "add") | ("add", "switch") | ("switch", "none")
    ) && old.works_with(new)
}
