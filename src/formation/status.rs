//! What the formation reports about itself.

use quorate_autojoin::why::{Readiness, Source};
use quorate_base::types::Warning;

use crate::join::SourceStatus;

/// The state of the join and of the bootstrap at one moment.
#[derive(Debug, Clone)]
pub struct FormationStatus {
    /// One for each entry of `retry_join` and `start_join`, and one for the stored addresses.
    pub sources: Vec<SourceStatus>,
    /// What the bootstrap waits for; `None` on a client.
    pub bootstrap: Option<Readiness>,
    /// Whether this server forms no cluster because it remembers the one from before its reset.
    pub remembers_cluster: bool,
    /// Why the bootstrap's record cannot be written.
    pub disk_error: Option<String>,
    /// Names the servers that this one keeps out, or says that it is kept out itself.
    pub not_admitted: Option<Warning>,
}

impl FormationStatus {
    /// The sources as `quorate info -why` shows them.
    pub fn shown_sources(&self) -> Vec<Source> {
        self.sources.iter().map(SourceStatus::now).collect()
    }
}
