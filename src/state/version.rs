//! The cluster version: the oldest release of Quorate that a server of this cluster may run.
//!
//! The leader raises it with a log entry once all servers are upgraded, and nothing lowers it. It
//! describes the servers and not the data, so no backup has it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The major and minor version of a release. Patch releases read and write the same formats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    major: u64,
    minor: u64,
}

impl Version {
    pub const fn new(major: u64, minor: u64) -> Self {
        Self { major, minor }
    }

    /// The version of a build such as `0.2.0-rc1`.
    pub fn of_build(build: &str) -> Option<Self> {
        let mut parts = build.split('.');
        Some(Self::new(
            parts.next()?.parse().ok()?,
            parts.next()?.parse().ok()?,
        ))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Layout;
    use crate::testing::after;
    use crate::{Command, RestoreStep, State};

    fn raise(minor: u64) -> Command {
        Command::RaiseVersion(Version::new(0, minor))
    }

    #[test]
    fn version_only_rises_and_survives_a_snapshot() {
        let state = after(&[raise(6), raise(10), raise(7)]);
        let mut snapshot = Vec::new();
        Layout::Tagged.write(&state, &mut snapshot).unwrap();
        let loaded = Layout::Tagged.read(&mut &snapshot[..]).unwrap();
        assert_eq!(loaded.recorded_version(), Some(Version::new(0, 10)));
    }

    #[test]
    fn backup_has_no_version_and_a_restore_keeps_that_of_the_cluster() {
        let mut backup = Vec::new();
        after(&[raise(7)]).export(&mut backup).unwrap();
        assert_eq!(State::import(&mut &backup[..]).unwrap(), State::default());
        let restore = |step| Command::Restore { id: 1, step };
        let restored = after(&[
            raise(6),
            restore(RestoreStep::Begin),
            restore(RestoreStep::Append(backup.into())),
            restore(RestoreStep::Commit),
        ]);
        assert_ne!(restored.restore_index(), 0);
        assert_eq!(restored.recorded_version(), Some(Version::new(0, 6)));
    }
}
