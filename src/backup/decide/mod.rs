//! Decides who may serve, restore and take over a store. `docs/backups.md` states the five rules.
//!
//! The caller observes, carries out the [`Stage`], and observes again. It never trusts the answer to
//! a write, only the manifest that it reads afterwards.

mod blank;
mod member;
mod takeover;

use std::collections::BTreeSet;

use quorate_base::types::ClusterId;

use super::manifest::Manifest;
use super::observed::Observed;
use super::records::{Name, Server, SuccessorRecord};

/// What to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// A member serves, and a blank server may form an empty cluster.
    Idle,
    Blocked(Cause),
    /// Fill in [`Observed::stored`].
    ListBackups,
    /// Fill in [`Observed::cloud`] for the machines of these servers.
    AskCloud(Vec<Server>),
    /// Stop listening to the clients of these clusters, so that they hold up no restore.
    Ignore(BTreeSet<ClusterId>),
    /// Create the next manifest.
    Write(Box<Manifest>),
    /// Stop serving, also after a restart, or with `false` serve again.
    Fence(bool),
    /// Store this survivor's data as a backup.
    Upload,
    /// The store has this survivor's data or newer data, so start again without it.
    HandOver,
    /// Name this member's cluster as the successor of the manifest's.
    Succeed(SuccessorRecord),
    /// Form the successor of the manifest's cluster from this backup, with indexes from `index` on.
    Restore {
        backup: Name,
        index: u64,
    },
}

/// Why the server cannot go on yet. Unless noted, a cause is about the manifest's cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// This server finds the store empty, although there is a backup or a cluster.
    EmptyStore,
    /// These clusters have backups, and none has replaced the others.
    SeveralClusters(BTreeSet<ClusterId>),
    /// A copy of the cluster has stored backups too.
    Copied,
    /// Clients belong to this later cluster of the lineage, which the store does not know.
    Outdated(ClusterId),
    /// The store is a copy of another, and only an operator knows whether it is a drill or a move.
    CopiedStore,
    BackupsMissing,
    OtherKey,
    /// An operator has let its clients in without a restore.
    Released,
    OtherSources,
    NoConditionalWrites,
    /// Why its servers may still exist.
    Doubt(String),
    /// The challenge stands, and the cloud or a leader still has time.
    Confirming,
    Objection,
    /// Why no successor could form.
    NoBootstrap(String),
    /// These servers would not restore the backup.
    OtherSettings(Vec<String>),
    /// This member's data is older than this backup.
    Behind(Name),
    /// This member has moved, and its leader decides.
    AwaitsLeader,
    /// This member's cluster was replaced.
    Replaced,
}

/// `Err` is a stage too: the one that has to come first.
type Step<T = Stage> = Result<T, Stage>;

pub fn decide(observed: &Observed) -> Stage {
    let step = match (&observed.member, &observed.manifest) {
        // Storing an imported manifest saves the next import.
        (None, Some(manifest)) if manifest.number == 0 => Ok(write(manifest.clone())),
        (None, Some(manifest)) => observed.as_blank(manifest),
        (None, None) => observed.start_empty(),
        (Some(member), Some(manifest)) => observed.as_member(member, manifest),
        (Some(member), None) => observed.without_manifest(member),
    };
    step.unwrap_or_else(|first| first)
}

fn write(manifest: Manifest) -> Stage {
    Stage::Write(Box::new(manifest))
}

fn write_if_changed(manifest: &Manifest, next: Manifest) -> Step<()> {
    if next == *manifest {
        Ok(())
    } else {
        Err(write(next))
    }
}

fn require(condition: bool, cause: Cause) -> Step<()> {
    condition.then_some(()).ok_or(Stage::Blocked(cause))
}

/// The servers in `listed` whose machines do not take part. A machine takes part if one of the `present`
/// servers runs on it, also with a new disk, as after a reimage.
pub fn missing(listed: &[Server], present: &[Server]) -> Vec<Server> {
    let takes_part = |listed: &Server| {
        let is_there = |server: &Server| server.is(listed) || server.has_machine_of(listed);
        present.iter().any(is_there)
    };
    let missing = listed.iter().filter(|listed| !takes_part(listed));
    missing.cloned().collect()
}

fn several_clusters(manifest: &Manifest) -> Cause {
    Cause::SeveralClusters(&manifest.rivals | &[manifest.cluster].into())
}
