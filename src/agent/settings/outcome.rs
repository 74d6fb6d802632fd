//! Tells the sender of a SIGHUP how the reload has ended, so that `systemctl reload` fails if the reload
//! has. The API would need a token for that.
//!
//! The outcome is a file in the unit's `RuntimeDirectory`. It is empty after a success.

use std::path::Path;

use quorate_base::log::warn;

/// The variable in which systemd names that directory, for the agent and for `ExecReload`.
pub const RUNTIME_DIRECTORY: &str = "RUNTIME_DIRECTORY";
pub const RELOAD_OUTCOME: &str = "reload-outcome";

/// Does nothing outside such a unit.
pub(crate) fn store(outcome: &Result<(), String>) {
    let Some(dir) = std::env::var_os(RUNTIME_DIRECTORY) else {
        return;
    };
    let path = Path::new(&dir).join(RELOAD_OUTCOME);
    let partial = path.with_extension("new");
    let text = outcome.clone().err().unwrap_or_default();
    if let Err(error) =
        std::fs::write(&partial, text).and_then(|()| std::fs::rename(&partial, &path))
    {
        warn!(target: "agent", %error, "cannot record the outcome of the reload");
    }
}
