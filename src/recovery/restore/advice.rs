//! The words for a server that waits, and for a leader whose store shows a conflict.

use std::fmt::Display;

use quorate_backup::bucket::BucketError;
use quorate_backup::decide::Cause;
use quorate_backup::observed::{Observed, Role};
use quorate_backup::recovery::has_caught_up;
use quorate_backup::{Fork, Location, Manifest};
use quorate_base::types::{ClusterId, Warning, short_list};

use super::observe::OBJECTION_TIME;

pub(crate) const NEEDS_OPERATOR: &str = "new servers would wait for an operator";
const RECOVER: &str = "`quorate operator raft recover`";
const OTHER_KEY: &str = "If this is another cluster, or should start without that data, give the servers \
    another backup.url. To restore, give them that cluster's current secret file, or its backup.key.";
const NO_CONDITIONS: &str =
    "does not support conditional writes (If-None-Match, or hard links in a folder)";

/// Words what one round has observed.
pub(crate) struct Advice<'a> {
    observed: &'a Observed,
    place: &'a Location,
    /// An empty store counts as this server's own.
    manifest: Manifest,
    own: Option<ClusterId>,
}

impl<'a> Advice<'a> {
    pub(super) fn new(observed: &'a Observed, place: &'a Location) -> Self {
        let own = observed.member.as_ref().map(|member| member.cluster);
        let empty = || Manifest::new(own.unwrap_or(const { ClusterId::new(0) }));
        Self {
            observed,
            place,
            manifest: observed.manifest.clone().unwrap_or_else(empty),
            own,
        }
    }

    fn line(&self, cause: &Cause) -> String {
        let Self {
            place, manifest, ..
        } = self;
        let old = manifest.cluster;
        match cause {
            Cause::EmptyStore => format!("this server finds {place} empty"),
            Cause::SeveralClusters(all) => format!(
                "{place} has backups of several clusters, and none has replaced the others: {}",
                short_list(all)
            ),
            Cause::Copied => format!("cluster {old} and a copy of it have both used {place}"),
            Cause::CopiedStore => format!("{place} is a copy of the store of cluster {old}"),
            Cause::BackupsMissing => {
                format!("{place} lists the servers of cluster {old}, but has no backup of it")
            }
            Cause::OtherKey => {
                format!("the newest backup of cluster {old} is encrypted with another key")
            }
            Cause::Released => format!(
                "cluster {old} has a backup, but was replaced on a server that did not know of it"
            ),
            Cause::Outdated(later) => format!(
                "{place} is outdated: it ends with cluster {old}, but clients belong to its successor {later}"
            ),
            Cause::OtherSources => {
                let entries = short_list(
                    manifest
                        .sources
                        .iter()
                        .chain(manifest.addresses.iter().flatten()),
                );
                let entries = if entries.is_empty() { "none" } else { &entries };
                format!(
                    "the backups belong to cluster {old}, whose servers have another retry_join: {entries}"
                )
            }
            Cause::NoConditionalWrites => format!(
                "the store {NO_CONDITIONS}, so it cannot keep two groups of servers from restoring"
            ),
            Cause::Doubt(why) => why.clone(),
            Cause::Confirming => {
                format!("confirming that the missing servers of cluster {old} are gone")
            }
            Cause::Objection => format!(
                "a leader of cluster {old} has objected through the store, so that cluster was running"
            ),
            Cause::NoBootstrap(why) => {
                format!(
                    "the missing servers of cluster {old} are gone, but no successor could form: {why}"
                )
            }
            Cause::OtherSettings(others) => format!(
                "{place} has a backup, but {} would not restore it",
                short_list(others)
            ),
            Cause::Behind(backup) => format!(
                "its data is older than {}",
                place.below(&backup.to_string())
            ),
            Cause::AwaitsLeader => {
                "no leader has confirmed yet that its cluster may go on".to_owned()
            }
            Cause::Replaced if self.own == Some(old) => {
                format!(
                    "{place} records that other servers have taken the place of this cluster's, or have begun to"
                )
            }
            Cause::Replaced => {
                format!("{place} records that cluster {old} has replaced this cluster")
            }
        }
    }

