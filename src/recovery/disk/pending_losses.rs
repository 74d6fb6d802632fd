//! The record of the losses of writes that this server has noticed, and that the log does not have yet.

use std::collections::BTreeSet;
use std::sync::Mutex;

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::types::ClusterId;
use quorate_state::losses::{Loss, LossCause, Losses};

/// Name of the record of the losses that are not in the log yet.
const RECORD: &str = "pending-losses";

/// Held while the record is changed, so that a removal cannot overwrite a loss that was just added.
static CHANGING: Mutex<()> = Mutex::new(());

/// Stores a loss until the cluster has it. A loss with the same cause is replaced. Does blocking I/O.
///
/// The task that writes losses to the log reads the record when it starts. On a running server, use
/// `ServerRecovery::record_loss`, which also wakes that task.
pub(crate) fn remember(dir: &DataDir, cause: LossCause, now_ms: u64) -> Result<(), DataDirError> {
    change(dir, |losses| losses.add(Loss::new(cause, now_ms))).map(drop)
}

/// The clusters that an operator has given up, as far as the log may not have that yet. Does blocking I/O.
pub(crate) fn pending_given_up(dir: &DataDir) -> Result<BTreeSet<ClusterId>, DataDirError> {
    Ok(pending(dir)?.given_up())
}

pub(crate) fn pending(dir: &DataDir) -> Result<Losses, DataDirError> {
    Ok(dir.load(RECORD)?.unwrap_or_default())
}

/// Returns the record after the change.
pub(crate) fn change(
    dir: &DataDir,
    edit: impl FnOnce(&mut Losses),
) -> Result<Losses, DataDirError> {
    let _changing = lock(&CHANGING);
    let mut losses = pending(dir)?;
    edit(&mut losses);
    if losses.is_empty() {
        dir.remove(RECORD)?;
    } else {
        dir.store(RECORD, &losses)?;
    }
    Ok(losses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_cause_is_one_loss() {
        let dir = DataDir::memory();
        let cluster = ClusterId::new(u128::MAX);
        for now_ms in [1, 2] {
            remember(&dir, LossCause::GivenUp { cluster }, now_ms).unwrap();
            remember(&dir, LossCause::SnapshotRestored, now_ms).unwrap();
        }
        assert_eq!(pending(&dir).unwrap().iter().count(), 2);
        assert_eq!(pending_given_up(&dir).unwrap(), [cluster].into());
    }
}
