//! Refuses at the leader the writes that would let the state outgrow the servers' memory.
//! [`crate::state::quota`] has the rule.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::memory::MEMORY_PER_QUOTA;
use crate::api::{ErrorKind, NodeError, ROW_BYTES, Workers};
use crate::host::lock;
use crate::state::limits::SmallServer;
use crate::state::quota::{ByPart, Part, Share, Writer};
use crate::state::{Command, State, memory_of};
use crate::types::bytes;

/// Urgent writes may take the state this part of the quota further.
const RESERVE_DIVISOR: usize = 16;
/// With its indexes, no command adds more to the state than this many times its own size.
const GROWTH_MAX: usize = 8;
/// Larger commands count before they are applied, because many at once could add up to the quota.
const LARGE_BYTES: usize = 16 << 10;

/// The quota at one server.
#[derive(Debug)]
pub(in crate::agent::route) struct Quota {
    /// The bytes that this server may use.
    pub(super) own_memory: usize,
    /// The same for most servers.
    pub(super) memory: AtomicUsize,
    /// The smallest server, which may be down.
    pub(super) smallest: Mutex<Option<SmallServer>>,
    /// The bytes of the large commands that were admitted, and are not applied yet.
    pending: AtomicUsize,
    ceiling: Mutex<Ceiling>,
    workers: Workers,
}

/// Up to how many bytes urgent writes may take the state.
#[derive(Debug, Default)]
struct Ceiling {
    bytes: usize,
    /// The quota, and the index of the last restore, for which this was found.
    basis: (usize, u64),
}

/// Up to how many bytes one writer may take the state although a part is full.
struct Reserve {
    urgent: usize,
    /// With new nodes, services, sessions and ACL objects. A state that was above its quota from the
    /// start may have no room left for them in any part.
    records: usize,
}

/// Counts a command as pending until it is dropped.
pub(in crate::agent::route) struct Pending<'a>(&'a AtomicUsize, usize);

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Quota {
    pub(in crate::agent::route) fn new(memory: usize, workers: Workers) -> Self {
        Self {
            own_memory: memory,
            memory: memory.into(),
            smallest: Mutex::default(),
            pending: AtomicUsize::default(),
            ceiling: Mutex::default(),
            workers,
        }
    }

    /// The quota in bytes.
    pub(in crate::agent::route) fn of(&self, state: &State) -> usize {
        let (limits, usual) = (state.limits(), self.memory.load(Ordering::Relaxed));
        let small = limits.small_server.as_ref().map_or(usual, |it| it.memory);
        let default = usual.min(small) / MEMORY_PER_QUOTA;
        limits.quota.unwrap_or(default)
    }

    /// Checks that there is room for a command. Hold the result until the command is applied.
    /// `writer` judges the sender by the quota, and is called only near the limit.
    pub(in crate::agent::route) async fn admit(
        &self,
        state: Arc<State>,
        command: &Command,
        writer: impl FnOnce(usize) -> ByPart<Writer>,
    ) -> Result<Option<Pending<'_>>, NodeError> {
        if !command.counts_towards_quota() {
            return Ok(None);
        }
        let (size, quota) = (memory_of(command), self.of(&state));
        let (mut own, mut others) = (None, 0);
        if size > LARGE_BYTES {
            others = self.pending.fetch_add(size, Ordering::Relaxed);
            own = Some(Pending(&self.pending, size));
        }
        if state.bytes() + (others + size) * GROWTH_MAX > Writer::Heavy.limit(Part::Keys, quota, 0)
        {
            Box::pin(self.try_out(state, command, writer(quota), others)).await?;
        }
        Ok(own)
    }

    /// Near the limit, applies the command to a copy of the state to see what it adds.
    async fn try_out(
        &self,
        state: Arc<State>,
        command: &Command,
        writers: ByPart<Writer>,
        pending: usize,
    ) -> Result<(), NodeError> {
        let (quota, command) = (self.of(&state), command.clone());
        let ceiling = self.ceiling(&state, quota);
        let work = ROW_BYTES * state.rows_written(&command, Workers::ROWS_MAX);
        let judge = move || {
            let after = state.after(&command);
            let (before, sizes) = (state.sizes(), after.sizes());
            let grown = Part::ALL.into_iter().filter(|it| sizes[*it] > before[*it]);
            let writer = grown.map(|it| writers[it]).min().unwrap_or(Writer::Modest);
            let Reserve { urgent, records } = Reserve::new(ceiling, quota, writer);
            let outgrown = |writer| state.outgrown(&after, quota, writer, pending);
            let has_reserve = || after.bytes() <= urgent || outgrown(Writer::Urgent).is_none();
            match outgrown(writer) {
                Some(_) if state.is_urgent(&command, &after) && has_reserve() => Ok(()),
                Some(full) if full.part.holds_records() && after.bytes() <= records => Ok(()),
                Some(full) => Err(exceeded(full, quota, &state)),
                None => Ok(()),
            }
        };
        self.workers.run(work, judge).await
    }

    /// A state that was above its quota from the start has the reserve on top of that size.
    fn ceiling(&self, state: &State, quota: usize) -> usize {
        let (mut found, basis) = (lock(&self.ceiling), (quota, state.restore_index()));
        if found.basis != basis || state.bytes() < quota {
            let bytes = state.bytes().max(quota) + quota / RESERVE_DIVISOR;
            *found = Ceiling { bytes, basis };
        }
        found.bytes
    }
}

