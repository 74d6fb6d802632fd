//! One note about what works today, but is dangerous.

use std::path::Path;

use quorate_base::acl::{ApiCaller, DefaultPolicy};
use quorate_base::types::Warning;
use quorate_cluster::Cluster;
use quorate_config::Config;

/// `volatile` is the result of [`volatile_data`], which does not change while the agent runs.
pub fn note(cluster: &Cluster, config: &Config, volatile: Option<&Warning>) -> Option<Warning> {
    Warning::joined([
        anonymous_writes(cluster, config),
        volatile.cloned(),
        surplus_voters(cluster, config),
    ])
}

/// Whether a server's data directory, or the folder in which it will be, is in memory. Blocks.
pub fn volatile_data(dir: &Path) -> Option<Warning> {
    is_in_memory(dir).then(|| {
        Warning::new(
            format!(
                "the data directory {} is on tmpfs, so a reboot loses it",
                dir.display()
            ),
            "Set `data_dir` to a folder on a disk, on one server at a time.",
        )
    })
}

#[cfg(target_os = "linux")]
fn is_in_memory(dir: &Path) -> bool {
    /// From `linux/magic.h`.
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    let nearest = dir
        .ancestors()
        .find_map(|path| rustix::fs::statfs(path).ok());
    nearest.is_some_and(|found| found.f_type == TMPFS_MAGIC)
}

#[cfg(not(target_os = "linux"))]
const fn is_in_memory(_dir: &Path) -> bool {
    false
}

fn anonymous_writes(cluster: &Cluster, config: &Config) -> Option<Warning> {
    let denies = config.acl.default_policy() == Some(DefaultPolicy::Deny);
    let local = cluster
        .local()
        .filter(|local| denies && local.is_leader())?;
    let rights = local.guard().stored_rights(&ApiCaller::default()).ok()?;
    (rights.is_enforced() && rights.writes_anything()).then(|| {
        Warning::new(
            "the anonymous token may write, so anybody who reaches an agent's API may",
            "Take that policy off the token; `quorate acl token read -accessor-id=anonymous` shows \
             its policies. DNS needs only `acl.tokens.dns`.",
        )
    })
}

fn surplus_voters(cluster: &Cluster, config: &Config) -> Option<Warning> {
    let status = cluster.raft()?.status();
    let expected = usize::try_from(config.bootstrap_expect?).ok()?;
    let voters = status.voters().count();
    (status.is_leader() && voters > expected).then(|| {
        Warning::new(
            format!("{voters} servers vote, but bootstrap_expect is {expected}"),
            "If one of `quorate operator raft list-peers` should be a client, run `quorate leave` \
             there. Otherwise raise `bootstrap_expect` on all servers.",
        )
    })
}
