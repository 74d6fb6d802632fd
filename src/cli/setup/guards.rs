//! What `setup` refuses, because a slip would cost a cluster its agent, its data or its protection.

use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use quorate_base::host::why_not_bound;
use quorate_config::{ApiPlace, CommandLine, Config, Mode};
use quorate_credentials::secret::history::refusal_of_secret;
use quorate_pki::ClusterSecret;

use super::CONFIG_DIR;
use super::change::{File, Kind};
use super::plan::{SECRET_FILE, read_secret};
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
    for addr in listeners(next) {
        if !held.contains(&addr.port())
            && let Err(error) = TcpListener::bind(addr)
            && error.kind() == ErrorKind::AddrInUse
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
    if let Some(port) = config.dns.port {
        addrs.extend(config.dns.addrs.iter().map(|ip| SocketAddr::new(*ip, port)));
    }
    for port in config.api_ports() {
        if let ApiPlace::Tcp(addr) = port.place {
            addrs.push(addr);
        }
    }
    addrs
}

/// Refuses a secret file with which this member would not start again.
pub(super) fn same_secret(next: &Config, files: &[File]) -> Result<(), String> {
    let new = match files.iter().find(|file| file.kind == Kind::Secret) {
        Some(file) => ClusterSecret::parse(&file.content).ok(),
        None => next
            .secret
            .file
            .as_deref()
            .and_then(|path| read_secret(path).ok()),
    };
    let both = next.data_dir.as_deref().zip(new);
    let Some(why) = both.and_then(|(data_dir, new)| refusal_of_secret(data_dir, &new)) else {
        return Ok(());
    };
    if let Some(remedy) = why.remedy() {
        return Err(format!("the given secret file {why}. {remedy}"));
    }
    Err(format!(
        "the given secret file {why}. If your copy is outdated, use -secret-file={CONFIG_DIR}/{SECRET_FILE}. \
         To move this server to another cluster, first run `quorate setup -remove`, which deletes its data"
    ))
}

/// The service runs in the root folder, so a path that works in the caller's would fail there.
pub(super) fn absolute_paths(next: &Config) -> Result<(), String> {
    let mut paths = next.watched_paths();
    paths.retain(|path| !next.config_paths.contains(path));
    paths.extend(next.data_dir.iter().chain(&next.secret.file).cloned());
    // A bare name is looked up in PATH.
    let programs = next
        .definitions
        .programs()
        .chain(next.secret.command.0.first());
    paths.extend(
        programs
            .filter(|program| program.contains('/'))
            .map(PathBuf::from),
    );
    let relative = paths.iter().find(|path| path.is_relative());
    relative.map_or(Ok(()), |path| {
        Err(format!(
            "{} has to be an absolute path, because the service does not run in this folder",
            path.display()
        ))
    })
}

/// Refuses what the agent would accept, but the installed files would not hold.
pub(super) fn nothing_left_behind(given: &CommandLine, folder: &Path) -> Result<(), String> {
    if given.to_hcl().lines().any(|line| line.starts_with("{\"")) {
        return Err(
            "setup writes -hcl into an HCL file, so give JSON with -config-file".to_owned(),
        );
    }
    let installed = folder.join("consul.env");
    let mut others = given.paths.iter().map(|path| path.join("consul.env"));
    let other =
        others.find(|path| fs::read(path).is_ok_and(|own| Some(own) != fs::read(&installed).ok()));
    other.map_or(Ok(()), |path| {
        Err(format!(
            "the service would not read {}; move it to {}",
            path.display(),
            installed.display()
        ))
    })
}