    /// The warning of a server that does not serve. It names the repair, or else the command, whose
    /// plan explains the choices.
    pub(super) fn waiting(&self, cause: &Cause) -> Warning {
        let line = self.line(cause);
        let old = self.manifest.cluster;
        let role = self.observed.member.as_ref().map(|member| member.role);
        let general = match role {
            None => Warning::new(
                match cause {
                    Cause::Doubt(why) => format!(
                        "the backup of cluster {old} is restored only once its servers are gone, and {why}"
                    ),
                    _ => line.clone(),
                },
                format!(
                    "If this server should join that cluster while it runs, run `quorate join ADDRESS` here with \
                     one of its servers. If this is another cluster, such as staging, give it its own backup.url. If the old servers \
                     can come back, start or reconnect them, and if the cloud's API is at fault, repair that. \
                     If they are gone for good, or this store is a copy, {RECOVER} here shows how to go on."
                ),
            ),
            Some(Role::Survivor) => survivor_waits(&line),
            Some(_) => Warning::new(
                format!("this server's disk has moved to another machine, and {line}"),
                format!(
                    "If these disks are copies, as for a drill, give the servers another backup.url and a \
                     network of their own. If the cloud's API is at fault, repair that. If the former servers \
                     are gone for good, run {RECOVER} here."
                ),
            ),
        };
        let advice = match cause {
            Cause::Replaced => return self.replaced(),
            Cause::Confirming => {
                let seconds = OBJECTION_TIME.as_secs();
                let advice = format!(
                    "Nothing is needed: the servers go on after {seconds} s, unless a leader objects. If the \
                     cloud no longer lists the machines, that takes up to five minutes."
                );
                return Warning::new(line, advice);
            }
            Cause::AwaitsLeader => {
                "This takes about 25 s once most servers run. If it lasts, `quorate \
                info -why` on the leader says why."
                    .to_owned()
            }
            Cause::Objection if role == Some(Role::Survivor) => {
                "Reconnect this server to the others. If \
                they have been lost since, restart this server, so that it asks again."
                    .to_owned()
            }
            Cause::OtherKey => OTHER_KEY.to_owned(),
            Cause::EmptyStore => format!(
                "Correct backup.url, or mount its folder. If the store is meant to be new, run {RECOVER} here."
            ),
            Cause::Outdated(_) => format!(
                "Give the servers the backup.url of that successor, or start its servers. If both are lost, \
                 run {RECOVER} here."
            ),
            Cause::NoBootstrap(_) => "Start their replacements, and give all servers the same \
                `bootstrap_expect`. They then continue with the newest data by themselves."
                .to_owned(),
            Cause::OtherSettings(_) => {
                "Give them the same `backup` block and version. To start without \
                data, give all new servers another backup.url."
                    .to_owned()
            }
            _ => return general,
        };
        Warning::new(general.line, advice)
    }

    pub(super) fn replaced(&self) -> Warning {
        let was_asked = self
            .own
            .is_some_and(|own| self.manifest.has_replaced(own, &self.observed.own));
        let if_copied = if was_asked {
            ""
        } else {
            "This cluster was never asked, so somebody may have copied the files of another store here, \
             as after a drill. "
        };
        Warning::new(
            self.line(&Cause::Replaced),
            format!(
                "{if_copied}Run {RECOVER} here. It compares the two, and shows how to keep either."
            ),
        )
    }

    /// The warning of a leader whose backups come from more than one history.
    pub(super) fn fork(&self) -> Option<Warning> {
        self.own.filter(|own| *own == self.manifest.cluster)?;
        match self.manifest.fork? {
            Fork::Reverted(backup) => {
                let url = self.place.below(&backup.to_string());
                Some(Warning::new(
                    format!(
                        "this cluster's data went back, as after a revert of its disks: it lacks writes that {url} has"
                    ),
                    format!(
                        "New backups count as the newest, and that one is kept. If you want its data, give \
                         its URL to `quorate snapshot restore`. To end this warning, run {RECOVER} on a server."
                    ),
                ))
            }
            Fork::Copied => Some(Warning::new(
                format!(
                    "{}, so no backup is pruned, and {NEEDS_OPERATOR}",
                    self.line(&Cause::Copied)
                ),
                format!(
                    "Stop the copy, or give it another backup.url. Then run {RECOVER} on a server of the original."
                ),
            )),
            Fork::Confirmed => None,
        }
    }

