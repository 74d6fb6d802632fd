//! What `setup` refuses, because a slip would cost a cluster its agent, its data or its protection.

use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use quorate_base::host::why_not_bound;
use quorate_base::tls::{ClusterSecret, Stage};
use quorate_config::{ApiPlace, Config, Mode};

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

/// Without its disk, the agent would start with an empty directory, and might create a new cluster.
pub(super) fn mounted(next: &Config, root: &Path) -> Result<(), String> {
    let mount_points = |table: &str| -> Vec<PathBuf> {
        let table = fs::read_to_string(root.join(table)).unwrap_or_default();
        let entries = table
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'));
        entries
            .filter_map(|line| Some(line.split_whitespace().nth(1)?.into()))
            .collect()
    };
    let (wanted, mounted) = (mount_points("etc/fstab"), mount_points("proc/self/mounts"));
    let holds_data = |point: &&PathBuf| {
        point.parent().is_some()
            && next
                .data_dir
                .as_ref()
                .is_some_and(|dir| dir.starts_with(point))
    };
    // A mount point may be a link, which the kernel lists by its target.
    let is_mounted =
        |point: &PathBuf| mounted.contains(&point.canonicalize().unwrap_or_else(|_| point.clone()));
    let missing = wanted
        .iter()
        .filter(holds_data)
        .find(|point| !is_mounted(point));
    missing.map_or(Ok(()), |point| {
        Err(format!(
            "/etc/fstab has the data directory's disk at {}, but it is not mounted",
            point.display()
        ))
    })
}

/// Beside a running agent, `preflight` takes every busy port for one of that agent.
pub(super) fn free_ports(current: &Config, next: &Config) -> Result<(), String> {
    let held: Vec<u16> = listeners(current).iter().map(SocketAddr::port).collect();
    for addr in listeners(next)
        .into_iter()
        .filter(|addr| !held.contains(&addr.port()))
    {
        if let Some(error) = TcpListener::bind(addr)
            .err()
            .filter(|error| error.kind() == ErrorKind::AddrInUse)
        {
            return Err(format!(
                "cannot listen on {addr}: {}",
                why_not_bound(addr, error)
            ));
        }
    }
    Ok(())
}

fn listeners(config: &Config) -> Vec<SocketAddr> {
    let mut addrs = vec![config.gossip_bind()];
    addrs.extend((config.mode == Mode::Server).then(|| config.server_bind()));
    addrs.extend(
        config
            .dns
            .addrs
            .iter()
            .filter_map(|ip| Some(SocketAddr::new(*ip, config.dns.port?))),
    );
    for port in config.api_ports() {
        if let ApiPlace::Tcp(addr) = port.place {
            addrs.push(addr);
        }
    }
    addrs
}

/// Only the next step of a rotation may replace a secret file. An earlier one would bring back
/// credentials that were dropped, perhaps because they were stolen.
pub(super) fn same_secret(
    current: Option<&Config>,
    next: &Config,
    files: &[File],
) -> Result<(), String> {
    let given = files.iter().find(|file| file.kind == Kind::Secret);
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
                 cluster, first run `quorate setup -remove`, which deletes it and the data",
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
