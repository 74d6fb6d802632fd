//! The agent's current warnings. Any task may raise and clear those of its own codes.

mod readiness;

pub use readiness::{is_settling, log_readiness};

use std::collections::BTreeMap;

use quorate_autojoin::why::{Warning, WarningCode};
use quorate_base::log::{info, warn};
use tokio::sync::watch;

/// A handle to the warnings that `info -why`, `/v1/agent/why` and the metrics show. Clones share
/// them.
#[derive(Debug, Clone, Default)]
pub struct Warnings(watch::Sender<BTreeMap<WarningCode, Warning>>);

impl Warnings {
    /// Raises or updates a warning, or clears it with `None`. Its start and its end are logged.
    pub fn set(&self, code: WarningCode, warning: Option<Warning>) {
        let reason = code.as_str();
        self.0.send_if_modified(|all| {
            let Some(warning) = warning else {
                let had = all.remove(&code).is_some();
                if had {
                    info!(target: "agent", reason, "warning cleared");
                }
                return had;
            };
            let before = all.insert(code, warning.clone());
            if before.is_none() {
                warn!(target: "agent", reason, detail = warning.line, advice = warning.advice,
                    "warning raised");
            }
            before != Some(warning)
        });
    }

    pub fn now(&self) -> BTreeMap<WarningCode, Warning> {
        self.0.borrow().clone()
    }

    pub fn watch(&self) -> watch::Receiver<BTreeMap<WarningCode, Warning>> {
        self.0.subscribe()
    }
}
