//! The words for a restore that waits.

use std::time::Duration;

use crate::backup::Location;
use crate::backup::decide::Cause;
use crate::bucket::BucketError;
use crate::cloud::CONFIRMATION;
use crate::serve::backups::successions::contested;
use crate::types::{ClusterId, short_list};
use crate::why::Warning;

/// Why a server waits.
pub(super) enum Wait {
    Blocked(Cause),
    Store(BucketError),
    /// The cloud does not confirm the loss.
    Doubt {
        old: ClusterId,
        why: String,
    },
    /// The cloud has to repeat its answer for this long.
    Confirming {
        old: ClusterId,
        left: Duration,
    },
}

impl From<BucketError> for Wait {
    fn from(error: BucketError) -> Self {
        Self::Store(error)
    }
}

impl Wait {
    /// The warning of a server without data.
    pub(super) fn for_blank(self, place: &Location) -> Warning {
        match self {
            Self::Store(error) => unreadable(error),
            Self::Doubt { old, why } | Self::Blocked(Cause::Unrecorded { old, why }) => {
                doubt(old, &why)
            }
            Self::Confirming { old, left } => Warning::new(
                format!(
                    "the cloud reports the missing servers of cluster {old} as gone; confirming that"
                ),
                if left > CONFIRMATION {
                    format!(
                        "The cloud no longer lists them, which it can also say of new machines. The \
                         restore begins within five minutes, or at once after {}.",
                        command(old)
                    )
                } else {
                    NOTHING_TO_DO.to_owned()
                },
            ),
            Self::Blocked(Cause::SeveralClusters(all)) => Warning::new(
                format!(
                    "{place} has backups of several clusters, and none has replaced the others: {}",
                    short_list(all)
                ),
                format!(
                    "Compare them with `quorate snapshot list '{place}'`. Once the servers of the right one \
                     are gone for good, run `quorate operator raft replace-cluster ID` here."
                ),
            ),
            Self::Blocked(Cause::Contested(old)) => contested(old, place),
            Self::Blocked(Cause::BackupsMissing(old)) => Warning::new(
                format!("{place} lists the servers of cluster {old}, but has no backup of it"),
                format!(
                    "A rule of the bucket may have expired them. Start a server that has the data, or \
                     put a backup back. To start without any data, run {} here.",
                    command(old)
                ),
            ),
            Self::Blocked(Cause::OtherSources { old, theirs }) => Warning::new(
                format!(
                    "the backups belong to cluster {old}, whose servers have another retry_join: {}",
                    short_list(theirs)
                ),
                format!(
                    "If this is another cluster, such as staging, give it its own backup.url and restart \
                     its servers. Never go on at a backup.url that a running cluster uses. If this is a \
                     copy of its backups, or its servers are gone for good, run {} here; for a copy, \
                     add -force.",
                    command(old)
                ),
            ),
            Self::Blocked(Cause::NoConditionalWrites(old)) => {
                let why = "the store does not support conditional writes (If-None-Match), so it cannot \
                           keep two groups of servers from restoring";
                doubt(old, &why)
            }
            Self::Blocked(Cause::TooFewServers(old)) => Warning::new(
                format!("the cloud reports the missing servers of cluster {old} as terminated"),
                "Start their replacements. Once `bootstrap_expect` servers run, they continue with the \
                 newest data by themselves.",
            ),
        }
    }

    /// The warning of a server with data, which `replace-cluster` cannot help.
    pub(super) fn for_survivor(self, place: &Location) -> Warning {
        match self {
            Self::Doubt { why, .. } | Self::Blocked(Cause::Unrecorded { why, .. }) => {
                survivor_waits(&why)
            }
            Self::Store(error) => survivor_waits(&error),
            Self::Confirming { left, .. } if left > CONFIRMATION => Warning::new(
                self.for_blank(place).line,
                "Nothing is needed: the restore begins within five minutes.",
            ),
            Self::Confirming { .. } | Self::Blocked(Cause::TooFewServers(_)) => {
                self.for_blank(place)
            }
            Self::Blocked(_) => survivor_waits(&self.for_blank(place).line),
        }
    }
}

const NOTHING_TO_DO: &str =
    "Nothing is needed: the restore begins within seconds, once `bootstrap_expect` servers run.";

pub(super) fn survivor_waits(why: &dyn std::fmt::Display) -> Warning {
    Warning::new(
        format!("the other servers cannot go on by themselves: {why}"),
        "If the missing servers can come back, start or reconnect them. Otherwise remove that obstacle, \
         or see `quorate operator raft recover --plan`; writes that only they had are then lost.",
    )
}

fn command(old: ClusterId) -> String {
    format!("`quorate operator raft replace-cluster {old}`")
}

pub(super) fn doubt(old: ClusterId, why: &dyn std::fmt::Display) -> Warning {
    Warning::new(
        format!(
            "the backup of cluster {old} is restored only once its servers are gone, and {why}"
        ),
        format!(
            "If this is another cluster, give it its own backup.url. Otherwise, if those servers can come \
             back, start or reconnect them. If they are gone for good, run {} \
             here; should they still run, there would then be two clusters. If the store or the \
             cloud's API is at fault, it is enough to repair that.",
            command(old)
        ),
    )
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(super) fn unreadable(error: BucketError) -> Warning {
    let advice = if matches!(error, BucketError::Damaged(_)) {
        "Put back an earlier version of that record. If there is none, delete it, but only once \
         you are sure that no other cluster of this datacenter runs or can come back."
    } else {
        "Repair the store, backup.url or this server's rights there; it keeps trying. To start \
         without data, turn off backup.restore_at_bootstrap on all new servers."
    };
    let line = format!("it is unknown whether there is a backup to restore: {error}");
    Warning::new(line, error.remedy().unwrap_or(advice))
}

/// The warning for a backup of `old` that cannot be read.
pub(super) fn unusable(error: &BucketError, old: ClusterId) -> Warning {
    let older = format!(
        "To restore an older backup, choose one with `quorate snapshot list`, and run `quorate \
         operator raft replace-cluster -backup=URL {old}` here."
    );
    let advice = match error {
        BucketError::Store(_) => {
            let general = "Repair the store or this server's rights there; it keeps trying.";
            error.remedy().unwrap_or(general).into()
        }
        BucketError::Damaged(_) => older,
        BucketError::OtherKey(_) => {
            format!(
                "If this is another cluster, or should start without that data, give the servers another \
                 backup.url. To restore, give them that cluster's current secret file, or its \
                 backup.key. {older}"
            )
        }
    };
    Warning::new(format!("the backup cannot be restored: {error}"), advice)
}
