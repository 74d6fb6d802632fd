//! Decides who may administer this agent through the socket in its data directory (ADR 79).

use std::fs;

use nix::unistd::{Uid, User};
use tokio::net::unix::UCred;

/// What Linux gives as the login of a process that belongs to none.
const NO_LOGIN: u32 = u32::MAX;
/// More ancestors than any real process has.
const ANCESTORS_MAX: usize = 256;

/// Marks the requests of root, or of the agent's own user. It holds the name for the audit log.
#[derive(Debug, Clone)]
pub(crate) struct Administrator(pub(crate) ecow::EcoString);

impl Administrator {
    /// `None` for another user, and for a check or handler that the agent has started. Does blocking I/O.
    pub(super) fn of(peer: &UCred) -> Option<Self> {
        let own = Uid::effective().as_raw();
        let pid = peer.pid().and_then(|pid| u32::try_from(pid).ok());
        // Elsewhere, only the user tells the agent's programs apart.
        let may_be_own = !cfg!(target_os = "linux") && peer.uid() == own;
        if ![0, own].contains(&peer.uid()) || may_be_own || pid.is_some_and(is_started_by_agent) {
            return None;
        }
        let login = pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/loginuid")).ok());
        let login = login.and_then(|text| text.trim().parse().ok());
        // After sudo, the login still names the person.
        let uid = login
            .filter(|uid| *uid != NO_LOGIN)
            .unwrap_or_else(|| peer.uid());
        let user = User::from_uid(uid.into()).ok().flatten();
        Some(Self(
            user.map_or_else(|| uid.to_string(), |user| user.name)
                .into(),
        ))
    }
}

fn is_started_by_agent(pid: u32) -> bool {
    let parent = |pid: &u32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        status
            .lines()
            .find_map(|line| line.strip_prefix("PPid:")?.trim().parse().ok())
    };
    let mut ancestors = std::iter::successors(Some(pid), parent).take(ANCESTORS_MAX);
    ancestors.any(|ancestor| ancestor == std::process::id())
}
