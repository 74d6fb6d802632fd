//! The record of the occasions on which the cluster has lost acknowledged writes, or may have.
//!
//! It is part of the state, so that it outlasts every single server and travels in backups. The state
//! has no clock, so a reader decides whether a loss is still recent.

use std::collections::BTreeSet;

use quorate_base::types::{ClusterId, Named, RaftId};
use serde::{Deserialize, Serialize};

use super::{Command, State};

/// How many losses are kept, apart from the clusters that were given up. A warning names only the
/// latest few. The bounds decide what a command does to the state, so they never change.
const LOSSES_MAX: usize = 16;
/// How many clusters that were given up are kept. Each takes an operator's decision after a split.
const GIVEN_UP_MAX: usize = 64;

/// One loss of writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    pub cause: LossCause,
    /// When it happened, by the clock of the server that noticed it.
    pub at_ms: u64,
    /// Whether an operator has ended its warning.
    #[serde(default)]
    pub is_acknowledged: bool,
}

/// Why writes were lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossCause {
    /// The cluster `from` was continued from a disk, which may have lacked its last writes.
    ContinuedFromDisk { from: ClusterId },
    /// An empty cluster has taken the place of `from`.
    Empty { from: ClusterId },
    /// The operator chose another side of a split, so the writes of this cluster are lost.
    GivenUp { cluster: ClusterId },
    /// New servers restored a backup of the cluster `from`, which may have lacked its last writes.
    BackupRestored {
        from: ClusterId,
        taken_ms: u64,
        /// A short list of the backup's sessions that never expire, for the operator to read.
        sessions_without_ttl: String,
    },
    /// An operator restored a snapshot.
    SnapshotRestored,
    /// A leader lacked writes that this server had committed.
    LeaderLackedWrites {
        server: String,
        /// The raft id under which the server has kept them.
        raft_id: RaftId,
    },
}

/// A change of the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Record(Loss),
    /// Ends the warnings of all losses that are recorded so far.
    Acknowledge,
}

/// A bounded list with the latest loss of each cause, in the order in which they were recorded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Losses(Vec<Named<Loss>>);

impl Loss {
    pub const fn new(cause: LossCause, at_ms: u64) -> Self {
        Self {
            cause,
            at_ms,
            is_acknowledged: false,
        }
    }

    const fn given_up(&self) -> Option<ClusterId> {
        match self.cause {
            LossCause::GivenUp { cluster } => Some(cluster),
            _ => None,
        }
    }
}

impl From<Change> for Command {
    fn from(change: Change) -> Self {
        Self::Losses(Box::new(Named(change)))
    }
}

impl Losses {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Loss> {
        self.0.iter().map(|loss| &loss.0)
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The clusters of all [`LossCause::GivenUp`].
    pub fn given_up(&self) -> BTreeSet<ClusterId> {
        self.iter().filter_map(Loss::given_up).collect()
    }

    /// Adds a loss, in place of an earlier one with the same cause. Adding it again changes nothing,
    /// so a server that repeats its write does not undo an acknowledgement.
    pub fn add(&mut self, loss: Loss) {
        let rank = |loss: &Loss| (loss.at_ms, loss.is_acknowledged);
        let is_known = |known: &Loss| known.cause == loss.cause && rank(known) >= rank(&loss);
        if self.iter().any(is_known) {
            return;
        }
        self.0.retain(|known| known.0.cause != loss.cause);
        // The two kinds have separate bounds, so that daily restores push no cluster out.
        let is_given_up = loss.given_up().is_some();
        let is_alike = |known: &Loss| known.given_up().is_some() == is_given_up;
        let max = if is_given_up {
            GIVEN_UP_MAX
        } else {
            LOSSES_MAX
        };
        let oldest = self.iter().position(is_alike);
        if self.iter().filter(|known| is_alike(known)).count() >= max
            && let Some(oldest) = oldest
        {
            self.0.remove(oldest);
        }
        self.0.push(Named(loss));
    }

    /// Removes exactly this loss, and no later one with the same cause.
    pub fn remove(&mut self, loss: &Loss) {
        self.0.retain(|known| known.0 != *loss);
    }

    /// Adds all losses of `other`.
    pub fn merge(&mut self, other: &Self) {
        for loss in other.iter() {
            self.add(loss.clone());
        }
    }

