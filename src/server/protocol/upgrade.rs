//! Which agents are too old to talk to (ADR 57).
//!
//! An agent talks to the previous release and to no older one. Only a process that runs is judged,
//! by the version that it announces in gossip. A member that is down may return with another program,
//! and stored data of any release opens.
//!
//! Whether a command may enter the log depends on the [cluster version](super::cluster_version).

use std::net::SocketAddr;

use quorate_api::{ErrorKind, NodeError};
use quorate_base::types::{Announcement, Member, MemberStatus};
use quorate_state::Version;
pub use quorate_state::releases::OLDEST;

/// The version of an agent. A build that names none is no reason for a refusal.
pub fn announced(info: &Announcement) -> Version {
    Version::of_build(&info.build).unwrap_or(OLDEST)
}

/// Whether a member is alive, and runs a version before `needed`.
pub fn is_before(needed: Version, member: &Member) -> bool {
    member.status == MemberStatus::Alive && announced(&member.info) < needed
}

/// Checks the sender of a request, which is the process of `member` that has this `generation`.
///
/// # Errors
/// A plain `Failed`, which every release decodes. It is no `TooOld`, because older agents answer that
/// by trying older requests.
pub fn check_sender(member: &Member, generation: u64) -> Result<(), NodeError> {
    let Announcement { name, build, .. } = &*member.info;
    if member.info.generation != generation || announced(&member.info) >= OLDEST {
        return Ok(());
    }
    Err(NodeError::Failed(format!(
        "{name} runs version {build}, but this server works only with {OLDEST} or later; upgrade {name}"
    )))
}

/// Checks that the server at `to` is not known to run a version before `needed`. Raft can name a
/// leader's address before gossip does, so an unknown server passes.
///
/// # Errors
/// `TooOld`, with the server's name.
pub fn check_receiver<'a>(
    needed: Version,
    to: SocketAddr,
    servers: impl IntoIterator<Item = &'a Member>,
) -> Result<(), NodeError> {
    // Another datacenter's servers are listed with the address at which they are called.
    let is_there = |info: &Announcement| {
        info.gossip_addr == to || info.server().is_some_and(|role| role.rpc_addr == to)
    };
    let there = servers.into_iter().filter(|server| is_there(&server.info));
    let latest = there.max_by_key(|server| (server.info.generation, server.info.version));
    let Some(old) = latest.filter(|server| is_before(needed, server)) else {
        return Ok(());
    };
    let Announcement { name, build, .. } = &*old.info;
    let advice = format!("; upgrade {name} at {to} from {build} to {needed} or later");
    Err(NodeError::of_kind(ErrorKind::TooOld, &advice))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use MemberStatus::{Alive, Failed, Left};

    use super::*;
    use crate::protocol::cluster_version::tests::running;

    #[test]
    fn sender_is_refused_by_name_only_if_it_is_the_process_that_announced_an_old_version() {
        for status in [Alive, Failed] {
            let old = running(2, "0.8.3", status);
            let refusal = check_sender(&old, old.info.generation).unwrap_err();
            let text =
                "s2 runs version 0.8.3, but this server works only with 0.9 or later; upgrade s2";
            assert_eq!(refusal, NodeError::Failed(text.to_owned()));
            assert_ne!(refusal.kind(), ErrorKind::TooOld);
            check_sender(&old, old.info.generation + 1).unwrap();
        }
        for build in ["0.9.0", "0.10.0", "1.0.0-rc1", "unknown"] {
            let member = running(2, build, Alive);
            check_sender(&member, member.info.generation).unwrap();
        }
    }

    #[test]
    fn nothing_is_sent_to_a_live_old_server() {
        let old = running(2, "0.8.0", Alive);
        let to = old.info.server().unwrap().rpc_addr;
        let refusal = check_receiver(OLDEST, to, [&old]).unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::TooOld);
        let advice = format!("upgrade s2 at {to} from 0.8.0 to 0.9 or later");
        assert!(refusal.to_string().ends_with(&advice), "{refusal}");

        let mut successor = running(2, "0.9.0", Alive);
        Arc::make_mut(&mut successor.info).generation += 1;
        check_receiver(OLDEST, to, [&old, &successor]).unwrap();
        check_receiver(Version::new(0, 10), to, [&successor]).unwrap_err();
        check_receiver(OLDEST, to, [&running(3, "0.8.0", Alive)]).unwrap();
    }

    #[test]
    fn last_announcement_of_a_server_that_is_down_does_not_count() {
        for status in [Failed, Left] {
            let down = running(2, "0.8.0", status);
            let to = down.info.server().unwrap().rpc_addr;
            check_receiver(OLDEST, to, [&down]).unwrap();
        }
    }
}
