//! Records writes in the metrics.

use std::time::Instant;

use crate::state::Command;
use crate::telemetry::series;

/// Starts timing a write. Call the returned closure once the write is applied.
pub(super) fn write(command: &Command) -> impl FnOnce() + use<> {
    let of_kind = match command {
        Command::KvSet { .. }
        | Command::KvDelete { .. }
        | Command::KvDeleteTree { .. }
        | Command::KvLock { .. } => Some(&series::KVS_APPLY),
        Command::Txn(_) => Some(&series::TXN_APPLY),
        Command::Register(_) => Some(&series::CATALOG_REGISTER),
        Command::Deregister(_) => Some(&series::CATALOG_DEREGISTER),
        Command::BeginSession(_) | Command::EndSession(_) => Some(&series::SESSION_APPLY),
        _ => None,
    };
    let started = Instant::now();
    move || {
        let took = started.elapsed();
        series::RAFT_APPLY.count();
        series::RAFT_COMMIT_TIME.record(took);
        if let Some(series) = of_kind {
            series.record(took);
        }
    }
}