    pub(super) fn apply(&mut self, change: &Change) {
        match change {
            Change::Record(loss) => self.add(loss.clone()),
            Change::Acknowledge => {
                for loss in &mut self.0 {
                    loss.0.is_acknowledged = true;
                }
            }
        }
    }
}

impl State {
    pub const fn losses(&self) -> &Losses {
        &self.losses
    }

    /// The clusters that an operator has given up, also if that is acknowledged or long ago.
    pub fn given_up_clusters(&self) -> BTreeSet<ClusterId> {
        self.losses.given_up()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RestoreStep;
    use crate::releases::V0_10;
    use crate::testing::after;

    fn record(cause: LossCause, at_ms: u64) -> Command {
        Change::Record(Loss::new(cause, at_ms)).into()
    }

    fn given_up(id: u128) -> Command {
        let cluster = ClusterId::new(id);
        record(LossCause::GivenUp { cluster }, 1)
    }

    fn emptied(id: u128, at_ms: u64) -> Command {
        let from = ClusterId::new(id);
        record(LossCause::Empty { from }, at_ms)
    }

    /// The times of the losses that are not acknowledged.
    fn open(state: &State) -> Vec<u64> {
        let open = state.losses().iter().filter(|loss| !loss.is_acknowledged);
        open.map(|loss| loss.at_ms).collect()
    }

    fn uploaded(state: &State, backup: &State) -> State {
        let mut bytes = Vec::new();
        backup.export(&mut bytes).unwrap();
        let step = |step| Command::Restore { id: 1, step };
        let begun = state.after(&step(RestoreStep::Begin));
        begun.after(&step(RestoreStep::Append(bytes.into())))
    }

    fn restored(state: &State, backup: &State) -> State {
        let step = RestoreStep::Finish {
            takes_acls: false,
            is_secondary: false,
        };
        uploaded(state, backup).after(&Command::Restore { id: 1, step })
    }

    #[test]
    fn acknowledgement_outlasts_a_repeated_write_but_not_a_new_loss() {
        let state = after(&[emptied(1, 10), Change::Acknowledge.into()]);
        assert_eq!(state.after(&emptied(1, 10)), state);
        assert_eq!(state.after(&Change::Acknowledge.into()), state);

        let again = state.after(&emptied(1, 11));
        assert_eq!(open(&again), [11]);
        assert_eq!(again.losses().iter().count(), 1);
    }

    #[test]
    fn other_losses_push_out_only_their_own_kind() {
        let mut log = vec![given_up(u128::MAX), Change::Acknowledge.into()];
        log.extend((0..100).map(|at_ms| emptied(at_ms.into(), at_ms)));
        let state = after(&log);
        assert_eq!(open(&state), (84..100).collect::<Vec<_>>());
        assert_eq!(
            state.given_up_clusters(),
            [ClusterId::new(u128::MAX)].into()
        );

        let many = after(&(0..100).map(given_up).collect::<Vec<_>>());
        let latest: BTreeSet<_> = (36..100).map(ClusterId::new).collect();
        assert_eq!(many.given_up_clusters(), latest);
    }

    #[test]
    fn restore_keeps_the_losses_of_the_backup_and_of_the_cluster() {
        let backup = after(&[emptied(1, 10), given_up(u128::MAX)]);
        assert_eq!(restored(&State::default(), &backup).losses, backup.losses);

        let current = after(&[emptied(1, 10), Change::Acknowledge.into(), emptied(2, 20)]);
        assert_eq!(open(&restored(&current, &backup)), [1, 20]);
    }

    #[test]
    fn only_a_backup_with_losses_needs_the_release_that_knows_them() {
        let since = |backup: &State| uploaded(&State::default(), backup).upload_since();
        assert_eq!(since(&after(&[emptied(1, 10)])), Some(V0_10));
        assert!(since(&after(&[crate::testing::set("k", "v", None)])) < Some(V0_10));
    }

    #[test]
    fn bytes_of_the_losses_are_pinned() {
        quorate_formats::pin::<Losses>("losses");
        // A value inside `Named` gets only one sample, but no cause may be renamed.
        let named = |change: Change| postcard::to_allocvec(&Named(change)).unwrap();
        quorate_formats::pin_as("losses-change", named);
    }
}
