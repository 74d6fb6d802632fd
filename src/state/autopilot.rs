//! Stores the autopilot settings. Autopilot runs on the leader, and promotes and removes servers
//! automatically. The cluster's first leader writes the initial settings, and operators can change
//! them.

use quorate_base::types::AutopilotConfig;
use serde::{Deserialize, Serialize};

use super::Applied;

/// The stored settings with their raft indexes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutopilotEntry {
    /// The settings.
    pub config: AutopilotConfig,
    /// Raft index of the first write.
    pub create_index: u64,
    /// Raft index of the last write.
    pub modify_index: u64,
}

/// The stored autopilot settings. They are absent until a leader writes them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Autopilot(Option<AutopilotEntry>);

impl Autopilot {
    /// The settings; `None` until the first leader has written them.
    pub const fn entry(&self) -> Option<&AutopilotEntry> {
        self.0.as_ref()
    }

    /// Writes the autopilot settings. If `cas` is set, the write succeeds only if `cas` equals the
    /// modify index of the stored settings. That index is 0 before the first write.
    pub(super) fn set(
        &mut self,
        index: u64,
        config: &AutopilotConfig,
        cas: Option<u64>,
    ) -> Applied {
        if cas.is_some_and(|wanted| wanted != self.index()) {
            return Applied::Mismatch;
        }
        let create_index = self.entry().map_or(index, |old| old.create_index);
        self.0 = Some(AutopilotEntry {
            config: config.clone(),
            create_index,
            modify_index: index,
        });
        Applied::Done
    }

    /// Raft index of the last write; 0 before the first.
    pub(super) fn index(&self) -> u64 {
        self.entry().map_or(0, |entry| entry.modify_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(min_quorum: u64) -> AutopilotConfig {
        AutopilotConfig {
            min_quorum,
            ..AutopilotConfig::default()
        }
    }

    #[test]
    fn cas_zero_only_initialises_config() {
        let mut autopilot = Autopilot::default();
        assert_eq!(autopilot.set(5, &config(1), Some(0)), Applied::Done);
        assert_eq!(autopilot.set(6, &config(2), Some(0)), Applied::Mismatch);
        assert_eq!(autopilot.entry().unwrap().config, config(1));
    }

    #[test]
    fn cas_requires_last_modify_index() {
        let mut autopilot = Autopilot::default();
        assert_eq!(autopilot.set(5, &config(1), None), Applied::Done);
        assert_eq!(autopilot.set(6, &config(2), Some(4)), Applied::Mismatch);
        assert_eq!(autopilot.set(7, &config(3), Some(5)), Applied::Done);
        let entry = autopilot.entry().unwrap();
        let indexes = (entry.create_index, entry.modify_index);
        assert_eq!((indexes, entry.config.min_quorum), ((5, 7), 3));
    }
}