impl Reserve {
    /// In a state that began below its quota, a heavy writer gets no reserve, because that would leave
    /// the other parts no room.
    fn new(ceiling: usize, quota: usize, writer: Writer) -> Self {
        let was_above = ceiling > quota + quota / RESERVE_DIVISOR;
        let (is_modest, half) = (writer == Writer::Modest, quota / RESERVE_DIVISOR / 2);
        Self {
            urgent: if was_above || is_modest { ceiling } else { 0 },
            records: match writer {
                Writer::Modest if was_above => ceiling - half,
                Writer::HeavyElsewhere if was_above => ceiling - half - half / 2,
                _ => 0,
            },
        }
    }
}

fn exceeded(full: Share, quota: usize, state: &State) -> NodeError {
    let cause = if state.limits().lowered_for().is_some() {
        ", which is so low because one server has less memory than the others"
    } else {
        ""
    };
    let [used, limit, quota] = [full.bytes, full.limit, quota].map(bytes::format);
    ErrorKind::QuotaExceeded.error(&format!(
        ": {} take {used}, and may take {limit} of the quota of {quota}{cause}. Delete some, or \
         raise the quota with `quorate operator limits set -quota=SIZE`; `quorate operator limits \
         show` names the heaviest callers",
        full.part.as_str()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::tests::{after, check, on_node, set};
    use crate::types::{Check, Health};

    #[tokio::test]
    async fn state_that_starts_above_its_quota_has_some_room_for_new_nodes() {
        let quota = Quota::new(MEMORY_PER_QUOTA << 20, Workers::default());
        let node = |n: usize, bytes| {
            let mut check: Check = check("c", "", Health::Passing);
            check.output = "x".repeat(bytes);
            on_node(&format!("n{n}"), None, vec![check])
        };
        let mut state = after(&[set("a", &"x".repeat(2 << 20), None), node(0, 200_000)]);
        let admits = async |state: &State, command: &Command, writer| {
            let writer = |_| ByPart::new(|_| writer);
            let admitted = quota.admit(state.clone().into(), command, writer).await;
            admitted.is_ok()
        };
        assert!(!admits(&state, &node(1, 0), Writer::Heavy).await);
        assert!(!admits(&state, &set("b", "", None), Writer::Modest).await);
        let before = state.bytes();
        for command in (1..100).map(|n| node(n, 1_000)) {
            if admits(&state, &command, Writer::Modest).await {
                state = state.after(&command);
            }
        }
        assert!((28 << 10..=32 << 10).contains(&(state.bytes() - before)));
    }

    #[tokio::test]
    async fn loop_of_urgent_writes_leaves_room_for_the_others() {
        let quota = Quota::new(MEMORY_PER_QUOTA << 20, Workers::default());
        let health = |n: usize, length| {
            let mut check: Check = check(&n.to_string(), "", Health::Warning);
            check.output = "x".repeat(length);
            on_node("a", None, vec![check])
        };
        let admits = async |state: &State, command: &Command, writer| {
            let writer = |_| ByPart::new(|_| writer);
            let admitted = quota.admit(state.clone().into(), command, writer).await;
            admitted.is_ok()
        };
        let mut state = after(&(0..400).map(|n| health(n, 0)).collect::<Vec<_>>());
        for command in (0..400).map(|n| health(n, 4_000)) {
            if admits(&state, &command, Writer::Heavy).await {
                state = state.after(&command);
            }
        }
        assert!(state.bytes() > Writer::Modest.limit(Part::Catalog, 1 << 20, 0));
        assert!(admits(&state, &set("a", "b", None), Writer::Heavy).await);
        assert!(admits(&state, &health(399, 4_000), Writer::Modest).await);
    }
}
