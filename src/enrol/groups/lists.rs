//! The lists of machines that the rules of groups name, and the plug-ins that provide them.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::host::sleep_to_tick;
use quorate_base::types::Warning;
use quorate_directory::MachineList;

use super::Groups;
use crate::inventory::Reader;
use crate::remedy;

/// Shorter than the time for which the servers' rules may differ.
const PLUGIN_RETRY: Duration = Duration::from_secs(4);

impl Groups {
    /// Every server keeps trying, because it may become the leader.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    pub(crate) async fn load_plugins(&self) {
        loop {
            for group in &self.policy.current().rules.token_groups {
                group.load_plugin().await;
            }
            sleep_to_tick(PLUGIN_RETRY).await;
        }
    }

    /// A list for the removal of terminated clients; `None` without `machines`, or if no lookup is due yet.
    pub async fn list_group(&self, group: &str) -> Option<Arc<MachineList>> {
        let policy = self.policy.current();
        let inventory = policy
            .rules
            .token_group(group)
            .filter(|it| it.rule.machines.is_some())?;
        inventory.ask(Reader::Removal, &self.directory).await.list
    }

    /// The warning that this server cannot read the list of a group.
    pub fn list_warning(&self) -> Option<Warning> {
        if let Some(warning) = self.policy.current().plugin_warning() {
            return Some(warning);
        }
        let policy = self.policy.current();
        let mut groups = policy.rules.token_groups.iter();
        let Warning { line, advice } = groups.find_map(|inventory| {
            let trouble = inventory.trouble()?;
            Some(remedy::unlisted(&inventory.rule.group, &trouble.warning))
        })?;
        let advice = format!(
            "{advice} Enrolled nodes keep serving, but new machines may have to wait, and terminated ones stay listed."
        );
        let is_leader = self.raft.view().borrow().is_leader;
        is_leader.then(|| Warning::new(line, advice))
    }
}
