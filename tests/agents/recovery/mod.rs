//! Lost servers, failed disks and new addresses, and the ways back from them.

pub(crate) mod backups;
mod damaged_snapshots;
pub(crate) mod failing_disk;
pub(crate) mod failures;
mod kept;
mod lookups;
pub(crate) mod lost_quorum;
pub(crate) mod moved;
mod peers_json;
pub(crate) mod replacement;
mod reset;
mod reverted;
mod running;
mod slow_disks;
mod snapshots;
mod splits;
mod storage;
mod succession;
mod wiped;
