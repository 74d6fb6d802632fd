//! Read-only access to an on-disk log, for inspecting the data of a stopped server. It takes no
//! lock, so it works on a read-only file system.

use quorate_base::host::Location;

use super::super::type_config::{Entry, LogId};
use super::check::Examined;
use super::codec::State;
use super::contents::Contents;
use super::{LogError, READ_BYTES_MAX, files, next_index};

/// The metadata of an on-disk log, and the location of each entry.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    pub(crate) state: State,
    /// Whether the log has a torn end. That was never acknowledged, and is dropped at the next
    /// start.
    pub(crate) is_torn: bool,
    contents: Contents,
}

impl Scan {
    /// Indexes the log. The directory must exist, and the log must not be open.
    ///
    /// # Errors
    /// Any error that would prevent the server from opening this log.
    pub(crate) fn read(dir: &Location) -> Result<Self, LogError> {
        let found = Examined::read(dir, None)?;
        Ok(Self {
            state: found.contents.state.clone(),
            is_torn: found.is_torn(),
            contents: found.contents,
        })
    }

    /// Visits, in order, the entries that follow the given log id. Holds only a few at a time.
    ///
    /// # Errors
    /// `Open`.
    pub(crate) fn for_each_after(
        &self,
        dir: &Location,
        mut after: Option<LogId>,
        mut visit: impl FnMut(Entry),
    ) -> Result<(), LogError> {
        loop {
            let indexes = next_index(after)..u64::MAX;
            let selection = self.contents.select(indexes, READ_BYTES_MAX);
            let entries = files::read_entries(dir, selection).map_err(LogError::io(dir.path()))?;
            let Some(last) = entries.last() else {
                return Ok(());
            };
            after = Some(last.log_id);
            entries.into_iter().for_each(&mut visit);
        }
    }
}
