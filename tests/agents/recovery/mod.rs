//! Lost servers, failed disks and new addresses, and the ways back from them.

pub(crate) mod backups;
mod damaged_snapshots;
mod failing_disk;
pub(super) mod failures;
mod kept;
pub(super) mod lost_quorum;
pub(super) mod moved;
mod peers_json;
pub(super) mod replacement;
mod reverted;
mod slow_disks;
mod snapshots;
mod storage;
mod succession;
mod wiped;