    /// The warning of a leader whose store shows another cluster with the same history, as after a forced
    /// recovery of a cluster that was only cut off.
    pub(super) fn split(&self, is_taking_over: bool) -> Option<Warning> {
        // A side that was given up is challenged again after each objection, so it may still be serving.
        if is_taking_over && !self.observed.given_up.contains(&self.manifest.cluster) {
            return None;
        }
        let own = self.own?;
        let mut others = [&self.manifest.cluster]
            .into_iter()
            .chain(&self.manifest.rivals);
        let other = others.find(|other| has_caught_up(**other, own) || own.succeeds(**other))?;
        Some(Warning::new(
            format!(
                "{} shows that cluster {other} has gone on with the same history as this one, so each \
                 may accept writes that the other lacks",
                self.place
            ),
            format!(
                "Reconnect the two if you can, and run {RECOVER} here. It shows how to keep either."
            ),
        ))
    }

    /// What else would keep new servers from restoring the backup of this leader's cluster.
    pub(super) fn obstacle_to_restore(&self, is_exclusive: bool) -> Option<Warning> {
        let Self {
            place, manifest, ..
        } = self;
        let others = [&manifest.cluster].into_iter().chain(&manifest.rivals);
        let others: Vec<_> = others.filter(|other| Some(**other) != self.own).collect();
        if !others.is_empty() {
            return Some(Warning::new(
                format!(
                    "{place} also has backups of cluster {}, so {NEEDS_OPERATOR}",
                    short_list(&others)
                ),
                format!(
                    "If that cluster still runs, give it another backup.url. Once it no longer uses this \
                     one, run {RECOVER} here. If this cluster should have its data, first find its last backup \
                     with `quorate snapshot list`, and give that URL to `quorate snapshot restore`."
                ),
            ));
        }
        (!is_exclusive).then(|| {
            Warning::new(
                format!("{place} {NO_CONDITIONS}, so {NEEDS_OPERATOR}"),
                "The backups are not affected. For a restore without an operator, use a store that \
                 supports them.",
            )
        })
    }
}

/// The warning of a server that does not serve, and has no answer from its store.
pub(crate) fn held(cluster: ClusterId, is_fenced: bool, why: &dyn Display) -> Warning {
    if is_fenced {
        return Warning::new(
            format!("the bucket has recorded that cluster {cluster} was replaced: {why}"),
            format!("Run {RECOVER} here. It compares the two, and shows how to keep either."),
        );
    }
    Warning::new(
        format!(
            "this server's disk may have moved to another machine, and it is unknown whether cluster \
             {cluster} was replaced meanwhile: {why}"
        ),
        "If this lasts, start the other servers, and repair the store. If you are sure that no \
         other cluster has its data, restart without backup.restore_at_bootstrap.",
    )
}

pub(crate) fn survivor_waits(why: &dyn Display) -> Warning {
    Warning::new(
        format!("the other servers cannot go on by themselves: {why}"),
        "If the missing servers can come back, start or reconnect them. Otherwise remove that obstacle, \
         or run `quorate operator raft recover`; writes that only they had are then lost.",
    )
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(crate) fn unreadable(error: BucketError) -> Warning {
    let advice = if matches!(error, BucketError::Damaged(_)) {
        "Put back an earlier version of that record. If there is none, delete it, but only once \
         you are sure that no other cluster of this datacenter runs or can come back."
    } else {
        "Repair the store, backup.url or this server's rights there; it keeps trying. To start \
         without data, remove backup.url from all new servers."
    };
    let line = format!("it is unknown whether there is a backup to restore: {error}");
    Warning::new(line, error.remedy().unwrap_or(advice))
}

/// The warning for a backup that cannot be read.
pub(crate) fn unusable(error: &BucketError) -> Warning {
    let older = "To restore an older backup, choose one with `quorate snapshot list`, and run `quorate \
        operator raft recover -from=URL` here.";
    let advice = match error {
        BucketError::Store { .. } => {
            let general = "Repair the store or this server's rights there; it keeps trying.";
            error.remedy().unwrap_or(general).into()
        }
        BucketError::Damaged(_) => older.to_owned(),
        BucketError::OtherKey(_) => format!("{OTHER_KEY} {older}"),
    };
    Warning::new(format!("the backup cannot be restored: {error}"), advice)
}
