//! Decides whose memory the default quota follows (ADR 54).
//!
//! The quota should protect every server. But a small server that joins a large state would stop
//! the writes of all, so it counts only if the lower quota leaves room.

use crate::operator_limits::SmallServer;

/// By default the quota is a server's memory divided by this. A server holds two states while it
/// installs or writes a snapshot, and three during a restore.
pub const MEMORY_PER_QUOTA: usize = 4;

/// A server in the raft configuration.
pub struct Server {
    pub name: String,
    pub is_voter: bool,
    /// In bytes; `None` until the server has answered.
    pub memory: Option<usize>,
}

/// Whether `memory` is less than `usual` by more than machines of one type differ.
const fn is_much_less(memory: usize, usual: usize) -> bool {
    memory < usual / 8 * 7
}

/// The memory of the smallest server that has about as much as most voters, or more.
pub fn usual(servers: &[Server]) -> Option<usize> {
    let voters = servers.iter().filter(|server| server.is_voter);
    let mut voters: Vec<_> = voters.filter_map(|server| server.memory).collect();
    voters.sort_unstable();
    let median = *voters.get(voters.len().checked_sub(1)? / 2)?;
    let all = servers.iter().filter_map(|server| server.memory);
    all.filter(|memory| !is_much_less(*memory, median)).min()
}

/// Returns the server whose small memory should lower the default quota, if any. `now` is the
/// server that lowers it at present, and `bytes` is the size of the state.
pub fn server_limiting_quota(
    servers: &[Server],
    now: Option<&SmallServer>,
    bytes: usize,
) -> Option<SmallServer> {
    let usual = usual(servers).unwrap_or(0);
    let counted = |server: &Server| {
        // A server limits the quota even while it is down, because it must be able to start again.
        if let Some(now) = now.filter(|small| small.name == server.name)
            && server.memory.is_none_or(|memory| {
                !is_much_less(memory, now.memory) && !is_much_less(now.memory, memory)
            })
        {
            return Some(now.clone());
        }
        let memory = server
            .memory
            .filter(|memory| is_much_less(*memory, usual))?;
        let blocks_no_writes = bytes <= memory / MEMORY_PER_QUOTA / 2
            || now.is_some_and(|small| !is_much_less(memory, small.memory));
        let name = server.name.clone();
        blocks_no_writes.then_some(SmallServer { memory, name })
    };
    servers.iter().filter_map(counted).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Voters named by their position; 0 stands for one that has not answered.
    fn voters(memories: &[usize]) -> Vec<Server> {
        let server = |(n, memory): (usize, &usize)| Server {
            name: n.to_string(),
            is_voter: true,
            memory: Some(*memory).filter(|bytes| *bytes > 0),
        };
        memories.iter().enumerate().map(server).collect()
    }

    #[test]
    fn usual_memory_leaves_out_only_a_minority_that_is_much_smaller() {
        let of = |memories: &[usize]| usual(&voters(memories));
        assert_eq!(of(&[4_000, 3_900, 4_000]), Some(3_900));
        assert_eq!(of(&[4_000, 800, 4_000]), Some(4_000));
        assert_eq!(of(&[4_000, 800, 800]), Some(800));
        assert_eq!(of(&[0]), None);
    }

    #[test]
    fn small_server_counts_if_that_stops_nobody_and_then_until_it_is_gone() {
        let memory = 800;
        let name = "0".to_owned();
        let small = SmallServer { memory, name };
        let none = None;
        let counted = Some(&small);
        for (memories, now, bytes, wanted) in [
            ([800, 4_000, 4_000], none, 100, Some(800)),
            ([800, 4_000, 4_000], none, 101, None),
            ([800, 4_000, 4_000], counted, 9_000, Some(800)),
            // After a restart, the leader knows only some servers.
            ([0, 4_000, 4_000], counted, 200, Some(800)),
            ([800, 0, 0], counted, 200, Some(800)),
            // The server was resized, or replaced.
            ([4_000, 4_000, 4_000], counted, 200, None),
            ([400, 4_000, 4_000], counted, 200, None),
            ([4_000, 790, 4_000], counted, 200, Some(790)),
        ] {
            let found = server_limiting_quota(&voters(&memories), now, bytes);
            assert_eq!(
                found.map(|server| server.memory),
                wanted,
                "{memories:?}, {bytes}"
            );
        }
    }
}
